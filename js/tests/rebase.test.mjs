// A device with unsent edits that is behind the daemon's garbage collection.
//
// JavaScript cannot collect garbage, so these tests use two frozen files of `crdt/tests/portable/golden.rs`: a document, and the same
// document after one more transaction and a collection of all its history.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Doc, listUnsent, logOut, UndoManager } from '@sync-daemon/crdt'
import { Backend, copyOf, eventually, filesIn, fillDisk, newDirectory, openDoc, openNotes, range, restarted, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { Daemon, defer, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const [EARLY, COLLECTED] = ['doc-6.bin', 'doc-7-all.bin'].map(name => readFileSync(new URL(`../../crdt/tests/golden/${name}`, import.meta.url)))
const REBASED = { note: '?e 👋! Bye', title: 'new', votes: 2, mine: true }

const summaryOf = ({ note, title, votes, mine }) => ({ note, title, votes, mine })

/** A device that has synced the early document and has gone offline, after which the daemon's copy was collected. */
async function leftBehind(t) {
  const daemon = await Daemon.start(t)
  const [wire, backend] = [await Wire.start(t, daemon), new Backend(daemon)]
  const options = { server: wire.url, directory: newDirectory(t) }
  await backend.merge('notes/a', EARLY)
  const doc = await openDoc(t, options)
  await doc.whenSynced()
  await doc.close()
  wire.disconnect()
  await backend.merge('notes/a', COLLECTED)
  return { wire, backend, options }
}

function edit(doc) {
  doc.text('note').insert(doc.text('note').length, ' Bye')
  doc.counter('votes').add(5)
  doc.put('mine', true)
  assert.throws(() => doc.fork().apply(COLLECTED), /garbage-collected/)
}

/** Writes into a list element on the device, and removes that element on the daemon. */
async function editWithoutPlace(doc, backend) {
  doc.list('todo').map(0).text('what').insert(5, ' and butter')
  const theirs = Doc.load(COLLECTED)
  const version = theirs.version
  theirs.list('todo').delete(1)
  await backend.merge('notes/a', theirs.deltaSince(version))
}

test('the edits of an open document are replayed once, in all of its copies', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const docs = [await openDoc(t, options), await openDoc(t, options)]
  const undo = new UndoManager(docs[1])
  edit(docs[1])
  await eventually(() => docs[0].get('mine'), true)
  wire.connect()
  await docs[1].whenSynced()
  assert.deepEqual(summaryOf(await backend.read('notes/a')), REBASED)
  await eventually(() => docs.map(doc => [summaryOf(doc.toJSON()), doc.status]), docs.map(() => [REBASED, SYNCED]))
  assert.equal(undo.canUndo, false)

  for (const doc of docs) doc.counter('votes').add(1)
  await eventually(async () => (await backend.read('notes/a')).votes, 4)
  await Promise.all(docs.map(doc => doc.close()))
  wire.disconnect()
  assert.deepEqual(summaryOf((await openDoc(t, { ...options, directory: await restarted(t, options.directory) })).toJSON()), { ...REBASED, votes: 4 })
})

test('edits that are made while the collected document arrives are replayed once', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const docs = [await openDoc(t, options), await openDoc(t, options)]
  // The first copy gets the daemon's document just before the second one does.
  const unsubscribe = docs[0].onChange(() => {
    unsubscribe()
    edit(docs[1])
  })
  wire.connect()
  await eventually(async () => summaryOf(await backend.read('notes/a')), REBASED)
  await eventually(() => docs.map(doc => [summaryOf(doc.toJSON()), doc.status]), docs.map(() => [REBASED, SYNCED]))

  await Promise.all(docs.map(doc => doc.close()))
  wire.disconnect()
  const reopened = await openDoc(t, { ...options, directory: await restarted(t, options.directory) })
  assert.deepEqual(summaryOf(reopened.toJSON()), REBASED)
})

test('edits of a document that closes while the collected document arrives are replayed once', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const [staying, closing] = [await openDoc(t, options), await openDoc(t, options)]
  const unsubscribe = staying.onChange(() => {
    unsubscribe()
    edit(closing)
    closing.close()
  })
  wire.connect()
  await eventually(async () => summaryOf(await backend.read('notes/a')), REBASED)
  await eventually(() => staying.status, SYNCED)
  assert.deepEqual(summaryOf(staying.toJSON()), REBASED)
})

const recordsIn = directory => filesIn(directory).filter(path => path.includes('records'))

