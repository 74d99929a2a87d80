// A copy of a text as lines, which reads again only what has changed.

import type { TextHandle } from '../handles/text.js'
import type { Change, Scalar, Span } from '../types.js'
import { BLOCK, MARKER, NODE } from './format.js'

/** A marker and the text up to the next one. Only the first line can lack a marker. A line never changes once it is read. */
export interface Line {
  hasMarker: boolean
  description: Scalar | undefined
  spans: Span[]
  /** The length with the marker. */
  length: number
}

interface Splice {
  index: number
  removed: number
  inserted: number
}

function linesOf(spans: readonly Span[]): Line[] {
  const lines: Line[] = []
  for (const { text, attributes } of spans) {
    const isLiteral = attributes[NODE] !== undefined && attributes[BLOCK] === undefined
    for (const [index, part] of (isLiteral ? [text] : text.split(MARKER)).entries()) {
      if (index > 0) lines.push({ hasMarker: true, description: attributes[BLOCK], spans: [], length: 1 })
      if (part === '') continue
      const line = lines.at(-1) ?? (lines[0] = { hasMarker: false, description: undefined, spans: [], length: 0 })
      line.spans.push({ text: part, attributes })
      line.length += part.length
    }
  }
  return lines
}

/** One splice that turns a string into another. */
function spliceBetween(before: string, after: string): Splice {
  const shorter = Math.min(before.length, after.length)
  let [start, end] = [0, 0]
  while (start < shorter && before[start] === after[start]) start++
  while (start + end < shorter && before.at(-1 - end) === after.at(-1 - end)) end++
  return { index: start, removed: before.length - start - end, inserted: after.length - start - end }
}

export class Mirror {
  readonly #text: TextHandle
  #lines: readonly Line[] = []
  #path: string | undefined
  /** The length of the lines, and that of the text according to the changes since they were read. */
  #length = 0
  #expectedLength = 0
  /** How many code units at the start and at the end are as in the lines; undefined if nothing has changed. */
  #unchanged: { start: number; end: number } | undefined
  /** The edits since the lines were read; undefined if they are not known. */
  #splices: Splice[] | undefined
  /** Whether the lines may already have the edits that the next patches report. */
  #isAheadOfPatches = false

  constructor(text: TextHandle) {
    this.#text = text
    this.#invalidate()
  }

  /** Whether the text differs from the lines. */
  get isStale(): boolean {
    // A transaction that is rolled back reports no change.
    if (this.#text.length !== this.#expectedLength) this.#invalidate()
    return this.#unchanged !== undefined
  }

  /** Where the latest edit that is not in the lines ends. */
  get endOfLastEdit(): number | undefined {
    const last = this.#splices?.at(-1)
    return last && last.index + last.inserted
  }

  /** Whether a range of the lines, with its edges, may have changed. */
  isStaleBetween(from: number, to: number): boolean {
    return this.#unchanged !== undefined && this.#unchanged.start <= to && this.#length - this.#unchanged.end >= from
  }

  /** Must precede each use of the lines. `isAhead` says that the text may have edits whose patches have yet to come. */
  catchUp(isAhead: boolean): void {
    if (isAhead || this.#isAheadOfPatches) this.#invalidate()
    this.#isAheadOfPatches = isAhead
  }

  /** Takes note of a change of the document. */
  note(change: Change): void {
    if (!this.#text.mayBeAffectedBy(change)) return
    if (this.#isAheadOfPatches) this.#invalidate()
    const own = this.#path
    for (const patch of change.patches) {
      if (patch.type === 'insert' || patch.type === 'delete' || patch.type === 'mark') {
        if (patch.path !== own) continue
        if (patch.type === 'insert') this.noteSplice(patch.index, 0, patch.text.length)
        else if (patch.type === 'delete') this.noteSplice(patch.index, patch.length, 0)
        else this.noteFormat(patch.from, patch.to)
      } else if (own === undefined || `${own}/`.startsWith(`${patch.path}/`)) {
        // The text may have been replaced or moved, and then its old path means another one.
        this.#invalidate()
      }
    }
  }

  noteSplice(index: number, removed: number, inserted: number): void {
    this.noteFormat(index, index + removed)
    this.#expectedLength += inserted - removed
    this.#splices?.push({ index, removed, inserted })
  }

  noteFormat(from: number, to: number): void {
    const { start, end } = this.#unchanged ?? { start: Infinity, end: Infinity }
    this.#unchanged = { start: Math.min(start, from), end: Math.max(0, Math.min(end, this.#expectedLength - to)) }
  }

  /** Returns a function that finds a character of the lines in the text as it is now. */
  locator(): (offset: number) => { offset: number; isDeleted: boolean } {
    const copy = () => this.#lines.map((line) => (line.hasMarker ? MARKER : '') + line.spans.map((span) => span.text).join('')).join('')
    const splices = this.isStale ? [...(this.#splices ?? [spliceBetween(copy(), this.#text.toString())])] : []
    return (offset) => {
      let isDeleted = false
      for (const { index, removed, inserted } of splices) {
        if (offset >= index + removed) offset += inserted - removed
        else if (offset >= index) [offset, isDeleted] = [index, true]
      }
      return { offset, isDeleted }
    }
  }

  /** The lines of the text as it is now. Those outside the changed range are the same objects as before. */
  read(): readonly Line[] {
    if (!this.isStale || this.#unchanged === undefined) return this.#lines
    const { start, end } = this.#unchanged
    // The range to read starts and ends at markers that have not changed.
    let [first, from, last, to] = [0, 0, 0, 0]
    for (const line of this.#lines) {
      if (to < start) [first, from] = [last, to]
      else if (to >= this.#length - end && line.hasMarker) break
      last++
      to += line.length
    }
    const length = this.#text.length
    const changed = linesOf(this.#text.spans(from, to + length - this.#length))
    this.#lines = this.#lines.slice(0, first).concat(changed, this.#lines.slice(last))
    this.#length = this.#expectedLength = length
    this.#path = this.#text.path
    this.#unchanged = undefined
    this.#splices = []
    return this.#lines
  }

  #invalidate(): void {
    this.#unchanged = { start: 0, end: 0 }
    this.#splices = undefined
  }
}
