// `open` in Node, with real files and real daemons.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import { Doc, listUnsent, open, SyncError } from '@sync-daemon/crdt'
import { Daemon, daemonWithKeys, defer, Relay, until } from './support/index.mjs'

function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-open-'))
  defer(t, () => rmSync(directory, { recursive: true, force: true }))
  return directory
}

async function openDoc(t, options) {
  const doc = await open({ name: 'notes', ...options, directory: options.directory ?? newDirectory(t) })
  defer(t, () => doc.close())
  return doc
}

function startProgram(t, source, ...args) {
  const options = { cwd: new URL('.', import.meta.url), stdio: ['pipe', 'pipe', 'inherit'] }
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source, ...args], options)
  defer(t, () => child.kill('SIGKILL'))
  return child
}

function filesIn(directory, extension) {
  return readdirSync(directory, { recursive: true }).filter(file => file.endsWith(extension)).sort().map(file => join(directory, file))
}

const hasError = (doc, code) => until(`the error is ${code}`, () => doc.status.error?.code === code && doc.status.error)

test('edits are counted offline, survive a restart, and are synced only once the daemon has them on disk', async t => {
  const [daemon, directory] = [await Daemon.create(t), newDirectory(t)]
  const first = await openDoc(t, { directory, server: daemon.url })
  first.put('a', 1)
  first.transact(() => ['b', 'c'].forEach(key => first.put(key, 2)))
  first.text('body').insert(0, 'hi 🙂')
  assert.equal(first.status.unsynced, 3)
  await first.close()
  await assert.rejects(first.whenSynced(), { code: 'closed' })
  first.put('late', true)
  assert.equal(first.status.error.code, 'closed')

  const doc = await openDoc(t, { directory, server: ` ${daemon.url.replace('ws', 'HTTP')}/ ` })
  const content = { a: 1, b: 2, c: 2, body: 'hi 🙂' }
  assert.deepEqual(doc.toJSON(), content)
  await until('it is offline', () => doc.status.state === 'offline')
  assert.deepEqual(doc.status, { state: 'offline', unsynced: 3 })
  assert.equal(doc.status, doc.status)
  await daemon.start([])
  await doc.whenSynced()
  await daemon.restart('SIGKILL')
  assert.deepEqual(await daemon.read('notes'), content)

  await daemon.command('put', 'notes', 'd=theirs')
  await until('the edit arrives', () => doc.get('d') === 'theirs')
  await doc.close()
  const local = await openDoc(t, { directory })
  assert.deepEqual([local.get('d'), local.status], ['theirs', { state: 'offline', unsynced: 0 }])
  await assert.rejects(local.whenSynced(), error => error instanceof SyncError && error.code === 'no-server')

  const empty = await Daemon.start(t)
  await (await openDoc(t, { directory, server: empty.url, previousServer: daemon.url })).whenSynced()
  assert.deepEqual(await empty.read('notes'), { ...content, d: 'theirs' })
})

test('two processes share a directory, and keep every stored edit when they are killed', async t => {
  const directory = newDirectory(t)
  const program = `
    import { open } from '@sync-daemon/crdt'
    const [directory, key] = process.argv.slice(1)
    const doc = await open({ name: 'notes', directory })
    for (let count = 1; ; count++) {
      doc.transact(() => {
        doc.counter(key).add()
        doc.put('padding', String(count).repeat(2000))
      })
      await doc.whenStored()
      console.log(count)
    }`
  const stored = await Promise.all(['a', 'b'].map(async key => {
    const child = startProgram(t, program, directory, key)
    const exit = once(child, 'exit')
    let count = 0
    for await (const line of createInterface(child.stdout)) if ((count = Number(line)) === 100) child.kill('SIGKILL')
    assert.deepEqual(await exit, [null, 'SIGKILL'])
    return count
  }))
  const records = filesIn(directory, '.record')
  assert.ok(records.length < 100, 'the log was compacted')
  writeFileSync(records[0].replace('.record', '0.tmp'), readFileSync(records[0]).subarray(0, 9))
  const doc = await openDoc(t, { directory })
  assert.ok(doc.get('a') >= stored[0] && doc.get('b') >= stored[1])
  assert.deepEqual(doc.status, { state: 'offline', unsynced: doc.get('a') + doc.get('b') })
})

