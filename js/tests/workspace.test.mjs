// Workspaces, and documents that are not open, in Node with real files and real daemons.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { listUnsent, openWorkspace, UndoManager } from '@sync-daemon/crdt'
import * as Y from 'yjs'
import { seeded } from './pages/rich-text-edits.mjs'
import {
  Backend, bytesIn, eventually, filesIn, namesOf, newDirectory, noteName, openDoc, openNotes, range, restarted, setTitle, SYNCED, test, TITLES, titlesOf, visit,
} from './support/devices.mjs'
import { Daemon, daemonWithKeys, DEADLINE_MS, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

/** A daemon, and the options of a device that reaches it over a wire. */
async function setUp(t, ...args) {
  const daemon = await Daemon.start(t, ...args)
  const wire = await Wire.start(t, daemon)
  return { daemon, wire, backend: new Backend(daemon), options: { server: wire.url, directory: newDirectory(t) } }
}

/** An index that notes the names for which it is called. */
function countingIndex(version = 1, row = TITLES.row) {
  const calls = []
  return { calls, index: { version, row: (doc, name) => (calls.push(name), row(doc, name)) } }
}

const noise = length => new Uint8Array(randomBytes(length))
const reasonsOf = unsent => unsent.map(({ name, error }) => [name, error?.code])
const recordsOf = (directory, name) => filesIn(directory).filter(path => path.includes(`records/${name.replace('/', '_2f')}/`))

test('offline edits are sent although they are in more documents than a connection keeps in memory', async t => {
  const daemon = await Daemon.start(t)
  const [wire, backend] = [await Wire.start(t, daemon), new Backend(daemon)]
  const names = range(130).map(noteName)
  await backend.fill(names.length)
  const directory = newDirectory(t)
  const notes = await openNotes(t, { server: wire.url, directory })
  await notes.whenSynced()
  wire.disconnect()
  for (const name of names) await setTitle(notes, name, 'Edited')
  await notes.close()

  const copy = await restarted(t, directory)
  wire.connect()
  const reopened = await openNotes(t, { server: wire.url, directory: copy })
  await eventually(() => reopened.status, SYNCED)
  for (const name of names) assert.deepEqual(await backend.read(name), { title: 'Edited' })
})

test('300 documents sync over one socket, and later cost only what has changed', async t => {
  const { wire, backend, options } = await setUp(t)
  const names = range(300).map(noteName)
  await Promise.all([backend.fill(names.length), backend.put('other/a', { title: 'elsewhere' })])
  const listed = names.map(name => ({ name, isDownloaded: true, unsynced: 0 }))
  const page = { orderBy: 'title', offset: 1, limit: 2 }
  const result = { rows: [{ title: 'Note 1' }, { title: 'Note 10' }], names: ['notes/001', 'notes/010'], total: 300, isComplete: true, errors: [] }

  const { calls, index } = countingIndex()
  const first = await openNotes(t, { ...options, index })
  const completeTotals = new Set()
  first.query().subscribe(({ isComplete, total }) => isComplete && completeTotals.add(total))
  await first.whenSynced()
  assert.deepEqual([first.list(), first.query(page).get(), first.status], [listed, result, SYNCED])
  assert.deepEqual([[...completeTotals], wire.sockets.made], [[300], 1])
  await first.close()
  await eventually(() => wire.sockets.open, 0)

  wire.disconnect()
  calls.length = 0
  const notes = await openNotes(t, { ...options, index })
  assert.deepEqual([notes.list(), notes.query(page).get()], [listed, result])
  assert.deepEqual(await visit(notes, 'notes/299', doc => [doc.toJSON(), doc.isDownloaded]), [{ title: 'Note 299' }, true])

  const before = wire.passed.up + wire.passed.down
  wire.connect()
  await notes.whenSynced()
  const cost = wire.passed.up + wire.passed.down - before
  assert.ok(cost < 3000, `an up-to-date reconnect took ${cost} bytes`)
  assert.deepEqual(calls, [])

  const rows = notes.query().get().rows
  await backend.put('notes/007', { title: 'changed' })
  await eventually(() => titlesOf(notes)[7], 'changed')
  await notes.whenSynced()
  assert.deepEqual(calls, ['notes/007'])
  assert.deepEqual(range(300).filter(at => notes.query().get().rows[at] !== rows[at]), [7])
})

test('live queries agree with a full scan under random edits and deletions on two devices', async t => {
  const { daemon, options } = await setUp(t)
  const index = { version: 1, row: doc => (doc.get('rank') % 7 === 0 ? undefined : doc.toJSON()) }
  const devices = [await openNotes(t, { ...options, index }), await openNotes(t, { server: daemon.url, index })]
  const byRank = (a, b) => a.rank - b.rank
  const cases = [
    [{}, () => 0],
    [{ orderBy: 'rank', limit: 5 }, byRank],
    [{ orderBy: 'rank', offset: 5, limit: 5 }, byRank],
    [{ orderBy: 'rank', offset: 1000 }, byRank],
    [{ orderBy: row => -row.rank, where: row => row.isDone, limit: 0 }, (a, b) => byRank(b, a)],
    [{ orderBy: row => row.rank % 3, descending: true, where: (row, name) => !row.isDone && !name.endsWith('1') }, (a, b) => (a.rank % 3) - (b.rank % 3)],
    [{ orderBy: (a, b) => a.isDone - b.isDone || byRank(a, b), descending: true, offset: 2, limit: 9 }, (a, b) => a.isDone - b.isDone || byRank(a, b)],
  ]
  const shown = devices.map(notes => {
    const [results, rows] = [[], new Map()]
    cases.forEach(([query], at) => notes.query(query).subscribe(result => (results[at] = result)))
    notes.onRow((name, row) => (row === undefined ? rows.delete(name) : rows.set(name, row)))
    return { results, rows }
  })

  const [random, contents, names] = [seeded(65), new Map(), range(40).map(noteName)]
  const visible = () => [...contents].filter(([, { rank }]) => rank % 7 !== 0)
  const scan = ([{ where = () => true, descending, offset = 0, limit = Infinity }, compare]) => {
    const all = visible().filter(([name, row]) => where(row, name)).sort((a, b) => compare(a[1], b[1]) || a[0].localeCompare(b[0]))
    const page = (descending ? all.reverse() : all).slice(offset, offset + limit)
    return { rows: page.map(([, row]) => row), names: page.map(([name]) => name), total: all.length, isComplete: true, errors: [] }
  }
  for (let round = 0; round < 17; round++) {
    // Within a round, each document has one writer, so that its content is known.
    await Promise.all(Array.from(new Set(range(round % 8 === 0 ? 60 : 3).map(() => random(names.length))), at => {
      const [notes, name] = [devices[random(2)], names[at]]
      if (random(8) === 0) {
        contents.delete(name)
        names[at] = `${name}x`
        return notes.delete(name)
      }
      const content = { rank: random(20), isDone: random(2) === 0, round }
      contents.set(name, content)
      return visit(notes, name, doc => doc.reconcile(content))
    }))
    for (const device of shown) await eventually(() => device, { results: cases.map(scan), rows: new Map(visible()) })
    for (const notes of devices) await eventually(() => namesOf(notes.list()), [...contents.keys()].sort())
  }
  for (const notes of devices) await notes.whenSynced()
  assert.deepEqual(devices.map(notes => notes.status), [SYNCED, SYNCED])
})

test('a row function that throws, edits or is async fails for its document alone', async t => {
  const { backend, options } = await setUp(t)
  const rows = {
    edits: doc => doc.put('title', 'edited'),
    fine: TITLES.row,
    later: async () => ({}),
    odd: () => ({ title: null }),
    throws: () => assert.fail('no row today'),
  }
  await Promise.all(Object.keys(rows).map(title => backend.put(`notes/${title}`, { title })))
  const notes = await openNotes(t, { ...options, index: { version: 1, row: doc => rows[doc.get('title')](doc) } })
  await notes.whenSynced()
  const query = notes.query({ where: row => row.title.length > 0 })
  const { names, errors, isComplete } = query.get()
  assert.deepEqual([names, namesOf(errors).sort(), isComplete], [['notes/fine'], ['notes/edits', 'notes/later', 'notes/odd', 'notes/throws'], true])
  assert.equal(errors.find(({ name }) => name === 'notes/throws').message, 'no row today')
  assert.deepEqual([await visit(notes, 'notes/edits', doc => doc.toJSON()), notes.status], [{ title: 'edits' }, SYNCED])

  for (const name of namesOf(errors)) await setTitle(notes, name, 'fine')
  await notes.whenIndexed()
  assert.deepEqual([query.get().total, query.get().errors], [5, []])
})

test('a new version of the index computes each row again, offline and once', async t => {
  const options = { directory: newDirectory(t) }
  const first = await openNotes(t, options)
  for (const title of 'abc') await setTitle(first, `notes/${title}`, title)
  await first.close()
  for (const expectedCalls of [['notes/a', 'notes/b', 'notes/c'], []]) {
    const { calls, index } = countingIndex('two', doc => ({ title: doc.get('title').toUpperCase() }))
    const notes = await openNotes(t, { ...options, index })
    const seen = []
    notes.query().subscribe(result => seen.push(result))
    await notes.whenIndexed()
    assert.deepEqual([titlesOf(notes), calls.sort(), seen.at(-1).isComplete], [[...'ABC'], expectedCalls, true])
    for (const { rows, isComplete } of seen) assert.ok(rows.every(({ title }) => 'ABC'.includes(title)) && isComplete === (rows.length === 3))
    await notes.close()
  }
})

test('"not downloaded yet" differs from "empty", for a query and for a document', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.put('notes/theirs', { title: 'theirs' })
  wire.disconnect()
  const [notes, none] = [await openNotes(t, options), await openNotes(t, { ...options, prefix: 'none/' })]
  const [theirs, unused] = [await notes.open('notes/theirs'), await notes.open('notes/unused')]
  await setTitle(notes, 'notes/mine', 'mine')
  await notes.whenIndexed()
  const flags = () => [notes.query().get().isComplete, none.query().get().isComplete, theirs.isDownloaded, unused.isDownloaded]
  assert.deepEqual([flags(), titlesOf(notes)], [[false, false, false, false], ['mine']])
  assert.deepEqual(notes.list(), [{ name: 'notes/mine', isDownloaded: false, unsynced: 1 }])

  wire.connect()
  await Promise.all([notes, none, theirs, unused].map(it => it.whenSynced()))
  assert.deepEqual([flags(), titlesOf(notes)], [[true, true, true, true], ['mine', 'theirs']])
  await eventually(() => notes.list(), ['notes/mine', 'notes/theirs'].map(name => ({ name, isDownloaded: true, unsynced: 0 })))
  assert.deepEqual(await backend.names(), ['notes/mine', 'notes/theirs'])
})

