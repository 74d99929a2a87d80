// WebSocket handshakes, and refusals that clients understand.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import WebSocket from 'ws'
import { defer } from './support/cleanup.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, synced, yWebsocket } from './support/yjs.mjs'

const GATEWAYS = ['/yjs/doc', '/hocuspocus', '/automerge-repo']

async function open(t, daemon, path, protocols) {
  const socket = new WebSocket(daemon.url + path, protocols)
  defer(t, () => socket.terminate())
  await once(socket, 'open')
  return socket
}

for (const path of [...GATEWAYS, '/sync']) {
  test(`a close frame on ${path} is answered`, async t => {
    const socket = await open(t, await Daemon.start(t), path)
    socket.close(1000)
    const [code] = await once(socket, 'close')
    assert.equal(code, 1000)
  })
}

for (const path of GATEWAYS) {
  test(`one of the offered subprotocols is chosen on ${path}`, async t => {
    const offered = ['my-app', 'my-app.v2']
    const socket = await open(t, await Daemon.start(t), path, offered)
    assert.ok(offered.includes(socket.protocol))
  })
}

test('y-websocket syncs with its `protocols` option', async t => {
  const { provider } = await synced(yWebsocket(t, await Daemon.start(t), 'doc', { protocols: ['my-app'] }))
  assert.equal(provider.ws.protocol, 'my-app')
})

/** Waits until the next connection of y-websocket ends, checks that the provider will not retry, and returns the reason. */
async function finalRefusal({ provider }) {
  let closed
  provider.on('connection-close', event => { closed ??= event })
  const { code, reason } = await until('the connection is closed', () => closed)
  assert.equal(provider.shouldConnect, false, `the provider retries after the close code ${code}`)
  return reason
}

/** Waits until Hocuspocus is denied its document, and returns the reason. */
async function denial({ provider }) {
  let denied
  provider.on('authenticationFailed', event => { denied ??= event })
  return (await until('the provider is denied', () => denied)).reason
}

test('clients of a deleted document are told so, and stop retrying', async t => {
  const daemon = await Daemon.start(t)
  const [plain, multiplexed] = await Promise.all([yWebsocket, hocuspocus].map(connect => synced(connect(t, daemon, 'doc'))))
  multiplexed.doc.getText('text').insert(0, 'short-lived')
  await saved(multiplexed)
  const [reason, denied] = await Promise.all([finalRefusal(plain), denial(multiplexed), daemon.command('delete', 'yjs/doc')])
  assert.match(reason, /deleted/)
  assert.match(denied, /deleted/)
  assert.match(await finalRefusal(yWebsocket(t, daemon, 'doc')), /deleted/)
})

test('y-websocket stops retrying a name that is too long', async t => {
  assert.match(await finalRefusal(yWebsocket(t, await Daemon.start(t), 'n'.repeat(2000))), /name/)
})

test('y-websocket stops retrying a document that the daemon does not carry', async t => {
  await finalRefusal(yWebsocket(t, await Daemon.start(t, '--only', 'yjs/notes/'), 'other/doc'))
})

test('y-websocket reconnects after the daemon restarts', async t => {
  const daemon = await Daemon.start(t)
  const client = await synced(yWebsocket(t, daemon, 'doc'))
  await daemon.restart('SIGTERM')
  client.doc.getText('text').insert(0, 'after the restart')
  await until('the daemon has the edit', async () => (await daemon.read('yjs/doc'))?.text === 'after the restart')
})

test('a token without the yjs/ prefix is refused with a reason that names the prefix', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const [wrong, right] = [sign({ write: ['notes/*'] }), sign({ write: ['yjs/notes/*'] })]
  const reasons = await Promise.all([
    denial(hocuspocus(t, daemon, 'notes/a', { token: wrong })),
    finalRefusal(yWebsocket(t, daemon, 'notes/a', { params: { access_token: wrong } })),
  ])
  for (const reason of reasons) {
    assert.match(reason, /token/)
    assert.match(reason, /yjs\//)
  }
  await synced(hocuspocus(t, daemon, 'notes/a', { token: right }))
  await synced(yWebsocket(t, daemon, 'notes/a', { params: { access_token: right } }))
})