test('presence reaches others, has a limit, and ends when a process closes its document and exits by itself', async t => {
  const daemon = await Daemon.start(t)
  const doc = await openDoc(t, { server: daemon.url })
  doc.presence.update({ user: { name: 'ada' }, gone: 1 })
  doc.presence.update({ gone: undefined })
  assert.throws(() => doc.presence.update({ large: 'x'.repeat(20_000) }), RangeError)
  assert.deepEqual(doc.presence.get(), { user: { name: 'ada' } })
  const seen = []
  doc.presence.subscribe(peers => seen.push([...peers.values()]))
  const program = `
    import { open } from '@sync-daemon/crdt'
    const [directory, server] = process.argv.slice(1)
    const leftOpen = await open({ name: 'local', directory })
    leftOpen.put('a', 1)
    const doc = await open({ name: 'notes', directory, server })
    doc.presence.subscribe(peers => peers.forEach((state, id) => doc.presence.update({ sees: { [id]: state } })))
    process.stdin.on('end', () => doc.close()).resume()`
  const child = startProgram(t, program, newDirectory(t), daemon.url)
  const exit = once(child, 'exit')
  await until('the other process is present', () => seen.length > 1)
  child.stdin.end()
  assert.deepEqual(await exit, [0, null])
  await until('it has left', () => seen.length > 2)
  assert.deepEqual(seen, [[], [{ sees: { [doc.presence.id]: { user: { name: 'ada' } } } }], []])
})

test('a damaged record is set aside, and the edits after it return with the help of the daemon', async t => {
  const [daemon, directory] = [await Daemon.start(t), newDirectory(t)]
  const doc = await openDoc(t, { directory, server: daemon.url })
  doc.text('body').insert(0, 'synced')
  await Promise.all([doc.whenStored(), doc.whenSynced()])
  await daemon.stop('SIGKILL')
  doc.text('body').insert(6, ' and not')
  await doc.close()
  const file = filesIn(directory, '.record').find(record => readFileSync(record).includes('synced'))
  writeFileSync(file, readFileSync(file, 'latin1').replace('synced', 'sinced'), 'latin1')

  const reopened = await openDoc(t, { directory, server: daemon.url })
  // Once the unsent edit is found to be missing too, that graver message replaces the one about the record.
  assert.match((await hasError(reopened, 'storage-damaged')).message, /checksum|the local copy was damaged/)
  assert.equal(filesIn(directory, '.record').filter(path => path.includes('damaged')).length, 1)
  for (let index = 0; index < 3; index++) {
    reopened.put('padding', crypto.getRandomValues(new Uint8Array(60_000)))
    await reopened.whenStored()
  }
  await reopened.close()
  await daemon.start()
  await openDoc(t, { directory, server: daemon.url })
  await until('the daemon has both edits', async () => (await daemon.read('notes')).body === 'synced and not')
})

test('a deleted directory is written again, and a later format is left alone', async t => {
  const directory = newDirectory(t)
  const doc = await openDoc(t, { directory })
  doc.put('a', 1)
  await doc.whenStored()
  rmSync(directory, { recursive: true })
  doc.put('b', 2)
  await doc.whenStored()
  assert.equal(doc.status.error.code, 'storage-cleared')
  await doc.close()
  const reopened = await openDoc(t, { directory })
  assert.deepEqual([reopened.toJSON(), reopened.status], [{ a: 1, b: 2 }, { state: 'offline', unsynced: 2 }])
  await reopened.close()

  const files = filesIn(directory, '.record')
  const bytes = readFileSync(files.at(-1))
  bytes[4] = 4
  bytes.writeUInt32LE(crc32(bytes.subarray(4)))
  writeFileSync(files.at(-1), bytes)
  await assert.rejects(open({ name: 'notes', directory }), { code: 'storage-too-new' })
  assert.deepEqual(filesIn(directory, '.record'), files)
  await assert.rejects(open({ name: 'notes', directory: files.at(-1) }), { code: 'storage-failed', message: /ENOTDIR/ })
})

