// What a client has sent is stored even if it leaves before the daemon has read it, or else the client is told.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import * as Y from 'yjs'
import { keys, noticesFor, open, reasonsFor, repoOf, sign, startWith, value } from './support/authors.mjs'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, Socket, synced, upload, yWebsocket } from './support/yjs.mjs'

/** Waits until the daemon has stopped reading from a client. */
const paused = daemon => until('the daemon pauses a client', () => /quota exceeded/.test(daemon.log))

/** How many bytes of a connection the other side's kernel has not acknowledged. */
function unacknowledged({ localPort, remotePort }) {
  const portOf = address => parseInt(address.split(':')[1], 16)
  const rows = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n').slice(1).map(row => row.trim().split(/\s+/))
  const [, , , , queues] = rows.find(([, local, remote]) => portOf(local) === localPort && portOf(remote) === remotePort)
  return parseInt(queues, 16)
}

/** Ends a connection as the exit of a program does, once everything has reached the daemon's machine. */
async function exit(socket) {
  await new Promise(resolve => socket.ping(undefined, undefined, resolve))
  // A reset discards what the client's own kernel has not sent yet, and no server can store that.
  await until('the bytes have left the client', () => unacknowledged(socket._socket) === 0)
  socket.terminate()
}

describe('departures', { concurrency: 4 }, () => {
  for (const [name, connect] of PROVIDERS) {
    // The daemon ended the connection at its first failed write, with the edits still unread.
    test(`${name}: edits that the quota has delayed are stored after the client has gone`, async t => {
      const daemon = await Daemon.start(t, '--quota', '* edits=20')
      const direct = { url: `ws://127.0.0.1:${daemon.port}` }
      const [writer, other] = await Promise.all([connect(t, direct, 'room'), hocuspocus(t, daemon, 'room')].map(synced))
      const type = count => Array.from({ length: count }, () => writer.doc.getText('t').insert(0, 'x'))
      type(80)
      await paused(daemon)
      type(20)
      await exit(writer.provider.ws ?? writer.provider.configuration.websocketProvider.webSocket)
      writer.close()
      await until('the daemon has all edits', async () => {
        other.provider.awareness.setLocalState({ cursor: Math.random() }) // something for the daemon to send
        return (await daemon.read('yjs/room')).t.length === 100
      })
    })

    // What did not fit into the daemon's socket stayed in that of the client, and was lost with it.
    test(`${name}: large edits are received while the quota delays them`, async t => {
      const daemon = await Daemon.start(t, '--quota', '* edits=1', '--shutdown-timeout', '40s')
      const writer = await synced(connect(t, { url: `ws://127.0.0.1:${daemon.port}` }, 'room'))
      const add = key => writer.doc.getMap('m').set(`${key}`, 'x'.repeat(key < 100 ? 1 : 500_000))
      for (let key = 0; key < 100; key++) add(key)
      await paused(daemon)
      for (let key = 100; key < 125; key++) add(key)
      const socket = writer.provider.ws ?? writer.provider.configuration.websocketProvider.webSocket
      await until('the client has sent everything', () => socket.bufferedAmount === 0)
      writer.close()
      await daemon.restart('SIGTERM')
      assert.equal(Object.keys((await daemon.read('yjs/room')).m).length, 125)
    })

    /** Sends more edits than a quota of one per second admits in a minute, and leaves. */
    async function flood(t, daemon, token) {
      const writer = await synced(connect(t, { url: `ws://127.0.0.1:${daemon.port}` }, 'room', { token, params: { access_token: token } }))
      const type = count => Array.from({ length: count }, () => writer.doc.getText('t').insert(0, 'x'))
      type(100)
      await paused(daemon)
      type(100)
      const socket = writer.provider.ws ?? writer.provider.configuration.websocketProvider.webSocket
      await new Promise(resolve => socket.ping(undefined, undefined, resolve))
      writer.close()
    }

    // The connection was closed with the edits still unread.
    test(`${name}: edits that the quota has delayed are stored when the daemon stops`, async t => {
      const daemon = await Daemon.start(t, '--keys', keys, '--quota', '* edits=1', '--shutdown-timeout', '40s')
      await flood(t, daemon, sign('ada'))
      await daemon.restart('SIGTERM')
      assert.equal((await value(daemon, 'yjs/room')).t.length, 200)
    })

    test(`${name}: edits that the quota has delayed are stored before their token expires`, async t => {
      const daemon = await Daemon.start(t, '--keys', keys, '--quota', '* edits=1')
      await flood(t, daemon, sign('ada', { exp: Math.ceil(Date.now() / 1000) + 8 }))
      await until('the daemon has all edits', async () => (await value(daemon, 'yjs/room')).t.length === 200, 100)
    })
  }

  test('automerge-repo: changes that the quota has delayed are stored after the client has gone', async t => {
    const daemon = await Daemon.start(t, '--quota', '* edits=1')
    const { repo, adapter } = await connectRepo(t, { url: `ws://127.0.0.1:${daemon.port}` })
    const handle = repo.create({ n: 0 })
    const other = await openDocument(t, daemon, handle.url)
    const change = async () => {
      handle.change(doc => { doc.n++ })
      await until('the change is sent', () => sent.includes(handle.doc().n))
    }
    const [sent, send] = [[], adapter.send.bind(adapter)]
    adapter.send = message => {
      send(message)
      if (message.type === 'sync') sent.push(handle.doc().n)
    }
    while (!/quota exceeded/.test(daemon.log)) await change()
    await change()
    await exit(adapter.socket)
    adapter.close()
    await until('the daemon has all changes', async () => {
      other.broadcast('something for the daemon to send')
      return (await daemon.read(handle.url)).n === handle.doc().n
    })
  })

  // Edits waited for the client's answer to the daemon's state vector, and were dropped if it never came.
  test('a Yjs client that edits and closes during the handshake loses nothing', async t => {
    const [daemon, doc] = [await Daemon.start(t), new Y.Doc()]
    doc.getText('t').insert(0, 'a')
    await upload(t, daemon, 'room', doc)
    const known = Y.encodeStateVector(doc)
    doc.getText('t').insert(1, 'b')
    const update = Y.encodeStateAsUpdate(doc, known)
    const socket = new Socket(`${daemon.url}/yjs/room`)
    await once(socket, 'open')
    socket.send(Uint8Array.of(0, 0, known.length, ...known))
    socket.send(Uint8Array.of(0, 2, update.length, ...update))
    socket.close()
    await until('the daemon has the edit', async () => (await daemon.read('yjs/room')).t === 'ab')
  })

  test('a y-websocket app is told that its token only allows reading', async t => {
    const { daemon, sign } = await daemonWithKeys(t)
    const reader = await synced(yWebsocket(t, daemon, 'room', { params: { access_token: sign({ read: ['*'] }) } }))
    const reasons = reasonsFor(reader)
    reader.doc.getText('t').insert(0, 'x')
    assert.match(await until('the app is told', () => reasons[0]), /only allows reading/)
  })

  test('an automerge-repo app is told of a full quota through its handle', async t => {
    const daemon = await Daemon.start(t, '--quota', '* documents=0')
    const notices = noticesFor((await connectRepo(t, daemon)).repo.create({ n: 1 }))
    assert.match((await until('the app is told', () => notices[0])).reason, /a quota allows at most 0 documents/)
  })

  test('an automerge-repo app is told that its token does not allow its edits', async t => {
    const daemon = await startWith()(t)
    const repoWith = async claims => (await connectRepo(t, { url: `${daemon.url}/automerge-repo?access_token=${sign('bob', claims)}&path=` })).repo
    const created = (await repoOf(t, daemon, 'ada')).create({ n: 1 })
    await until('the daemon has the document', async () => (await value(daemon, created.url)).n)
    const read = await (await repoWith({ write: [], read: ['*'] })).find(created.url)
    const notices = noticesFor(read)
    created.change(doc => { doc.n = 2 })
    await until('the reader has the edit', () => read.doc().n === 2)
    assert.deepEqual(notices, [])
    read.change(doc => { doc.n = 3 })
    assert.match((await until('the reader is told', () => notices[0])).reason, /only allows reading/)
    ;(await open(t, daemon, 'bob', created.url)).merge(read)
    await until('the refusal has ended', () => notices.at(-1).type === 'edits-accepted')

    const hidden = noticesFor((await repoWith({ write: ['yjs/*'] })).create({ n: 1 }))
    assert.match((await until('the stranger is told', () => hidden[0])).reason, /token does not allow the document/)
  })

  test('an automerge-repo app is told that its document was deleted', async t => {
    const daemon = await Daemon.start(t)
    const handle = (await connectRepo(t, daemon)).repo.create({ n: 1 })
    const notices = noticesFor(handle)
    await until('the daemon has the document', () => daemon.read(handle.url))
    assert.ok((await fetch(`http://127.0.0.1:${daemon.port}/v1/doc/${handle.url}`, { method: 'DELETE' })).ok)
    handle.change(doc => { doc.n = 2 })
    assert.match((await until('the app is told', () => notices[0])).reason, /was deleted/)
  })

  test('an automerge-repo app is told that the daemon does not carry its document', async t => {
    const daemon = await Daemon.start(t, '--only', 'yjs/')
    const notices = noticesFor((await connectRepo(t, daemon)).repo.create({ n: 1 }))
    assert.match((await until('the app is told', () => notices[0])).reason, /does not carry/)
  })
})