async function download(doc, { wire }) {
  wire.connect()
  await doc.whenSynced()
  wire.disconnect()
}

/** Returns the store that tabs leave behind if each of them ends before it hears of the others. */
async function storeAfterTabs(t, device, tabs) {
  const { options } = device
  const store = newDirectory(t)
  const original = await restarted(t, options.directory)
  const removed = []
  for (const tab of tabs) {
    const directory = copyOf(t, original)
    const doc = await openDoc(t, { ...options, directory })
    await tab(doc, device)
    await doc.close()
    const result = await restarted(t, directory)
    cpSync(result, store, { recursive: true })
    removed.push(...recordsIn(original).filter(path => !existsSync(path.replace(original, result))))
  }
  for (const path of removed) rmSync(path.replace(original, store), { force: true })
  return store
}

for (const [order, tabs] of [['before', [edit, download]], ['after', [download, edit]]]) {
  test(`edits that were stored ${order} another tab's collected document are replayed once`, async t => {
    const device = await leftBehind(t)
    const { wire, backend, options } = device
    const directory = await storeAfterTabs(t, device, tabs)
    const doc = await openDoc(t, { ...options, directory })
    assert.equal(doc.get('mine'), true)
    assert.equal(doc.status.unsynced, 3)

    wire.connect()
    await eventually(() => doc.status, SYNCED)
    assert.deepEqual(summaryOf(await backend.read('notes/a')), REBASED)
    assert.deepEqual(summaryOf(doc.toJSON()), REBASED)
  })

  test(`edits that were stored ${order} another tab's collected document are replayed in the background`, async t => {
    const device = await leftBehind(t)
    const { wire, backend, options } = device
    const directory = await storeAfterTabs(t, device, tabs)
    wire.connect()
    const notes = await openNotes(t, { ...options, directory })
    await eventually(async () => summaryOf(await backend.read('notes/a')), REBASED)
    await notes.whenSynced()
    assert.equal(notes.status.error, undefined)
  })
}

test('stored edits of both the earlier and the collected document are an error, and neither is removed', async t => {
  const device = await leftBehind(t)
  const downloadAndEdit = async doc => {
    await download(doc, device)
    doc.put('later', true)
  }
  const directory = await storeAfterTabs(t, device, [downloadAndEdit, edit])
  const doc = await openDoc(t, { ...device.options, directory })
  // The code depends on whether the catalogue had counted the refused edits.
  assert.match(doc.status.error.code, /^(storage-damaged|edits-dropped)$/)
  assert.equal(doc.get('later'), true)
  assert.ok(filesIn(directory).some(path => path.includes('damaged')))
})

test('edits whose tab has compacted its records are replayed', async t => {
  const device = await leftBehind(t)
  const editAndCompact = async doc => {
    edit(doc)
    await doc.collectGarbage()
  }
  const directory = await storeAfterTabs(t, device, [download, editAndCompact])
  device.wire.connect()
  const doc = await openDoc(t, { ...device.options, directory })
  await eventually(() => doc.status, SYNCED)
  assert.deepEqual(summaryOf(await device.backend.read('notes/a')), REBASED)
})

test('edits whose base another tab has compacted away are reported, also after a restart', async t => {
  const device = await leftBehind(t)
  const downloadAndCompact = async doc => {
    await download(doc, device)
    await doc.collectGarbage()
  }
  const directory = await storeAfterTabs(t, device, [edit, downloadAndCompact])
  const doc = await openDoc(t, { ...device.options, directory })
  await doc.close()

  const reopened = await openDoc(t, { ...device.options, directory: await restarted(t, directory) })
  assert.equal(reopened.status.error?.code, 'edits-dropped')
})

test('an edit that another process stores during a rebase is reported until it is discarded', async t => {
  const device = await leftBehind(t)
  const editAndReplay = async doc => {
    edit(doc)
    await download(doc, device)
  }
  const directory = await storeAfterTabs(t, device, [editAndReplay, doc => doc.put('late', true)])
  const doc = await openDoc(t, { ...device.options, directory })
  await doc.close()

  const reopened = await openDoc(t, { ...device.options, directory: await restarted(t, directory) })
  assert.equal(reopened.status.error?.code, 'edits-dropped')
  await reopened.discard()
  device.wire.connect()
  await eventually(() => reopened.status, SYNCED)
  assert.deepEqual(summaryOf(reopened.toJSON()), REBASED)
})

