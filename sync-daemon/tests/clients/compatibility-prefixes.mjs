// A released daemon keeps the documents of a deleted prefix. `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Backend } from './support/backend.mjs'
import { BINARY, Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'

const RELEASED = process.env.RELEASED_DAEMON
assert.ok(RELEASED, 'set RELEASED_DAEMON to the path of a released daemon')

const COUNT = 2000
/** In this time, each lane compares its digests at least twice. */
const TWO_ROUNDS_MS = 80_000

const status = daemon => new Backend(daemon).json('status')
const untilCounts = (daemon, count) => until(`${count} documents`, async () => (await status(daemon)).documents === count, 100)

test('a released daemon relays the deletion, brings nothing back, and stops offering what it keeps', async t => {
  const hub = await Daemon.start(t)
  const released = await Daemon.create(t)
  released.binary = RELEASED
  await released.start(['--peer', hub.url])
  const behind = await Daemon.start(t, '--peer', released.url)
  const [atHub, atReleased] = [new Backend(hub), new Backend(released)]
  const indexes = Array.from({ length: COUNT }, (_, index) => index).values()
  await Promise.all(Array.from({ length: 32 }, async () => {
    for (const index of indexes) await atHub.put(`old/${index}`, { index })
  }))
  await untilCounts(behind, COUNT)

  await hub.command('delete', '--prefix', 'old/')
  for (const daemon of [hub, behind]) await untilCounts(daemon, 0)
  await atReleased.put('old/late', { late: true })
  await released.restart('SIGTERM')
  await atReleased.put('kept/first', {})
  await untilCounts(hub, 1)
  await sleep(10_000)

  const received = async () => (await status(hub)).daemon_traffic.bytes_in
  const before = await received()
  for (let second = 0; second < TWO_ROUNDS_MS / 1000; second++) {
    await atReleased.put('kept/first', { second })
    await sleep(1000)
  }
  const bytes = await received() - before
  assert.ok(bytes < 10 * COUNT, `${bytes} bytes`)
  assert.deepEqual([(await status(hub)).documents, (await status(behind)).documents], [1, 1])
  assert.deepEqual(await atReleased.json('doc/old/late'), { late: true })

  await released.stop('SIGTERM')
  released.binary = BINARY
  await released.start()
  await untilCounts(released, 1)
  assert.deepEqual((await atReleased.json('docs?dropped=true')).copies.map(({ name }) => name), ['old/late'])
})
