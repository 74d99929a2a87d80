// Attachments in Node, with real files and real daemons.
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { listUnsent } from '@sync-daemon/crdt'
import { Backend, bytesIn, copyOf, eventually, filesIn, newDirectory, openDoc, openNotes, restarted, SYNCED, test, visit } from './support/devices.mjs'
import { Daemon, daemonWithKeys, until } from './support/index.mjs'
import { World } from './support/vaults.mjs'
import { Wire } from './support/wire.mjs'

const MIB = 1 << 20

/** A daemon, and the options of a device that reaches it over a wire. */
async function setUp(t, ...args) {
  const daemon = await Daemon.start(t, ...args)
  const wire = await Wire.start(t, daemon)
  return { daemon, wire, backend: new Backend(daemon), options: { server: wire.url, directory: newDirectory(t) } }
}

const hashOf = bytes => createHash('sha256').update(bytes).digest('hex')
const referenceTo = (bytes, type = 'application/octet-stream') => ({ hash: hashOf(bytes), size: bytes.length, type })
const isAscending = numbers => numbers.every((number, at) => at === 0 || number >= numbers[at - 1])
const whenFreed = directory => until('the room is free', () => bytesIn(directory) < 20_000)

async function assertFile(reading, { hash, size, type }) {
  const blob = await reading
  assert.deepEqual(referenceTo(new Uint8Array(await blob.arrayBuffer()), blob.type), { hash, size, type })
}

/** Starts a download, and collects its progress. */
function download(doc, reference, options) {
  const progress = []
  const blob = doc.attachment(reference, { ...options, onProgress: step => progress.push(step) })
  blob.catch(() => {})
  return { blob, progress, whenWaiting: () => until('the download waits', () => progress.at(-1)?.isWaiting) }
}

test('a file that is attached offline survives a restart, and is uploaded and downloaded with progress', async t => {
  const { daemon, wire, backend, options } = await setUp(t)
  const bytes = randomBytes(3 * MIB + 5)
  wire.disconnect()
  const first = await openDoc(t, options)
  const photo = await first.attach(new Blob([bytes], { type: 'image/png' }))
  assert.deepEqual(photo, { ...referenceTo(bytes, 'image/png'), copy: photo.copy })
  first.put('photo', photo)
  await eventually(() => first.status, { state: 'offline', unsynced: 2, upload: { size: bytes.length, sent: 0 } })
  await first.close()

  const directory = await restarted(t, options.directory)
  assert.deepEqual(await listUnsent({ directory }), [{ name: 'notes/a', edits: 1, attachments: 1 }])
  const notes = await openNotes(t, { ...options, directory })
  const sent = []
  notes.onStatus(({ upload }) => upload && sent.push(upload.sent))
  wire.connect()
  await notes.whenSynced()
  assert.ok(isAscending(sent) && sent.includes(MIB) && sent.includes(3 * MIB), `${sent}`)
  assert.deepEqual([notes.status, await backend.fileStatus('notes/a', photo), await backend.names('')], [SYNCED, 200, ['notes/a']])

  const otherDirectory = newDirectory(t)
  const other = await openDoc(t, { server: daemon.url, directory: otherDirectory })
  await other.whenSynced()
  assert.ok(bytesIn(otherDirectory) < 20_000, 'a file is fetched only on demand')
  const { blob, progress } = download(other, other.get('photo'))
  await assertFile(blob, photo)
  assert.deepEqual(progress, [MIB, 2 * MIB, 3 * MIB, bytes.length].map(received => ({ size: bytes.length, received, isWaiting: false })))
  await Promise.all([notes.close(), other.close()])
  await daemon.stop('SIGKILL')
  for (const kept of [directory, otherDirectory]) await assertFile((await openDoc(t, { directory: await restarted(t, kept) })).attachment(photo), photo)
})

