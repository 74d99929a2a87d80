// Three laws that hold for every schema, checked through the typed API on generated schemas and actions.
//
// 1. With one user, a document is plain data.
// 2. Nothing vanishes silently.
// 3. Nothing is invented.
//
// The modules in `laws/` follow those of the same names in `fuzz/sim/src/intent/generated/`.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkSeed } from './laws/script.mjs'

/** Set SEEDS to search for longer, and FIRST_SEED to search elsewhere. */
const SEEDS = Number(process.env.SEEDS ?? 20)
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0)

test('the three laws hold for generated schemas', context => {
  // Timestamps decide between concurrent writes, so each run sets the clock.
  context.mock.timers.enable({ apis: ['Date'] })
  const setTime = time => context.mock.timers.setTime(time)
  const violations = []
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const violation = checkSeed(seed, setTime)
    if (violation !== undefined) violations.push(`seed ${seed}: ${violation}`)
  }
  assert.ok(violations.length === 0, violations.join('\n'))
})
