// The stores of real Hocuspocus, automerge-repo and y-websocket servers are imported, and their clients carry on.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import * as Automerge from '@automerge/automerge'
import { Repo, isValidAutomergeUrl } from '@automerge/automerge-repo'
import { WebSocketServerAdapter } from '@automerge/automerge-repo-network-websocket'
import { NodeFSStorageAdapter } from '@automerge/automerge-repo-storage-nodefs'
import { SQLite } from '@hocuspocus/extension-sqlite'
import { Server } from '@hocuspocus/server'
import { WebSocketServer } from 'ws'
import { LeveldbPersistence } from 'y-leveldb'
import * as Y from 'yjs'
import { connectRepo, sameHeads } from './support/automerge.mjs'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, sameState, saved, synced, yWebsocket } from './support/yjs.mjs'

// A repo saves on timers that outlast its test, and a folder that vanishes under such a write fails the whole file.
const scratchRoot = mkdtempSync(join(tmpdir(), 'sync-daemon-migration-'))
process.once('exit', () => rmSync(scratchRoot, { recursive: true, force: true, maxRetries: 5 }))

const scratch = () => mkdtempSync(join(scratchRoot, 'test-'))

/** The files under a directory, by their relative paths. */
function files(dir) {
  const paths = readdirSync(dir, { recursive: true }).filter(path => statSync(join(dir, path)).isFile())
  return Object.fromEntries(paths.map(path => [path, readFileSync(join(dir, path))]))
}

/** Runs an import, and returns its exit code, its summary, and its rows by document. */
async function importing(daemon, ...args) {
  const { code = 0, stdout, stderr } = await daemon.command('import', '--json', ...args).then(stdout => ({ stdout }), error => error)
  assert.notEqual(stdout, '', stderr)
  const rows = stdout.trim().split('\n').map(line => JSON.parse(line))
  return { code, summary: rows.pop().summary, rows: Object.fromEntries(rows.map(row => [row.doc, row])) }
}

/** A daemon with or without keys. `token` makes the token of a user, and `operator` has the arguments for commands. */
async function newDaemon(t, hasKeys) {
  if (!hasKeys) return { daemon: await Daemon.start(t), token: () => '', operator: [] }
  const { daemon, sign } = await daemonWithKeys(t)
  const token = (sub, claims) => sign({ sub, write: ['*'], ...claims })
  return { daemon, token, operator: ['--access-token', token('import', { daemon: true })] }
}

async function hocuspocusServer(t, database) {
  const sqlite = new SQLite({ database })
  await new SQLite({ database: ':memory:' }).onConfigure().catch(cause => {
    throw new Error('better-sqlite3 is not compiled; run `npm run build-sqlite` in sync-daemon/tests/clients', { cause })
  })
  const server = new Server({ address: '127.0.0.1', port: 0, quiet: true, stopOnSignals: false, debounce: 1, extensions: [sqlite] })
  await server.listen()
  let stopped
  const stop = () => stopped ??= server.destroy().then(() => sqlite.db.close())
  defer(t, stop)
  const stores = (name, doc) => until('Hocuspocus has stored the edits', async () => {
    const update = await sqlite.configuration.fetch({ documentName: name })
    return update && sameState(loadYjs(update), doc)
  })
  return { url: `ws://127.0.0.1:${server.address.port}`, db: sqlite.db, stores, stop }
}

function loadYjs(update) {
  const doc = new Y.Doc()
  Y.applyUpdate(doc, update)
  return doc
}

async function automergeRepoServer(t, dir) {
  const sockets = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(sockets, 'listening')
  const repo = new Repo({ network: [new WebSocketServerAdapter(sockets)], storage: new NodeFSStorageAdapter(dir), sharePolicy: async () => false })
  defer(t, () => {
    for (const socket of sockets.clients) socket.terminate()
    sockets.close()
  })
  const stores = async handle => {
    await until('the server has the changes', () => repo.handles[handle.documentId]?.isReady() && sameHeads(repo.handles[handle.documentId], handle))
    await repo.flush()
  }
  return { url: `ws://127.0.0.1:${sockets.address().port}`, stores }
}

/** What `connectRepo` needs to send a token. It appends its path to the URL, so the token is not the last parameter. */
const withToken = (daemon, token) => ({ url: `${daemon.url}/automerge-repo?access_token=${token}&path=` })

