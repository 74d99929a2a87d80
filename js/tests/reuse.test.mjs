// A deletion covers one document, its name can be reused, and deleted text can be erased.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { Backend, bytesIn, eventually, filesIn, namesOf, newDirectory, openDoc, openNotes, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { Daemon, daemonWithKeys } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const NAME = 'notes/a'

async function setUp(t) {
  const daemon = await Daemon.start(t)
  const wire = await Wire.start(t, daemon)
  const backend = new Backend(daemon)
  await backend.put(NAME, { title: 'old' })
  return { wire, backend, server: wire.url }
}

async function replace(backend, content) {
  await backend.delete(NAME)
  assert.equal((await backend.request(`reuse/${NAME}`, { method: 'POST' })).status, 200)
  await backend.put(NAME, content)
}

test('a workspace deletes a document and reuses its name while it is offline', async t => {
  const { wire, backend, server } = await setUp(t)
  const directory = newDirectory(t)
  const [notes, other] = [await openNotes(t, { server, directory }), await openNotes(t, { server })]
  const oldFile = await visit(notes, NAME, doc => doc.attach(randomBytes(100)))
  await Promise.all([notes.whenSynced(), other.whenSynced()])
  await assert.rejects(notes.reuseName(NAME), /exists/)
  assert.equal(await notes.reuseName('notes/unused'), false)

  wire.disconnect()
  for (const title of ['second', 'third']) {
    await notes.delete(NAME)
    assert.equal(await notes.reuseName(NAME), true)
    await setTitle(notes, NAME, title)
  }
  const newFile = await visit(notes, NAME, doc => doc.attach(randomBytes(100)))
  await notes.close()
  wire.connect()
  const reopened = await openNotes(t, { server, directory })
  await reopened.whenSynced()

  assert.deepEqual(await backend.read(NAME), { title: 'third' })
  assert.equal(await backend.fileStatus(NAME, oldFile), 404)
  assert.equal(await backend.fileStatus(NAME, newFile), 200)
  await eventually(() => titlesOf(other), ['third'])
  assert.deepEqual(namesOf(other.list()), [NAME])
  assert.equal((await visit(other, NAME, doc => doc.attachment(newFile))).size, 100)
})

test('a new device gets the document that has the name now, and adds what it has written', async t => {
  const { wire, backend, server } = await setUp(t)
  for (const title of ['second', 'third', 'fourth']) await replace(backend, { title })
  const notes = await openNotes(t, { server })
  await notes.whenSynced()
  assert.deepEqual(titlesOf(notes), ['fourth'])
  const reader = await openDoc(t, { server })
  await reader.whenSynced()
  assert.equal(reader.get('title'), 'fourth')

  wire.disconnect()
  const writer = await openDoc(t, { server })
  writer.put('pinned', true)
  const file = await writer.attach(randomBytes(100))
  wire.connect()
  await writer.whenSynced()
  assert.deepEqual(await backend.read(NAME), { pinned: true, title: 'fourth' })
  assert.equal(await backend.fileStatus(NAME, file), 200)
})

test('late edits and files stay out of the new document, and their device is told', async t => {
  const { wire, backend, server } = await setUp(t)
  const doc = await openDoc(t, { server })
  await doc.whenSynced()
  wire.disconnect()
  doc.put('late', true)
  const file = await doc.attach(randomBytes(100))
  await replace(backend, { title: 'new' })
  wire.connect()

  await assert.rejects(doc.whenSynced(), { code: 'deleted' })
  await eventually(() => doc.status.state, 'offline')
  assert.deepEqual(doc.toJSON(), { late: true, title: 'old' })
  await assert.rejects(doc.reuseName(), { code: 'unsent-edits' })
  await doc.discard()
  await eventually(() => doc.toJSON(), { title: 'new' })
  assert.deepEqual(await backend.read(NAME), { title: 'new' })
  assert.equal(await backend.fileStatus(NAME, file), 404)
})

test('a document that was open at the deletion stays deleted, and opening it again gives the new one', async t => {
  const { backend, server } = await setUp(t)
  const directory = newDirectory(t)
  const old = await openDoc(t, { server, directory })
  await old.whenSynced()
  await backend.delete(NAME)
  await eventually(() => old.status.error?.code, 'deleted')
  assert.equal(old.get('title'), 'old')
  await old.close()

  await backend.request(`reuse/${NAME}`, { method: 'POST' })
  await backend.put(NAME, { title: 'new' })
  const doc = await openDoc(t, { server, directory })
  await eventually(() => doc.get('title'), 'new')
  await eventually(() => doc.status, SYNCED)
})

test('a document that shares only its name with a deleted one is kept, and can take the name', async t => {
  const { wire, backend, server } = await setUp(t)
  await backend.delete(NAME)
  wire.disconnect()
  const notes = await openNotes(t, { server })
  await setTitle(notes, NAME, 'mine')
  wire.connect()
  await assert.rejects(notes.whenSynced(), { code: 'deleted', message: /reuseName/ })
  assert.deepEqual(namesOf(notes.list()), [NAME])

  assert.equal(await notes.reuseName(NAME), true)
  await notes.whenSynced()
  assert.deepEqual(await backend.read(NAME), { title: 'mine' })
})

test("deleting a draft spares the daemon's document, whereas deleting by name alone does not", async t => {
  const { wire, backend, server } = await setUp(t)
  await backend.put('notes/b', { title: 'unwanted' })
  wire.disconnect()
  const notes = await openNotes(t, { server })
  await setTitle(notes, NAME, 'draft')
  await notes.delete(NAME)
  await notes.delete('notes/b')
  wire.connect()

  await assert.rejects(notes.whenSynced(), { code: 'edits-refused', message: /unrelated/ })
  assert.deepEqual(await backend.read(NAME), { title: 'old' })
  await eventually(() => backend.read('notes/b'), 410)
  await notes.discard(NAME)
  await eventually(() => titlesOf(notes), ['old'])
})

