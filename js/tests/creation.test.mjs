// Initial content with the option `create`. In Node, with real daemons.
import assert from 'node:assert/strict'
import { Doc, logOut, schema as s, UndoManager } from '@sync-daemon/crdt'
import { getContent, initializeContent } from '@sync-daemon/crdt/prosemirror'
import { schema } from 'prosemirror-schema-basic'
import { eventually, openDoc, openNotes, restarted, test, titlesOf } from './support/devices.mjs'
import { World } from './support/vaults.mjs'

const NAME = 'notes/a'
const TEMPLATE = { title: 'Untitled', tags: ['new'] }
const CREATE = { create: true }

const create = doc => doc.initialize(TEMPLATE, {}, CREATE)

async function setUp(t) {
  const { backend, daemon } = await World.start(t)
  return { backend, open: () => openDoc(t, { name: NAME, server: daemon.url }) }
}

test('two devices create a document, which has its content once', async t => {
  const { backend, open } = await setUp(t)
  const [ada, bob] = await Promise.all([open(), open()])
  create(ada)
  bob.initialize(TEMPLATE, s.object({ title: s.string(), tags: s.list(s.string()) }), CREATE)
  await Promise.all([ada.whenSynced(), bob.whenSynced()])
  assert.deepEqual(await backend.read(NAME), TEMPLATE)
  assert.deepEqual(ada.conflicts(), [])
})

test('a document that was only viewed is created, and gets the keys of a later template', async t => {
  const { backend, open } = await setUp(t)
  const doc = await open()
  doc.initialize(TEMPLATE)
  await doc.whenSynced()
  assert.equal(create(doc), false)
  await doc.whenSynced()
  assert.deepEqual(await backend.read(NAME), TEMPLATE)

  doc.initialize({ theme: 'light' }, {}, CREATE)
  await doc.whenSynced()
  assert.deepEqual(await backend.read(NAME), { ...TEMPLATE, theme: 'light' })
})

test('an empty template creates a document', async t => {
  const { backend, open } = await setUp(t)
  const doc = await open()
  doc.initialize({}, {}, CREATE)
  await doc.whenSynced()
  assert.deepEqual(await backend.names(), [NAME])
})

test('a document that is created offline has a row, counts as unsent, and is sent after a restart', async t => {
  const world = await World.start(t)
  const { wire, options } = await world.device('Ada')
  wire.disconnect()
  const notes = await openNotes(t, options)
  await notes.update(NAME, create)
  await eventually(() => titlesOf(notes), ['Untitled'])
  await assert.rejects(logOut({ directory: options.directory }), { code: 'unsent-edits' })
  await notes.close()

  const directory = await restarted(t, options.directory)
  wire.connect()
  const later = await openNotes(t, { ...options, directory })
  await later.whenSynced()
  assert.deepEqual(await world.backend.read(NAME), TEMPLATE)
})

test('a document that is created in a vault reaches the other members', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob')
  await ada.update('a', create)
  await eventually(() => titlesOf(bob), ['Untitled'])
})

test('initial rich text creates a document', async t => {
  const { open } = await setUp(t)
  const [ada, bob] = await Promise.all([open(), open()])
  const page = { type: 'doc', content: [{ type: 'paragraph', content: [{ type: 'text', text: 'Agenda' }] }] }
  initializeContent(ada.text('body'), schema, page, CREATE)
  await eventually(() => getContent(bob.text('body'), schema), page)
})

test('listeners hear only of the content', () => {
  const changesOf = options => {
    const doc = new Doc()
    const changes = []
    doc.onChange(change => changes.push(change))
    doc.initialize(TEMPLATE, {}, options)
    return changes
  }
  assert.deepEqual(changesOf(CREATE), changesOf({}))
})

test('a creation leaves undo and redo as they are', () => {
  const doc = new Doc()
  const undo = new UndoManager(doc)
  doc.put('isDone', true)
  undo.undo()
  create(doc)
  assert.equal(undo.canUndo, false)
  assert.equal(undo.canRedo, true)
  doc.put('title', 'Mine')
  undo.undo()
  assert.deepEqual(doc.toJSON(), TEMPLATE)
})

test('content that has been waiting since the last edit is sent', async t => {
  const { backend, open } = await setUp(t)
  const doc = await open()
  doc.put('isDone', true)
  await doc.whenSynced()
  doc.initialize(TEMPLATE)
  create(doc)
  await doc.whenSynced()
  assert.deepEqual(await backend.read(NAME), { ...TEMPLATE, isDone: true })
})

test('a template that is written as an edit wins over the defaults of another device', () => {
  for (const title of ['Meeting', 'Invoice', 'Retro', 'Plan', 'Diary', 'Bug']) {
    const [ada, bob] = [new Doc(), new Doc()]
    const page = { title, tags: [title] }
    ada.initialize(TEMPLATE)
    ada.reconcile(page)
    bob.initialize(TEMPLATE)
    bob.merge(ada)
    assert.deepEqual(bob.toJSON(), page)
  }
})

test('a call at the next start changes no value', () => {
  const doc = new Doc()
  create(doc)
  doc.put('title', 'Mine')
  const later = Doc.load(doc.save())
  create(later)
  assert.deepEqual(later.toJSON(), doc.toJSON())
})

test('wrong options are refused, and write nothing', () => {
  const doc = new Doc()
  assert.throws(() => doc.initialize(TEMPLATE, {}, { create: 'yes' }), /create must be a boolean/)
  assert.throws(() => doc.initialize(TEMPLATE, {}, { send: true }), /no option "send"/)
  assert.throws(() => doc.initialize(TEMPLATE, CREATE), /shape\.create/)
  assert.deepEqual(doc.version, {})
})
