// What becomes of a document's changes after it is closed, and what the status says meanwhile. In Node, with real daemons.
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import { listUnsent, logOut } from '@sync-daemon/crdt'
import { createVault, joinVault } from '@sync-daemon/crdt/vault'
import { Backend, copyOf, eventually, filesIn, fillDisk, namesOf, newDirectory, noteName, openDoc, openNotes, range, restarted, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { Daemon, daemonWithKeys, defer, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

async function setUp(t, ...args) {
  const daemon = await Daemon.start(t, ...args)
  const wire = await Wire.start(t, daemon)
  return { wire, backend: new Backend(daemon), options: { server: wire.url, directory: newDirectory(t) } }
}

const reasonsOf = list => list.map(({ name, error }) => [name, error?.code])
const recordsOf = (directory, name) => filesIn(directory).filter(path => path.includes(join('records', name.replace('/', '_2f'))))
const INITIAL = { title: 'Untitled', tags: ['new'] }

test('an edit is sent after its document is closed, however far the connection had come', async t => {
  const { backend, options } = await setUp(t)
  for (const index of range(12)) {
    const doc = await openDoc(t, { ...options, name: noteName(index), directory: newDirectory(t) })
    await new Promise(resolve => setTimeout(resolve, index ** 2))
    doc.put('title', 'Done')
    await doc.close()
  }
  await eventually(() => backend.names(), range(12).map(noteName))
})

for (const isOnline of [true, false]) {
  test(`with a full disk, the edits of a closed document are kept and sent ${isOnline ? 'at once' : 'later'}`, async t => {
    const { wire, backend, options } = await setUp(t)
    if (!isOnline) wire.disconnect()
    const notes = await openNotes(t, options)
    const makeRoom = fillDisk(t)
    await assert.rejects(setTitle(notes, 'notes/a', 'Only in memory'), { code: 'storage-full' })
    if (!isOnline) {
      assert.deepEqual(reasonsOf(notes.unsent()), [['notes/a', 'storage-full']])
      assert.deepEqual(reasonsOf(notes.list()), [['notes/a', 'storage-full']])
      assert.equal(notes.status.unsynced, 1)
      await eventually(() => titlesOf(notes), ['Only in memory'])
      await assert.rejects(logOut({ directory: options.directory }), { code: 'unsent-edits' })
      wire.connect()
    }
    await notes.whenSynced()
    assert.deepEqual(await backend.read('notes/a'), { title: 'Only in memory' })
    makeRoom()
    await eventually(() => notes.status, SYNCED)
  })
}

test('edits that the disk has no room for are there when their document is opened again, and are stored once there is room', async t => {
  const options = { directory: newDirectory(t) }
  const notes = await openNotes(t, options)
  const makeRoom = fillDisk(t)
  await assert.rejects(setTitle(notes, 'notes/a', 'First'), { code: 'storage-full' })
  await assert.rejects(notes.update('notes/a', doc => doc.put('copy', doc.get('title'))), { code: 'storage-full' })
  await notes.close()
  makeRoom()
  await eventually(() => listUnsent(options), [{ name: 'notes/a', edits: 2, attachments: 0 }])
  const doc = await openDoc(t, { directory: await restarted(t, options.directory) })
  assert.deepEqual(doc.toJSON(), { title: 'First', copy: 'First' })
})

test('with a full disk, the edits of a closed document in a vault are sent', async t => {
  const { wire, options } = await setUp(t)
  const { vault } = await createVault({ ...options, name: 'Ada' })
  defer(t, () => vault.close())
  await vault.whenSynced()
  wire.disconnect()
  const makeRoom = fillDisk(t)
  await assert.rejects(setTitle(vault, 'a', 'Only in memory'), { code: 'storage-full' })
  assert.equal(vault.status.unsynced, 1)
  wire.connect()
  await eventually(() => vault.status.unsynced, 0)
  makeRoom()
  await eventually(() => vault.status, SYNCED)
  assert.equal(await visit(vault, 'a', doc => doc.get('title')), 'Only in memory')
})

for (const [code, harm] of [['storage-cleared', path => rmSync(path)], ['storage-damaged', path => writeFileSync(path, 'noise')]]) {
  test(`unsent edits of a closed document that the store loses are reported as ${code} until they are discarded`, async t => {
    const { wire, backend, options } = await setUp(t)
    await backend.put('notes/a', { title: 'Old' })
    const notes = await openNotes(t, options)
    await notes.whenSynced()
    const downloaded = recordsOf(options.directory, 'notes/a')
    wire.disconnect()
    await until('it is offline', () => notes.status.state === 'offline')
    await setTitle(notes, 'notes/a', 'Written offline')
    await notes.whenIndexed()
    for (const path of recordsOf(options.directory, 'notes/a')) {
      if (code === 'storage-cleared' || !downloaded.includes(path)) harm(path)
    }
    wire.connect()
    await assert.rejects(notes.whenSynced(), { code, message: /^notes\/a: unsent changes are lost/ })
    assert.equal(notes.status.state, 'syncing')
    assert.deepEqual(reasonsOf(notes.unsent()), [['notes/a', code]])
    await notes.discard('notes/a')
    await notes.whenSynced()
    await eventually(() => notes.status, SYNCED)
    assert.deepEqual(titlesOf(notes), ['Old'])
  })
}

test('a document whose access is withdrawn says so, also after an offline start, until access returns', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const wire = await Wire.start(t, daemon)
  const backend = new Backend(daemon, sign({ write: ['*'] }))
  for (const name of ['notes/web/1', 'notes/hiring/1']) await backend.put(name, { title: name })
  let write = ['notes/*']
  const options = { server: wire.url, directory: newDirectory(t), user: 'ada', token: () => sign({ sub: 'ada', write }) }
  const before = await openNotes(t, options)
  await before.whenSynced()
  const results = []
  before.query().subscribe(({ errors }) => results.push(namesOf(errors)))

  write = ['notes/web/*']
  before.retry()
  await eventually(() => results.at(-1), ['notes/hiring/1'])
  await before.whenSynced()
  await before.close()

  wire.disconnect()
  const notes = await openNotes(t, { ...options, directory: await restarted(t, options.directory) })
  assert.deepEqual(reasonsOf(notes.list()), [['notes/hiring/1', 'forbidden'], ['notes/web/1', undefined]])
  assert.deepEqual(namesOf(notes.query().get().errors), ['notes/hiring/1'])
  assert.equal(await visit(notes, 'notes/hiring/1', doc => doc.status.error?.code), 'forbidden')

  write = ['notes/*']
  wire.connect()
  await eventually(() => notes.query().get().errors, [])
  assert.deepEqual(reasonsOf(notes.list()), [['notes/hiring/1', undefined], ['notes/web/1', undefined]])
})

test('a refusal stays in the status while the daemon is away, but does not make whenSynced reject', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const wire = await Wire.start(t, daemon)
  let claims = { read: ['notes/*'] }
  const notes = await openNotes(t, { server: wire.url, user: 'ada', token: () => sign({ sub: 'ada', ...claims }) })
  await setTitle(notes, 'notes/a', 'Not allowed yet')
  await assert.rejects(notes.whenSynced(), { code: 'read-only' })
  wire.disconnect()
  await until('it is offline', () => notes.status.state === 'offline')
  assert.equal(notes.status.error.code, 'read-only')
  assert.deepEqual(reasonsOf(notes.unsent()), [['notes/a', 'read-only']])
  const syncing = notes.whenSynced()
  claims = { write: ['notes/*'] }
  wire.connect()
  await syncing
  assert.deepEqual(notes.status, SYNCED)
})