/** A text that does not compress well. With it, automerge-repo saves increments instead of new snapshots. */
const noise = length => Array.from({ length }, () => Math.random().toString(36)[2]).join('')

for (const hasKeys of [false, true]) {
  const onto = hasKeys ? 'a daemon with keys' : 'a daemon'

  test(`Hocuspocus clients move to ${onto}, with their offline edits`, async t => {
    const dir = scratch()
    const database = join(dir, 'db 100%?.sqlite')
    const old = await hocuspocusServer(t, database)
    if (hasKeys) old.db.pragma('journal_mode = WAL')
    const [ann, bob, odd] = ['team/page', 'team/page', '../Größe 50%?'].map(name => hocuspocus(t, old, name))
    ann.doc.getText('text').insert(0, 'hello, cruel world')
    ann.doc.getText('text').delete(5, 7)
    ann.doc.getXmlFragment('body').push([element('heading', { level: 1 }, 'Title 🚀')])
    bob.doc.getMap('meta').set('stars', 1)
    odd.doc.getArray('list').push([1, 'two', new Uint8Array([3])])
    await until('both have all edits', () => sameState(ann.doc, bob.doc))
    await old.stores('team/page', ann.doc)
    await old.stores('../Größe 50%?', odd.doc)
    ann.close()

    const { daemon, token, operator } = await newDaemon(t, hasKeys)
    const first = await importing(daemon, database, ...operator)
    assert.deepEqual([first.code, first.summary], [0, { imported: 2 }])
    const reader = await synced(hocuspocus(t, daemon, 'team/page', { token: token('reader') }))
    assert.ok(sameState(reader.doc, ann.doc))
    assert.equal(reader.doc.getXmlFragment('body').toString(), '<heading level="1">Title 🚀</heading>')
    const oddReader = await synced(hocuspocus(t, daemon, '../Größe 50%?', { token: token('reader') }))
    assert.deepEqual(oddReader.doc.getArray('list').toJSON(), [1, 'two', new Uint8Array([3])])

    // Ann has edited offline, and returns under her old client id. Bob stays on the old server for a while.
    ann.doc.getText('text').insert(11, ', offline')
    const annAgain = hocuspocus(t, daemon, 'team/page', { doc: ann.doc, token: token('ann') })
    await saved(annAgain)
    bob.doc.getMap('meta').set('stars', 2)
    await old.stores('team/page', bob.doc)
    bob.close()
    odd.close()
    await old.stop()

    const before = files(dir)
    assert.deepEqual((await importing(daemon, database, ...operator)).summary, { imported: 1, unchanged: 1 })
    assert.deepEqual(files(dir), before)
    ann.doc.getText('text').insert(20, '!')
    const shown = () => `${reader.doc.getText('text')} ${reader.doc.getMap('meta').get('stars')}`
    await until('the reader has all edits', () => shown() === 'hello world, offline! 2' && sameState(reader.doc, ann.doc))

    await daemon.command('export', 'yjs/team/', join(dir, 'out'), ...operator)
    const exported = files(join(dir, 'out'))
    assert.deepEqual(Object.keys(exported), ['yjs/team/page.yjs'])
    assert.ok(sameState(loadYjs(exported['yjs/team/page.yjs']), ann.doc))
    assert.equal(loadYjs(exported['yjs/team/page.yjs']).getText('text').toString(), 'hello world, offline!')
  })

  test(`automerge-repo clients move to ${onto}, with their offline edits`, async t => {
    const dir = scratch()
    const store = join(dir, 'store')
    const old = await automergeRepoServer(t, store)
    const ann = await connectRepo(t, old, { storage: new NodeFSStorageAdapter(join(dir, 'ann')), isEphemeral: false })
    const board = ann.repo.create({ cards: [], notes: noise(2500), votes: new Automerge.Counter(1) })
    const small = ann.repo.create({ title: 'Größe 🚀' })
    await old.stores(small)
    for (const card of ['a', noise(400), 'c']) {
      await old.stores(board)
      board.change(doc => doc.cards.push(card))
    }
    await old.stores(board)
    for (const folder of ['snapshot', 'incremental', 'sync-state']) {
      await until(`the store has a ${folder}`, () => readdirSync(store, { recursive: true }).some(path => path.includes(`/${folder}/`)))
    }
    ann.adapter.close()

    const { daemon, token, operator } = await newDaemon(t, hasKeys)
    const first = await importing(daemon, store, ...operator)
    assert.deepEqual([first.code, first.summary], [0, { imported: 2 }])
    const { repo } = await connectRepo(t, withToken(daemon, token('reader')))
    const seen = await repo.find(board.url)
    assert.ok(sameHeads(seen, board))
    assert.deepEqual((await repo.find(small.url)).doc(), { title: 'Größe 🚀' })

    // The offline change has the actor of the imported ones.
    board.change(doc => doc.cards.push('offline'))
    seen.change(doc => doc.votes.increment(1))
    const again = new ann.adapter.constructor(withToken(daemon, token('ann')).url)
    defer(t, () => again.close())
    ann.repo.networkSubsystem.addNetworkAdapter(again)
    await until('both have all changes', () => sameHeads(seen, board) && seen.doc().cards.at(-1) === 'offline' && board.doc().votes.value === 2)
    assert.deepEqual((await importing(daemon, store, ...operator)).summary, { unchanged: 2 })

    await daemon.command('export', board.url, join(dir, 'out'), ...operator)
    const [[name, bytes], ...others] = Object.entries(files(join(dir, 'out')))
    assert.deepEqual([name.startsWith(board.documentId), name.endsWith('.automerge'), others], [true, true, []])
    assert.deepEqual(Automerge.load(bytes), board.doc())
    assert.deepEqual(Automerge.getHeads(Automerge.load(bytes)), Automerge.getHeads(board.doc()))
    await ann.repo.flush()
  })
}

