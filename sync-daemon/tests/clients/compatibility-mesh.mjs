// Edits, revocations and the console's reports cross chains of released and current daemons, as peers and as paired devices.
// `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Backend } from './support/backend.mjs'
import { BINARY, Daemon, newKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'

const BINARIES = { current: BINARY, released: process.env.RELEASED_DAEMON }
assert.ok(BINARIES.released, 'set RELEASED_DAEMON to the path of a released daemon')

const POLL_MS = 200
const { keys, sign } = newKeys()
const admin = sign({ write: ['*'], sync_admin: true })

const command = (daemon, name, ...args) => daemon.command(name, '--access-token', admin, ...args)

/** Starts a daemon for each release. Each link has the index of the daemon that dials or joins, and that of the other. */
async function startMesh(t, releases, { dials = [], joins = [] }) {
  const daemons = await Promise.all(releases.map(() => Daemon.create(t)))
  const flags = ['--keys', keys, '--access-token', sign({ write: ['*'], daemon: true }), '--pair-listen', '127.0.0.1:0']
  for (const [n, daemon] of daemons.entries()) {
    const peers = dials.filter(([from]) => from === n).flatMap(([, to]) => ['--peer', daemons[to].url])
    daemon.binary = BINARIES[releases[n]]
    await daemon.start(['--name', `${releases[n]}-${n}`, ...flags, ...peers])
  }
  for (const [joiner, maker] of joins) {
    const ticket = await command(daemons[maker], 'pair')
    await command(daemons[joiner], 'join', ticket.trim())
  }
  return daemons
}

async function untilEach(daemons, description, condition) {
  for (const [n, daemon] of daemons.entries()) await until(`daemon ${n} ${description}`, () => condition(daemon), POLL_MS)
}

async function assertConverges(daemons) {
  for (const [n, daemon] of daemons.entries()) await command(daemon, 'put', 'notes/a', `from${n}=true`)
  const expected = Object.fromEntries(daemons.map((_, n) => [`from${n}`, true]))
  await untilEach(daemons, 'has all edits', async daemon =>
    isDeepStrictEqual(await new Backend(daemon, admin).json('doc/notes/a'), expected))
}

function untilAllAnswer(daemons, user, status) {
  const token = sign({ sub: user, read: ['*'] })
  return untilEach(daemons, `answers ${user} with ${status}`, async daemon => {
    const answer = await new Backend(daemon, token).request('GET', 'doc/notes/a')
    return answer.status === status
  })
}

/** One change travels at a time, so that none can ride on the exchange that another has caused. */
async function assertPassesRevocations(daemons) {
  const first = daemons[0]
  const last = daemons.at(-1)
  await command(first, 'revoke', '--user', 'ada')
  await untilAllAnswer(daemons, 'ada', 401)
  await command(last, 'revoke', '--user', 'bob')
  await untilAllAnswer(daemons, 'bob', 401)
  await command(last, 'revoke', '--undo', '--user', 'ada')
  await untilAllAnswer(daemons, 'ada', 200)
}

function assertConsoleShowsAll(daemons, n) {
  return until(`the console of daemon ${n} has the report of every daemon`, async () => {
    const network = await new Backend(daemons[n], admin).json('network')
    const reporting = network.daemons.filter(daemon => daemon.reachable && daemon.report)
    return reporting.length === daemons.length
  }, POLL_MS)
}

/** The middle daemon of the first two chains stands between two of the other release. The third has a link within each release. */
const CHAINS = [
  ['current', 'released', 'current'],
  ['released', 'current', 'released'],
  ['current', 'current', 'released', 'released'],
]

describe('a chain of daemons', { concurrency: 2 }, () => {
  for (const releases of CHAINS) {
    const inwards = [[0, 1], [2, 1], [3, 2]].slice(0, releases.length - 1)
    const outwards = inwards.map(link => link.toReversed())
    for (const [direction, links] of [['towards', inwards], ['away from', outwards]]) {
      test(`${releases.join(', ')}, which dial ${direction} the second`, async t => {
        const daemons = await startMesh(t, releases, { dials: links })
        await assertConverges(daemons)
        await assertPassesRevocations(daemons)
        await assertConsoleShowsAll(daemons, 0)
        await assertConsoleShowsAll(daemons, 1)
        await assertConsoleShowsAll(daemons, daemons.length - 1)
      })

      test(`${releases.join(', ')}, which join ${direction} the second`, async t => {
        const daemons = await startMesh(t, releases, { joins: links })
        await assertConverges(daemons)
        await assertPassesRevocations(daemons)
        await untilEach(daemons, 'finds the cluster converged', daemon => command(daemon, 'status', '--cluster').catch(() => false))
      })
    }
  }
})
