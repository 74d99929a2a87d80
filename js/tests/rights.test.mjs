// What an app knows of its user's right to write, and what it can do with refused edits. In Node, with real daemons.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { schema } from '@sync-daemon/crdt'
import { createVault, joinVault } from '@sync-daemon/crdt/vault'
import { Backend, eventually, newDirectory, openDoc, openNotes, restarted, SYNCED, test, visit } from './support/devices.mjs'
import { Daemon, daemonWithKeys, defer } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const READER = { read: ['notes/*'] }
const WRITER = { write: ['notes/*'] }

/** Ada's device, whose next token has the `rights` that the test has last set. */
async function setUp(t, rights) {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  const wire = await Wire.start(t, daemon)
  const backend = new Backend(daemon, sign({ sub: 'backend', write: ['*'] }))
  await backend.put('notes/a', { title: 'Depot' })
  const ada = { rights }
  const options = { server: wire.url, user: 'ada', token: () => sign({ sub: 'ada', ...ada.rights }), directory: newDirectory(t) }
  const bob = { server: daemon.url, token: sign({ sub: 'bob', ...WRITER }) }
  return { ada, bob, backend, daemon, keys, options, sign, wire }
}

/** The different values that a listener gets. */
function watchRight(source) {
  const seen = []
  source.onStatus(({ canWrite }) => (seen.length === 0 || seen.at(-1) !== canWrite) && seen.push(canWrite))
  return seen
}

const rightIn = (notes, name) => visit(notes, name, doc => doc.status.canWrite)

for (const [kind, start] of [['document', openDoc], ['workspace', openNotes]]) {
  test(`a ${kind} knows the right to write before any edit, after an offline start, and with each new token`, async t => {
    const { ada, options, wire } = await setUp(t, READER)
    const first = await start(t, options)
    const seen = watchRight(first)
    await first.whenSynced()
    assert.deepEqual(seen, [undefined, false])
    assert.deepEqual(first.status, SYNCED)
    await first.close()

    wire.disconnect()
    const second = await start(t, { ...options, directory: await restarted(t, options.directory) })
    const later = watchRight(second)
    assert.deepEqual(later, [false])
    wire.connect()
    for (const rights of [WRITER, { read: ['other/*'] }, WRITER]) {
      ada.rights = rights
      second.retry()
      await eventually(() => second.status.canWrite, rights === WRITER)
    }
    await eventually(() => later, [false, true, false, true])
  })
}

test('the right is unknown without an answer, and a daemon without keys allows writing unless it is read-only', async t => {
  assert.equal((await openDoc(t, {})).status.canWrite, undefined)
  for (const args of [[], ['--read-only']]) {
    const doc = await openDoc(t, { server: (await Daemon.start(t, ...args)).url })
    const seen = watchRight(doc)
    await doc.whenSynced()
    assert.deepEqual(seen, [undefined, args.length === 0])
  }
})

test('offline, a workspace knows the right for documents that it has never opened', async t => {
  for (const [rights, expected] of [
    [WRITER, [true, true, true, true]],
    [READER, [false, false, false, false]],
    [{ ...READER, write: ['notes/b'] }, [undefined, false, true, undefined]],
  ]) {
    const { backend, options, wire } = await setUp(t, rights)
    await backend.put('notes/b', { title: 'Yard' })
    const online = await openNotes(t, options)
    await online.whenSynced()
    await online.close()
    wire.disconnect()
    const notes = await openNotes(t, { ...options, directory: await restarted(t, options.directory) })
    const ofDocs = await Promise.all(['notes/a', 'notes/b', 'notes/new'].map(name => rightIn(notes, name)))
    assert.deepEqual([notes.status.canWrite, ...ofDocs], expected)
  }
})

test('a workspace whose rights come to differ tells its open and its closed documents', async t => {
  const { ada, backend, options } = await setUp(t, WRITER)
  await backend.put('notes/b', { title: 'Yard' })
  const notes = await openNotes(t, options)
  const open = await notes.open('notes/a')
  await notes.whenSynced()
  ada.rights = { ...READER, write: ['notes/b'] }
  notes.retry()
  await eventually(async () => [notes.status.canWrite, open.status.canWrite, await rightIn(notes, 'notes/b')], [undefined, false, true])
})

