// Paired devices, names with several addresses, and proxies, on a network of namespaces.
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { BINARY } from './support/daemon.mjs'
import { lan } from './support/lan.mjs'
import { until } from './support/wait.mjs'

/** A Python with the packages of .ci/requirements.txt. */
const PYTHON = process.env.PYTHON ?? join(dirname(BINARY), '../python-tools/bin/python')
const SERVICE = '_sync-daemon._tcp.local.'
const POLL_MS = 200

let edits = 0

/** Each machine makes an edit, and must get those of all others. */
async function converge(...machines) {
  const keys = machines.map(() => `edit${edits++}`)
  await Promise.all(machines.map((machine, index) => machine.command('put', 'notes/a', `${keys[index]}=1`)))
  for (const machine of machines) {
    await until(`${machine.name} has all edits`, async () => {
      const content = JSON.parse(await machine.command('get', 'notes/a'))
      return keys.every(key => key in content)
    }, POLL_MS)
  }
}

const pair = async (first, second) => second.command('join', await first.command('pair'))

test('three devices in a line converge after new addresses, without multicast, and behind a one-way firewall', async t => {
  const machines = await lan(t, 'a', 'b', 'c')
  const [a, b, c] = machines
  await Promise.all(machines.map(machine => machine.startDaemon(['--discover'])))
  await pair(a, b)
  await pair(b, c)
  await converge(a, b, c)

  await b.moveTo(22)
  await converge(a, b, c)

  // Only announcements help once all remembered addresses are wrong.
  await Promise.all(machines.map((machine, index) => machine.moveTo(31 + index)))
  await converge(a, b, c)

  await Promise.all(machines.map(machine => machine.block('udp dport 5353')))
  await b.daemon.stop()
  await b.moveTo(42)
  await b.startDaemon(['--discover'])
  await converge(a, b, c)

  await b.block('tcp flags == syn iif != lo')
  await Promise.all([a, c].map(machine => machine.daemon.stop()))
  await Promise.all([a, c].map(machine => machine.startDaemon(['--discover'])))
  await converge(a, b, c)
  const { devices } = await a.status()
  assert.deepEqual(devices.map(({ name, connected, addresses }) => [name, connected, addresses[0]]), [['b', true, '10.9.0.42:7430']])
})

