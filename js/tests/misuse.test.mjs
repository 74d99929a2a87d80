// Calls every public method with wrong and extreme arguments. None may abort the module, or write although it fails.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { crc32 } from 'node:zlib'
import { applyPatch, BoundedCounter, Doc, GCounter, Handle, PnCounter, schema, UndoManager } from '@sync-daemon/crdt'
import { editMap, idOf, Random } from './doc/random.mjs'

/** Set SEEDS to search for longer. */
const SEEDS = Number(process.env.SEEDS ?? 2)
const COUNTERS = [GCounter, PnCounter, BoundedCounter]
/** The members that the declarations leave out. */
const INTERNAL = ['constructor', 'node', 'read', 'mayBeAffectedBy', 'edit', 'readLeaf', 'readElement', 'elementAddress', 'createNode', 'dataAddress', 'field', 'updated', 'patchedSource', 'withAddress']

const Item = schema.object({ note: schema.text(), votes: schema.counter(), title: schema.string(), tags: schema.set(schema.number()), best: schema.max() })
const Root = schema.object({ title: schema.bigint(), items: schema.list(schema.movable(Item)), outline: schema.tree(Item), 'a/b~': schema.record(Item), done: schema.flag() })

const nest = (levels, wrap) => Array.from({ length: levels }).reduce(wrap, 1)
const fail = () => {
  throw new SyntaxError('from the app')
}

function strangeValues() {
  const cycle = { list: [] }
  cycle.list.push(cycle, cycle)
  const detached = new Uint8Array(8)
  structuredClone(detached.buffer, { transfer: [detached.buffer] })
  const revoked = Proxy.revocable({}, {})
  revoked.revoke()
  return [
    undefined, null, true, false, -1, -0, 0.5, NaN, Infinity, -Infinity, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1, 1 - 2 ** 53, 2 ** 64, 1n, 2n ** 63n - 1n, 2n ** 64n,
    '', '-', '1', '/', '~#', '\0', '\ud800', '__proto__', 'x'.repeat(5000), `${idOf(1)}-0`, `${idOf(1)}-18446744073709551615`, Symbol('s'), fail, async () => {},
    [], {}, [undefined], new Array(2 ** 32 - 1), new Date(), new Map(), Object.create(null), cycle, revoked.proxy, Object.defineProperty({}, 'a', { get: fail, enumerable: true }),
    new Uint8Array(), new Uint16Array(2), new ArrayBuffer(3), detached, { detached }, new Proxy(new Uint8Array(2), {}), Object.create(Uint8Array.prototype),
    Object.defineProperty(new Uint8Array(2), 'length', { value: 2 ** 31 }),
    ...[61, 63, 64, 20_000].flatMap(levels => [nest(levels, a => ({ a })), nest(levels, a => [a])]),
    { text: 'x' }, { key: { '': 'missing', '/**': 'missing' } }, { unknown: [''] }, { origins: [1] }, { id: 'x' }, { maxSteps: 0, captureTimeout: Infinity },
    { [idOf(1)]: 2 ** 53 - 1 }, { [idOf(1)]: -1 }, { note: 'x', votes: 'many' }, [{ depth: 1, data: {} }],
  ]
}

/** Changes a few bytes, often to a huge length, and repairs the checksum of a file so that the decoder reads on. */
function damage(random, original) {
  const bytes = [...original]
  const huge = [[255, 255, 255, 255, 7], [255, 255, 255, 255, 15], [128, 128, 128, 128, 16], [...Array(9).fill(255), 1]]
  const replacement = random.pick([[], [random.below(256)], [random.below(8)], [random.below(8)], random.pick(huge)])
  bytes.splice(random.below(bytes.length), random.pick([0, 1, 1, 1, 1, 2, Infinity]), ...replacement)
  const damaged = Buffer.from(bytes)
  if (damaged.length > 8 && damaged.toString('latin1', 0, 3) === 'CRD') damaged.writeUInt32LE(crc32(damaged.subarray(0, -4)), damaged.length - 4)
  return damaged
}

