import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

/** The first block of code in this language on a page of the manual. */
export function sampleOf(page, language) {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8')
  const sample = new RegExp('^```' + language + '\\r?\\n(.*?)^```', 'ms').exec(text)
  assert.ok(sample, `${page} has no sample in ${language}`)
  return sample[1]
}