test('a large document is stored in blocks, and opens with its later edits', async t => {
  const directory = newDirectory(t)
  const first = await openDoc(t, { directory })
  first.transact(() => {
    for (let n = 0; n < 2000; n++) first.map('numbers').put(`key ${n}`, n)
  })
  await first.close()
  assert.ok(filesIn(directory, '.record').some(file => readFileSync(file).includes('"isInBlocks":true')))
  const second = await openDoc(t, { directory })
  second.map('numbers').put('key 7', 'changed')
  await second.close()
  const { numbers } = (await openDoc(t, { directory })).toJSON()
  assert.deepEqual([Object.keys(numbers).length, numbers['key 7'], numbers['key 1999']], [2000, 'changed', 1999])
})

test('a long text is stored under a format that earlier releases refuse', async t => {
  const directory = newDirectory(t)
  const doc = await openDoc(t, { directory })
  doc.text('note').insert(0, 'word '.repeat(400))
  await doc.close()
  const formats = filesIn(directory, '.record').map(file => readFileSync(file)[4])
  assert.ok(formats.includes(12))
  const reopened = await openDoc(t, { directory })
  assert.equal(reopened.toJSON().note, 'word '.repeat(400))
})

test('a malformed block makes reads and edits throw', () => {
  const original = new Doc()
  original.transact(() => {
    for (let n = 0; n < 2000; n++) original.map('numbers').put(`key ${n}`, n)
    original.text('note').insert(0, 'the only copy')
  })
  const file = Buffer.from(original.save())
  file[file.indexOf('the only copy')] = 0xff
  file.writeUInt32LE(crc32(file.subarray(0, -4)), file.length - 4)
  const doc = Doc.load(file)
  for (const use of [() => doc.text('note').toString(), () => doc.toJSON(), () => doc.put('x', 1), () => Doc.load(doc.save())]) {
    assert.throws(use, /damaged file/)
  }
})

test('every valid name gets a directory of its own, and wrong options throw', async t => {
  const parent = newDirectory(t)
  const directory = join(parent, 'data')
  const names = ['...', '..\\out', 'a/b', 'a_b', 'A/B', 'CON', 'c:\\x', '🙂'.repeat(160)]
  for (const name of names) {
    const doc = await open({ name, directory })
    assert.deepEqual(doc.toJSON(), {})
    doc.put('name', name)
    await doc.close()
  }
  assert.deepEqual(readdirSync(parent), ['data'])
  const directories = new Set(filesIn(directory, '.record').map(file => basename(dirname(file))))
  assert.equal([...directories].filter(entry => /^[a-z0-9_-]+$/.test(entry) && entry !== 'con').length, names.length)
  assert.deepEqual((await listUnsent({ directory })).map(({ name }) => name), names.toSorted())
  for (const options of [{ name: '' }, { name: 'a\0' }, { name: 1 }, { server: 'ftp://127.0.0.1' }, { server: '' }, { token: 1 }]) {
    await assert.rejects(open({ name: 'notes', directory, ...options }), TypeError)
  }
  await assert.rejects(open('notes'), /options must be an object/)
})

test('a name that a proxy may confuse opens only if its document exists', async t => {
  const daemon = await Daemon.start(t)
  for (const server of [undefined, daemon.url]) {
    for (const name of ['a//b', '/a', 'a/', 'a/../b', '.']) {
      await assert.rejects(openDoc(t, { name, server }), { name: 'TypeError', message: /empty, "\." or "\.\." segment/ })
    }
  }
  // An earlier release had no such check, and neither have the documents of a vault.
  const { SyncedDoc } = await import('../dist/open.js')
  const { start } = SyncedDoc
  const unchecked = t.mock.method(SyncedDoc, 'start', (name, hub, target) =>
    start.call(SyncedDoc, name, hub, target, () => Object.assign(new SyncedDoc(name, hub), { sealsFiles: true })))
  const options = { name: 'a//b', server: daemon.url, directory: newDirectory(t) }
  const old = await open(options)
  unchecked.mock.restore()
  old.put('n', 1)
  await old.whenSynced()
  await old.close()
  for (const directory of [options.directory, undefined]) {
    assert.deepEqual((await openDoc(t, { ...options, directory })).toJSON(), { n: 1 })
  }
})

