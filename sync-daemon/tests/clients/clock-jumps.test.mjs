// A wall clock that was ahead, while a daemon ran or when it started, used to drop revocations, history, versions and
// idempotency keys for good, and to end leases. The daemons here run under libfaketime.
import assert from 'node:assert/strict'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import jwt from 'jsonwebtoken'
import { defer } from './support/cleanup.mjs'
import { BINARY, Daemon } from './support/daemon.mjs'
import { LIBRARY } from './support/faketime.mjs'
import { Postgres, Redis, skip as withoutDatabase, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'

const KEY = 'the-signing-key-of-the-clock-tests-0123456789'
const DAY_MS = 86_400_000
const skip = !LIBRARY && 'needs libfaketime: apt install faketime'

function directory(t) {
  const dir = mkdtempSync(join(tmpdir(), 'sync-daemon-clock-'))
  defer(t, () => rmSync(dir, { recursive: true }))
  return dir
}

function keyFile(t) {
  const file = join(directory(t), 'keys')
  writeFileSync(file, `${KEY}\n`, { mode: 0o600 })
  return file
}

const sign = grant => jwt.sign({ read: ['*'], write: ['*'], ...grant }, KEY)
const ADMIN = sign({ sub: 'operator', sync_admin: true })

/** A running daemon whose wall clock `shift` moves by some days, and whose monotonic clock is right. */
async function shiftable(t, args = [], days = 0) {
  const dir = directory(t)
  const daemon = await Daemon.create(t)
  const setOffset = days => {
    writeFileSync(join(dir, 'next'), `${days < 0 ? '' : '+'}${days}d\n`)
    renameSync(join(dir, 'next'), join(dir, 'offset'))
  }
  const variables = `LD_PRELOAD=${LIBRARY} FAKETIME_TIMESTAMP_FILE=${dir}/offset FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1`
  daemon.binary = join(dir, 'daemon')
  writeFileSync(daemon.binary, `#!/bin/sh\nexec env ${variables} '${BINARY}' "$@"\n`, { mode: 0o755 })
  setOffset(days)
  await daemon.start(args)

  const call = async (method, path, { body, token, headers } = {}) => {
    const response = await fetch(`http://127.0.0.1:${daemon.port}${path}`, {
      method,
      body: body && JSON.stringify(body),
      headers: { 'content-type': 'application/json', connection: 'close', ...token && { authorization: `Bearer ${token}` }, ...headers },
    })
    return { status: response.status, date: Date.parse(response.headers.get('date')), json: await response.json().catch(() => undefined) }
  }
  const shows = days => until(`the clock is off by ${days} days`, async () => {
    const { date } = await call('GET', '/healthz')
    return Math.round((date - Date.now()) / DAY_MS) === days
  })
  return {
    daemon,
    call,
    async shift(days) {
      setOffset(days)
      await shows(days)
    },
    async restart(days, signal = 'SIGTERM') {
      await daemon.stop(signal)
      setOffset(days)
      await daemon.start()
      await shows(days)
    },
  }
}

const revoke = async ({ call }, body) => assert.equal((await call('POST', '/v1/revocations', { body, token: ADMIN })).status, 200)
const isRefused = async ({ call }, token) => (await call('GET', '/v1/doc/a', { token })).status === 401
const shortLived = jti => sign({ sub: 'eve', jti, exp: Math.floor(Date.now() / 1000) + 3600 })

test('clock jumps', { skip, concurrency: true }, async t => {
  await Promise.all([
    t.test('revocations outlast them, whenever they were made', async t => {
      const node = await shiftable(t, ['--keys', keyFile(t)])
      const tokens = ['before', 'ahead', 'behind'].map(shortLived)
      await revoke(node, { token: tokens[0] })
      await node.restart(365)
      await revoke(node, { token: tokens[1] })
      await node.shift(-365)
      await revoke(node, { token: tokens[2] })
      await node.restart(0)
      for (const token of tokens) assert.ok(await isRefused(node, token))
      assert.ok(!await isRefused(node, shortLived('other')))
    }),

    t.test('a folder does not expire early', async t => {
      const node = await shiftable(t, ['--expire', 'readings/*/=90d', '--expire', 'probes/*/=1s'])
      await node.call('PUT', '/v1/doc/readings/january/a', { body: {} })
      for (const [index, jump] of [() => node.shift(365), () => node.restart(730)].entries()) {
        await jump()
        await node.call('PUT', `/v1/doc/probes/${index}/a`, { body: {} })
        await until('a short period has passed', async () => (await node.call('GET', `/v1/doc/probes/${index}/a`)).status === 410)
        assert.equal((await node.call('GET', '/v1/doc/readings/january/a')).status, 200)
      }
      const { expiring } = (await node.call('GET', '/v1/status')).json
      assert.ok(expiring.find(({ prefix }) => prefix === 'readings/january/').in_ms > 89 * DAY_MS)
    }),

    t.test('a daemon whose clock is ahead receives revocations', async t => {
      const keys = keyFile(t)
      const right = await shiftable(t, ['--keys', keys])
      const token = shortLived('leaked')
      await revoke(right, { token })
      await revoke(right, { user: 'mallory' })
      const wrong = await shiftable(t, ['--keys', keys, '--peer', right.daemon.url, '--access-token', sign({ daemon: true })], 365)
      await until('the list has arrived', () => isRefused(wrong, sign({ sub: 'mallory' })))
      await right.daemon.stop('SIGKILL')
      await wrong.shift(0)
      assert.ok(await isRefused(wrong, token))
    }),

    t.test('a member whose clock is ahead keeps the revocations of its fleet', { skip: withoutDatabase }, async t => {
      const [database, redis] = [await Postgres.create(t), await Redis.start(t)]
      await database.startAsPrimary()
      const member = await shiftable(t, ['--keys', keyFile(t), '--store', url(database), '--bus', `redis://127.0.0.1:${redis.port}`])
      const token = shortLived('leaked')
      await revoke(member, { token })
      await member.restart(365)
      await revoke(member, { user: 'mallory' })
      await member.restart(0)
      assert.ok(await isRefused(member, token))
    }),

    t.test('history and versions stay for their period, and no longer', async t => {
      const node = await shiftable(t, ['--retention', 'kept/=1h', '--retention', 'brief/=1s', '--versions', 'kept/=50ms', '--versions', 'brief/=50ms'])
      const versions = async name => (await node.call('GET', `/v1/versions/${name}`)).json.versions
      const edit = async name => {
        for (const text of ['a secret', 'a']) await node.call('PUT', `/v1/doc/${name}?text=/text`, { body: { text } })
      }
      // Sweeps go through documents in the order in which they are due, so `kept/a` has had its turn before this one.
      const outlast = async name => {
        await edit(name)
        await until(`${name} is trimmed`, () => node.daemon.log.split('\n').some(line => line.includes('trimmed a document') && line.includes(name)))
        await until(`the versions of ${name} have expired`, async () => (await versions(name)).length === 0)
      }
      await edit('kept/a')
      const { id } = await until('a version is saved', async () => (await versions('kept/a'))[0])
      await node.shift(365)
      await outlast('brief/a')
      await node.shift(0)
      await node.restart(730)
      await outlast('brief/b')
      assert.ok((await versions('kept/a')).some(version => version.id === id))
      assert.doesNotMatch(node.daemon.log, /trimmed a document.*kept\/a/)
    }),

    t.test('an idempotency key is remembered', async t => {
      const node = await shiftable(t)
      const append = () => node.call('PATCH', '/v1/doc/a', {
        body: [{ op: 'add', path: '/list/-', value: 1 }],
        headers: { 'content-type': 'application/json-patch+json', 'idempotency-key': 'once' },
      })
      await node.call('PUT', '/v1/doc/a', { body: { list: [] } })
      for (const jump of [() => node.shift(-365), () => node.shift(365), () => node.restart(730)]) {
        await jump()
        assert.equal((await append()).status, 200)
        assert.deepEqual(await node.daemon.read('a'), { list: [1] })
      }
    }),

    t.test('a lease lasts as long as it was granted for', async t => {
      const node = await shiftable(t)
      const acquire = async (name, holder, ttl) => (await node.call('POST', `/v1/lease/${name}?holder=${holder}&ttl=${ttl}`)).status
      assert.equal(await acquire('long', 'ada', 3600), 200)
      await node.shift(365)
      assert.equal(await acquire('long', 'bob', 1), 409)
      await node.restart(730, 'SIGKILL')
      assert.equal(await acquire('long', 'bob', 1), 409)
      assert.equal(await acquire('short', 'ada', 0.5), 200)
      await node.restart(0, 'SIGKILL')
      await until('the short lease has ended', async () => await acquire('short', 'bob', 1) === 200)
    }),
  ])
})
