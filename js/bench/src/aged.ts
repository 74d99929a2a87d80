// Compares a board and a text that have been in use for a year. An argument sets another number of years.

import { deepStrictEqual, ok } from 'node:assert'

import { age, collect, livesOf, WRITERS_IN_YEAR, type Open } from './aged/age.js'
import * as crdt from './aged/crdt.js'
import * as loro from './aged/loro.js'
import type { Life } from './aged/visits.js'
import * as yjs from './aged/yjs.js'
import { comparison, header, median, row } from './table.js'

const RUNS = 9
const ROWS = ['file, KB', 'open, ms', 'open and edit, ms', 'save, ms']

/** Returns the figure of each row, and the final content. */
async function measure(open: Open, life: Life) {
  const file = await age(open, life)
  await collect()
  let saved = file
  const runs = Array.from({ length: RUNS }, () => {
    const start = performance.now()
    const replica = open(file)
    replica.read()
    const opened = performance.now()
    const message = replica.send(life.next)
    const edited = performance.now()
    ok(message, 'the edit has no message')
    saved = replica.save()
    return [file.length / 1000, opened - start, edited - start, performance.now() - edited]
  })
  const figures = ROWS.map((_, index) => median(runs.map((run) => run[index] ?? NaN)))
  return { figures, content: open(saved).read() }
}

const years = Number(process.argv[2] ?? 1)
console.log(header([`After ${String(years * WRITERS_IN_YEAR)} writers`, '`crdt`', 'Loro', 'Yjs', 'Ratio']))
for (const [name, life] of Object.entries(livesOf(years))) {
  const results = []
  for (const { open } of [crdt, loro, yjs]) results.push(await measure(open, life))
  for (const { content } of results) deepStrictEqual(content, results[0]?.content)
  for (const [index, title] of ROWS.entries()) {
    const cells = comparison(results.map(({ figures }) => ({ ms: figures[index] ?? NaN, isStopped: false })))
    console.log(row([`${name}: ${title}`, ...cells]))
  }
}