test('files of all sizes around a piece travel between two daemons, also for a name that needs escaping', async t => {
  const first = await Daemon.start(t)
  const second = await Daemon.start(t, '--peer', first.url)
  const name = 'notes/..ü 🙂/?a=%2F#+'
  const [sender, receiver] = [await openDoc(t, { name, server: first.url }), await openDoc(t, { name, server: second.url })]
  const contents = [0, 1, MIB - 1, MIB, MIB + 1, 2 * MIB].map(size => randomBytes(size))
  const references = await Promise.all(contents.map(bytes => sender.attach(bytes)))
  assert.deepEqual(references, contents.map((bytes, at) => ({ ...referenceTo(bytes), copy: references[at].copy })))
  await sender.whenSynced()
  await Promise.all(references.map(reference => assertFile(receiver.attachment(reference), reference)))
  await eventually(() => [sender.status, receiver.status], [SYNCED, SYNCED])
})

test('a reference that arrives before its file waits for it, until it is aborted or its document is closed', async t => {
  const { daemon, options } = await setUp(t)
  const bytes = randomBytes(1000)
  const [sender, receiver, closing] = [await openDoc(t, { server: daemon.url }), await openDoc(t, options), await openDoc(t, options)]
  const controller = new AbortController()
  const reference = referenceTo(bytes, 'text/plain')
  const downloads = [download(receiver, reference), download(receiver, reference, { signal: controller.signal }), download(closing, reference)]
  for (const { whenWaiting } of downloads) await whenWaiting()
  assert.deepEqual(downloads[0].progress[0], { size: 1000, received: 0, isWaiting: true })
  controller.abort()
  await assert.rejects(downloads[1].blob, { name: 'AbortError' })
  await closing.close()
  await assert.rejects(downloads[2].blob, { code: 'closed' })
  await sender.attach(bytes, { type: 'text/plain' })
  await assertFile(downloads[0].blob, reference)
  await eventually(() => receiver.status, SYNCED)
})

test('an upload and a download resume after a cut connection and a restart', async t => {
  const { wire, options } = await setUp(t)
  const size = 8 * MIB
  const sender = await openDoc(t, options)
  const hasStalled = wire.stallAfter('up', 5.5 * MIB)
  const file = await sender.attach(randomBytes(size))
  await hasStalled
  assert.deepEqual(sender.status.upload, { size, sent: 5 * MIB })
  wire.disconnect()
  await eventually(() => [sender.status.state, sender.status.error], ['offline', undefined])
  await sender.close()
  wire.connect()
  await eventually(() => listUnsent(options), [])
  assert.ok(wire.passed.up < size + MIB, `${wire.passed.up} bytes went up`)

  const directory = newDirectory(t)
  const receiver = await openDoc(t, { ...options, directory })
  let stall = wire.stallAfter('down', 2.5 * MIB)
  const { progress, whenWaiting } = download(receiver, file)
  await stall
  await eventually(() => progress.at(-1)?.received, 2 * MIB)
  wire.disconnect()
  await whenWaiting()
  wire.connect()
  stall = wire.stallAfter('down', 3.5 * MIB)
  await stall
  await eventually(() => progress.at(-1).received, 5 * MIB)
  await receiver.close()
  wire.disconnect()
  wire.connect()
  await assertFile((await openDoc(t, { ...options, directory: await restarted(t, directory) })).attachment(file), file)
  assert.ok(wire.passed.down < size + 1.5 * MIB, `${wire.passed.down} bytes came down`)
})

test('deleting a file frees its room on all devices, and it can be attached again', async t => {
  const { daemon, wire, backend, options } = await setUp(t, '--quota', '* bytes=3MiB')
  const [bytes, otherOptions] = [randomBytes(2 * MIB), { server: daemon.url, directory: newDirectory(t) }]
  const [doc, other] = [await openDoc(t, options), await openDoc(t, otherOptions)]
  const file = await doc.attach(bytes)
  await doc.whenSynced()
  await assertFile(other.attachment(file), file)
  await other.close()

  wire.disconnect()
  await doc.deleteAttachment(file)
  await whenFreed(options.directory)
  await assert.rejects(doc.attachment(file), { code: 'deleted' })
  await eventually(() => doc.status, { state: 'offline', unsynced: 1 })
  wire.connect()
  await doc.whenSynced()
  assert.equal(await backend.fileStatus('notes/a', file), 410)
  const reopened = await openDoc(t, otherOptions)
  await whenFreed(otherOptions.directory)
  await assert.rejects(reopened.attachment(file), { code: 'deleted' })

  // The quota has room for one copy only.
  const again = await doc.attach(bytes)
  await doc.whenSynced()
  await assertFile(reopened.attachment(again), file)
  await assertFile(doc.attachment(referenceTo(bytes)), file)
})