test('a deletion that is made offline survives a restart, and reaches the daemon and other devices', async t => {
  const { daemon, wire, backend, options } = await setUp(t)
  await backend.fill(3, index => ({ title: `Note ${index}`, padding: randomBytes(100_000).toString('base64') }))
  const otherDirectory = newDirectory(t)
  const [first, other] = [await openNotes(t, options), await openNotes(t, { server: daemon.url, directory: otherDirectory })]
  await Promise.all([first.whenSynced(), other.whenSynced()])
  wire.disconnect()
  const shown = await first.open('notes/001')
  await setTitle(first, 'notes/brief', 'never sent')
  for (const name of ['notes/000', 'notes/001', 'notes/brief']) await first.delete(name)
  await first.whenIndexed()
  assert.deepEqual([namesOf(first.list()), titlesOf(first), shown.toJSON()], [['notes/002'], ['Note 2'], {}])
  await first.close()

  const directory = await restarted(t, options.directory)
  const notes = await openNotes(t, { ...options, directory })
  assert.deepEqual([titlesOf(notes), namesOf(notes.unsent())], [['Note 2'], ['notes/000', 'notes/001', 'notes/brief']])
  wire.connect()
  await notes.whenSynced()
  assert.deepEqual([await backend.read('notes/000'), await backend.read('notes/brief'), notes.status], [410, 410, SYNCED])
  await eventually(() => [namesOf(other.list()), titlesOf(other)], [['notes/002'], ['Note 2']])
  await until('both devices have freed the room', () => [directory, otherDirectory].every(it => bytesIn(it) < 200_000))
  await visit(other, 'notes/000', doc => assert.rejects(doc.whenSynced(), { code: 'deleted' }))
})

