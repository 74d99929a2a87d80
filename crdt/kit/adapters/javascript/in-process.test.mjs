// Tests of classes that run in the test's process, of async methods, and of the kit's end.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { check, reach } from './crdt-fuzz.mjs'

async function folderOf(t) {
  const folder = await mkdtemp(join(tmpdir(), "a folder's "))
  t.after(() => rm(folder, { recursive: true }))
  return folder
}

const fuzz = async (t, Crdt, ...options) => check(Crdt, '--schedules', '20', '--out', await folderOf(t), ...options)

class Highest {
  value = 0
  command(pick) { return pick.below(9) }
  edit(now, value) { this.value = Math.max(this.value, value) }
  merge(other) { this.value = Math.max(this.value, other.value) }
  view() { return this.value }
}

test('a class in a test sees its closures and mocks, also with fake timers', async (t) => {
  const higher = t.mock.fn(Math.max)
  class Local extends Highest {
    merge(other) { this.value = higher(this.value, other.value) }
  }
  const limit = Error.stackTraceLimit
  t.mock.timers.enable()
  assert.match(await fuzz(t, Local), /^Local +ok +20 schedules/)
  assert.ok(higher.mock.callCount() > 0)
  assert.equal(Error.stackTraceLimit, limit)
})

test('the hint replays a failure', async (t) => {
  let isFixed = false
  class Sum extends Highest {
    merge(other) { this.value = isFixed ? Math.max(this.value, other.value) : this.value + other.value }
  }
  const { name, message } = await fuzz(t, Sum).catch((error) => error)
  assert.equal(name, 'AssertionError')
  assert.doesNotMatch(message, /--relay/)
  const args = JSON.parse(`[${/again: +check\(Sum, (.*)\)/.exec(message)[1]}]`)
  await assert.rejects(check(Sum, ...args), { message: /^law broken: / })
  isFixed = true
  await check(Sum, ...args)
})

/** Every method has its effect only after a wait. */
class Async {
  #items = new Set()
  async command(pick) { return pick.below(await 9) }
  async edit(now, item) { this.#items.add(await item) }
  async merge(other) { await this.applyDelta(await other.save()) }
  async view() { return await this.#items }
  async version() { return [...(await this.#items)] }
  async deltaSince(version) { return (await this.save()).filter((item) => !version.includes(item)) }
  async applyDelta(items) { for (const item of await items) this.#items.add(item) }
  async combineDeltas(deltas) { return (await deltas).flat() }
  async prepare(now, item) { return [await item] }
  async effect(items) { await this.applyDelta(items) }
  async save() { return [...(await this.#items)] }
  async invariant() { return (await this.#items).size <= 9 }
  static async spec(history) { return new Set((await history).map(({ command }) => command)) }
  static async load(items) {
    const loaded = new this()
    await loaded.applyDelta(items)
    return loaded
  }
}

test('async methods are awaited, in the test and in a process of their own', async (t) => {
  assert.match(await fuzz(t, Async), / ok /)
  const folder = await folderOf(t)
  const file = join(folder, 'async.mjs')
  await writeFile(file, `export ${Async}`)
  assert.match(await check(file, 'Async', '--schedules', '20', '--threads', '1', '--out', folder), / ok /)
})

test('a rejection is a failure', async (t) => {
  class Rejects extends Async {
    async effect() { throw new RangeError(await 'no room') }
  }
  await assert.rejects(fuzz(t, Rejects), { message: /^law broken: no-panic[^]*RangeError: no room/ })
})

test('checks at the same time keep their values and situations apart, and dispose of their replicas', async (t) => {
  const alive = new Set()
  const reaching = (situation) => class Reaching extends Async {
    static situations = [situation]
    constructor() {
      super()
      alive.add(this)
    }
    async edit(now, item) {
      reach(situation)
      await new Promise(setImmediate)
      await super.edit(now, item)
    }
    disposeReplica() { alive.delete(this) }
  }
  await Promise.all([fuzz(t, reaching('one'), '--threads', '2'), fuzz(t, reaching('another'))])
  assert.equal(alive.size, 0)
})

for (const [kind, hang] of Object.entries({ 'an endless loop': () => { for (;;); }, 'a promise that never settles': () => new Promise(() => {}) })) {
  test(`${kind} is reported as a hang`, async (t) => {
    class Hangs extends Highest {
      static spec = 'grow-only-counter'
      edit() { return hang() }
    }
    const run = fuzz(t, Hangs, '--timeout', '1s', '--shrink-for', '0', '--schedules', '1')
    await assert.rejects(run, { name: 'Error', message: /Hangs did not reply/ })
  })
}

test('a trap of WebAssembly is reported with a warning', async (t) => {
  class Traps extends Highest {
    edit() { throw new WebAssembly.RuntimeError('unreachable') }
  }
  await assert.rejects(fuzz(t, Traps, '--shrink-for', '0', '--schedules', '1'), { message: /unreachable[^]*may blame the wrong steps/ })
})

test('a live system cannot run in the test', () => assert.rejects(check(Highest, 'live'), /needs a new process/))

test('a signal ends the kit', async (t) => {
  const limit = new AbortController()
  class Aborts extends Highest {
    view() {
      limit.abort(new Error('the time is up'))
      return this.value
    }
  }
  await assert.rejects(check(Aborts, '--for', '1h', '--out', await folderOf(t), limit.signal), /the time is up/)
  await assert.rejects(check(Highest, limit.signal), /the time is up/)
})

// Only the kit can end the process of this class, and that closes its socket.
test('the kit ends when its test is killed', { timeout: 120_000 }, async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const folder = await folderOf(t)
  await writeFile(join(folder, 'endless.mjs'), `
    import { connect } from 'node:net'
    connect(${server.address().port}, '127.0.0.1')
    await new Promise(() => {})`)
  const script = `
    import { check } from ${JSON.stringify(new URL('crdt-fuzz.mjs', import.meta.url))}
    await check('endless.mjs', 'Endless', '--timeout', '1h')`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], { cwd: folder })
  const [socket] = await once(server, 'connection')
  t.after(() => socket.destroy())
  child.kill('SIGKILL')
  await once(socket.resume(), 'close')
})