test('a deletion spares equal files that are attached before, after or at the same time', async t => {
  const { daemon, wire, options } = await setUp(t)
  const [doc, other, bytes] = [await openDoc(t, options), await openDoc(t, { server: daemon.url }), randomBytes(100)]
  const [kept, deleted] = [[await doc.attach(bytes)], []]
  for (let round = 0; round < 5; round++) {
    const file = await doc.attach(bytes)
    await doc.whenSynced()
    await doc.deleteAttachment(file)
    kept.push(await doc.attach(bytes))
    deleted.push(file)
  }
  await doc.whenSynced()
  wire.disconnect()
  deleted.push(kept.pop(), await doc.attach(bytes))
  for (const file of deleted.slice(-2)) await doc.deleteAttachment(file)
  kept.push(await other.attach(bytes))
  await other.whenSynced()
  wire.connect()
  await doc.whenSynced()

  const reader = await openDoc(t, { server: daemon.url })
  for (const file of kept) await assertFile(reader.attachment(file), file)
  for (const file of deleted) await assert.rejects(reader.attachment(file), { code: 'deleted' })
})

test('the file of a closed document is sent again to a daemon that has lost it', async t => {
  const { daemon, backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  const file = await visit(notes, 'notes/a', doc => doc.attach(randomBytes(MIB + 1)))
  await notes.whenSynced()
  await daemon.stop('SIGKILL')
  await until('the workspace is offline', () => notes.status.state !== 'synced')
  rmSync(daemon.dataDir, { recursive: true })
  await daemon.start()
  await notes.whenSynced()
  assert.equal(await backend.fileStatus('notes/a', file), 200)
})

test('a restore undoes neither an upload nor a deletion, even after the clock was corrected', async t => {
  const { daemon, backend, options } = await setUp(t)
  const notes = await openNotes(t, options)
  const restart = async whileStopped => {
    await daemon.stop()
    await until('the workspace is offline', () => notes.status.state !== 'synced')
    const result = whileStopped()
    await daemon.start()
    await notes.whenSynced()
    return result
  }
  const old = await visit(notes, 'notes/a', doc => doc.attach(randomBytes(10)))
  await notes.whenSynced()
  const backup = await restart(() => copyOf(t, daemon.dataDir))
  const added = await visit(notes, 'notes/a', async doc => (await doc.deleteAttachment(old), doc.attach(randomBytes(10))))
  await notes.whenSynced()
  const now = Date.now
  t.mock.method(Date, 'now', () => now() + 30 * 24 * 60 * 60 * 1000)
  await restart(() => {})
  await restart(() => cpSync(backup, daemon.dataDir, { recursive: true }))
  await eventually(() => Promise.all([old, added].map(file => backend.fileStatus('notes/a', file))), [410, 200])
})

test('a running attach counts as unsent, takes its bytes at once, and outlasts its document', async t => {
  const { backend, options } = await setUp(t)
  const [doc, bytes] = [await openDoc(t, options), randomBytes(3 * MIB)]
  const expected = referenceTo(bytes)
  await doc.whenSynced()
  const attaching = doc.attach(bytes).then(file => doc.put('file', file))
  bytes.fill(0)
  assert.deepEqual(doc.status, { state: 'syncing', unsynced: 1 })
  await Promise.all([doc.close(), attaching])
  await eventually(() => backend.fileStatus('notes/a', expected), 200)
  await eventually(async () => (await backend.read('notes/a')).file?.hash, expected.hash)
})

test('a discarded upload is listed until then, and its readers do not wait for it', async t => {
  const { daemon, options } = await setUp(t, '--quota', '* bytes=1MiB')
  const notes = await openNotes(t, options)
  const doc = await notes.open('notes/a')
  doc.put('title', 'A')
  await doc.whenSynced()
  const file = await doc.attach(randomBytes(2 * MIB))
  await assert.rejects(doc.whenSynced(), { code: 'edits-refused' })
  assert.deepEqual(notes.list(), [{ name: 'notes/a', isDownloaded: true, unsynced: 1, error: notes.unsent()[0].error }])
  await doc.discard()
  for (const reader of [doc, await openDoc(t, { server: daemon.url })]) await assert.rejects(reader.attachment(file), { code: 'deleted' })
})

test('the last of attach and delete counts, offline and in the middle of an upload', async t => {
  const { wire, backend, options } = await setUp(t)
  const doc = await openDoc(t, options)
  const bytes = randomBytes(100)
  const kept = await doc.attach(bytes)
  await doc.whenSynced()
  wire.disconnect()
  await doc.deleteAttachment(kept)
  await doc.attach(bytes)
  const brief = await doc.attach(randomBytes(100))
  await doc.deleteAttachment(brief)
  wire.connect()
  await doc.whenSynced()

  const uploading = new Promise(resolve => doc.onStatus(({ upload }) => upload?.sent > 0 && resolve()))
  const large = await doc.attach(randomBytes(6 * MIB))
  await uploading
  await doc.deleteAttachment(large)
  await doc.whenSynced()
  const isServed = await Promise.all([kept, brief, large].map(async file => (await backend.fileStatus('notes/a', file)) === 200))
  assert.deepEqual([isServed, doc.status], [[true, false, false], SYNCED])
  await whenFreed(options.directory)
})

test('a file that a quota refuses holds up nothing else, and is discarded or deleted', async t => {
  const { wire, backend, options } = await setUp(t, '--quota', '* bytes=1500KiB')
  const doc = await openDoc(t, options)
  for (const [round, giveUp] of [() => doc.discard(), file => doc.deleteAttachment(file)].entries()) {
    const large = await doc.attach(randomBytes(3 * MIB))
    await assert.rejects(doc.whenSynced(), { code: 'edits-refused', message: /quota/ })
    const errors = new Set()
    const stopWatching = doc.onStatus(({ error }) => errors.add(error?.code))
    const small = await doc.attach(randomBytes(100))
    doc.put('round', round)
    await eventually(async () => [await backend.read('notes/a'), await backend.fileStatus('notes/a', small), doc.status.unsynced], [{ round }, 200, 1])
    const uploaded = wire.passed.up
    await until('the upload is tried again', () => wire.passed.up > uploaded)
    const [{ edits, attachments, error }] = await listUnsent(options)
    assert.deepEqual([edits, attachments, error?.code], [0, 1, 'edits-refused'])
    assert.deepEqual([...errors], ['edits-refused'], 'the error stays during further attempts')
    stopWatching()
    await giveUp(large)
    await eventually(() => [doc.status, doc.toJSON()], [SYNCED, { round }])
    await whenFreed(options.directory)
  }
  // What was refused takes up none of the quota.
  await doc.attach(randomBytes(MIB))
  await doc.whenSynced()
})

test('files follow the rights of their document', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const backend = new Backend(daemon, sign({ read: ['*'] }))
  const writer = await openDoc(t, { server: daemon.url, token: sign({ sub: 'ada', write: ['notes/a'] }) })
  const file = await writer.attach(randomBytes(100))
  await writer.whenSynced()
  const stranger = await openDoc(t, { server: daemon.url, token: sign({ sub: 'eve', write: ['other'] }) })
  await assert.rejects(stranger.attachment(file), { code: 'forbidden' })
  await assert.rejects((await openDoc(t, { server: daemon.url })).attachment(file), { code: 'unauthorized' })

  let grant = { read: ['notes/a'] }
  const reader = await openDoc(t, { server: daemon.url, user: 'bob', token: () => sign({ sub: 'bob', ...grant }) })
  await assertFile(reader.attachment(file), file)
  for (const change of [() => reader.attach(randomBytes(100)), () => reader.deleteAttachment(file)]) {
    await change()
    await assert.rejects(reader.whenSynced(), { code: 'read-only' })
    await reader.discard()
    await eventually(() => reader.status, SYNCED)
    await assertFile(reader.attachment(file), file)
  }
  const own = await reader.attach(randomBytes(100))
  await assert.rejects(reader.whenSynced())
  grant = { write: ['notes/a'] }
  reader.retry()
  await reader.whenSynced()
  assert.equal(await backend.fileStatus('notes/a', own), 200)
})