function membersOf(object) {
  const names = new Set()
  for (let prototype = Object.getPrototypeOf(object); prototype !== Object.prototype; prototype = Object.getPrototypeOf(prototype)) {
    for (const name of Reflect.ownKeys(prototype)) if (!INTERNAL.includes(name)) names.add(name)
  }
  return [...names]
}

/** Returns the result of a call, or nothing if it has thrown an ordinary error and has written nothing. */
function attempt(call, versionOf, describe) {
  const before = versionOf()
  try {
    return { result: call() }
  } catch (error) {
    const isOrdinary = [Error, TypeError, RangeError, SyntaxError].includes(error?.constructor) && !/recursive use|null pointer|call stack/.test(error.message)
    if (!isOrdinary) assert.fail(`${describe()} threw ${inspect(error)}`)
    if (JSON.stringify(versionOf()) !== JSON.stringify(before)) assert.fail(`${describe()} has written, although it threw ${error.message}`)
  }
}

function filledDoc(random, number, edits) {
  const doc = new Doc({ id: idOf(number) })
  if (random.below(2) === 0) doc.keepHistory()
  for (let edit = 0; edit < edits; edit++) editMap(random, doc)
  return doc
}

test('wrong arguments cause ordinary errors, in and outside transactions and listeners', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1_000_000 })
  const strange = strangeValues()
  const failed = new Set()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed)
    const [doc, other] = [filledDoc(random, 1, 60), filledDoc(random, 2, 20)]
    const node = doc.tree('outline').create()
    const typed = doc.as(Root)
    const targets = [
      doc, new UndoManager(doc), doc.list('items'), doc.list('items').insertMap(), doc.list('items').insertList(), doc.tree('outline'), doc.text('note'),
      doc.list('items').insertText(), doc.tree('outline').data(node), doc.counter('votes'), doc.set('tags'), doc.removeWinsSet('banned'), doc.flag('done'),
      doc.max('best'), doc.log('events'), doc.multiValue('colour'), typed, ...['title', 'items', 'outline', 'a/b~'].map(key => typed.at(key)),
      Array.from({ length: 62 }).reduce(map => map.map('a'), doc), ...COUNTERS.map(Counter => new Counter({ id: idOf(1) })),
    ]
    const plausible = [
      0, 0, 0, 1, 1, 2, 3, 'note', 'items', 'outline', 'title', 'a/b~', 'votes', 'both', 'previous', node, node, null, idOf(2), () => {}, Root, other, doc, doc.version, other.version,
      { note: 'x', tags: [1] }, [{ votes: 1 }], { text: ['/**'], set: ['/**'] }, other.save(), other.deltaSince(), doc.text('note').cursor(0),
    ]
    const argument = () => (random.below(5) < 3 ? random.pick(plausible) : random.pick(strange))
    const callOnce = (target, name) => {
      const args = Array.from({ length: random.pick([0, 1, 1, 2, 2, 2, 3, 3, 4, 5]) }, argument)
      // A listener that throws would be reported as an uncaught error.
      if (['onChange', 'subscribe'].includes(name) && args[0] === fail) return
      const label = `${target.constructor.name}.${String(name)}`
      const call = () => (typeof target[name] === 'function' ? target[name](...args) : target[name])
      const outcome = attempt(call, () => [doc.version, target.version], () => `seed ${seed}: ${label}(${inspect(args, { depth: 1, maxStringLength: 50 })})`)
      if (outcome === undefined) failed.add(label)
      else if (typeof outcome.result === 'function' && outcome.result !== args[0]) outcome.result()
      else if (outcome.result instanceof Handle && outcome.result.engine === doc.engine && random.below(8) === 0) found.push(outcome.result)
    }
    const found = []
    const inListener = work => {
      let outcome
      const stop = doc.onChange(() => {
        stop()
        try {
          work()
        } catch (error) {
          outcome = error
        }
      })
      doc.counter('pings').add()
      if (outcome instanceof Error) throw outcome
    }
    const contexts = [work => work(), work => doc.transact(work), inListener, work => work(), work => doc.tryTransact(work)]
    for (const context of contexts) {
      for (const target of [...targets, ...found.splice(0).slice(0, 8)]) {
        context(() => membersOf(target).forEach(name => [0, 1, 2, 3].forEach(() => callOnce(target, name))))
        t.mock.timers.tick(300)
      }
      const makers = [applyPatch.bind(null, {}), Doc.load, Doc.from, ...Object.values(schema), ...COUNTERS.map(Counter => Counter.load.bind(Counter))]
      makers.push(...[Doc, UndoManager, ...COUNTERS].map(Class => (...args) => new Class(...args)))
      context(() => {
        for (const make of [...makers, ...makers]) attempt(() => make(...Array.from({ length: random.below(4) }, argument)), () => doc.version, () => `seed ${seed}: ${make}`)
      })
      doc.createText('probe').set(`seed ${seed}`)
      assert.equal(doc.get('probe'), `seed ${seed}`)
      assert.deepEqual(Doc.load(doc.save()).toJSON(), doc.toJSON())
    }
  }
  assert.ok(failed.size > 100, `only ${failed.size} methods were seen to fail`)
})

