// The edits that the workloads replay. They are made before the clock starts, and are the same for all libraries.

import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'

export type Splice = [index: number, length: number, text: string]

/** A seeded generator: Park and Miller's minimal standard. */
export class Random {
  #state: number

  constructor(seed: number) {
    this.#state = seed * 1_000_003
  }

  /** Both limits are included. */
  integer(min: number, max: number): number {
    this.#state = (this.#state * 48_271) % 0x7fff_ffff
    return min + (this.#state % (max - min + 1))
  }

  word(minLength: number, maxLength = minLength): string {
    return Array.from({ length: this.integer(minLength, maxLength) }, () =>
      String.fromCharCode(this.integer(97, 122)),
    ).join('')
  }
}

/** Chooses the next edit of a text that has this length. */
export type Typist = (random: Random, length: number) => Splice

export function type(typist: Typist, count: number, seed: number, length = 0): Splice[] {
  const random = new Random(seed)
  return Array.from({ length: count }, () => {
    const splice = typist(random, length)
    length += splice[2].length - splice[1]
    return splice
  })
}

export function textAfter(splices: readonly Splice[]): string {
  return splices.reduce(
    (text, [index, length, inserted]) => text.slice(0, index) + inserted + text.slice(index + length),
    '',
  )
}

/** The length of a text after replicas have edited it concurrently and merged. Several may delete the same character. */
export function mergedLength(baseLength: number, branches: readonly (readonly Splice[])[]): number {
  const INSERTED = -1
  const deleted = new Set<number>()
  let inserted = 0
  for (const splices of branches) {
    // For each character of the branch, its index in the base. A gap at the latest edit keeps a long trace fast.
    const typed = splices.reduce((sum, [, , text]) => sum + text.length, 0)
    const origins = Int32Array.from({ length: baseLength + typed }, (_, index) => index)
    let gapStart = baseLength
    let gapLength = typed
    for (const [index, length, text] of splices) {
      if (index < gapStart) origins.copyWithin(index + gapLength, index, gapStart)
      else origins.copyWithin(gapStart, gapStart + gapLength, index + gapLength)
      for (const origin of origins.subarray(index + gapLength, index + gapLength + length)) {
        if (origin === INSERTED) inserted--
        else deleted.add(origin)
      }
      origins.fill(INSERTED, index, index + text.length)
      gapStart = index + text.length
      gapLength += length - text.length
    }
    inserted += typed
  }
  return baseLength - deleted.size + inserted
}

export interface Trace {
  splices: Splice[]
  endContent: string
}

/** Reads a sequential trace in the format of https://github.com/josephg/editing-traces, plain or gzipped. */
export function readTrace(path: string): Trace {
  const bytes = readFileSync(path)
  const json = (path.endsWith('.gz') ? gunzipSync(bytes) : bytes).toString()
  const { kind, startContent, endContent, txns } = JSON.parse(json) as {
    kind?: string
    startContent?: string
    endContent?: string
    txns?: { patches: Splice[] }[]
  }
  if (kind === 'concurrent' || endContent === undefined || txns === undefined)
    throw new Error(`${path} is not a sequential editing trace`)
  const splices = txns.flatMap(({ patches }) => patches)
  if (startContent) splices.unshift([0, 0, startContent])
  // A trace counts code points and the libraries count UTF-16 code units, so each character must be one of both.
  const narrow = (text: string) => text.replace(/[\u{10000}-\u{10ffff}]/gu, '?')
  return {
    splices: splices.map(([index, length, text]) => [index, length, narrow(text)]),
    endContent: narrow(endContent),
  }
}