test('files go with their document, when it is deleted or forgotten', async t => {
  const { daemon, backend, options } = await setUp(t)
  const otherDirectory = newDirectory(t)
  const [notes, other] = [await openNotes(t, options), await openNotes(t, { server: daemon.url, directory: otherDirectory })]
  const bytes = randomBytes(100_000)
  const file = referenceTo(bytes)
  for (const name of ['notes/a', 'notes/b']) await visit(notes, name, async doc => doc.put('file', await doc.attach(bytes)))
  await notes.whenSynced()
  await visit(other, 'notes/a', doc => assertFile(doc.attachment(file), file))

  await notes.delete('notes/a')
  await notes.forget('notes/b')
  await notes.whenSynced()
  await Promise.all([whenFreed(options.directory), whenFreed(otherDirectory)])
  assert.deepEqual([await backend.fileStatus('notes/a', file), await backend.fileStatus('notes/b', file)], [410, 200])
  await visit(other, 'notes/a', doc => assert.rejects(doc.attachment(file), { code: 'deleted' }))
  await visit(notes, 'notes/b', doc => assertFile(doc.attachment(file), file))
})

test('a file for a document that was deleted elsewhere stays until it is discarded', async t => {
  const { wire, backend, options } = await setUp(t)
  await backend.put('notes/a', { title: 'doomed' })
  const notes = await openNotes(t, options)
  await notes.whenSynced()
  wire.disconnect()
  const file = await visit(notes, 'notes/a', doc => doc.attach(randomBytes(100_000)))
  await backend.delete('notes/a')
  wire.connect()
  await assert.rejects(notes.whenSynced(), { code: 'deleted' })
  await visit(notes, 'notes/a', doc => assertFile(doc.attachment(file), file))
  await notes.discard('notes/a')
  await eventually(() => [notes.status, notes.list()], [SYNCED, []])
  await whenFreed(options.directory)
})