test('a download that another process stores during a rebase is no loss', async t => {
  const device = await leftBehind(t)
  const editAndReplay = async doc => {
    edit(doc)
    await download(doc, device)
    await device.backend.put('notes/a', { ...doc.toJSON(), later: true })
  }
  const directory = await storeAfterTabs(t, device, [editAndReplay, download])
  const doc = await openDoc(t, { ...device.options, directory })
  assert.equal(doc.status.error, undefined)
})

test('an unrelated damaged record does not keep the edits from being replayed', async t => {
  const device = await leftBehind(t)
  const directory = await storeAfterTabs(t, device, [download, edit])
  const last = recordsIn(directory).at(-1)
  writeFileSync(last.replace(/\w+\.record$/, 'ffff.record'), 'noise')
  const doc = await openDoc(t, { ...device.options, directory })
  assert.match(doc.status.error.message, /checksum/)

  device.wire.connect()
  await eventually(async () => summaryOf(await device.backend.read('notes/a')), REBASED)
})

test('copies that recover the edits at the same time keep what is typed into each', async t => {
  const device = await leftBehind(t)
  const directory = await storeAfterTabs(t, device, [download, edit])
  const openAndVote = async () => {
    const doc = await openDoc(t, { ...device.options, directory })
    doc.counter('votes').add(1)
    return doc
  }
  const docs = await Promise.all(range(3).map(openAndVote))
  device.wire.connect()
  for (const doc of docs) await eventually(() => doc.status, SYNCED)
  assert.deepEqual(summaryOf(await device.backend.read('notes/a')), { ...REBASED, votes: REBASED.votes + 3 })
})

/** Starts a process that syncs the document when its input ends. */
async function startProcess(t, options) {
  const source = `
    import { text } from 'node:stream/consumers'
    import { open } from '@sync-daemon/crdt'
    console.log('ready')
    await text(process.stdin)
    const doc = await open({ name: 'notes/a', ...JSON.parse(process.argv[1]) })
    await doc.whenSynced()
    await doc.close()`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source, JSON.stringify(options)], {
    cwd: new URL('.', import.meta.url),
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  defer(t, () => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  return child
}

test('processes that share a directory replay its edits once', async t => {
  const device = await leftBehind(t)
  const directory = await storeAfterTabs(t, device, [edit])
  const children = await Promise.all(range(4).map(() => startProcess(t, { ...device.options, directory })))
  const exits = children.map(child => once(child, 'exit'))
  device.wire.connect()
  for (const child of children) child.stdin.end()

  for (const [code] of await Promise.all(exits)) assert.equal(code, 0)
  assert.deepEqual(summaryOf(await device.backend.read('notes/a')), REBASED)
})

test('a collected snapshot that the app applies while another copy is edited is reported as dropped', async t => {
  const { options } = await leftBehind(t)
  const docs = [await openDoc(t, options), await openDoc(t, options)]
  docs[0].apply(COLLECTED)
  edit(docs[1])
  for (const doc of docs) {
    await eventually(() => doc.status.error?.code, 'edits-dropped')
    assert.equal(doc.get('mine'), true)
  }
})

test('the edits of a closed document are replayed in the background', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const doc = await openDoc(t, options)
  edit(doc)
  await doc.close()
  wire.connect()
  await eventually(async () => summaryOf(await backend.read('notes/a')), REBASED)
})

for (const state of ['open', 'closed']) {
  test(`a rebased document that is ${state} waits for room on the disk while the others sync`, async t => {
    const { wire, backend, options } = await leftBehind(t)
    const notes = await openNotes(t, options)
    await visit(notes, 'notes/a', edit)
    if (state === 'open') await notes.open('notes/a')
    const makeRoom = fillDisk(t, options.directory)
    wire.connect()
    await eventually(() => notes.status.error?.code, 'storage-full')

    const socketsBefore = wire.sockets.made
    for (const index of range(10)) {
      await assert.rejects(setTitle(notes, `notes/${index}`, 'Only in memory'), { code: 'storage-full' })
      await eventually(() => backend.read(`notes/${index}`), { title: 'Only in memory' })
    }
    // The first connection may not have been made yet, and the rebase ends it.
    const sockets = wire.sockets.made - socketsBefore
    assert.ok(sockets <= 2, `the workspace has connected ${sockets} times`)
    // If the edits were sent now, a restart would find them in the store and replay them again.
    assert.equal((await backend.read('notes/a')).mine, undefined)
    const waiting = () => notes.unsent().find(({ name }) => name === 'notes/a')
    await eventually(() => /does not sync until/.test(waiting()?.error?.message), true)

    makeRoom()
    await eventually(() => notes.status, SYNCED)
    assert.deepEqual(summaryOf(await backend.read('notes/a')), REBASED)
  })
}

