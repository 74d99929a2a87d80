// The property test that one would write by hand with fast-check, for a module that exports `Replica`.
//
//     node baseline.mjs MODULE FILE SEED SECONDS    searches; after a failure, FILE holds the counterexample
//     node baseline.mjs MODULE FILE                 replays FILE
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'

import fc from 'fast-check'

const [module, file, seed, seconds] = process.argv.slice(2)
const { Replica } = await import(pathToFileURL(module).href)
let edits = 0

/** Each choice takes a digit from the next number, so a few numbers last for a long command. @param {number[]} numbers */
function pickFrom([...numbers]) {
  const below = (/** @type {number} */ n) => {
    const [number, base] = [numbers.shift() ?? 0, Math.max(n, 1)]
    numbers.push(Math.floor(number / base))
    return number % base
  }
  const oneOf = (/** @type {Iterable<unknown>} */ [...items]) => items[below(items.length)]
  return { below, oneOf, flip: () => below(2) === 1 }
}

/** @param {[kind: string, at: number, numbers: number[]][]} steps */
function converges(steps) {
  const replicas = [0, 1, 2].map((number) => new Replica(number))
  const sync = (/** @type {any} */ to, /** @type {any} */ from) => to.applyDelta(from.deltaSince(to.version()))
  for (const [index, [kind, at, numbers]] of steps.entries()) {
    const replica = replicas[at]
    if (kind === 'edit') {
      edits++
      replica.edit(1000 * index, replica.command(pickFrom(numbers)))
    } else if (kind === 'sync') {
      sync(replica, replicas[(at + 1 + (numbers[0] % 2)) % 3])
    } else if (Replica.load) {
      replicas[at] = Replica.load(replica.save())
      assert.deepEqual(replicas[at].view(), replica.view())
      replica.disposeReplica?.()
    }
  }
  for (const to of replicas) for (const from of replicas) if (to !== from) sync(to, from)
  for (const replica of replicas) {
    assert.deepEqual(replica.view(), replicas[0].view())
    assert.equal(replica.invariant?.() ?? true, true)
  }
  for (const replica of replicas) replica.disposeReplica?.()
}

if (seed === undefined) {
  converges(JSON.parse(readFileSync(file, 'utf8')))
} else {
  const kind = fc.constantFrom(...Array(13).fill('edit'), ...Array(6).fill('sync'), 'reload')
  const step = fc.tuple(kind, fc.nat(2), fc.array(fc.nat(), { minLength: 6, maxLength: 6 }))
  const property = fc.property(fc.array(step, { maxLength: 100, size: 'max' }), (steps) => {
    writeFileSync(file, JSON.stringify(steps)) // first, so that a crash or a hang also leaves its steps
    converges(steps)
  })
  const interruptAfterTimeLimit = 1000 * Number(seconds)
  process.on('exit', () => console.log(JSON.stringify({ edits })))
  fc.assert(property, { seed: Number(seed), numRuns: Infinity, interruptAfterTimeLimit, endOnFailure: true })
}
