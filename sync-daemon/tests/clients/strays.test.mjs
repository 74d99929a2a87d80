// A client on the wrong path, or with a protocol version that the daemon does not speak, is told so, and so is the log.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, test } from 'node:test'
import { cbor } from '@automerge/automerge-repo'
import { reasonsFor } from './support/authors.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { Socket, hocuspocus, yWebsocket } from './support/yjs.mjs'

const LOGGED = 'WARN.*refused a client with the wrong path or protocol version.*'
const logs = (daemon, pattern) => until(`the log has ${pattern}`, () => new RegExp(pattern).test(daemon.log))

/** Sends a first message, and returns what arrives until the daemon closes the connection. */
async function greet(daemon, path, message) {
  const [socket, messages] = [new Socket(`${daemon.url}${path}`), []]
  socket.on('open', () => socket.send(message)).on('message', received => messages.push(received))
  const [code, reason] = await once(socket, 'close')
  return { code, reason: `${reason}`, messages }
}

describe('stray clients', { concurrency: true }, () => {
  test('Hocuspocus 1 is denied in its own protocol, with or without a token', async t => {
    const [{ daemon: closed }, open] = [await daemonWithKeys(t), await Daemon.start(t)]
    // The first messages of @hocuspocus/provider 1.1.3, which puts the document's name into the path.
    const [withToken, withoutToken] = ['\x02\x00\x05token', '\x00\x00\x01\x00'].map(text => Buffer.from(text))
    const attempts = [[closed, '/hocuspocus/page', withToken], [closed, '/page', withoutToken], [open, '/yjs/page', withToken]]
    await Promise.all(attempts.map(async ([daemon, path, first]) => {
      const { code, reason, messages } = await greet(daemon, path, first)
      assert.match(`${code} ${reason}`, /^4415 .*Hocuspocus 1 is not supported/)
      assert.deepEqual(messages.at(-1), Buffer.from([2, 1, reason.length, ...Buffer.from(reason)]))
      await logs(daemon, `${LOGGED}Hocuspocus 1`)
    }))
  })

  test('the Hocuspocus provider reports the right path', async t => {
    const daemon = await Daemon.start(t)
    await Promise.all(['', '/yjs', '/yjs/', '/yjs/page', '/automerge-repo'].map(async path => {
      const reasons = reasonsFor(hocuspocus(t, daemon, 'page', { url: daemon.url + path }))
      assert.match(await until(`it is refused at "${path}"`, () => reasons[0]), /must connect to \/hocuspocus/)
    }))
    await logs(daemon, `${LOGGED}/hocuspocus`)
  })

  test('y-websocket reports the right path, and stops', async t => {
    const daemon = await Daemon.start(t)
    const client = yWebsocket(t, { url: `${daemon.url}/hocuspocus` }, 'page')
    const reasons = reasonsFor(client)
    await until('it has given up', () => !client.provider.shouldConnect)
    assert.match(reasons.join(), /^y-websocket must connect to \/yjs[^,]*,[^,]*$/)
  })

  test('automerge-repo gets an error for the wrong path, and for another version', async t => {
    const daemon = await Daemon.start(t)
    const join = version => cbor.encode({ type: 'join', senderId: 'a', peerMetadata: {}, supportedProtocolVersions: [version] })
    const attempts = ['', '/hocuspocus', '/yjs/page'].map(path => [path, '1', 'must connect to /automerge-repo'])
    await Promise.all([...attempts, ['/automerge-repo', '2', 'unsupported protocol version']].map(async ([path, version, cause]) => {
      const { reason, messages } = await greet(daemon, path, join(version))
      const { type, message } = cbor.decode(messages.at(-1))
      assert.deepEqual([type, message, reason.includes(cause)], ['error', reason, true])
      await logs(daemon, `WARN.*${cause}`)
    }))
  })

  test('a daemon that dials the path of a gateway is told the right one', async t => {
    const daemon = await Daemon.start(t)
    const other = await Daemon.start(t, '--peer', `${daemon.url}/yjs/page`)
    await logs(daemon, `${LOGGED}must connect to /sync`)
    await other.stop('SIGKILL')
  })

  test('a client of another library is told that /sync is not its path', async t => {
    const daemon = await Daemon.start(t)
    assert.match((await greet(daemon, '/sync', cbor.encode({ type: 'join', senderId: 'a' }))).reason, /other paths than \/sync/)
    await logs(daemon, 'WARN.*does not speak the native protocol')
  })
})
