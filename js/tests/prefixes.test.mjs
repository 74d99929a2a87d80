// An operator deletes a whole prefix while apps have documents in it.
import assert from 'node:assert/strict'
import { Backend, eventually, filesIn, namesOf, newDirectory, noteName, openDoc, openNotes, restarted, setTitle, test, titlesOf, visit } from './support/devices.mjs'
import { Daemon } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

async function setUp(t) {
  const daemon = await Daemon.start(t)
  const wire = await Wire.start(t, daemon)
  const backend = new Backend(daemon)
  await backend.fill(100)
  return { daemon, wire, backend, server: wire.url }
}

test('a workspace drops the documents of a deleted prefix, and later their tombstones', async t => {
  const { daemon, backend, server } = await setUp(t)
  await backend.put('notes/kept/a', { title: 'kept' })
  await backend.put('notes/old/a', { title: 'old' })
  await backend.put('notes/old/deleted', {})
  const directory = newDirectory(t)
  const notes = await openNotes(t, { server, directory })
  await notes.whenSynced()
  await backend.delete('notes/old/deleted')
  await daemon.command('delete', '--prefix', 'notes/old/')
  await eventually(() => notes.list().length, 101)
  await setTitle(notes, 'notes/kept/a', 'still synced')
  await notes.whenSynced()

  await daemon.command('delete', '--prefix', 'notes/')
  await eventually(() => titlesOf(notes), [])
  await notes.whenSynced()
  await notes.close()
  const later = await restarted(t, directory)
  const before = filesIn(later).length
  const reopened = await openNotes(t, { server, directory: later })
  await reopened.whenSynced()
  await reopened.close()
  assert.ok(filesIn(later).length <= before - 100, `${filesIn(later).length} of ${before} files are left`)
})

test('a device that was away keeps only its unsent edits, and brings nothing back', async t => {
  const { daemon, wire, backend, server } = await setUp(t)
  const notes = await openNotes(t, { server, directory: newDirectory(t) })
  await notes.whenSynced()
  wire.disconnect()
  await setTitle(notes, noteName(3), 'late')
  await setTitle(notes, 'notes/new', 'new')
  await daemon.command('delete', '--prefix', 'notes/')
  wire.connect()

  await eventually(() => notes.unsent().map(({ name, error }) => [name, error?.code]), [[noteName(3), 'deleted'], ['notes/new', 'deleted']])
  await eventually(() => namesOf(notes.list()), [])
  assert.equal(await visit(notes, noteName(3), doc => doc.get('title')), 'late')
  assert.deepEqual(await backend.names(), [])
  for (const { name } of notes.unsent()) await notes.discard(name)
  await notes.whenSynced()
})

test('an open document says that it is deleted, and its name works again once the prefix is reused', async t => {
  const { daemon, wire, backend, server } = await setUp(t)
  const notes = await openNotes(t, { server })
  const doc = await openDoc(t, { server, name: noteName(1) })
  await Promise.all([doc.whenSynced(), notes.whenSynced()])
  await daemon.command('delete', '--prefix', 'notes/')
  await eventually(() => doc.status.error?.code, 'deleted')
  const unknown = await openDoc(t, { server, name: 'notes/unknown' })
  await eventually(() => unknown.status.error?.code, 'deleted')
  await eventually(() => titlesOf(notes), [])

  await daemon.command('reuse', '--prefix', 'notes/')
  await backend.put(noteName(2), { title: 'from the backend' })
  await eventually(() => titlesOf(notes), ['from the backend'])
  await setTitle(notes, noteName(3), 'from the workspace')
  await notes.whenSynced()
  assert.deepEqual(await backend.read(noteName(3)), { title: 'from the workspace' })

  wire.disconnect()
  const newcomer = await openDoc(t, { server, name: 'notes/first' })
  newcomer.put('title', 'written offline')
  wire.connect()
  await newcomer.whenSynced()
  assert.deepEqual(await backend.read('notes/first'), { title: 'written offline' })
})

test('an app cannot reuse a name under a deleted prefix by itself', async t => {
  const { daemon, backend, server } = await setUp(t)
  const notes = await openNotes(t, { server })
  await notes.whenSynced()
  await daemon.command('delete', '--prefix', 'notes/')
  await eventually(() => titlesOf(notes), [])
  await notes.reuseName(noteName(1))
  await setTitle(notes, noteName(1), 'again')
  await assert.rejects(notes.whenSynced(), /notes\/ was deleted/)
  assert.deepEqual(await backend.names(), [])
})