test('the token of one document says nothing about another, whose edits it is asked to send', async t => {
  const { options, sign, wire } = await setUp(t, WRITER)
  const first = await openDoc(t, options)
  await first.whenSynced()
  wire.disconnect()
  first.put('title', 'Unsent')
  await first.close()
  const directory = await restarted(t, options.directory)
  wire.connect()
  const other = await openDoc(t, { ...options, directory, name: 'notes/b', token: sign({ sub: 'ada', read: ['notes/*'] }) })
  await other.whenSynced()
  wire.disconnect()
  const again = await openDoc(t, { ...options, directory })
  assert.deepEqual([other.status.canWrite, again.status.canWrite], [false, true])
})

test('a daemon that asks the backend is not taken to refuse before it has decided', async t => {
  const auth = createServer(({ headers }, response) => {
    const isGranted = decodeURIComponent(headers['sync-document'] ?? '') === 'notes/b'
    response.end(JSON.stringify({ read: ['notes/a', 'notes/b'], write: isGranted ? ['notes/b'] : [] }))
  })
  await once(auth.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => auth.close().closeAllConnections())
  const { backend, daemon, keys, options } = await setUp(t, {})
  await backend.put('notes/b', { title: 'Yard' })
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, '--auth-url', `http://127.0.0.1:${auth.address().port}`, '--ask-backend'])
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  for (const [name, canWrite] of [['notes/a', false], ['notes/b', true]]) {
    const seen = watchRight(await notes.open(name))
    await eventually(() => seen, [undefined, canWrite])
  }
  assert.equal(notes.status.canWrite, undefined)
})

test('in a vault, the role counts as well as the token', async t => {
  const { url: server } = await Daemon.start(t)
  const { vault } = await createVault({ server, directory: newDirectory(t), name: 'Ada' })
  defer(t, () => vault.close())
  const invitation = await vault.invite({ role: 'reader', name: 'Bob' })
  const joined = await joinVault({ server, directory: newDirectory(t), invitation })
  defer(t, () => joined.close())
  await eventually(() => joined.access, 'reader')
  const [hers, his] = [await vault.open('plan'), await joined.open('plan')]
  await eventually(() => [vault, hers, joined, his].map(({ status }) => status.canWrite), [true, true, false, false])
  await assert.rejects(his.reviewUnsent(), { code: 'invalid-argument' })
})

const Report = schema.object({
  title: schema.string(),
  notes: schema.text(),
  visits: schema.counter(),
  tasks: schema.list(schema.object({ id: schema.string(), name: schema.string() })),
})

/** Ada edits a report although she may only read it, and Bob edits it meanwhile. */
async function refused(t) {
  const setting = await setUp(t, READER)
  const [name, initial] = ['notes/report', { title: 'Depot', notes: 'Dry.', visits: 0, tasks: [] }]
  const [doc, his] = [await openDoc(t, { ...setting.options, name }), await openDoc(t, { ...setting.bob, name })]
  for (const each of [doc, his]) each.initialize(initial, Report)
  his.as(Report).at('tasks').push({ id: 'old', name: 'Sweep' })
  await eventually(() => doc.toJSON(), his.toJSON())
  const report = doc.as(Report)
  report.put('title', 'North depot')
  report.at('notes').insert(4, ' The roof leaks.')
  report.at('visits').add(2)
  report.at('tasks').push({ id: 'new', name: 'Mend' })
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  his.text('notes').insert(0, 'Monday. ')
  await his.whenSynced()
  return { ...setting, doc, his }
}

test('an app shows refused edits, and those that it keeps survive a restart and are sent once', async t => {
  const { ada, doc, his, options, wire } = await refused(t)
  const review = await doc.reviewUnsent()
  assert.deepEqual(review.accepted.toJSON(), his.toJSON())
  assert.deepEqual(review.edits.map(({ path, type, value }) => [path, type, value]).sort(), [
    ['/notes', 'insert', ' The roof leaks.'],
    ['/tasks', 'insert', { id: 'new', name: 'Mend' }],
    ['/title', 'put', 'North depot'],
    ['/visits', 'count', 2],
  ])
  await review.keep(review.edits.filter(({ path }) => path !== '/title'))
  const tasks = [{ id: 'old', name: 'Sweep' }, { id: 'new', name: 'Mend' }]
  const expected = { title: 'Depot', notes: 'Monday. Dry. The roof leaks.', visits: 2, tasks }
  assert.deepEqual([doc.toJSON(), doc.status.unsynced], [expected, 1])

  wire.disconnect()
  await doc.close()
  ada.rights = WRITER
  const again = await openDoc(t, { ...options, name: doc.name, directory: await restarted(t, options.directory) })
  wire.connect()
  await again.whenSynced()
  await eventually(() => his.toJSON(), expected)
  assert.deepEqual(again.toJSON(), expected)
})