test('damaged bytes are refused, or leave a usable document', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1_000_000 })
  const golden = new URL('../../crdt/tests/golden/', import.meta.url)
  const files = readdirSync(golden).filter(name => /^(doc|delta|history)/.test(name)).map(name => readFileSync(new URL(name, golden)))
  let refused = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed)
    const base = filledDoc(random, 1, 15)
    const later = base.fork({ id: idOf(2) })
    for (let edit = 0; edit < 8; edit++) editMap(random, later)
    later.text('note').insert(0, 'cursor')
    const sources = [later.save(), later.deltaSince(), later.deltaSince(base.version), later.deltaSince(base.version)]
    for (let round = 0; round < 400; round++) {
      const bytes = damage(random, random.pick([...sources, random.pick(files), random.pick(files)]))
      const describe = () => `seed ${seed}, bytes ${bytes.toString('hex')}`
      const doc = base.fork({ id: idOf(3) })
      doc.onChange(() => {})
      const applied = attempt(() => doc.apply(bytes), () => doc.version, describe)
      const loaded = attempt(() => Doc.load(bytes, { id: idOf(3) }), () => 0, describe)
      if (applied === undefined) refused++
      for (const used of [applied && doc, loaded?.result].filter(Boolean)) {
        const uses = [() => used.toJSON(), () => used.conflicts(), () => used.diff({}), () => used.save(), () => base.fork().merge(used)]
        // A damaged block is an error when it is first read.
        const keys = attempt(() => used.keys(), () => 0, describe)?.result ?? []
        for (const key of keys) uses.push(() => used.text(key).spans(), () => used.list(key).push(1), () => used.text(key).insert(0, 'x'))
        for (const use of uses) attempt(use, () => 0, describe)
      }
      const cursor = damage(random, Buffer.from(later.text('note').cursor(2), 'base64')).toString('base64')
      assert.ok((later.text('note').position(cursor) ?? 0) <= later.text('note').length)
    }
    for (const Counter of COUNTERS) {
      const source = new Counter({ id: idOf(1) })
      for (const amount of [5, 300]) source.add(amount)
      source.transfer?.(2, idOf(2))
      for (let round = 0; round < 100; round++) {
        const [counter, bytes] = [new Counter({ id: idOf(1) }), damage(random, random.pick([source.save(), source.deltaSince()]))]
        const uses = [() => counter.apply(bytes), () => counter.add(), () => counter.take?.(), () => counter.merge(source), () => Counter.load(counter.save()), () => Counter.load(bytes).add()]
        for (const use of uses) attempt(use, () => counter.version, () => `${Counter.name}, bytes ${bytes.toString('hex')}`)
      }
    }
  }
  assert.ok(refused > SEEDS * 100, `only ${refused} deltas were refused`)
})
