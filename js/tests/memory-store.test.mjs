// A store in memory is a device of its own.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { listUnsent, logOut, MemoryStore } from '@sync-daemon/crdt'
import { eventually, filesIn, namesOf, newDirectory, openDoc, openNotes, range, setTitle, test, titlesOf } from './support/devices.mjs'
import { Daemon } from './support/index.mjs'

test('edits, rows and files are found again in the same store, and nowhere else', async t => {
  const store = new MemoryStore()
  const directory = newDirectory(t)
  const bytes = randomBytes(1_500_000)
  const notes = await openNotes(t, { store, directory })
  // So many writes are compacted.
  for (const number of range(40)) await setTitle(notes, 'notes/a', `Draft ${number}`)
  const reference = await notes.update('notes/a', doc => doc.attach(bytes))
  await notes.close()

  const reopened = await openNotes(t, { store })
  await eventually(() => titlesOf(reopened), ['Draft 39'])
  const file = await reopened.update('notes/a', doc => doc.attachment(reference))
  assert.ok(bytes.equals(Buffer.from(await file.arrayBuffer())))
  const other = await openNotes(t, { store: new MemoryStore() })
  assert.deepEqual(other.list(), [])
  assert.deepEqual(filesIn(directory), [])
})

test('documents in one store are like two tabs', async t => {
  const store = new MemoryStore()
  const first = await openDoc(t, { store })
  const second = await openDoc(t, { store })
  first.put('title', 'Lisbon')
  await eventually(() => second.get('title'), 'Lisbon')
})

test('unsent edits are listed, and a logout removes them', async t => {
  const { url: server } = await Daemon.create(t)
  const store = new MemoryStore()
  await setTitle(await openNotes(t, { server, store }), 'notes/a', 'Lisbon')
  assert.deepEqual(namesOf(await listUnsent({ store })), ['notes/a'])
  await logOut({ store, confirm: () => true })
  const reopened = await openNotes(t, { server, store })
  assert.deepEqual(reopened.list(), [])
})

test('the hooks, which compare their options as JSON, can tell stores apart', () => {
  assert.notEqual(JSON.stringify(new MemoryStore()), JSON.stringify(new MemoryStore()))
})

test('anything else is refused as a store', async t => {
  await assert.rejects(openDoc(t, { store: 'memory' }), /store must be a MemoryStore/)
})
