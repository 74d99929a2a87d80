// Declares tests in which two users of Tiptap edit one page.
import './environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ORDERS } from './replicas.mjs'
import { sync, withUsers } from './tiptap.mjs'

/** Runs a scenario for two users with both orders of their ids, and checks that they end with the same document. */
export function scenario(name, html, run, options = {}) {
  test(name, async () => {
    for (const order of ORDERS) {
      await withUsers(order, html, options, async (ada, bob) => {
        await run(ada, bob)
        await sync(ada, bob)
        await ada.assertReopens()
      })
    }
  })
}

/** Each case has a name, the content, the concurrent edits of two users, and the result: an outline, a choice of them, or a check. */
export function merges(cases, options) {
  for (const [name, html, first, second, expected] of cases) {
    scenario(name, html, async (ada, bob) => {
      first(ada)
      second(bob)
      await sync(ada, bob)
      if (typeof expected === 'function') expected(ada, bob)
      else if (Array.isArray(expected)) assert.ok(expected.includes(ada.shown), `${ada.shown} is none of:\n${expected.join('\n')}`)
      else assert.equal(ada.shown, expected)
    }, options)
  }
}