test('initial content neither creates nor changes a document until there is an edit', async t => {
  const { backend, options } = await setUp(t)
  await backend.put('notes/old', { title: 'Old' })
  let notes = await openNotes(t, options)
  for (const name of ['notes/typo', 'notes/old']) {
    await visit(notes, name, async doc => {
      doc.initialize(INITIAL)
      assert.equal(doc.status.unsynced, 0)
      await doc.whenSynced()
    })
  }
  await notes.close()
  notes = await openNotes(t, { ...options, directory: await restarted(t, options.directory) })
  // Whatever is sent for the others goes before this.
  await setTitle(notes, 'notes/z', 'Last')
  await notes.whenSynced()
  assert.deepEqual(await backend.names(), ['notes/old', 'notes/z'])
  assert.deepEqual(await backend.read('notes/old'), { title: 'Old' })
  assert.deepEqual(namesOf(notes.list()), ['notes/old', 'notes/z'])
  assert.deepEqual(notes.query().get().names, ['notes/old', 'notes/z'])

  await notes.update('notes/typo', doc => doc.list('tags').push('mine'))
  await notes.whenSynced()
  assert.deepEqual(await backend.read('notes/typo'), { title: 'Untitled', tags: ['new', 'mine'] })
})

test('a document that has only initial content gets the edits of a device that has started from the same', async t => {
  const { options } = await setUp(t)
  const viewer = await openDoc(t, options)
  viewer.initialize(INITIAL)
  await viewer.whenSynced()
  const writer = await openDoc(t, { server: options.server })
  writer.initialize(INITIAL)
  writer.list('tags').push('urgent')
  await eventually(() => viewer.toJSON(), { title: 'Untitled', tags: ['new', 'urgent'] })
  await viewer.whenSynced()
  assert.deepEqual(viewer.status, SYNCED)
})