test('a token for one name covers its later documents', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const token = sign({ sub: 'ada', write: [NAME] })
  const backend = new Backend(daemon, token)
  await backend.put(NAME, { title: 'old' })
  await backend.delete(NAME)
  const doc = await openDoc(t, { server: daemon.url, token })
  await assert.rejects(doc.whenSynced(), { code: 'deleted' })

  await doc.reuseName()
  doc.put('title', 'new')
  await doc.whenSynced()
  assert.deepEqual(await backend.read(NAME), { title: 'new' })
})

test('collected text leaves the store for good, and a late edit inside it still merges', async t => {
  const { wire, server } = await setUp(t)
  const directory = newDirectory(t)
  const [doc, late] = [await openDoc(t, { server, directory }), await openDoc(t, { server })]
  const draft = randomBytes(60_000).toString('base64')
  doc.text('body').insert(0, `<${draft}>`)
  await eventually(() => late.text('body').length, draft.length + 2)
  wire.disconnect()
  late.text('body').insert(100, 'late')
  doc.text('body').delete(1, draft.length)
  await doc.collectGarbage()
  assert.ok(doc.save().length < 1000)

  wire.connect()
  await eventually(() => doc.get('body'), '<late>')
  await eventually(() => late.get('body'), '<late>')
  await doc.close()
  assert.ok(bytesIn(directory) < 10_000)
  assert.ok((await openDoc(t, { server, directory })).save().length < 1000)
})

// A record that another copy finished during the collection kept the erased text in the store.
test('collected text leaves the store even if a record with it is written late', async t => {
  const directory = newDirectory(t)
  const doc = await openDoc(t, { directory })
  doc.text('body').insert(0, randomBytes(30_000).toString('base64'))
  await doc.whenStored()
  const records = filesIn(directory).filter(path => path.endsWith('.record')).map(path => [path, readFileSync(path)])
  doc.text('body').delete(1, 39_999)
  await doc.collectGarbage()
  await doc.close()
  for (const [path, bytes] of records) writeFileSync(path, bytes)
  assert.ok(bytesIn(directory) > 30_000)

  const again = await openDoc(t, { directory })
  assert.equal(again.text('body').length, 1)
  await again.close()
  assert.ok(bytesIn(directory) < 10_000)
})

test('a daemon that refuses a deletion gets nothing of the next document', async t => {
  const { wire, backend, server } = await setUp(t)
  wire.disconnect()
  const notes = await openNotes(t, { server })
  await setTitle(notes, NAME, 'draft')
  await notes.delete(NAME)
  await notes.reuseName(NAME)
  await setTitle(notes, NAME, 'discarded')
  wire.connect()
  await assert.rejects(notes.whenSynced(), { code: 'edits-refused' })
  await notes.discard(NAME)
  await eventually(() => titlesOf(notes), ['old'])

  await backend.delete(NAME)
  await backend.request(`reuse/${NAME}`, { method: 'POST' })
  assert.equal(await backend.read(NAME), 404)
})

test('a deletion by name that misses a later document says so', async t => {
  const { wire, backend, server } = await setUp(t)
  await replace(backend, { title: 'new' })
  wire.disconnect()
  const notes = await openNotes(t, { server })
  await notes.delete(NAME)
  await assert.rejects(notes.reuseName(NAME), { code: 'unsent-edits' })
  wire.connect()
  await eventually(() => titlesOf(notes), ['new'])
  assert.equal(notes.status.error.code, 'edits-dropped')
  await notes.delete(NAME)
  await notes.whenSynced()
  assert.equal(await backend.read(NAME), 410)
})

test('deleting a name that this device has just freed spares what another has written under it', async t => {
  const { wire, backend, server } = await setUp(t)
  const notes = await openNotes(t, { server })
  await notes.whenSynced()
  wire.disconnect()
  await notes.delete(NAME)
  await notes.reuseName(NAME)
  await notes.delete(NAME)
  await replace(backend, { title: 'theirs' })
  wire.connect()
  await assert.rejects(notes.whenSynced(), { code: 'edits-refused' })
  assert.deepEqual(await backend.read(NAME), { title: 'theirs' })
})

test("deleting a blank draft spares the daemon's document", async t => {
  const { wire, backend, server } = await setUp(t)
  wire.disconnect()
  const notes = await openNotes(t, { server })
  await (await notes.open(NAME)).close()
  await notes.delete(NAME)
  wire.connect()

  await assert.rejects(notes.whenSynced(), { code: 'edits-refused', message: /unrelated/ })
  assert.deepEqual(await backend.read(NAME), { title: 'old' })
})

// The daemon answered for the name's next document, so the confirmed file became unsent, and kept the old document here.
test('a device whose attachment was confirmed gets the next document of the name', async t => {
  const { backend, server } = await setUp(t)
  const directory = newDirectory(t)
  const notes = await openNotes(t, { server, directory })
  await notes.update(NAME, doc => doc.attach(randomBytes(100)))
  await notes.whenSynced()
  await notes.close()
  await replace(backend, { title: 'new' })

  const reopened = await openNotes(t, { server, directory })
  await reopened.whenSynced()
  await eventually(() => titlesOf(reopened), ['new'])
  await eventually(() => reopened.status, SYNCED)
})
