// Makes the files of documents that have been in use for years.

import { setTimeout } from 'node:timers/promises'

import type { Replica } from './replica.js'
import { agedBoard, agedText, type Life } from './visits.js'

export const WRITERS_IN_YEAR = 1000
const VISITS_BETWEEN_COLLECTIONS = 25

export type Open = (file?: Uint8Array) => Replica

/** The memory in WebAssembly is freed by finalizers, which run only between tasks. */
export async function collect(): Promise<void> {
  globalThis.gc?.()
  await setTimeout()
}

export async function age(open: Open, life: Life): Promise<Uint8Array> {
  const replica = open()
  for (const [count, edits] of life.visits.entries()) {
    replica.visit(edits)
    if (count % VISITS_BETWEEN_COLLECTIONS === 0) await collect()
  }
  return replica.save()
}

export function livesOf(years: number): Record<string, Life> {
  const writers = years * WRITERS_IN_YEAR
  return {
    Board: agedBoard(writers, false),
    Text: agedText(writers),
    'Declared board': agedBoard(writers, true),
  }
}