test('a damaged chunk of automerge-repo is named, and costs only the changes that depend on it', async t => {
  const store = scratch()
  const repo = new Repo({ storage: new NodeFSStorageAdapter(store) })
  const board = repo.create({ cards: [], notes: noise(2500) })
  const folder = join(store, board.documentId.slice(0, 2), board.documentId.slice(2))
  await repo.flush()
  const chunks = []
  for (const card of ['first', 'second', 'third']) {
    board.change(doc => doc.cards.push(card))
    await repo.flush()
    chunks.push(Object.entries(files(folder)).find(([, bytes]) => bytes.includes(card)))
  }
  // The repo also saves on a timer of 100 ms, which must not write into the folder while it is renamed.
  await sleep(500)
  const [path, bytes] = chunks[1]
  writeFileSync(join(folder, path), bytes.toString('latin1').replace('second', 'secund'), 'latin1')
  // A file system that ignores case keeps the spelling of the first id that started with these letters.
  const swapCase = text => text.replace(/[a-z]/gi, c => c === c.toLowerCase() ? c.toUpperCase() : c.toLowerCase())
  renameSync(dirname(folder), join(store, swapCase(board.documentId.slice(0, 2))))

  const daemon = await Daemon.start(t)
  const { code, summary, rows } = await importing(daemon, store)
  assert.deepEqual([code, summary], [1, { incomplete: 1 }])
  assert.equal(rows[board.url].reason, `${path}: a chunk does not match its checksum; changes that depend on missing ones were left out`)
  assert.deepEqual((await daemon.read(board.url)).cards, ['first'])
})

test('a Yjs document that was saved with pending edits is imported as Yjs shows it', async t => {
  const dir = scratch()
  const [ann, bob, carl] = [new Y.Doc(), new Y.Doc(), new Y.Doc()]
  const updates = []
  ann.on('update', update => updates.push(update))
  ann.getText('text').insert(0, 'kept')
  ann.getText('text').insert(4, ' lost')
  ann.getMap('meta').set('after', 'the gap')
  Y.applyUpdate(bob, Y.encodeStateAsUpdate(ann))
  bob.on('update', update => updates.push(update))
  bob.getText('text').insert(9, ' waits')
  bob.getText('text').delete(5, 1)
  for (const update of updates.toSpliced(1, 1)) Y.applyUpdate(carl, update)
  writeFileSync(join(dir, 'gap.yjs'), Y.encodeStateAsUpdate(carl))
  writeFileSync(join(dir, 'part.yjs'), updates[1])
  writeFileSync(join(dir, 'gap2.yjs'), Y.encodeStateAsUpdateV2(carl))

  const daemon = await Daemon.start(t)
  const { code, summary, rows } = await importing(daemon, dir)
  assert.deepEqual([code, summary], [1, { incomplete: 2, failed: 1 }], JSON.stringify(rows))
  assert.match(rows['yjs/part'].reason, /not a whole document/)
  const reader = await synced(yWebsocket(t, daemon, 'gap'))
  assert.equal(reader.doc.getText('text').toString(), 'kept')
  yWebsocket(t, daemon, 'gap', { doc: bob })
  await until('a client has sent the rest', () => sameState(reader.doc, bob))
})