test('an edit that is dropped while the disk is full is still reported when there is room', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const notes = await openNotes(t, options)
  const makeRoom = fillDisk(t, options.directory)
  await assert.rejects(visit(notes, 'notes/a', doc => editWithoutPlace(doc, backend)), { code: 'storage-full' })
  const socketsBefore = wire.sockets.made
  wire.connect()
  await until('the rebase has ended the first connection', () => wire.sockets.made >= socketsBefore + 2)
  await assert.rejects(logOut(options), { code: 'unsent-edits' })

  makeRoom()
  await eventually(() => notes.status.error?.code, 'edits-dropped')
  assert.match(await visit(notes, 'notes/a', doc => doc.status.error?.message), /and butter/)
})

test('a document that is rebased and sent while the disk is full keeps its new content', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const notes = await openNotes(t, options)
  const makeRoom = fillDisk(t, options.directory)
  await assert.rejects(visit(notes, 'notes/a', edit), { code: 'storage-full' })
  wire.connect()
  await eventually(async () => summaryOf(await backend.read('notes/a')), REBASED)
  await eventually(() => notes.status.unsynced, 0)
  wire.disconnect()
  await eventually(() => notes.status.state, 'offline')

  const doc = await notes.open('notes/a')
  assert.deepEqual(summaryOf(doc.toJSON()), REBASED)
  makeRoom()
})

test('a copy without unsent edits just catches up', async t => {
  const { wire, options } = await leftBehind(t)
  wire.connect()
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  assert.deepEqual([titlesOf(notes), notes.status], [['new'], SYNCED])
})

test('an edit whose place is gone is reported with its content, and the others are sent', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const doc = await openDoc(t, options)
  edit(doc)
  await editWithoutPlace(doc, backend)
  wire.connect()
  await doc.whenSynced()
  assert.equal(doc.status.error?.code, 'edits-dropped')
  assert.match(doc.status.error.message, /and butter/)
  const content = await backend.read('notes/a')
  assert.deepEqual([summaryOf(content), content.todo], [REBASED, ['milk']])

  doc.put('later', true)
  await doc.whenSynced()
  assert.equal(doc.status.error?.code, 'edits-dropped')
  await doc.discard()
  assert.deepEqual([summaryOf(doc.toJSON()), doc.get('later')], [REBASED, true])
  await eventually(() => doc.status, SYNCED)
})

test('a workspace reports the dropped edits of a closed document, also after a restart', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const first = await openNotes(t, options)
  await visit(first, 'notes/a', doc => (edit(doc), editWithoutPlace(doc, backend)))
  wire.connect()
  await first.whenSynced()
  assert.deepEqual([summaryOf(await backend.read('notes/a')), titlesOf(first), first.status.error?.code], [REBASED, ['new'], 'edits-dropped'])
  await first.close()

  const notes = await openNotes(t, { ...options, directory: await restarted(t, options.directory) })
  assert.match(notes.status.error?.message, /^notes\/a/)
  assert.match(await visit(notes, 'notes/a', doc => doc.status.error?.message), /and butter/)
  await notes.discard('notes/a')
  await eventually(() => [notes.status, titlesOf(notes)], [SYNCED, ['new']])
})

test('dropped edits outlast forget, logOut and a remote deletion until they are discarded', async t => {
  const { wire, backend, options } = await leftBehind(t)
  const notes = await openNotes(t, options)
  await visit(notes, 'notes/a', doc => editWithoutPlace(doc, backend))
  wire.connect()
  await eventually(() => notes.status.error?.code, 'edits-dropped')
  await notes.whenSynced()
  await assert.rejects(notes.forget('notes/a'), { code: 'unsent-edits' })
  await assert.rejects(logOut(options), { code: 'unsent-edits' })

  await backend.delete('notes/a')
  await eventually(() => notes.list(), [])
  assert.match(await visit(notes, 'notes/a', doc => doc.status.error?.message), /and butter/)
  await assert.rejects(notes.reuseName('notes/a'), { code: 'unsent-edits' })
  const [unsent] = await listUnsent(options)
  assert.equal(unsent.error.code, 'edits-dropped')

  await notes.discard('notes/a')
  await eventually(() => notes.status, SYNCED)
  assert.deepEqual(await listUnsent(options), [])
})
