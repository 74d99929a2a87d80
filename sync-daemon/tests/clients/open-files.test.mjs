// A daemon under a low limit of open files.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import net from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import WebSocket from 'ws'
import { defer } from './support/cleanup.mjs'
import { BINARY, Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'

const skip = process.platform === 'win32' && 'Windows has no such limit'

async function limitedDaemon(t, soft, hard) {
  const daemon = await Daemon.create(t)
  daemon.binary = join(daemon.dataDir, '..', `limited-${soft}-${hard}.sh`)
  writeFileSync(daemon.binary, `#!/bin/sh\nulimit -Sn ${soft} && ulimit -Hn ${hard} && exec '${BINARY}' "$@"\n`, { mode: 0o755 })
  await daemon.start()
  return daemon
}

/** Opens a WebSocket with parameters of the app's own. Returns the socket, or the response that refuses it. */
function connect(t, daemon, room) {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`ws://127.0.0.1:${daemon.port}/yjs/${room}?tenant=7`)
    defer(t, () => socket.terminate())
    socket.on('error', reject).on('unexpected-response', (_, refusal) => resolve({ refusal })).on('open', () => {
      socket.send(Uint8Array.of(0, 0, 1, 0))
      resolve({ socket })
    })
  })
}

const crowd = (t, daemon, size) => Promise.all(Array.from({ length: size }, (_, n) => connect(t, daemon, `room${n}`)))

/** The status of a request on a new connection. */
async function status(daemon, path) {
  const [response] = await once(http.get({ host: '127.0.0.1', port: daemon.port, path, agent: false }), 'response')
  return response.resume().statusCode
}

// Under the usual soft limit, a daemon took only about a thousand clients.
test('the daemon raises its soft limit', { skip }, async t => {
  const clients = await crowd(t, await limitedDaemon(t, 64, 512), 150)
  assert.ok(clients.every(({ socket }) => socket))
})

// Clients took the last descriptor. The daemon then answered nothing, and logged ten warnings a second.
test('at the hard limit, the daemon refuses clients and stays healthy', { skip }, async t => {
  const daemon = await limitedDaemon(t, 128, 128)
  const clients = await crowd(t, daemon, 200)
  const [admitted, refused] = ['socket', 'refusal'].map(key => clients.flatMap(client => client[key] ?? []))
  assert.ok(admitted.length > 64 && admitted.length < 128, `${admitted.length} were admitted`)
  assert.ok(refused.every(({ statusCode, headers }) => statusCode === 503 && headers['retry-after']))

  // Connections that send nothing do not keep health checks out.
  const silent = Array.from({ length: 100 }, () => net.connect(daemon.port, '127.0.0.1').on('error', () => {}))
  defer(t, () => silent.forEach(socket => socket.destroy()))
  await Promise.all(silent.map(socket => once(socket, 'connect')))
  for (const path of ['/healthz', '/readyz', '/metrics']) assert.equal(await status(daemon, path), 200)
  assert.doesNotMatch(daemon.log, /cannot accept|Too many open files/)
  assert.ok(daemon.log.match(/limit of open files/g).length < 10)

  // The store can still open its files.
  admitted[0].terminate()
  await until('a compaction has had room', async () => (await fetch(`http://127.0.0.1:${daemon.port}/v1/compact`, { method: 'POST' })).status === 200)
})