test('unsent edits of a document that was deleted elsewhere stay until they are discarded', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.fill(2)
  const first = await openNotes(t, options)
  await first.whenSynced()
  wire.disconnect()
  await setTitle(first, 'notes/000', 'worth keeping')
  await backend.delete('notes/000')
  wire.connect()
  await assert.rejects(first.whenSynced(), { code: 'deleted', message: /^notes\/000/ })
  await first.close()

  const notes = await openNotes(t, { ...options, directory: await restarted(t, options.directory) })
  await eventually(() => [reasonsOf(notes.unsent()), namesOf(notes.list()), titlesOf(notes)], [[['notes/000', 'deleted']], ['notes/001'], ['Note 1']])
  assert.equal(await visit(notes, 'notes/000', doc => doc.get('title')), 'worth keeping')
  await notes.discard('notes/000')
  await eventually(() => [notes.status, notes.unsent(), namesOf(notes.list())], [SYNCED, [], ['notes/001']])
  await notes.whenSynced()
})

test('a forgotten document stays away until it is opened, and one with unsent edits is not forgotten', async t => {
  const { wire, backend, options } = await setUp(t)
  const padding = randomBytes(100_000).toString('base64')
  await backend.fill(2, index => ({ title: `Note ${index}`, ...(index === 0 && { padding }) }))
  const first = await openNotes(t, options)
  await first.whenSynced()
  await visit(first, 'notes/000', () => assert.rejects(first.forget('notes/000'), /is open/))
  wire.disconnect()
  await setTitle(first, 'notes/000', 'mine')
  await assert.rejects(first.forget('notes/000'), { code: 'unsent-edits' })
  wire.connect()
  await first.whenSynced()
  await first.forget('notes/000')
  await backend.put('notes/000', { title: 'changed meanwhile', padding })
  await backend.put('notes/001', { title: 'later' })
  await eventually(() => titlesOf(first), ['later'])
  await first.whenSynced()
  await first.close()

  const notes = await openNotes(t, options)
  await notes.whenSynced()
  assert.deepEqual([notes.list()[0], titlesOf(notes)], [{ name: 'notes/000', isDownloaded: false, unsynced: 0 }, ['later']])
  assert.ok(bytesIn(options.directory) < 20_000)
  await visit(notes, 'notes/000', async doc => {
    await doc.whenSynced()
    assert.deepEqual([doc.get('title'), doc.isDownloaded], ['changed meanwhile', true])
  })
  await backend.put('notes/000', { title: 'followed again' })
  await eventually(() => titlesOf(notes), ['followed again', 'later'])
})

