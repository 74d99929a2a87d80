// The records workload. Each library gets a process of its own, so that its memory can be measured.

import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

import type { Figures } from './records/run.js'
import { comparison, header, row } from './table.js'

const ROUNDS = 3

export const RECORD_ROWS: [keyof Figures, string][] = [
  ['create', 'Create them, ms'],
  ['read', 'Read them all, ms'],
  ['memory', 'Memory, MB'],
  ['render', 'One edit to a React render of the collection, ms'],
]

/** The libraries that have this workload. */
export const RECORD_LIBRARIES = ['crdt', 'yjs']

export function measureRecords(library: string, count: number): Figures {
  const script = fileURLToPath(new URL('records/run.js', import.meta.url))
  const options = { encoding: 'utf8', env: { ...process.env, NODE_ENV: 'production' } } as const
  const output = execFileSync(process.execPath, ['--expose-gc', script, library, String(count)], options)
  return JSON.parse(output) as Figures
}

export function printRecords(names: readonly string[]): void {
  // The speed of a machine drifts, so the libraries take turns, and the best figure of each counts.
  const rounds = Array.from({ length: ROUNDS }, () => names.map((name) => measureRecords(name, 10_000)))
  console.log(header(['10,000 typed records', ...names, 'Ratio']))
  for (const [key, title] of RECORD_ROWS) {
    const best = names.map((_, library) => Math.min(...rounds.map((round) => round[library]?.[key] ?? NaN)))
    console.log(row([title, ...comparison(best.map((ms) => ({ ms, isStopped: false })))]))
  }
}
