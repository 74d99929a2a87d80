// Release 0.3.0 took intact records with moves for damaged. After the next upgrade, the app lacked their edits and said `synced`.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, sep } from 'node:path'
import { spansOf } from '../dist/generated/bindings.js'
import { decodeRecord, encodeRecord } from '../dist/storage/record.js'
import { Backend, eventually, filesIn, newDirectory, openDoc, openNotes, restarted, SYNCED, test, visit } from './support/devices.mjs'
import { Daemon } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const NAME = 'notes/a'
const MOVES_TYPE = 20
const UNKNOWN_TYPE = 63
const recordsIn = (directory, table) => filesIn(directory).filter(path => path.includes(sep + table + sep))

async function storeEdit(t, options, key) {
  const doc = await openDoc(t, options)
  doc.enableMoves()
  doc.put(key, true)
  await doc.close()
}

/** Moves the record with an edit as 0.3.0 does, and returns its new path. */
function setAside(directory, key) {
  const path = recordsIn(directory, 'records').find(it => readFileSync(it).includes(key))
  const target = path.replace(`${sep}records${sep}`, `${sep}damaged${sep}`)
  mkdirSync(dirname(target), { recursive: true })
  renameSync(path, target)
  return target
}

/** A directory whose only record was set aside. */
async function rolledBack(t) {
  const directory = newDirectory(t)
  await storeEdit(t, { directory }, 'hidden')
  const path = setAside(directory, 'hidden')
  return { directory, path, bytes: readFileSync(path) }
}

const OPENERS = {
  'by its name': openDoc,
  'in a workspace': async (t, options) => {
    const notes = await openNotes(t, options)
    return notes.open(NAME)
  },
}

for (const [how, openIt] of Object.entries(OPENERS)) {
  for (const keys of [['hidden'], ['earlier', 'hidden', 'later']]) {
    test(`one record of ${keys.length} that was set aside is sent when its document opens ${how}`, async t => {
      const daemon = await Daemon.start(t)
      const wire = await Wire.start(t, daemon)
      wire.disconnect()
      const options = { directory: newDirectory(t), server: wire.url }
      for (const key of keys) await storeEdit(t, options, key)
      const directory = await restarted(t, options.directory)
      setAside(directory, 'hidden')
      const expected = Object.fromEntries(keys.map(key => [key, true]))

      const doc = await openIt(t, { ...options, directory })
      assert.deepEqual(doc.toJSON(), expected)
      assert.deepEqual(recordsIn(directory, 'damaged'), [])
      wire.connect()
      await eventually(() => doc.status, SYNCED)
      const sent = await new Backend(daemon).read(NAME)
      assert.deepEqual(sent, expected)
    })
  }
}

test('a record that was set aside follows its document to its first server', async t => {
  const daemon = await Daemon.start(t)
  const directory = newDirectory(t)
  await storeEdit(t, { directory }, 'earlier')
  await storeEdit(t, { directory }, 'hidden')
  setAside(directory, 'hidden')
  const doc = await openDoc(t, { directory, server: daemon.url })
  assert.equal(doc.get('hidden'), true)
})

for (const call of ['delete', 'discard']) {
  test(`a record from before a ${call} stays aside`, async t => {
    const { directory, path, bytes } = await rolledBack(t)
    const notes = await openNotes(t, { directory })
    await visit(notes, NAME, doc => doc.put('other', true))
    await notes[call](NAME)
    await notes.close()
    writeFileSync(path, bytes)

    const doc = await openDoc(t, { directory })
    assert.deepEqual(doc.toJSON(), {})
    assert.deepEqual(recordsIn(directory, 'damaged'), [path])
  })
}

for (const event of ['deletion', 'reuse']) {
  test(`a record stays aside after a ${event} within its epoch`, async t => {
    const { directory, path, bytes } = await rolledBack(t)
    const spans = spansOf(decodeRecord(bytes).delta)
    const tombstone = Buffer.from(spans).toString('base64')
    const note = event === 'deletion' ? { deletion: tombstone } : { predecessors: [tombstone] }
    const notePath = path.replace(`${sep}damaged${sep}`, `${sep}records${sep}`).replace(/\.record$/, '0.record')
    writeFileSync(notePath, encodeRecord({ note, outbox: [] }))

    const doc = await openDoc(t, { directory })
    assert.deepEqual(doc.toJSON(), {})
    assert.deepEqual(recordsIn(directory, 'damaged'), [path])
  })
}

/** The same record, but with a type that no release has in place of that of moves. */
function withLaterContent(bytes) {
  const record = decodeRecord(Buffer.from(bytes))
  const bodyStart = spansOf(record.delta).length
  const typeAt = record.delta.indexOf(MOVES_TYPE, bodyStart + 1)
  record.delta[typeAt] = UNKNOWN_TYPE
  return encodeRecord(record)
}

for (const [kind, spoil] of [['a damaged', bytes => bytes.subarray(1)], ['an unreadable', withLaterContent]]) {
  test(`${kind} record stays aside, and is not reported again`, async t => {
    const { directory, path, bytes } = await rolledBack(t)
    writeFileSync(path, spoil(bytes))
    const doc = await openDoc(t, { directory })
    assert.notEqual(doc.status.error?.code, 'storage-damaged')
    assert.deepEqual(recordsIn(directory, 'damaged'), [path])
  })
}

test('an intact record with content of a later format stays in place', async t => {
  const directory = newDirectory(t)
  await storeEdit(t, { directory }, 'newer')
  const paths = recordsIn(directory, 'records')
  const bytes = readFileSync(paths[0])
  writeFileSync(paths[0], withLaterContent(bytes))
  await assert.rejects(openDoc(t, { directory }), { code: 'storage-too-new' })
  assert.deepEqual(recordsIn(directory, 'records'), paths)
})
