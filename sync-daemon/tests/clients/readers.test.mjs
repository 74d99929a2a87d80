// A viewer with the npm package receives nothing that was deleted before it looked. `daemon/readers.rs` tries the other routes.
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Doc, open } from '../../../js/dist/node.js'
import { defer } from './support/cleanup.mjs'
import { daemonWithKeys } from './support/daemon.mjs'
import { Random } from './support/random.mjs'
import { until } from './support/wait.mjs'

const NAME = 'notes/a'
const SHORT = 12

/** Each plants a secret, and returns the function that deletes it. */
const HIDINGS = [
  (doc, key, secret) => {
    doc.text('body').insert(0, `é${secret}🦊`)
    return () => doc.text('body').delete(0, secret.length + 3)
  },
  (doc, key, secret) => {
    doc.put(key, secret)
    return () => doc.put(key, '')
  },
  (doc, key, secret) => {
    doc.text(key).insert(0, secret)
    return () => doc.delete(key)
  },
  (doc, key, secret) => {
    doc.text('body').insert(0, 'link')
    doc.text('body').mark(0, 4, 'link', secret, 'none')
    return () => doc.text('body').delete(0, 4)
  },
]

async function device(t, daemon, token) {
  const directory = mkdtempSync(join(tmpdir(), 'readers-'))
  const doc = await open({ name: NAME, server: daemon.url, directory, token: token.text, user: token.user })
  defer(t, async () => {
    await doc.close()
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  })
  await doc.whenSynced()
  return { doc, directory }
}

/** A viewer's document, and the deltas that it has stored. */
async function receivedBy({ doc, directory }) {
  const saved = Buffer.from(doc.save())
  await doc.close()
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
  return { saved, all: Buffer.concat([saved, ...files.map(entry => readFileSync(join(entry.parentPath, entry.name)))]) }
}

/**
 * Returns whether a new viewer, and one who is online while offline edits arrive, have got a secret.
 * A large document is compressed, so there only its size shows whether it has one of the random secrets.
 */
async function leaks(t, { length, keepsHistory }) {
  const random = new Random(t)
  const { daemon, sign } = await daemonWithKeys(t)
  const [writer, viewer] = [['ada', 'write'], ['eve', 'read']].map(([user, right]) => ({ user, text: sign({ sub: user, [right]: ['notes/*'] }) }))
  const { doc } = await device(t, daemon, writer)
  if (keepsHistory) doc.keepHistory()
  doc.text('body').insert(0, 'Agenda')
  const secrets = []
  const plantAll = async (target, size, afterPlanting) => {
    for (const plant of random.shuffled(HIDINGS)) {
      secrets.push(random.text(size))
      const hide = plant(target, `key${secrets.length}`, secrets.at(-1))
      await afterPlanting?.()
      hide()
    }
  }
  await plantAll(doc, length, () => doc.whenSynced())
  await doc.whenSynced()

  const online = await device(t, daemon, viewer)
  const offline = Doc.load(doc.save())
  await plantAll(offline, SHORT)
  offline.put('isDone', true)
  doc.apply(offline.save())
  await doc.whenSynced()
  await until('the viewer has the offline edits', () => online.doc.get('isDone'))

  const found = []
  for (const reader of [online, await device(t, daemon, viewer)]) {
    assert.deepEqual(reader.doc.toJSON(), doc.toJSON())
    const { saved, all } = await receivedBy(reader)
    found.push(secrets.some(secret => all.includes(secret)) || saved.length > Math.max(length / 2, 2000))
  }
  return found
}

for (const length of [SHORT, 20_000]) {
  test(`viewers get no deleted secret of ${length} characters`, async t => {
    assert.deepEqual(await leaks(t, { length, keepsHistory: false }), [false, false])
  })

  test(`viewers get a deleted secret of ${length} characters if the document keeps its history`, async t => {
    assert.deepEqual(await leaks(t, { length, keepsHistory: true }), [true, true])
  })
}