test('an edit counts as unsent from when its document is closed until the daemon has it', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.fill(10)
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  // The connection stays open, and still has the documents in memory.
  await wire.stallAfter('up', 0)
  const names = range(20).map(noteName)
  for (const [at, name] of names.entries()) {
    await setTitle(notes, name, 'mine')
    assert.deepEqual([namesOf(notes.unsent()), notes.status.unsynced], [names.slice(0, at + 1), at + 1])
  }
  wire.disconnect()
  wire.connect()
  await notes.whenSynced()
  assert.deepEqual(await Promise.all(names.map(name => backend.read(name))), names.map(() => ({ title: 'mine' })))
})

test('an edit that is synced stays so when its document is closed', async t => {
  const { options } = await setUp(t)
  const notes = await openNotes(t, options)
  for (const name of ['notes/a', 'notes/b']) {
    await visit(notes, name, doc => (doc.put('title', 'sent'), notes.whenSynced()))
    assert.deepEqual([notes.unsent(), notes.status], [[], SYNCED])
    await notes.forget(name)
  }
})

test('edits of closed documents are counted and sent in the background', async t => {
  const { wire, backend, options } = await setUp(t)
  wire.disconnect()
  for (const name of ['issues/1', 'issues/2']) {
    const doc = await openDoc(t, { ...options, name })
    doc.put('title', name)
    await doc.close()
  }
  const notes = await openNotes(t, options)
  await setTitle(notes, 'notes/a', 'notes/a')
  await notes.close()
  const names = ['issues/1', 'issues/2', 'notes/a']
  assert.deepEqual(await listUnsent(options), names.map(name => ({ name, edits: 1, attachments: 0 })))
  const shown = await openDoc(t, { ...options, name: 'issues/3' })
  await eventually(() => shown.status, { state: 'offline', unsynced: 3 })
  await shown.close()

  wire.connect()
  await eventually(() => Promise.all(names.map(name => backend.read(name))), names.map(title => ({ title })))
  await eventually(async () => [await listUnsent(options), wire.sockets.open], [[], 0])
})

