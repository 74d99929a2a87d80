// A debounced edit fired after its page had closed the document. It was lost, while the workspace said that it was synced.
import assert from 'node:assert/strict'
import { logOut, UndoManager } from '@sync-daemon/crdt'
import { Backend, eventually, newDirectory, openDoc, openNotes, range, setTitle, SYNCED, test, titlesOf } from './support/devices.mjs'
import { Daemon } from './support/index.mjs'
import { World } from './support/vaults.mjs'

const NAME = 'notes/a'

async function closedDoc(notes) {
  const doc = await notes.open(NAME)
  doc.put('title', 'old')
  await doc.close()
  return doc
}

async function setUp(t) {
  const daemon = await Daemon.start(t)
  const notes = await openNotes(t, { server: daemon.url })
  const doc = await closedDoc(notes)
  await notes.whenSynced()
  return { backend: new Backend(daemon), notes, doc }
}

test('an edit of a closed document counts at once, and is indexed and sent', async t => {
  const { backend, notes, doc } = await setUp(t)
  for (const title of ['new', 'newer']) {
    doc.put('title', title)
    assert.deepEqual(notes.status, { state: 'syncing', unsynced: 1 })
    await notes.whenSynced()
    assert.deepEqual(await backend.read(NAME), { title })
    assert.deepEqual(titlesOf(notes), [title])
    await eventually(() => notes.status, SYNCED)
    assert.equal(doc.status.error, undefined)
  }
})

test('edits through earlier handles and an undo merge with those of the reopened document', async t => {
  const { backend, notes } = await setUp(t)
  const doc = await notes.open(NAME)
  const undo = new UndoManager(doc)
  const body = doc.text('body')
  const votes = doc.counter('votes')
  doc.put('title', 'mistake')
  await doc.close()
  const reopened = await notes.open(NAME)
  reopened.put('isPinned', true)

  undo.undo()
  for (const index of range(5)) {
    body.insert(index, String(index))
    votes.add()
    await new Promise(setImmediate)
  }
  await notes.whenSynced()
  const expected = { title: 'old', body: '01234', votes: 5, isPinned: true }
  assert.deepEqual(await backend.read(NAME), expected)
  await eventually(() => reopened.toJSON(), expected)
})

test('an edit is stored that is made while its document closes, after its update, or just before the workspace closes', async t => {
  const directory = newDirectory(t)
  const notes = await openNotes(t, { directory })
  const closing = await notes.open(NAME)
  void closing.close()
  await Promise.resolve()
  closing.put('first', true)
  await closing.whenStored()
  const updated = await notes.update(NAME, doc => doc)
  updated.put('second', true)
  await notes.close()
  const stored = await openDoc(t, { directory })
  assert.deepEqual(stored.toJSON(), { first: true, second: true })
})

test('a closed document attaches and deletes files', async t => {
  const { backend, notes, doc } = await setUp(t)
  const file = await doc.attach(new Uint8Array(100))
  doc.put('file', file)
  await notes.whenSynced()
  assert.deepEqual((await backend.read(NAME)).file, file)
  assert.equal(await backend.fileStatus(NAME, file), 200)
  await doc.deleteAttachment(file)
  await notes.whenSynced()
  assert.equal(await backend.fileStatus(NAME, file), 410)
})

test('an edit brings a forgotten document back', async t => {
  const { backend, notes, doc } = await setUp(t)
  await notes.forget(NAME)
  for (const title of ['new', 'newer']) {
    doc.put('title', title)
    await notes.whenSynced()
    assert.deepEqual(await backend.read(NAME), { title })
  }
})

for (const [fate, isReused] of [['deleted', false], ['replaced under its name', true]]) {
  test(`the app is told of an edit whose document was ${fate}`, async t => {
    const { backend, notes, doc } = await setUp(t)
    await notes.delete(NAME)
    if (isReused) {
      await notes.reuseName(NAME)
      await setTitle(notes, NAME, 'successor')
    }
    doc.put('late', true)
    await assert.rejects(doc.whenStored(), { code: 'edits-dropped' })
    await notes.whenSynced()
    assert.equal(notes.status.error.code, 'edits-dropped')
    assert.match(notes.status.error.message, /^notes\/a: /)
    assert.deepEqual(await backend.read(NAME), isReused ? { title: 'successor' } : 410)
    await notes.discard(NAME)
    await eventually(() => notes.status, SYNCED)
  })
}

test('a late edit does not bring discarded ones back', async t => {
  const { url: server } = await Daemon.create(t)
  const notes = await openNotes(t, { server })
  const doc = await closedDoc(notes)
  await notes.discard(NAME)
  doc.put('late', true)
  await assert.rejects(doc.whenStored(), { code: 'edits-dropped' })
  assert.deepEqual(await notes.update(NAME, opened => opened.toJSON()), {})
})

test('after the workspace is closed, both statuses report an edit', async t => {
  const { notes, doc } = await setUp(t)
  const codes = []
  notes.onStatus(({ error }) => codes.push(error?.code))
  await notes.close()
  doc.put('title', 'new')
  assert.equal(doc.status.error.code, 'closed')
  await assert.rejects(doc.whenStored(), { code: 'closed' })
  await assert.rejects(doc.attach(new Uint8Array(1)), { code: 'closed' })
  await eventually(() => codes.at(-1), 'closed')
})

test('a lost edit of a document without a workspace is logged once', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  const doc = await openDoc(t, { name: NAME })
  await doc.close()
  doc.put('title', 'late')
  doc.put('title', 'later')
  assert.equal(doc.status.error.code, 'closed')
  assert.equal(warn.mock.callCount(), 1)
  assert.match(warn.mock.calls[0].arguments[0], /^notes\/a: .*closed/)
})

test('an edit after a logout is not stored', async t => {
  const directory = newDirectory(t)
  const doc = await closedDoc(await openNotes(t, { directory }))
  await logOut({ directory, confirm: () => true })
  doc.put('title', 'new')
  await assert.rejects(doc.whenStored(), { code: 'closed' })
  const notes = await openNotes(t, { directory })
  assert.deepEqual(notes.list(), [])
})

test('a vault seals the edits and files of a closed document', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob')
  const doc = await closedDoc(ada)
  await ada.whenSynced()
  doc.put('file', await doc.attach(new Uint8Array(100)))
  doc.put('title', 'new')
  assert.notEqual(ada.status.state, 'synced')
  await ada.whenSynced()
  await eventually(() => titlesOf(bob), ['new'])
  const file = await bob.update(NAME, opened => opened.attachment(opened.get('file')))
  assert.equal(file.size, 100)

  doc.put('title', 'last')
  await ada.close()
  await eventually(() => titlesOf(bob), ['last'])
  assert.deepEqual(bob.problems(), [])
  doc.put('title', 'too late')
  assert.equal(ada.status.error.code, 'closed')
})