test('keeping nothing ends the refusal, and the document is never empty', async t => {
  const { doc, his } = await refused(t)
  const review = await doc.reviewUnsent()
  const titles = []
  doc.onChange(() => titles.push(doc.get('title')))
  await review.keep([])
  await eventually(() => doc.status, SYNCED)
  assert.deepEqual([doc.toJSON(), [...new Set(titles)], (await doc.reviewUnsent()).edits], [his.toJSON(), ['Depot'], []])
})

test('a review that is out of date changes nothing', async t => {
  const { ada, doc, his } = await refused(t)
  const beforeEdit = await doc.reviewUnsent()
  doc.put('owner', 'Ada')
  await assert.rejects(beforeEdit.keep([]), { code: 'outdated' })

  const beforeGrant = await doc.reviewUnsent()
  ada.rights = WRITER
  doc.retry()
  await eventually(() => his.get('owner'), 'Ada')
  await assert.rejects(beforeGrant.keep(beforeGrant.edits), { code: 'outdated' })
  await assert.rejects((await doc.reviewUnsent()).keep([]), { code: 'outdated', message: /no daemon refuses/ })
  await doc.whenSynced()
  assert.deepEqual([doc.get('visits'), doc.toJSON()], [2, his.toJSON()])
})

test('an edit whose place is gone is shown, and the choice of the others stays right', async t => {
  const { bob, options } = await setUp(t, READER)
  const [doc, his] = [await openDoc(t, options), await openDoc(t, bob)]
  his.list('rows').push({ text: 'first' })
  await his.whenSynced()
  await eventually(() => doc.has('rows'), true)
  doc.list('rows').map(0).put('text', 'mine')
  doc.text('x').insert(0, 'dropped')
  doc.text('y').insert(0, 'kept')
  his.list('rows').delete(0)
  await his.whenSynced()
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  const { edits, keep } = await doc.reviewUnsent()
  const lost = edits.filter(({ canKeep }) => !canKeep)
  assert.deepEqual(lost.map(({ value }) => value), ['mine'])
  await assert.rejects(keep(lost), { code: 'invalid-argument', message: /place is gone/ })
  await assert.rejects(keep([{ ...edits[0] }]), { code: 'invalid-argument', message: /of this review/ })
  await assert.rejects(keep(), { code: 'invalid-argument', message: /an array/ })
  await keep(edits.filter(({ value }) => value === 'kept'))
  assert.deepEqual(doc.toJSON(), { ...his.toJSON(), y: 'kept' })
})

test('a workspace keeps the edits that fit into a quota, also of a document that the daemon lacks', async t => {
  const daemon = await Daemon.start(t, '--quota', 'notes/* bytes=20KiB')
  const notes = await openNotes(t, { server: daemon.url })
  const doc = await notes.open('notes/a')
  const cards = schema.list(schema.object({ id: schema.string() }))
  const Board = schema.declared(schema.object({ title: schema.text(), todo: cards, done: cards, body: schema.text() }))
  const initial = { title: 'Untitled', todo: [{ id: 'a' }, { id: 'b' }], done: [], body: '' }
  doc.initialize(initial, Board)
  const board = doc.as(Board)
  board.at('title').insert(0, 'Not ')
  board.at('done').moveHere(0, board.at('todo').at(0))
  board.at('body').insert(0, Array.from({ length: 5000 }, () => crypto.randomUUID()).join(''))
  await assert.rejects(doc.whenSynced(), { code: 'edits-refused' })
  const review = await doc.reviewUnsent()
  // The initial content counted as edits, so its cards were there twice on the next device.
  assert.deepEqual(review.edits.map(({ path, type }) => `${type} ${path}`).sort(), ['insert /body', 'move /done/0', 'put /title'])
  await review.keep(review.edits.filter(({ path }) => path !== '/body'))
  await eventually(() => notes.status, SYNCED)
  const other = await openDoc(t, { server: daemon.url })
  other.initialize(initial, Board)
  await other.whenSynced()
  const expected = { title: 'Not Untitled', todo: [{ id: 'b' }], done: [{ id: 'a' }], body: '' }
  assert.deepEqual([board.toJSON(), other.as(Board).toJSON()], [expected, expected])
})