test('a process exits with unsent edits, and the next start sends them whatever it opens', async t => {
  const { wire, backend, options } = await setUp(t)
  const run = source => promisify(execFile)(process.execPath, ['--input-type=module', '--eval', `
    import { open, openWorkspace } from '@sync-daemon/crdt'
    const options = ${JSON.stringify(options)}
    ${source}`], { cwd: new URL('.', import.meta.url), timeout: DEADLINE_MS })
  const starts = {
    plain: "await open({ ...options, name: 'unrelated' })",
    workspace: "await openWorkspace({ ...options, prefix: 'unrelated/' })",
  }
  for (const [kind, start] of Object.entries(starts)) {
    wire.disconnect()
    await run(`
      const notes = await openWorkspace({ ...options, prefix: 'notes/' })
      for (const doc of [await open({ ...options, name: 'issues/${kind}' }), await notes.open('notes/${kind}')]) {
        doc.put('title', 'offline')
        await doc.close()
      }
      await notes.close()`)
    assert.deepEqual(namesOf(await listUnsent(options)), [`issues/${kind}`, `notes/${kind}`])
    wire.connect()
    await run(`
      const opened = ${start}
      await new Promise(resolve => opened.onStatus(({ state }) => state === 'synced' && resolve()))
      await opened.close()`)
    assert.deepEqual([await backend.read(`issues/${kind}`), await backend.read(`notes/${kind}`)], [{ title: 'offline' }, { title: 'offline' }])
    assert.deepEqual(await listUnsent(options), [])
  }
})

test('a document that a quota refuses does not stop the others, and syncs once the value is deleted', async t => {
  const { backend, options } = await setUp(t, '--quota', 'notes/small/* bytes=20KiB')
  await backend.fill(2)
  const notes = await openNotes(t, options)
  await visit(notes, 'notes/small/a', doc => doc.reconcile({ title: 'large', photo: noise(100_000) }))
  await assert.rejects(notes.whenSynced(), { code: 'edits-refused', message: /^notes\/small\/a: .*quota/ })
  await setTitle(notes, 'notes/z', 'sent')
  await eventually(() => [reasonsOf(notes.unsent()), notes.query().get().isComplete], [[['notes/small/a', 'edits-refused']], true])
  assert.deepEqual([await backend.read('notes/z'), titlesOf(notes)], [{ title: 'sent' }, ['Note 0', 'Note 1', 'large', 'sent']])
  assert.deepEqual([notes.status.state, notes.status.unsynced, notes.status.error.code], ['syncing', 1, 'edits-refused'])

  await visit(notes, 'notes/small/a', doc => doc.delete('photo'))
  await eventually(() => notes.status, SYNCED)
  assert.deepEqual(await backend.read('notes/small/a'), { title: 'large' })
})