test('the reset of an initial counter is an edit', async t => {
  const { backend, options } = await setUp(t)
  await backend.put('notes/a', { title: 'Votes' })
  const writer = await openDoc(t, options)
  writer.counter('votes').add(3)
  await writer.whenSynced()
  const doc = await openDoc(t, { server: options.server })
  await doc.whenSynced()
  doc.initialize(INITIAL)
  doc.counter('votes').reset()
  assert.equal(doc.status.unsynced, 1)
  await eventually(() => writer.get('votes'), doc.get('votes'))
})

test('viewing a deleted document with initial content leaves nothing behind, and update refuses it', async t => {
  const { backend, options } = await setUp(t)
  await backend.put('notes/a', { title: 'Old' })
  await backend.delete('notes/a')
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  await visit(notes, 'notes/a', doc => doc.initialize(INITIAL))
  await assert.rejects(notes.update('notes/a', doc => doc.put('title', 'New')), { code: 'deleted', message: /^notes\/a: / })
  await notes.whenSynced()
  assert.deepEqual(notes.unsent(), [])
  assert.deepEqual(notes.status, SYNCED)
})

test('initial content in a vault is not sent without an edit', async t => {
  const { backend, options } = await setUp(t)
  const { vault } = await createVault({ ...options, name: 'Ada' })
  defer(t, () => vault.close())
  await vault.whenSynced()
  const carriers = await backend.names('')
  await vault.update('a', doc => doc.initialize(INITIAL))
  await vault.whenSynced()
  assert.deepEqual(await backend.names(''), carriers)
  assert.deepEqual(vault.list(), [])
})

test('update returns the result of its function, and closes the document also if that throws', async t => {
  const notes = await openNotes(t, {})
  const doc = await notes.update('notes/a', async opened => {
    await Promise.resolve()
    opened.put('title', 'Lisbon')
    return opened
  })
  await assert.rejects(doc.whenSynced(), { code: 'closed' })
  assert.equal(await notes.update('notes/a', opened => opened.get('title')), 'Lisbon')

  let failed
  const fail = opened => {
    failed = opened
    throw new RangeError('no such date')
  }
  await assert.rejects(notes.update('notes/a', fail), RangeError)
  await assert.rejects(failed.whenSynced(), { code: 'closed' })
  await assert.rejects(notes.update('notes/a', { title: 'Porto' }), /edit must be a function/)
})

test('with a status listener, the work for each uploaded document does not grow with their number', async t => {
  const decodingsFor = async count => {
    const { wire, options } = await setUp(t)
    wire.disconnect()
    const notes = await openNotes(t, options)
    await Promise.all(range(count).map(index => setTitle(notes, noteName(index), 'Done')))
    notes.onStatus(() => {})
    // Comparing two versions starts by decoding them.
    const decode = Uint8Array.fromBase64 ? t.mock.method(Uint8Array, 'fromBase64') : t.mock.method(globalThis, 'atob')
    wire.connect()
    await notes.whenSynced()
    const calls = decode.mock.callCount()
    decode.mock.restore()
    return calls / count
  }
  const few = await decodingsFor(20)
  const many = await decodingsFor(200)
  assert.ok(many < 2 * few, `${many} against ${few}`)
})

test('outside a workspace, the next document that is opened reports the lost edits of a closed one', async t => {
  const { wire, options } = await setUp(t)
  wire.disconnect()
  const closed = await openDoc(t, options)
  closed.put('title', 'Written offline')
  await closed.close()
  for (const path of recordsOf(options.directory, 'notes/a')) rmSync(path)
  assert.deepEqual(reasonsOf(await listUnsent({ directory: options.directory })), [['notes/a', 'storage-cleared']])

  wire.connect()
  const other = await openDoc(t, { ...options, name: 'notes/b' })
  await other.whenSynced()
  assert.equal(other.status.state, 'syncing')
  assert.match(other.status.error.message, /^notes\/a: unsent changes are lost/)
  await (await openDoc(t, options)).discard()
  await eventually(() => other.status, SYNCED)
})