test('the first edit of a string that a backend has written is one edit', async t => {
  const { options } = await setUp(t, READER)
  const doc = await openDoc(t, options)
  await doc.whenSynced()
  doc.text('title').insert(0, 'North ')
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  const { edits, keep } = await doc.reviewUnsent()
  assert.deepEqual(edits, [{ path: '/title', type: 'put', value: 'North Depot', canKeep: true }])
  await keep(edits)
  assert.deepEqual([doc.toJSON(), doc.conflicts()], [{ title: 'North Depot' }, []])
})

test('a viewer who keeps nothing of a document that the daemon lacks is left with its initial content', async t => {
  const { backend, options } = await setUp(t, READER)
  const doc = await openDoc(t, { ...options, name: 'notes/new' })
  doc.initialize({ title: 'Untitled' })
  doc.put('title', 'Mine')
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  await (await doc.reviewUnsent()).keep([])
  await eventually(() => doc.status, SYNCED)
  assert.deepEqual([doc.toJSON(), await backend.read('notes/new')], [{ title: 'Untitled' }, 404])
})

test('a review says why there is no copy to compare with, and can be given up while offline', async t => {
  const { ada, backend, options, wire } = await setUp(t, READER)
  await assert.rejects((await openDoc(t, {})).reviewUnsent(), { code: 'no-server' })
  const doc = await openDoc(t, options)
  await doc.whenSynced()
  ada.rights = { read: ['other/*'] }
  await assert.rejects(doc.reviewUnsent(), { code: 'forbidden' })
  ada.rights = READER
  await backend.delete('notes/a')
  await assert.rejects(doc.reviewUnsent(), { code: 'deleted' })
  wire.disconnect()
  await assert.rejects(doc.reviewUnsent({ signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' })
  const waiting = assert.rejects(doc.reviewUnsent(), { code: 'closed' })
  await doc.close()
  await waiting
})

/** The exports of an example on the manual's page. */
function example(index) {
  const page = readFileSync(new URL('../../docs/apps/rights.md', import.meta.url), 'utf8')
  const [, code] = [...page.matchAll(/^```js\r?\n(.*?)^```/gms)][index]
  return import(`data:text/javascript,${encodeURIComponent(code.replace("'@sync-daemon/crdt'", JSON.stringify(import.meta.resolve('@sync-daemon/crdt'))))}`)
}

test("in the manual's recipe, each user writes only their own part, and an edit ends the approval", async t => {
  const [{ openReport }, { daemon, sign }] = await Promise.all([example(0), daemonWithKeys(t)])
  async function signIn(user, ...parts) {
    const write = [`comments/${user}`, ...parts].map(part => `reports/depot/${part}`)
    const token = sign({ sub: user, read: ['reports/depot/*'], write })
    const report = await openReport('depot', { server: daemon.url, user, token, directory: newDirectory(t) })
    defer(t, () => report.workspace.close())
    return report
  }
  const all = [await signIn('ada', 'content'), await signIn('bob'), await signIn('eve', 'approval')]
  const [ada, bob, eve] = all
  await eventually(() => all.map(({ may }) => may()), [
    { edit: true, approve: false, comment: true },
    { edit: false, approve: false, comment: true },
    { edit: false, approve: true, comment: true },
  ])
  ada.body.insert(0, 'The roof is sound.')
  bob.comment('Are you sure?')
  ada.comment('Yes.')
  await eventually(() => [eve.body.toString(), eve.comments()], ['The roof is sound.', [{ by: 'ada', text: 'Yes.' }, { by: 'bob', text: 'Are you sure?' }]])
  eve.approve()
  await eventually(() => all.map(({ isApproved }) => isApproved()), [true, true, true])
  ada.body.insert(0, 'Perhaps. ')
  await eventually(() => all.map(({ isApproved }) => isApproved()), [false, false, false])

  ada.approve()
  await assert.rejects(ada.workspace.whenSynced(), { code: 'read-only' })
  await bob.workspace.whenSynced()
  assert.equal(bob.isApproved(), false)
})

test("the manual's review keeps what the user has chosen", async t => {
  const [{ resolveRefusal }, { doc, his }] = await Promise.all([example(1), refused(t)])
  await resolveRefusal(doc, edits => edits.filter(({ type }) => type === 'count'))
  assert.deepEqual(doc.toJSON(), { ...his.toJSON(), visits: 2 })
})
