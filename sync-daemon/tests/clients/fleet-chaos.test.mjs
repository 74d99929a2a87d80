// Clients of every kind write to a fleet while its daemons, its bus and its database fail in a seeded order.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Fleet } from './support/fleet.mjs'
import { automergeResident, edgeResident, entries, VISITORS, watchingResident, yjsResident } from './support/ledger.mjs'
import { Random } from './support/random.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, yWebsocket } from './support/yjs.mjs'

/** The faults are repeated for at least this long. */
const SECONDS = Number(process.env.CHAOS_SECONDS ?? 0)
/** A delta of this size stays off the bus. */
const LARGE = 200_000
const POLL_MS = 100

/** The clients, and the transactions that the fleet must keep. */
class Load {
  /** The ids of the transactions in each document: all that residents have made, and those acknowledged to visitors. */
  expected = new Map()
  residents = []
  booked = 0
  acknowledged = Object.fromEntries(Object.keys(VISITORS).map(kind => [kind, 0]))
  #t
  #fleet
  #random
  #ids = 0
  #isRunning = false
  #errors = []

  static async connect(t, fleet, random) {
    const [load, { balancer }] = [new Load(), fleet]
    load.#t = t
    load.#fleet = fleet
    load.#random = random
    defer(t, () => { load.#isRunning = false })
    for (const connect of [yWebsocket, hocuspocus, yWebsocket]) load.residents.push(await yjsResident(t, balancer, connect))
    const creator = await automergeResident(t, balancer)
    load.residents.push(creator, await automergeResident(t, balancer, creator.doc))
    await fleet.members[0].command('put', 'native/ledger', 'debits/first=1', 'credits/first=1')
    const watcher = watchingResident(t, balancer, 'native/ledger')
    for (let count = 0; count < 2; count++) {
      const edge = await Daemon.start(t, '--peer', balancer.url, '--only', 'native/')
      await until('the edge has the ledger', () => edge.read('native/ledger'))
      load.residents.push(edgeResident(edge, 'native/ledger'))
    }
    // `watch` prints only what changes after it has started.
    await until('the watcher is connected', async () => {
      await load.residents.at(-1).book(`hello-${load.#ids++}`, '')
      return Object.keys(watcher.read().credits).length > 0
    }, POLL_MS)
    load.residents.push(watcher)
    return load
  }

  /** Keeps all clients writing during `fault`, and until each kind of visitor has been acknowledged after it. */
  async during(fault) {
    this.#isRunning = true
    const visits = Object.keys(VISITORS).map(kind => this.#repeat(200, () => this.visit(kind, this.#fleet.balancer)))
    const bookings = this.residents.filter(({ book }) => book).map(resident => this.#repeat(250, () => this.#book(resident)))
    let busy = visits.length + bookings.length + 1
    for (const loop of [...visits, ...bookings, this.#repeat(200, () => this.#inspect())]) loop.then(() => busy--)
    await fault()
    await this.progress()
    this.#isRunning = false
    await until('the last writes are acknowledged', () => busy === 0)
    if (this.#errors.length > 0) throw this.#errors[0]
  }

  async progress() {
    const before = { ...this.acknowledged }
    for (const kind in before) await until(`a write of ${kind} is acknowledged`, () => this.acknowledged[kind] > before[kind])
  }

  async moreBookings(count) {
    const goal = this.booked + count
    await until('the residents write', () => this.booked >= goal)
  }

  /** Returns whether the write was acknowledged. */
  async visit(kind, server) {
    const id = `visit-${this.#ids++}`
    const doc = await VISITORS[kind](this.#t, server, id)
    if (!doc) return false
    this.#expect(doc, id)
    this.acknowledged[kind]++
    return true
  }

  async converge() {
    for (const [index, { doc, read, faults }] of this.residents.entries()) {
      await until(`resident ${index} has all of ${doc}`, async () => {
        const { debits, credits } = await read()
        return this.expected.get(doc).every(id => id in debits && id in credits)
      }, POLL_MS)
      assert.deepEqual(faults, [])
    }
  }

  async #book(resident) {
    const id = `entry-${this.#ids++}`
    await resident.book(id, this.#random.text(this.#random.below(60) === 0 ? LARGE : 8))
    this.#expect(resident.doc, id)
    this.booked++
  }

  /** Reads a ledger over HTTP, from a member that may be killed meanwhile. */
  async #inspect() {
    entries(await this.#random.pick(this.#fleet.members).read(this.#random.pick(this.residents).doc).catch(() => undefined))
  }

  #expect(doc, id) {
    this.expected.set(doc, [...this.expected.get(doc) ?? [], id])
  }

  async #repeat(pauseMs, action) {
    do {
      await action().catch(error => this.#errors.push(error))
      await sleep(this.#random.below(2 * pauseMs))
    } while (this.#isRunning)
  }
}

async function readiness({ port }) {
  const response = await fetch(`http://127.0.0.1:${port}/readyz`)
  return `${response.status} ${await response.text()}`
}

const FAULTS = {
  async 'daemons are killed right after an acknowledgement, and others join'(fleet, load, random) {
    for (const kind of random.shuffled(Object.keys(VISITORS))) {
      const [victim] = fleet.members
      assert.ok(await load.visit(kind, victim))
      await victim.stop('SIGKILL')
      await fleet.join()
    }
  },

  async 'the bus loses messages'({ bus }, load, random) {
    const [dice, goal] = [random.fork(), bus.dropped + 30]
    bus.drops = () => dice.below(2) === 0
    await until('messages are lost', () => bus.dropped >= goal)
    // No later message reveals the loss of the last ones.
    bus.drops = () => true
    return () => { bus.drops = () => false }
  },

  async 'the bus is down'({ redis }, load) {
    await redis.crash()
    await load.progress()
    await load.moreBookings(20)
    await redis.start()
  },

  async 'the database crashes and restarts'({ primary, members }, load) {
    await load.progress()
    await primary.crash()
    for (const member of members) await until('a member says why it is not ready', async () => /^503 .*database/.test(await readiness(member)), POLL_MS)
    await load.moreBookings(20)
    await primary.start()
  },

  async 'the database fails over to a synchronous standby'(fleet, load) {
    const replication = await fleet.startStandby()
    await load.progress()
    // What the primary commits from now on is lost, so none of it may be acknowledged.
    replication.stall()
    await until('a commit waits for the standby', () => fleet.primary.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), POLL_MS)
    await load.moreBookings(20)
    await fleet.failOver()
    replication.close()
  },
}

test('a fleet keeps every acknowledged write through faults, and its clients converge on whole transactions', { skip }, async t => {
  const random = new Random(t)
  const fleet = await Fleet.start(t, 3)
  const load = await Load.connect(t, fleet, random.fork())
  const end = Date.now() + 1000 * SECONDS
  do {
    for (const [name, fault] of random.shuffled(Object.entries(FAULTS))) {
      t.diagnostic(name)
      let mend
      await load.during(async () => { mend = await fault(fleet, load, random) })
      await load.converge()
      mend?.()
      for (const member of fleet.members) await until('a member is ready', async () => (await readiness(member)).startsWith('200'), POLL_MS)
    }
  } while (Date.now() < end)

  // y-websocket has no acknowledgements, so the residents' last edits count as acknowledged once a member calls them durable.
  for (const { doc } of load.residents) {
    await until(`${doc} is durable`, async () => {
      const response = await fetch(`http://127.0.0.1:${fleet.members[0].port}/v1/doc/${doc}?consistency=linearizable`)
      const stored = entries(await response.json())
      return load.expected.get(doc).every(id => stored.includes(id))
    }, POLL_MS)
  }
  // Only the database is left to supply a transaction.
  await Promise.all([...fleet.members.map(member => member.stop('SIGKILL')), ...load.residents.map(({ close }) => close())])
  const witness = await fleet.join()
  for (const [doc, ids] of load.expected) {
    const stored = new Set(entries(await witness.read(doc)))
    assert.deepEqual(ids.filter(id => !stored.has(id)), [], `${doc} has lost transactions`)
  }
  for (const { log } of fleet.daemons) assert.doesNotMatch(log, /has lost commits|cannot apply/)
  t.diagnostic(`residents made ${load.booked} transactions; acknowledged visitors: ${JSON.stringify(load.acknowledged)}`)
})