test('a read-only document does not stop the others, and retry sends it with a new token', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const backend = new Backend(daemon, sign({ write: ['*'] }))
  await backend.fill(2)
  let write = ['notes/001']
  const notes = await openNotes(t, { server: daemon.url, user: 'ada', token: () => sign({ sub: 'ada', read: ['notes/*'], write }) })
  await notes.whenSynced()
  for (const name of ['notes/000', 'notes/001']) await setTitle(notes, name, 'mine')
  await assert.rejects(notes.whenSynced(), { code: 'read-only', message: /^notes\/000/ })
  await backend.put('notes/002', { title: 'theirs' })
  await eventually(() => [reasonsOf(notes.unsent()), titlesOf(notes)], [[['notes/000', 'read-only']], ['mine', 'mine', 'theirs']])
  assert.deepEqual([await backend.read('notes/000'), await backend.read('notes/001')], [{ title: 'Note 0' }, { title: 'mine' }])

  write = ['notes/*']
  notes.retry()
  await notes.whenSynced()
  assert.deepEqual([await backend.read('notes/000'), notes.status], [{ title: 'mine' }, SYNCED])
})

test('discard returns every open copy to that of the daemon, and later edits sync', async t => {
  const { backend, options } = await setUp(t, '--quota', '* bytes=20KiB')
  await backend.put('notes/a', { title: 'theirs' })
  const notes = await openNotes(t, options)
  const docs = [await notes.open('notes/a'), await openDoc(t, options)]
  await Promise.all(docs.map(doc => doc.whenSynced()))
  const undo = new UndoManager(docs[1])
  for (const discard of [() => docs[0].discard(), () => docs[1].discard(), () => notes.discard('notes/a')]) {
    docs[1].reconcile({ title: 'mine', photo: noise(100_000) })
    await eventually(() => [docs[0].get('title'), ...docs.map(doc => doc.status.error?.code)], ['mine', 'edits-refused', 'edits-refused'])
    await discard()
    await eventually(() => docs.map(doc => [doc.toJSON(), doc.status]), docs.map(() => [{ title: 'theirs' }, SYNCED]))
    await notes.whenSynced()
    assert.deepEqual([titlesOf(notes), notes.unsent(), undo.canUndo], [['theirs'], [], false])
  }
  docs.forEach((doc, at) => doc.put(`by${at}`, true))
  await eventually(() => backend.read('notes/a'), { title: 'theirs', by0: true, by1: true })

  await visit(notes, 'notes/new', doc => doc.put('photo', noise(100_000)))
  await assert.rejects(notes.whenSynced(), { code: 'edits-refused' })
  await notes.discard('notes/new')
  await notes.whenSynced()
  assert.deepEqual([namesOf(notes.list()), await backend.names()], [['notes/a'], ['notes/a']])
})

test('a damaged record does not stop the others, and the daemon supplies its content', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.fill(3)
  const first = await openNotes(t, options)
  await first.whenSynced()
  await first.close()
  const directory = await restarted(t, options.directory)
  assert.notEqual(recordsOf(directory, 'notes/001').length, 0)
  for (const path of recordsOf(directory, 'notes/001')) writeFileSync(path, readFileSync(path).reverse())

  wire.disconnect()
  const notes = await openNotes(t, { ...options, directory, index: { ...TITLES, version: 2 } })
  await notes.whenIndexed()
  assert.deepEqual([titlesOf(notes), notes.query().get().isComplete], [['Note 0', 'Note 2'], true])
  wire.connect()
  await notes.whenSynced()
  assert.deepEqual(titlesOf(notes), ['Note 0', 'Note 1', 'Note 2'])
})