test('the export of a room with edits that wait for others is accepted, and the edits appear once those arrive', async t => {
  const [dir, daemon, other] = [scratch(), await Daemon.start(t), await Daemon.start(t)]
  const [ann, bob] = [new Y.Doc(), new Y.Doc()]
  ann.getText('text').insert(0, 'first')
  Y.applyUpdate(bob, Y.encodeStateAsUpdate(ann))
  bob.getText('text').insert(5, ' waits')
  const [waiting, backend] = [Y.encodeStateAsUpdate(bob, Y.encodeStateVector(ann)), new Backend(daemon)]
  const client = loadYjs(waiting)
  client.getMap('meta').set('shown', true)
  yWebsocket(t, daemon, 'page', { doc: client })
  await until('the daemon has the room', () => daemon.read('yjs/page'))

  const exported = await backend.download('yjs/page')
  assert.equal((await backend.tryPost('yjs/copy', waiting)).body.code, 'missing_dependencies')
  assert.equal((await backend.tryPost('yjs/copy', exported)).status, 201)
  await daemon.command('export', 'yjs/', dir)
  assert.deepEqual((await importing(daemon, dir)).summary, { unchanged: 2 })
  assert.deepEqual((await importing(other, dir)).summary, { imported: 2 })

  const [expected, loaded] = [{ meta: { shown: true }, text: 'first waits' }, loadYjs(exported)]
  Y.applyUpdate(loaded, Y.encodeStateAsUpdate(ann))
  assert.equal(`${loaded.getText('text')}`, expected.text)
  await new Backend(other).post('yjs/copy', Y.encodeStateAsUpdate(ann))
  assert.deepEqual(await other.read('yjs/copy'), expected)
})

/** A document with every kind of item, by two clients. */
function variedYjs() {
  const doc = new Y.Doc()
  for (const [round, client] of [0, 2 ** 32 - 1].entries()) {
    doc.clientID = client
    const text = doc.getText('text')
    text.insert(round, 'a😀 ü'.repeat(40), { link: { to: 'a"b', at: [1.5, -2, null], gone: undefined }, bold: true })
    text.insertEmbed(3 + round, { image: `${round}.png` })
    text.delete(10, 5)
    doc.getXmlFragment('xml').insert(0, [element('p', { level: round }, 'one', element('p', {})), new Y.XmlHook('hook')])
    doc.getArray('list').push([1, 'two', { deep: [undefined, 2n ** 60n] }, Uint8Array.of(0, 255), new Y.Doc(), new Y.Map([['gone', 1]])])
    doc.getArray('list').delete(doc.getArray('list').length - 1)
    doc.getMap('map').set('key', round)
  }
  return doc
}

test('the second encoding of Yjs and text dumps give the same documents as plain files', async t => {
  const [dir, daemon, doc] = [scratch(), await Daemon.start(t), variedYjs()]
  const [v1, v2, board] = [Y.encodeStateAsUpdate(doc), Y.encodeStateAsUpdateV2(doc), Automerge.save(Automerge.from({ n: 1 }))].map(it => Buffer.from(it))
  const wrapped = bytes => bytes.toString('base64').match(/.{1,76}/g)
  const rooms = {
    'v1.yjs': v1,
    'v2.yjs': v2,
    'hex.bin': `\\x${v1.toString('hex')}\n`,
    'table.yjs.b64': ` encode \n--------\n ${wrapped(v2).join('+\n ')}\n(1 row)\n`,
    'windows.base64': Buffer.from(`\ufeff${wrapped(v1).join('\r\n')}\r\n`, 'utf16le'),
  }
  const others = { 'board.hex': board.toString('hex'), 'cut.b64': v1.subarray(0, 99).toString('base64'), 'cut2.yjs': v2.subarray(0, -1) }
  for (const [name, content] of Object.entries({ ...rooms, ...others })) writeFileSync(join(dir, name), content)

  const { summary, rows } = await importing(daemon, dir)
  assert.deepEqual(summary, { imported: 6, failed: 2 }, JSON.stringify(rows))
  assert.match(rows['yjs/cut'].reason, /decoded from base64: not a valid Yjs update/)
  assert.match(rows['yjs/cut2'].reason, /not a valid Yjs update of version 1 or 2/)
  assert.deepEqual(await daemon.read(Object.keys(rows).find(isValidAutomergeUrl)), { n: 1 })
  const download = file => new Backend(daemon).download(`yjs/${file.split('.')[0]}`)
  for (const file of Object.keys(rooms)) assert.deepEqual(await download(file), await download('v1'), file)
})

