// The pairings and the ticket that a released daemon wrote are still understood; see ../released/devices-*.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { BINARY, Daemon, env } from './support/daemon.mjs'
import { shows } from './support/database.mjs'
import { Relay } from './support/relay.mjs'
import { known, readJson } from './support/samples.mjs'
import { until } from './support/wait.mjs'

const SAMPLE = new URL('../released/devices-format-1/', import.meta.url)
const answers = readJson(SAMPLE, 'answers.json')

const fileOf = daemon => join(daemon.dataDir, 'devices.json')

/** Starts a device of the sample. Its saved ports may be anyone's by now, so it gets a relay to the other device instead. */
async function startDevice(t, daemon, name, other, sample = SAMPLE) {
  const relay = await Relay.start(t, { get port() { return portOf(other) } })
  const saved = readFileSync(new URL(`${name}/devices.json`, sample), 'utf8')
  const relayed = saved.replace(/127\.0\.0\.1:\d+/g, `127.0.0.1:${relay.port}`)
  writeFileSync(fileOf(daemon), relayed.replace(/"port": \d+/, '"port": 0'), { mode: 0o600 })
  await daemon.start(['--name', name, '--pair-listen', '127.0.0.1:0'])
}

/** The port on which a daemon listens for devices, once it does. */
function portOf(daemon) {
  if (daemon.port === undefined) return undefined
  const { port } = JSON.parse(readFileSync(fileOf(daemon)))
  return port === 0 ? undefined : port
}

async function devicesOf(daemon) {
  const { devices } = await new Backend(daemon).json('devices')
  return devices.map(({ id, name, read, write, mirrored }) => ({ id, name, read, write, mirrored }))
}

test('two devices keep their keys and their pairing, and sync what it grants', async t => {
  const desktop = await Daemon.create(t)
  const laptop = await Daemon.create(t)
  await startDevice(t, desktop, 'desktop', laptop)
  await startDevice(t, laptop, 'laptop', desktop)
  assert.deepEqual(await devicesOf(desktop), answers.desktop)
  assert.deepEqual(await devicesOf(laptop), answers.laptop)

  await desktop.command('put', 'private/a', 'secret=1')
  await desktop.command('put', 'news/a', 'title=read')
  await laptop.command('put', 'notes/a', 'title=written')
  await shows(laptop, 'news/a', { title: 'read' })
  await shows(desktop, 'notes/a', { title: 'written' })
  assert.equal(await laptop.read('private/a'), undefined)
  const refused = await new Backend(laptop).tryPut('news/b', { title: 'forged' })
  assert.equal(refused.status, 403)

  await desktop.command('unpair', 'laptop')
  await desktop.restart('SIGKILL')
  assert.deepEqual(await devicesOf(desktop), [])
})

test('two devices keep what they have shared and withdrawn, and the direction of revocations', async t => {
  const sample = new URL('../released/devices-with-shares/', import.meta.url)
  const recorded = readJson(sample, 'answers.json')
  const desktop = await Daemon.create(t)
  const laptop = await Daemon.create(t)
  cpSync(new URL('laptop/revocations.json', sample), join(laptop.dataDir, 'revocations.json'))
  await startDevice(t, laptop, 'laptop', desktop, sample)
  const revocations = () => new Backend(laptop).json('revocations')
  assert.deepEqual(known(await revocations(), recorded.revocations), recorded.revocations)
  await startDevice(t, desktop, 'desktop', laptop, sample)
  for (const [name, daemon] of Object.entries({ desktop, laptop })) {
    const { devices } = await new Backend(daemon).json('devices')
    assert.deepEqual(known(devices, recorded[name]), recorded[name], name)
  }

  await desktop.command('put', 'drafts/a', 'title=withdrawn')
  await desktop.command('put', 'photos/a', 'title=shared')
  await shows(laptop, 'photos/a', { title: 'shared' })
  assert.equal(await laptop.read('drafts/a'), undefined)
  await desktop.command('revoke', '--user', 'mallory')
  await until('the laptop has the revocation', async () => JSON.stringify(await revocations()).includes('mallory'))
})

test('the command line reads all of a ticket', async t => {
  // A daemon would dial the address in the ticket, so a stand-in takes the request.
  const requests = []
  const server = http.createServer(async (request, response) => {
    if (request.method === 'GET') return response.end(JSON.stringify({ devices: [] }))
    requests.push(await json(request))
    const device = { ...answers.laptop[0], connected: true, addresses: [], error: null, since_ms: 0 }
    response.writeHead(201, { 'content-type': 'application/json' })
    response.end(JSON.stringify({ device, saved: true }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close())

  const args = ['join', '--to', `127.0.0.1:${server.address().port}`, answers.ticket]
  const { stdout } = await promisify(execFile)(BINARY, args, { env })
  // The command decodes the ticket, and sends what it encodes again.
  assert.deepEqual(requests.map(({ ticket }) => ticket), [answers.ticket])
  assert.match(stdout, /read and write notes\/\*, and read news\/\* there/)
})