test('zeroconf sees the announcement, and an impostor that repeats it receives nothing', async t => {
  const [a, b, impostor] = await lan(t, 'secret-name-a', 'secret-name-b', 'impostor')
  await Promise.all([a, b].map(machine => machine.startDaemon(['--discover'])))
  await pair(a, b)
  await converge(a, b)
  const { device } = await b.status()
  const browser = impostor.start([PYTHON, '-uc', `
import time, zeroconf
def show(zeroconf, service_type, name, state_change):
    info = zeroconf.get_service_info(service_type, name)
    print(info and (info.parsed_addresses(), info.port, info.decoded_properties, info.name, info.server))
zeroconf.ServiceBrowser(zeroconf.Zeroconf(), '${SERVICE}', handlers=[show])
time.sleep(600)`])
  await until('the announcement is seen', () => browser.output.includes(`['10.9.0.2'], 7430, {'id': '${device}'}`))
  assert.doesNotMatch(browser.output, /secret-name/)

  // The impostor is a real daemon with a key of its own, behind a relay that records what arrives.
  await b.daemon.stop()
  await b.sh('ip link set eth0 down')
  await impostor.startDaemon()
  await impostor.command('pair')
  const relay = impostor.start([process.execPath, '-e', `
const net = require('node:net')
net.createServer(near => {
  const [far, chunks] = [net.connect(7430, '127.0.0.1'), []]
  near.on('data', chunk => chunks.push(chunk)).on('close', () => console.log('received', Buffer.concat(chunks).toString('hex')))
  for (const [from, to] of [[near, far], [far, near]]) from.on('error', () => to.destroy()).pipe(to)
}).listen(9000)`])
  impostor.start([PYTHON, '-c', `
import time, zeroconf
info = zeroconf.ServiceInfo('${SERVICE}', 'fake.${SERVICE}', 9000, properties={'id': '${device}'}, parsed_addresses=['10.9.0.3'], server='fake.local.')
zeroconf.Zeroconf().register_service(info)
time.sleep(600)`])
  await a.daemon.stop()
  await a.startDaemon(['--discover'])
  await until('the impostor is noticed', async () => /10\.9\.0\.3:9000: .* without the device's key/.test((await a.status()).devices[0].error), POLL_MS)

  const [, hex] = await until('the relay has reported', () => /received (\w+)\n/.exec(relay.output))
  const records = []
  for (let bytes = Buffer.from(hex, 'hex'); bytes.length > 0; bytes = bytes.subarray(5 + bytes.readUInt16BE(3))) records.push([bytes[0], bytes.readUInt16BE(3)])
  // After the ClientHello, there are only a ChangeCipherSpec and an encrypted alert.
  assert.deepEqual(records.slice(1).filter(([, length]) => length > 19), [])
  const { documents, devices, links } = await impostor.status()
  assert.deepEqual([documents, devices, links], [0, [], []])
})

test('one name serves a whole cluster, and its changes are followed', async t => {
  const machines = await lan(t, 'a', 'b', 'c')
  const [a, b, c] = machines
  const setMembers = (...numbers) => machines.forEach(machine => machine.setHosts(numbers.map(number => `10.9.0.${number} cluster.test`)))
  const dials = (machine, ...numbers) => until(`${machine.name} dials ${numbers}`, async () => {
    const { peers } = await machine.status()
    return String(peers.map(({ url, connected }) => connected && url)) === String(numbers.map(number => `ws://cluster.test:7420/sync#10.9.0.${number}`))
  }, POLL_MS)
  setMembers(1, 2)
  await Promise.all(machines.map(machine => machine.startDaemon(['--listen', ':7420', '--insecure', '--no-auth', '--peer', 'cluster.test'])))
  await Promise.all([dials(a, 2), dials(b, 1), dials(c, 1, 2)])
  setMembers(1, 3)
  await Promise.all([dials(a, 3), dials(b, 1, 3), dials(c, 1)])
  await converge(a, b, c)
})

test('peers and devices are dialed through HTTPS_PROXY, except those in NO_PROXY', async t => {
  const [inside, gateway, outside] = await lan(t, 'inside', 'gateway', 'outside')
  const proxy = gateway.start([process.execPath, '-e', `
require('node:http').createServer().on('connect', (request, near) => {
  near.on('error', () => {})
  if (request.headers['proxy-authorization'] !== 'Basic ' + btoa('ada:p@ss')) return near.end('HTTP/1.1 407 Who\\r\\n\\r\\n')
  console.log(request.url)
  const [host, port] = request.url.split(':')
  const far = require('node:net').connect(port, host, () => {
    near.write('HTTP/1.1 200 OK\\r\\n\\r\\n')
    near.pipe(far).pipe(near)
  }).on('error', () => near.destroy())
}).listen(3128, () => console.log('listening'))`])
  await until('the proxy listens', () => proxy.output.includes('listening'))
  gateway.setHosts(['10.9.0.3 outside.test'])
  await outside.block('ip saddr 10.9.0.1')
  await Promise.all([outside, gateway].map(machine => machine.startDaemon(['--listen', ':7420', '--insecure', '--no-auth'])))

  await inside.startDaemon(['--peer', 'outside.test'], { HTTPS_PROXY: 'http://ada:wrong@10.9.0.2:3128' })
  const error = await until('the refusal is shown', async () => (await inside.status()).peers[0].error, POLL_MS)
  assert.match(error, /the proxy .* user name and password/)
  assert.doesNotMatch(error + inside.daemon.output, /wrong/)
  await inside.daemon.stop()

  await inside.startDaemon(['--peer', 'outside.test', '--peer', '10.9.0.2'], { https_proxy: 'http://ada:p%40ss@10.9.0.2:3128', NO_PROXY: 'example.org, 10.9.0.2' })
  await converge(inside, gateway, outside)
  await pair(outside, inside)
  assert.deepEqual(new Set(proxy.output.trim().split('\n')), new Set(['listening', 'outside.test:7420', '10.9.0.3:7430']))
})