test('an automerge file without an id gets one that clients open, and keeps it when it is edited', async t => {
  const dir = scratch()
  mkdirSync(join(dir, 'boards'))
  const template = Automerge.from({ cards: ['a'] })
  const uuid = '9f1c5f52-7a0b-4c63-9d3e-0a4b6c8d2e17'
  for (const name of ['boards/q3.automerge', 'boards/copy.automerge', `${uuid}.automerge`]) writeFileSync(join(dir, name), Automerge.save(template))
  const daemon = await Daemon.start(t)
  const mapping = async () => Object.fromEntries([...(await daemon.command('import', dir)).matchAll(/^(.+) -> (.+)$/gm)].map(match => match.slice(1)))
  const urls = await mapping()
  assert.equal(new Set(Object.values(urls).filter(isValidAutomergeUrl)).size, 3)

  writeFileSync(join(dir, 'boards/q3.automerge'), Automerge.save(Automerge.change(template, doc => doc.cards.push('b'))))
  assert.deepEqual(await mapping(), urls)
  const { repo } = await connectRepo(t, daemon)
  assert.deepEqual((await repo.find(urls['boards/q3.automerge'])).doc(), { cards: ['a', 'b'] })
  assert.deepEqual((await repo.find(urls['boards/copy.automerge'])).doc(), { cards: ['a'] })
  t.mock.method(console, 'warn', () => {}) // automerge-repo deprecates UUIDs
  assert.equal((await repo.find(uuid)).url, urls[`${uuid}.automerge`])
})

test('the script in the manual exports y-leveldb', async t => {
  const dir = scratch()
  const rooms = ['notes/a', 'notes/A', '.hidden', 'my größe', 'long'.repeat(100)]
  const store = new LeveldbPersistence(join(dir, 'leveldb'))
  for (const room of rooms) {
    const doc = new Y.Doc()
    const stored = []
    // The y-websocket server names a document after the path of its URL.
    doc.on('update', update => stored.push(store.storeUpdate(new URL(`ws://host/${room}`).pathname.slice(1), update)))
    doc.getText('text').insert(0, 'room ')
    doc.getText('text').insert(5, room)
    await Promise.all(stored)
  }
  await store.destroy()

  const manual = readFileSync(new URL('../../../docs/clients/migrating.md', import.meta.url), 'utf8')
  const [, script] = /### y-leveldb[^]*?```js\r?\n([^]*?)```/.exec(manual)
  const args = database => ['--input-type=module', '--eval', script, 'dump.mjs', join(dir, database), join(dir, 'rooms')]
  const dump = database => promisify(execFile)(process.execPath, args(database), { cwd: new URL('.', import.meta.url) })
  await assert.rejects(dump('mistyped'), { stderr: /mistyped is not a LevelDB database/ })
  await dump('leveldb')
  const daemon = await Daemon.start(t)
  for (const from of [[], ['--from', 'yjs']]) {
    await assert.rejects(daemon.command('import', join(dir, 'leveldb'), ...from), { stderr: /LevelDB database; export it with the script/ })
  }
  assert.match(await daemon.command('import', '--dry-run', '--json', dir), /it is a LevelDB database; import .*leveldb by itself/)
  assert.deepEqual((await importing(daemon, join(dir, 'rooms'))).summary, { imported: rooms.length })
  for (const room of rooms) {
    const { doc } = await synced(yWebsocket(t, daemon, room))
    assert.equal(doc.getText('text').toString(), `room ${room}`)
  }
})
