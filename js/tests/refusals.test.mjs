// Edits reach the daemon whoever wrote them and whatever the clocks say, or else the app is told why not.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { open } from '@sync-daemon/crdt'
import { Daemon, daemonWithKeys, defer, until } from './support/index.mjs'

function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-refusals-'))
  defer(t, () => rmSync(directory, { recursive: true, force: true }))
  return directory
}

async function openDoc(t, options) {
  const doc = await open({ name: 'notes', directory: options.directory ?? newDirectory(t), ...options })
  defer(t, () => doc.close())
  return doc
}

/** Bob's app takes over a copy with an edit of Ada's that no daemon has. */
async function handOver(t, ...args) {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  const openAs = sub => openDoc(t, { server: daemon.url, token: sign({ sub, write: ['*'] }) })
  const ada = await openAs('ada')
  ada.put('synced', true)
  await ada.whenSynced()
  await ada.close()
  ada.put('unsent', true)
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, ...args])
  const bob = await openAs('bob')
  bob.merge(ada)
  bob.put('bob', true)
  return { bob, openAs, daemon, keys }
}

test('a user can deliver the unsent edits of another', async t => {
  const { bob, openAs } = await handOver(t)
  await bob.whenSynced()
  const reader = await openAs('carol')
  await reader.whenSynced()
  assert.deepEqual(reader.toJSON(), { bob: true, synced: true, unsent: true })
})

test('with --strict-authors, that user is told until the edits are accepted', async t => {
  const { bob, daemon, keys } = await handOver(t, '--strict-authors', '*')
  await assert.rejects(bob.whenSynced(), { code: 'edits-refused', message: /belongs to someone else/ })
  assert.equal(bob.status.error.code, 'edits-refused')
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys])
  await until('the edits are synced', () => bob.status.state === 'synced' && bob.status.error === undefined)
})

/** Makes an edit while the clock of this process is ahead. */
function putAhead(t, doc, aheadMs) {
  const clock = t.mock.method(Date, 'now', () => Math.round(performance.timeOrigin + performance.now()) + aheadMs)
  doc.put('early', true)
  clock.mock.restore()
}

test('an edit with a timestamp in the future reaches the daemon and other devices', async t => {
  const { url: server } = await Daemon.start(t)
  const [fast, other] = [await openDoc(t, { server }), await openDoc(t, { server })]
  putAhead(t, fast, 86_400_000)
  await fast.whenSynced()
  await until('the other device has the edit', () => other.has('early'))
})

test('with --max-drift-s, its sender is told until the time has come', async t => {
  const { url: server } = await Daemon.start(t, '--max-drift-s', '0')
  const doc = await openDoc(t, { server })
  await doc.whenSynced()
  putAhead(t, doc, 4000)
  await assert.rejects(doc.whenSynced(), { code: 'clock-skew' })
  await until('the edit is synced', () => doc.status.state === 'synced' && doc.status.error === undefined)
})

// The daemon ended the connection at its first failed write, with the edits still unread.
test('edits that a quota has delayed are stored after their program has ended', async t => {
  const daemon = await Daemon.start(t, '--quota', '* edits=1')
  const options = { name: 'notes', server: `ws://127.0.0.1:${daemon.port}`, directory: newDirectory(t) }
  const other = await openDoc(t, { server: daemon.url })
  const source = `
    import { setTimeout as sleep } from 'node:timers/promises'
    import { open } from '@sync-daemon/crdt'
    const doc = await open(${JSON.stringify(options)})
    await doc.whenSynced()
    for (let n = 1; n <= 6; n++) {
      doc.put('n', n)
      await sleep(0) // each edit is a message of its own
    }
    process.exit()`
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', source], { cwd: new URL('.', import.meta.url) })
  await until('the last edit has arrived', () => {
    other.presence.update({ cursor: Math.random() }) // something for the daemon to send
    return other.toJSON().n === 6
  })
})