test('Yjs and typed documents within the prefix are left out', async t => {
  const { daemon, backend, options } = await setUp(t)
  const room = new Y.Doc()
  room.getText('title').insert(0, 'room')
  await backend.merge('yjs/room', Y.encodeStateAsUpdate(room))
  await daemon.command('add', 'y/visits', '--type', 'counter', '1')
  await backend.put('y/note', { title: 'note' })
  for (let start = 0; start < 2; start++) {
    const notes = await openNotes(t, { ...options, prefix: 'y' })
    await notes.whenSynced()
    await daemon.command('add', 'y/visits', '1')
    await backend.put('y/note', { title: `start ${start}` })
    await eventually(() => notes.query().get(), { rows: [{ title: `start ${start}` }], names: ['y/note'], total: 1, isComplete: true, errors: [] })
    await eventually(() => [namesOf(notes.list()), notes.status], [['y/note'], SYNCED])
    for (const name of ['yjs/room', 'y/visits']) await visit(notes, name, doc => assert.rejects(doc.whenSynced(), { code: 'wrong-kind' }))
    await notes.close()
  }
})

test('a workspace fails over between the daemons of a list, which count as one server', async t => {
  const [first, second] = await Promise.all([Daemon.start(t), Daemon.start(t)])
  const directory = newDirectory(t)
  const notes = await openNotes(t, { directory, server: [first.url, second.url] })
  await setTitle(notes, 'notes/a', 'before')
  await notes.whenSynced()
  assert.deepEqual([await first.read('notes/a'), await second.read('notes/a')], [{ title: 'before' }, undefined])

  await first.stop('SIGKILL')
  await setTitle(notes, 'notes/b', 'after')
  await notes.whenSynced()
  // The first daemon has died before it could pass its documents on.
  await eventually(() => Promise.all([second.read('notes/a'), second.read('notes/b')]), [{ title: 'before' }, { title: 'after' }])
  await notes.close()
  assert.deepEqual(titlesOf(await openNotes(t, { directory, server: first.url })), ['before', 'after'])
})

test('previousServer moves documents, unsent edits and attachments to a new address', async t => {
  const [{ wire, backend, options }, next] = await Promise.all([setUp(t), Daemon.start(t)])
  await backend.fill(2)
  const first = await openNotes(t, options)
  const file = await visit(first, 'notes/000', doc => doc.attach(noise(10)))
  await first.whenSynced()
  wire.disconnect()
  await setTitle(first, 'notes/001', 'unsent')
  await first.close()

  const directory = await restarted(t, options.directory)
  for (const move of [{ previousServer: wire.url }, { previousServer: wire.url }, {}]) {
    const notes = await openNotes(t, { directory, server: next.url, ...move })
    assert.deepEqual(titlesOf(notes), ['Note 0', 'unsent'])
    await notes.whenSynced()
    assert.deepEqual([await next.read('notes/000'), await next.read('notes/001')], [{ title: 'Note 0' }, { title: 'unsent' }])
    await eventually(() => new Backend(next).fileStatus('notes/000', file), 200)
    await notes.close()
  }
  assert.deepEqual((await openNotes(t, { directory, server: wire.url })).list(), [])
})

test('an unsent edit that moves to an address where its document is forgotten is sent', async t => {
  const [{ backend, options }, gone] = await Promise.all([setUp(t), Daemon.create(t)])
  const previousServer = (await Wire.start(t, gone)).url
  const before = await openNotes(t, { ...options, server: previousServer })
  await setTitle(before, 'notes/a', 'unsent')
  await before.close()
  await backend.put('notes/a', { isDone: true })
  const after = await openNotes(t, options)
  await after.whenSynced()
  await after.forget('notes/a')
  await after.close()
  await (await openNotes(t, { ...options, previousServer })).whenSynced()
  assert.deepEqual(await backend.read('notes/a'), { title: 'unsent', isDone: true })
})