test('damaged bytes are never returned or accepted, and are mended by downloading or attaching again', async t => {
  const { wire, backend, options } = await setUp(t)
  const damage = () => {
    for (const path of filesIn(options.directory).filter(path => path.includes('pieces'))) writeFileSync(path, readFileSync(path).reverse())
  }
  const [doc, bytes] = [await openDoc(t, options), randomBytes(MIB + 100)]
  wire.disconnect()
  const damaged = await doc.attach(bytes)
  damage()
  wire.connect()
  await assert.rejects(doc.whenSynced(), { code: 'attachment-damaged' })
  assert.notEqual(await backend.fileStatus('notes/a', damaged), 200)
  await doc.deleteAttachment(damaged)
  const file = await doc.attach(bytes)
  await eventually(() => doc.status, SYNCED)

  damage()
  await assert.rejects(doc.attachment(file), { code: 'attachment-damaged' })
  await assertFile(doc.attachment(file), file)
})

test('a reference with a wrong size is refused, and does not harm the file', async t => {
  const { daemon, options } = await setUp(t)
  const [sender, receiver] = [await openDoc(t, options), await openDoc(t, { server: daemon.url })]
  const file = await sender.attach(randomBytes(1000))
  await sender.whenSynced()
  for (const doc of [sender, receiver]) {
    for (const size of [0, 999, 1001]) await assert.rejects(doc.attachment({ ...file, size }), { code: 'attachment-damaged' })
    await assertFile(doc.attachment(file), file)
  }
})