test('updates of one document run in order, and closing the workspace waits for them', async t => {
  const directory = newDirectory(t)
  const notes = await openNotes(t, { directory })
  const increment = async doc => {
    const count = doc.get('count') ?? 0
    await new Promise(resolve => setTimeout(resolve, 5))
    doc.put('count', count + 1)
    return count
  }
  const updates = range(10).map(() => notes.update('notes/a', increment))
  await notes.close()
  assert.deepEqual(await Promise.all(updates), range(10))
  assert.equal((await openDoc(t, { directory })).get('count'), 10)
})

test('update rejects if its document is closed before the last edit', async t => {
  const directory = newDirectory(t)
  const notes = await openNotes(t, { directory })
  const editAfter = end => async doc => {
    await end(doc)
    doc.put('title', 'Too late')
  }
  await assert.rejects(notes.update('notes/a', editAfter(doc => doc.close())), { code: 'closed' })
  await assert.rejects(notes.update('notes/a', editAfter(() => logOut({ directory }))), { code: 'logged-out' })
})

test('with a full disk, delete and discard reject and change nothing', async t => {
  const { wire, backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  const doc = await notes.open('notes/a')
  doc.put('title', 'Stored')
  await notes.whenSynced()
  wire.disconnect()
  const makeRoom = fillDisk(t)
  doc.put('title', 'Unsent')
  await assert.rejects(notes.delete('notes/a'), { code: 'storage-full' })
  await assert.rejects(notes.discard('notes/a'), { code: 'storage-full' })
  makeRoom()
  wire.connect()
  await notes.whenSynced()
  assert.deepEqual(await backend.read('notes/a'), { title: 'Unsent' })
})

test('a loss that is found at a start is reported at every start, until it is discarded', async t => {
  const { wire, options } = await setUp(t)
  wire.disconnect()
  const first = await openDoc(t, options)
  first.put('title', 'Written offline')
  await first.close()
  let directory = await restarted(t, options.directory)
  for (const path of recordsOf(directory, 'notes/a')) writeFileSync(path, 'noise')
  wire.connect()
  for (const shouldDiscard of [false, true]) {
    const doc = await openDoc(t, { ...options, directory })
    await assert.rejects(doc.whenSynced(), { code: 'storage-damaged' })
    if (shouldDiscard) await doc.discard()
    await doc.close()
    directory = await restarted(t, directory)
  }
  assert.deepEqual(await listUnsent({ directory }), [])
})

test('the documents of a prefix that is withdrawn as a whole say so, and one that is forgotten then leaves the list', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  await new Backend(daemon, sign({ write: ['*'] })).fill(2)
  let write = ['notes/*']
  const notes = await openNotes(t, { server: daemon.url, user: 'ada', token: () => sign({ sub: 'ada', write }) })
  await notes.whenSynced()
  write = ['other/*']
  notes.retry()
  await eventually(() => reasonsOf(notes.list()), [[noteName(0), 'forbidden'], [noteName(1), 'forbidden']])
  await notes.forget(noteName(0))
  assert.deepEqual(namesOf(notes.list()), [noteName(1)])
})

test('the status of a workspace says why a change outside its prefix is stuck', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const options = { server: daemon.url, directory: newDirectory(t), token: sign({ sub: 'ada', write: ['notes/*'] }) }
  const notes = await openNotes(t, options)
  const other = await openDoc(t, { ...options, name: 'other' })
  other.put('title', 'Not allowed')
  await other.close()
  await eventually(() => notes.status.error?.code, 'forbidden')
  assert.match(notes.status.error.message, /^other: /)
  await notes.whenSynced()
})

test('the row of a document shows each update once it is indexed, and never goes back', async t => {
  const { options } = await setUp(t)
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  const seen = []
  notes.onRow((_, row) => seen.push(row?.title))
  for (const index of range(30)) {
    await notes.update('notes/a', doc => doc.put('title', index))
    await notes.whenIndexed()
    assert.deepEqual(titlesOf(notes), [index])
  }
  assert.deepEqual(seen, range(30))
})