test('a new workspace is not synced before the daemon has an edit that was stored while it connected', async t => {
  const daemon = await Daemon.start(t)
  // The edit has to be stored at the same time as the connection's note that the document is downloaded.
  const race = async (name, delayMs) => {
    const notes = await openNotes(t, { server: daemon.url, directory: newDirectory(t), prefix: name })
    await sleep(delayMs)
    await setTitle(notes, name, 'last')
    while (notes.status.state !== 'synced') await sleep(1)
    assert.deepEqual(await new Backend(daemon).read(name), { title: 'last' })
    await notes.close()
  }
  for (const round of range(40)) await Promise.all([0, round].map((delayMs, device) => race(`notes/${round}/${device}`, delayMs)))
})

test('documents with tokens of their own sync side by side, also once they are closed', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const [wire, backend, directory] = [await Wire.start(t, daemon), new Backend(daemon, sign({ read: ['*'] })), newDirectory(t)]
  const names = range(12).map(noteName)
  const docs = await Promise.all(names.map(name => openDoc(t, { name, directory, server: wire.url, user: 'ada', token: () => sign({ sub: 'ada', write: [name] }) })))
  const contents = () => Promise.all(names.map(name => backend.read(name)))
  for (const doc of docs) doc.put('title', 'open')
  await Promise.all(docs.map(doc => doc.whenSynced()))
  assert.deepEqual(await contents(), names.map(() => ({ title: 'open' })))
  await eventually(() => docs.map(doc => doc.status), names.map(() => SYNCED))

  wire.disconnect()
  for (const doc of docs) doc.put('title', 'closed')
  await Promise.all(docs.slice(0, 4).map(doc => doc.close()))
  wire.connect()
  await eventually(contents, names.map(() => ({ title: 'closed' })))
  await eventually(() => docs.at(-1).status, SYNCED)
})

test('deleting a large value frees its room on the device, also if that happens elsewhere', async t => {
  const { daemon, options } = await setUp(t)
  const otherDirectory = newDirectory(t)
  const [notes, other] = [await openNotes(t, options), await openNotes(t, { server: daemon.url, directory: otherDirectory })]
  await visit(notes, 'notes/a', async doc => {
    doc.reconcile({ title: 'with video', video: noise(2_000_000) })
    await doc.whenSynced()
    await until('the other device has stored it', () => bytesIn(otherDirectory) > 2_000_000)
    doc.reconcile({ title: 'without' })
  })
  await until('this device has freed the room', () => bytesIn(options.directory) < 100_000)
  await eventually(() => titlesOf(other), ['without'])
  await until('the other device has freed the room', () => bytesIn(otherDirectory) < 100_000)
})

test('wrong arguments are named, and a closed workspace refuses work', async t => {
  const directory = newDirectory(t)
  for (const [options, message] of [[{}, /prefix/], [{ prefix: '' }, /prefix/], [{ prefix: 'a/', name: 'a' }, /name/], [{ prefix: 'a/', index: { version: 1 } }, /row/], [{ prefix: 'a/', index: { row() {} } }, /version/], [{ prefix: 'a/', server: [1] }, /server/]]) {
    await assert.rejects(openWorkspace({ directory, ...options }), message)
  }
  const [notes, bare] = [await openNotes(t, { directory }), await openNotes(t, { directory, index: undefined })]
  assert.throws(() => bare.query(), /index/)
  for (const query of [{ limit: -1 }, { offset: 0.5 }, { where: 'x' }, { orderBy: 1 }, { sort: 'title' }]) assert.throws(() => notes.query(query), new RegExp(Object.keys(query)[0]))
  for (const method of ['open', 'delete', 'forget']) await assert.rejects(notes[method]('other/a'), /prefix/)
  await assert.rejects(notes.whenSynced(), { code: 'no-server' })
  await notes.close()
  for (const method of ['open', 'delete', 'forget', 'discard', 'whenSynced']) await assert.rejects(notes[method]('notes/a'), { code: 'closed' })
})
