// The table of links: each promise in links/promises.mjs, on each kind of link in links/kinds.mjs.
//
// LINKS is a regular expression that selects the kinds. The default has the learned links, and `.ci/full links` runs all.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { KINDS, Link } from './links/kinds.mjs'
import { PROMISES } from './links/promises.mjs'

const SELECTED = new RegExp(process.env.LINKS ?? 'learned')

function assertManualSays(page, sentence) {
  const text = readFileSync(new URL(`../../../docs/${page}.md`, import.meta.url), 'utf8')
  assert.ok(text.replace(/\s+/g, ' ').includes(sentence), `docs/${page}.md does not say: ${sentence}`)
}

test('each exception names a kind of link', () => {
  const excepted = Object.values(PROMISES).flatMap(({ except = {} }) => Object.keys(except))
  assert.deepEqual(excepted.filter(name => !(name in KINDS)), [])
})

for (const [name, kind] of Object.entries(KINDS).filter(([name]) => SELECTED.test(name))) {
  // The tests mostly wait.
  describe(`a link that is ${name}`, { concurrency: 3, skip: kind.skip }, () => {
    for (const [promise, { options, except, check }] of Object.entries(PROMISES)) {
      const exception = except?.[name]
      if (exception) test(`the manual excludes that ${promise}`, () => assertManualSays(...exception))
      else test(promise, async t => check(await Link.start(t, kind, options), t))
    }
  })
}