test('a token that does not allow the edits is reported, and the edits wait for a better one', async t => {
  const [{ daemon, sign }, directory] = [await daemonWithKeys(t), newDirectory(t)]
  let token = () => Promise.reject(new Error('not logged in'))
  const doc = await openDoc(t, { directory, server: daemon.url, user: 'ada', token: () => token() })
  assert.match((await hasError(doc, 'token-failed')).message, /not logged in/)
  token = () => 'nonsense'
  await assert.rejects(doc.whenSynced(), { code: 'unauthorized' })
  token = () => sign({ write: ['other'] })
  await hasError(doc, 'forbidden')
  token = () => sign({ read: ['notes'] })
  await until('it is synced', () => doc.status.state === 'synced')
  assert.deepEqual(doc.status, { state: 'synced', unsynced: 0 })
  doc.put('a', 1)
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  token = () => sign({ write: ['notes'] })
  await until('it is synced', () => doc.status.state === 'synced')
  const reader = await openDoc(t, { server: daemon.url, token: `${sign({ read: ['notes'] })}\n` })
  await reader.whenSynced()
  assert.deepEqual(reader.toJSON(), { a: 1 })
})

test('a full quota, a deleted document and one of another kind are reported, and the edits stay', async t => {
  const daemon = await Daemon.start(t, '--quota', 'small/* bytes=1KiB')
  const large = await openDoc(t, { name: 'small/a', server: daemon.url })
  large.put('a', crypto.getRandomValues(new Uint8Array(5000)))
  await assert.rejects(large.whenSynced(), { code: 'edits-refused', message: /quota/ })
  assert.deepEqual([large.status.state, large.status.unsynced], ['syncing', 1])

  const directory = newDirectory(t)
  await daemon.command('put', 'notes', 'a=1')
  const before = await openDoc(t, { directory, server: daemon.url })
  await before.whenSynced()
  await before.close()
  await daemon.command('delete', 'notes')
  const doc = await openDoc(t, { directory, server: daemon.url })
  doc.put('b', 2)
  await assert.rejects(doc.whenSynced(), { code: 'deleted' })
  assert.deepEqual([doc.toJSON(), doc.status.state, doc.status.unsynced], [{ a: 1, b: 2 }, 'offline', 1])

  await daemon.command('add', 'visits', '--type', 'counter', '1')
  const other = await openDoc(t, { name: 'visits', server: daemon.url })
  await assert.rejects(other.whenSynced(), { code: 'wrong-kind' })
})

test('a document larger than the socket buffer arrives, and a silent connection is replaced', async t => {
  const daemon = await Daemon.start(t)
  const relay = await Relay.start(t, daemon)
  const doc = await openDoc(t, { server: relay.url })
  for (let index = 0; index < 50; index++) doc.put(`part${index}`, crypto.getRandomValues(new Uint8Array(60_000)))
  await doc.whenSynced()
  const copy = await openDoc(t, { server: daemon.url })
  await copy.whenSynced()
  assert.deepEqual(copy.toJSON(), doc.toJSON())
  await copy.close()

  // The answer to this edit sets the timer for silence on the fake clock.
  t.mock.timers.enable({ apis: ['setTimeout'] })
  doc.put('a', 1)
  await doc.whenSynced()
  relay.stall()
  doc.put('a', 2)
  const synced = doc.whenSynced()
  const clock = setInterval(() => t.mock.timers.tick(doc.status.state === 'syncing' ? 5000 : 10), 10)
  await synced.finally(() => clearInterval(clock))
  t.mock.timers.reset()
  assert.equal((await daemon.read('notes')).a, 2)
})

test('mistakes in the options and the address are named', async t => {
  await assert.rejects(open({ name: 'notes', url: 'ws://127.0.0.1:1' }), /no option "url".*server/)
  const daemon = await Daemon.start(t)
  const doc = await openDoc(t, { server: daemon.url.replace('ws:', 'wss:') })
  await until('the cause is known', () => doc.status.error)
  assert.match(doc.status.error.message, /does not use TLS/)
})
