// A daemon without authentication served everybody once it was behind a proxy.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { describe, test } from 'node:test'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon, newKeys } from './support/daemon.mjs'
import { until, when } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, Socket, synced, yWebsocket } from './support/yjs.mjs'

// The addresses are reserved for examples, and are never dialed.
const REMOTE = [
  { 'x-forwarded-for': '127.0.0.1, 203.0.113.7:52144, ::1' },
  { forwarded: 'for="[2001:db8::1]:52144";proto=https' },
  { forwarded: 'for=unknown' },
  { 'x-real-ip': '203.0.113.7' },
  { 'true-client-ip': '203.0.113.7' },
]
/** What the proxy of a development server sends for a browser on the same machine. */
const LOCAL = { 'x-forwarded-for': '::ffff:127.0.0.1', 'x-forwarded-host': 'localhost:5173', forwarded: 'for="[::1]:52144"' }
const REMEDY = /a proxy reports a remote client.*--keys.*--no-auth/
/** These say nothing about the documents, and need no token at any daemon. */
const PUBLIC = ['GET /healthz', 'GET /readyz', 'GET /v1/openapi.json']
const SECRET = 'confidential'

async function daemonWithSecrets(t, ...flags) {
  const daemon = await Daemon.start(t, ...flags)
  await new Backend(daemon).put('notes', { title: SECRET })
  await new Backend(daemon).put('yjs/room', { map: { title: SECRET } })
  return daemon
}

/** A proxy for WebSockets, which adds headers to the request that opens each. */
async function proxy(t, daemon, headers) {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`).join('')
  const server = net.createServer(near => near.on('error', () => {}).once('data', head => {
    const far = net.connect(daemon.port, '127.0.0.1').on('error', () => near.destroy())
    far.write(head.toString('latin1').replace('\r\n', `\r\n${lines}`), 'latin1')
    near.on('close', () => far.destroy()).pipe(far).pipe(near)
  })).listen(0, '127.0.0.1')
  await once(server, 'listening')
  defer(t, () => { server.close() })
  return { url: `ws://127.0.0.1:${server.address().port}` }
}

async function call(daemon, route, headers) {
  const [method, path] = route.split(' ')
  const response = await fetch(`http://127.0.0.1:${daemon.port}${path}`, { method, headers })
  return { status: response.status, text: await response.text() }
}

async function assertServed(t, daemon, headers) {
  assert.match((await call(daemon, 'GET /v1/doc/notes', headers)).text, new RegExp(SECRET))
  const front = await proxy(t, daemon, headers)
  for (const [name, connect] of PROVIDERS) {
    const { doc } = await synced(connect(t, front, 'room'))
    assert.equal(doc.getMap('map').get('title'), SECRET, name)
  }
  const peer = await Daemon.start(t, '--peer', front.url)
  await until('the peer has the document', () => peer.read('notes'))
}

describe('a daemon without authentication', { concurrency: 2 }, () => {
  test('refuses a remote client on every route, and says what to do', async t => {
    const daemon = await daemonWithSecrets(t)
    const { paths } = await new Backend(daemon).json('openapi.json')
    const described = Object.entries(paths).flatMap(([path, item]) =>
      Object.keys(item).filter(key => key !== 'parameters').map(method => `${method.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, 'notes')}`))
    assert.ok(described.length > 50)
    for (const route of [...described, 'GET /sync', 'GET /yjs/room']) {
      for (const headers of REMOTE) {
        const { status, text } = await call(daemon, route, headers)
        assert.equal(status, PUBLIC.includes(route) ? 200 : 403, `${route}: ${text}`)
        if (status === 403) assert.match(text, REMEDY, route)
      }
    }
    assert.deepEqual(await daemon.read('notes'), { title: SECRET })
    assert.match((await call(daemon, 'GET /metrics')).text, /refusals_total\{cause="remote"\} [1-9]/)
  })

  test('refuses a remote client in each protocol', async t => {
    const daemon = await daemonWithSecrets(t)
    const front = await proxy(t, daemon, REMOTE[0])

    const plain = yWebsocket(t, front, 'room')
    assert.match((await when('y-websocket is refused', done => plain.provider.on('connection-close', done))).reason, REMEDY)
    const multiplexed = hocuspocus(t, front, 'room')
    assert.match((await when('Hocuspocus is refused', done => multiplexed.provider.on('authenticationFailed', done))).reason, REMEDY)
    for (const { doc } of [plain, multiplexed]) assert.equal(doc.getMap('map').size, 0)

    const socket = new Socket(`${front.url}/automerge-repo`)
    assert.match((await when('automerge-repo is refused', done => socket.addEventListener('close', done))).reason, REMEDY)

    const peer = await Daemon.start(t, '--peer', front.url)
    await until('the peer is told why', async () => REMEDY.test(JSON.stringify(await new Backend(peer).json('status'))))
    assert.equal(await peer.read('notes'), undefined)
  })

  test('refuses a remote client with --insecure too', async t => {
    const daemon = await daemonWithSecrets(t, '--insecure')
    const { status, body } = await new Backend(daemon).request('GET', 'doc/notes', REMOTE[0])
    assert.deepEqual([status, body.code], [403, 'remote_client'])
  })

  test('serves its own machine through a proxy', async t => {
    await assertServed(t, await daemonWithSecrets(t), LOCAL)
  })

  test('serves remote clients with --no-auth, but does not let them operate it', async t => {
    const daemon = await daemonWithSecrets(t, '--no-auth')
    await assertServed(t, daemon, REMOTE[0])
    for (const headers of REMOTE) assert.equal((await call(daemon, 'GET /v1/peers', headers)).status, 403)
  })
})

test('a daemon with authentication serves a remote client that has a token', async t => {
  const { keys, sign } = newKeys()
  const backend = new Backend(await Daemon.start(t, '--keys', keys), sign({ read: ['*'] }))
  for (const headers of REMOTE) await backend.succeed('GET', 'docs', headers)
})