test('wrong arguments are named, and a document without a server keeps its files on the device', async t => {
  const directory = newDirectory(t)
  const doc = await openDoc(t, { directory })
  for (const file of ['text', undefined, [1, 2], new ArrayBuffer(1)]) await assert.rejects(doc.attach(file), /file must be a File, a Blob or a Uint8Array/)
  for (const type of ['png', 'text/plain\r\nx: y', 7]) await assert.rejects(doc.attach(new Uint8Array(1), { type }), /type must be/)
  await assert.rejects(doc.attach(new Uint8Array(1), { name: 'a.png' }), /name/)
  await assert.rejects(doc.attach(new Blob(Array(1025).fill(new Blob([new Uint8Array(MIB)])))), RangeError)
  await assert.rejects((await openDoc(t, { directory, name: 'n'.repeat(513) })).attach(new Uint8Array(1)), RangeError)
  assert.deepEqual(await listUnsent({ directory }), [])

  const file = await doc.attach(randomBytes(100_000), { type: ' Image/PNG' })
  assert.equal(file.type, 'image/png')
  for (const wrong of [undefined, file.hash, { ...file, hash: '../x' }, { ...file, size: -1 }, { ...file, size: 2 ** 40 }, { hash: file.hash }]) {
    for (const method of ['attachment', 'deleteAttachment']) await assert.rejects(doc[method](wrong), /attachment must be the result of attach/)
  }
  await assert.rejects(doc.attachment(file, { onProgress: 1 }), /onProgress/)
  await assert.rejects(doc.attachment(file, { signal: 1 }), /signal/)
  await assertFile(doc.attachment(file), file)
  await assert.rejects((await openDoc(t, { directory, name: 'notes/b' })).attachment(file), { code: 'no-server' })
  await doc.deleteAttachment(file)
  await whenFreed(directory)
  await doc.close()
  await assert.rejects(doc.attach(new Uint8Array(1)), { code: 'closed' })
})

test('a forgotten file leaves this device, stays on the daemon, and is downloaded again', async t => {
  const { daemon, backend, options } = await setUp(t)
  const sender = await openDoc(t, options)
  const file = await sender.attach(randomBytes(MIB + 5))
  await sender.whenSynced()
  const directory = newDirectory(t)
  const receiver = await openDoc(t, { server: daemon.url, directory })
  await assertFile(receiver.attachment(file), file)

  for (const [doc, place] of [[sender, options.directory], [receiver, directory]]) {
    assert.ok(bytesIn(place) > MIB)
    await doc.forgetAttachment(file)
    await whenFreed(place)
    await doc.whenSynced()
    assert.equal(await backend.fileStatus('notes/a', file), 200)
    await assertFile(doc.attachment(file), file)
  }
})

test('a file is not forgotten unless a daemon confirms that it has it', async t => {
  const { wire, backend, options } = await setUp(t)
  const bytes = randomBytes(1000)
  const local = await openDoc(t, {})
  const kept = await local.attach(bytes)
  await assert.rejects(local.forgetAttachment(kept), { code: 'unsent-edits' })
  await assertFile(local.attachment(kept), kept)

  wire.disconnect()
  const doc = await openDoc(t, options)
  const file = await doc.attach(bytes)
  await assert.rejects(doc.forgetAttachment(file), { code: 'unsent-edits' })
  await assert.rejects(doc.forgetAttachment(referenceTo(bytes)), { code: 'unsent-edits' })
  await assert.rejects(doc.forgetAttachment('photo'), /attachment must be the result of attach/)
  wire.connect()
  await doc.whenSynced()

  wire.disconnect()
  await assert.rejects(doc.forgetAttachment(file), { code: 'connection-refused' })
  await assertFile(doc.attachment(file), file)
  await doc.forgetAttachment(referenceTo(randomBytes(5)))

  // Forgetting a deleted file must not cancel its deletion.
  await doc.deleteAttachment(file)
  await doc.forgetAttachment(file)
  wire.connect()
  await doc.whenSynced()
  assert.notEqual(await backend.fileStatus('notes/a', file), 200)
})

test('a vault forgets a file too, unless the daemon has deleted it', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob', 'reader')
  const hers = await ada.open('scans')
  const bytes = randomBytes(MIB)
  const { wire } = await world.device('Ada')
  wire.disconnect()
  const file = await hers.attach(bytes)
  hers.put('file', file)
  await assert.rejects(hers.forgetAttachment(file), { code: 'unsent-edits' })
  wire.connect()
  await hers.whenSynced()
  const his = await bob.open('scans')
  await assertFile(his.attachment(file), referenceTo(bytes))

  for (const [name, doc] of [['Ada', hers], ['Bob', his]]) {
    const { directory } = (await world.device(name)).options
    assert.ok(bytesIn(directory) > MIB)
    await doc.forgetAttachment(file)
    assert.ok(bytesIn(directory) < MIB / 4)
    await assertFile(doc.attachment(file), referenceTo(bytes))
  }

  await hers.deleteAttachment(file)
  await hers.whenSynced()
  await assert.rejects(his.forgetAttachment(file), { code: 'deleted' })
  await assertFile(his.attachment(file), referenceTo(bytes))
})
