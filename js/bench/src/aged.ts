// Compares a board and a text that have been in use for a year. An argument sets another number of years.

import { deepStrictEqual, ok } from 'node:assert'
import { setTimeout } from 'node:timers/promises'

import * as crdt from './aged/crdt.js'
import * as loro from './aged/loro.js'
import type { Replica } from './aged/replica.js'
import { agedBoard, agedText, type Life } from './aged/visits.js'
import * as yjs from './aged/yjs.js'
import { comparison, header, row } from './table.js'

const WRITERS_IN_YEAR = 1000
const VISITS_BETWEEN_COLLECTIONS = 25
const RUNS = 9
const ROWS = ['file, KB', 'open, ms', 'open and edit, ms', 'save, ms']

type Open = (file?: Uint8Array) => Replica

/** The memory in WebAssembly is freed by finalizers, which run only between tasks. */
async function collect(): Promise<void> {
  globalThis.gc?.()
  await setTimeout()
}

async function age(open: Open, life: Life): Promise<Uint8Array> {
  const replica = open()
  for (const [count, edits] of life.visits.entries()) {
    replica.visit(edits)
    if (count % VISITS_BETWEEN_COLLECTIONS === 0) await collect()
  }
  return replica.save()
}

function median(values: number[]): number {
  return values.sort((a, b) => a - b)[Math.floor(values.length / 2)] ?? NaN
}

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

const writers = Number(process.argv[2] ?? 1) * WRITERS_IN_YEAR
console.log(header([`After ${String(writers)} writers`, '`crdt`', 'Loro', 'Yjs', 'Ratio']))
const lives = {
  Board: agedBoard(writers, false),
  Text: agedText(writers),
  'Declared board': agedBoard(writers, true),
}
for (const [name, life] of Object.entries(lives)) {
  const results = []
  for (const { open } of [crdt, loro, yjs]) results.push(await measure(open, life))
  for (const { content } of results) deepStrictEqual(content, results[0]?.content)
  for (const [index, title] of ROWS.entries()) {
    const cells = comparison(results.map(({ figures }) => ({ ms: figures[index] ?? NaN, isStopped: false })))
    console.log(row([`${name}: ${title}`, ...cells]))
  }
}