test('an edit is sent if its document is still being closed when the workspace is', async t => {
  const { backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  const doc = await notes.open('notes/a')
  doc.put('title', 'Unmounted')
  await Promise.all([doc.close(), notes.close()])
  await eventually(() => backend.read('notes/a'), { title: 'Unmounted' })
})

test('an edit that another process stores while its document is being forgotten is kept', async t => {
  const { wire, backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  await setTitle(notes, 'notes/a', 'Old')
  await notes.whenSynced()
  wire.disconnect()
  const elsewhere = copyOf(t, options.directory)
  const known = new Set(recordsOf(elsewhere, 'notes/a'))
  const doc = await openDoc(t, { ...options, directory: elsewhere })
  doc.put('title', 'New')
  await doc.close()
  const added = recordsOf(elsewhere, 'notes/a').filter(path => !known.has(path)).map(path => [path.replace(elsewhere, options.directory), readFileSync(path)])
  await logOut({ directory: elsewhere, confirm: () => true })

  // The other process's record appears just before the one that starts the new epoch.
  const { rename } = files
  files.rename = (from, to) => {
    if (basename(to).startsWith('000001')) for (const [path, bytes] of added.splice(0)) writeFileSync(path, bytes)
    return rename(from, to)
  }
  syncBuiltinESMExports()
  defer(t, () => {
    files.rename = rename
    syncBuiltinESMExports()
  })
  await assert.rejects(notes.forget('notes/a'), { code: 'unsent-edits' })
  wire.connect()
  await eventually(() => backend.read('notes/a'), { title: 'New' })
})

test('an update that follows forget at once is not lost', async t => {
  const { backend, options } = await setUp(t)
  await backend.fill(10)
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  for (const index of range(10)) {
    const forgetting = notes.forget(noteName(index))
    await new Promise(resolve => setTimeout(resolve, 2 * index))
    await Promise.all([forgetting, notes.update(noteName(index), doc => doc.put('isDone', true))])
  }
  for (const index of range(10)) await eventually(() => backend.read(noteName(index)), { title: `Note ${index}`, isDone: true })
})

test('confirmed edits that the next daemon lacks and refuses count as unsent', async t => {
  const first = await setUp(t)
  const second = await setUp(t, '--quota', '* bytes=10KiB')
  const { directory } = first.options
  const notes = await openNotes(t, { directory, server: [first.wire.url, second.wire.url] })
  await notes.update('notes/a', doc => doc.put('scan', crypto.getRandomValues(new Uint8Array(60_000))))
  await notes.whenSynced()
  first.wire.disconnect()
  await eventually(() => reasonsOf(notes.unsent()), [['notes/a', 'edits-refused']])
  assert.equal(notes.status.state, 'syncing')
  await assert.rejects(notes.forget('notes/a'), { code: 'unsent-edits' })
  await assert.rejects(logOut({ directory }), { code: 'unsent-edits' })
})

test('a reused name that waits for room on the disk says so', async t => {
  const { wire, backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  await setTitle(notes, 'notes/a', 'Old')
  await notes.whenSynced()
  wire.disconnect()
  await notes.delete('notes/a')
  await notes.reuseName('notes/a')
  const doc = await notes.open('notes/a')
  const makeRoom = fillDisk(t)
  doc.put('title', 'New')
  wire.connect()
  await eventually(() => /does not sync until/.test(doc.status.error?.message), true)

  makeRoom()
  await eventually(() => backend.read('notes/a'), { title: 'New' })
})

test('a document that a full disk has left behind says so until it is current again', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.put('notes/a', { title: 'Old' })
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  const makeRoom = fillDisk(t)
  await backend.put('notes/a', { title: 'New' })
  await eventually(() => notes.status.error?.code, 'storage-full')
  wire.disconnect()
  await until('it is offline', () => notes.status.state === 'offline')
  await eventually(() => visit(notes, 'notes/a', doc => [doc.get('title'), doc.status.error?.code]), ['Old', 'storage-full'])
  makeRoom()
  wire.connect()
  await eventually(() => notes.status, SYNCED)
  await eventually(() => titlesOf(notes), ['New'])
})

test('a vault with a full disk shows the documents of others, and its list says why an edit is stuck', async t => {
  const { options } = await setUp(t)
  const { vault: owner } = await createVault({ ...options, name: 'Ada' })
  defer(t, () => owner.close())
  const invitation = await owner.invite({ role: 'reader', name: 'Bob' })
  const directory = newDirectory(t)
  const reader = await joinVault({ server: options.server, directory, invitation })
  defer(t, () => reader.close())
  await reader.whenSynced()
  const makeRoom = fillDisk(t, directory)
  await setTitle(owner, 'a', 'New')
  await eventually(() => namesOf(reader.list()), ['a'])
  makeRoom()
  await setTitle(reader, 'a', 'Not allowed')
  await eventually(() => reasonsOf(reader.list()), [['a', 'read-only']])
})
