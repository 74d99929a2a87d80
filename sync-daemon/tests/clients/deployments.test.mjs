// The files in dist/ and the daemon's defaults agree with what surrounds them: balancers, Kubernetes and Docker.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { defer } from './support/cleanup.mjs'
import { Daemon, daemonWithKeys, env } from './support/daemon.mjs'
import { skipWithout } from './support/shell.mjs'
import { until } from './support/wait.mjs'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const shipped = name => readFileSync(join(ROOT, 'dist', name), 'utf8')

function scratchFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'deployment-'))
  defer(t, () => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Sends a GET request, and resolves to the response once it has been read. */
async function get(options) {
  const [response] = await once(http.get({ host: '127.0.0.1', path: '/v1/docs', ...options }), 'response')
  await once(response.resume(), 'end')
  return response
}

/** A pool of one connection that, like a balancer, ignores the daemon's `Keep-Alive` header. Its function sends a request. */
function pooled(t, { port }) {
  const socket = net.connect(port, '127.0.0.1').setEncoding('utf8')
  defer(t, () => socket.destroy())
  const closed = once(socket, 'close').then(() => ['closed'])
  const ask = async () => {
    socket.write('HEAD /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n')
    const [response] = await Promise.race([once(socket, 'data'), closed])
    return response
  }
  return { ask, closed }
}

// Idle connections were closed after five seconds, so a balancer's next request could get 502.
test('an idle connection outlasts one that never sends a request, and a balancer\'s minute is announced', async t => {
  const daemon = await Daemon.start(t)
  const { ask } = pooled(t, daemon)
  assert.match(await ask(), /keep-alive: timeout=75\r\n/)
  await pooled(t, daemon).closed
  assert.match(await ask(), /^HTTP\/1.1 200/)
})

test('the idle timeout is a flag, a variable and a key in the file', async t => {
  const file = join(scratchFolder(t), 'config.toml')
  writeFileSync(file, 'idle-timeout = "1s"')
  const ways = [{ args: ['--idle-timeout', '1s'] }, { variables: { SYNC_IDLE_TIMEOUT: '1s' } }, { args: ['--config', file] }]
  for (const { args = [], variables } of ways) {
    const daemon = await Daemon.create(t)
    daemon.env = { ...env, ...variables }
    await daemon.start(args)
    const { ask, closed } = pooled(t, daemon)
    assert.match(await ask(), /keep-alive: timeout=1\r\n/)
    await closed
  }
})

test('an idle timeout out of range stops the start', async t => {
  for (const timeout of ['500ms', '2d']) {
    await assert.rejects(Daemon.start(t, '--idle-timeout', timeout), /idle timeout must be between one second and one day/)
  }
})

test('nginx.conf passes on the longest tokens that a daemon takes', { skip: skipWithout(['nginx']) }, async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const folder = scratchFolder(t)
  const socketPath = join(folder, 'socket')
  const config = shipped('nginx.conf').replaceAll(/n\d:7420/g, `127.0.0.1:${daemon.port}`).replace('listen 7420', `listen unix:${socketPath}`)
  writeFileSync(join(folder, 'config'), `daemon off; master_process off; pid ${folder}/pid;\n${config}`)
  const nginx = spawn('nginx', ['-e', join(folder, 'log'), '-c', join(folder, 'config')])
  defer(t, () => nginx.kill('SIGKILL'))
  await until('nginx answers', () => get({ socketPath, path: '/readyz' }).catch(() => false))

  const token = sign({ read: ['*'], groups: 'g'.repeat(11_000) })
  for (const request of [{ path: `/v1/docs?access_token=${token}` }, { headers: { authorization: `Bearer ${token}` } }]) {
    assert.equal((await get({ socketPath, ...request })).statusCode, 200)
  }
})

test('fleet.yaml accepts every name of its Service', async t => {
  const manifest = shipped('kubernetes/fleet.yaml')
  // Kubernetes expands only the variables that are defined further up.
  const [, hosts] = /name: POD_NAMESPACE\s+valueFrom: .*metadata\.namespace.*name: SYNC_HOSTS\s+value: "(.*?)"/s.exec(manifest)
  const daemon = await Daemon.create(t)
  daemon.env = { ...env, SYNC_HOSTS: hosts.replaceAll('$(POD_NAMESPACE)', 'team') }
  await daemon.start()
  const statusAs = async name => (await get({ port: daemon.port, headers: { host: `${name}:7420` } })).statusCode
  for (const suffix of ['', '.team', '.team.svc', '.team.svc.cluster.local', '.team.svc.cluster.local.']) {
    assert.equal(await statusAs(`sync-daemon${suffix}`), 200, suffix)
  }
  assert.equal(await statusAs('sync-daemon.other'), 403)
})

/** Applies Docker's rules: a pattern starts at the root and covers what is below its match, and the last that matches decides. */
function isInBuildContext(path) {
  const wildcards = { '**/': '(.*/)?', '*': '[^/]*', '.': '\\.' }
  const matches = pattern => new RegExp(`^${pattern.replaceAll(/\*\*\/|[*.]/g, sign => wildcards[sign])}(/|$)`).test(path)
  const rules = shipped('Dockerfile.dockerignore').match(/^[^#\n].*/gm)
  return rules.findLast(rule => matches(rule.replace(/^!/, '')))?.startsWith('!') ?? true
}

test('the build context has the sources, and no keys or tokens', () => {
  const sources = ['Cargo.toml', 'Cargo.lock', 'crdt', 'sync-daemon', 'fuzz/sim', 'manual-tests', 'native/ffi', ':(glob)examples/*.rs']
  const tracked = execFileSync('git', ['ls-files', '--', ...sources], { cwd: ROOT, encoding: 'utf8' }).trim().split('\n')
  assert.ok(tracked.includes('sync-daemon/Cargo.toml'))
  assert.deepEqual(tracked.filter(path => !isInBuildContext(path)), [])

  const names = ['.env', 'keys', 'keys.new', 'new-key', 'key.pem', 'operator.token', 'peer.token.new', 'peer-token', 'webhook-secret']
  const secrets = ['', 'dist/', 'sync-daemon/', 'examples/web/'].flatMap(folder => names.map(name => folder + name))
  assert.deepEqual([...secrets, 'n2/store.redb', 'any-other-name'].filter(isInBuildContext), [])
})
