// A copy of a rich text as lines, which reads again only what has changed.
//
// An offset counts the code units of the lines in the order in which they are shown, with one before each line.

import type { Schema } from 'prosemirror-model'

import { fromBase64 } from '../base64.js'
import { RawOutline } from '../generated/bindings.js'
import { positionOf, type Neighbour } from '../handles/cursors.js'
import type { TextHandle } from '../handles/text.js'
import type { Attributes, Change, Cursor } from '../types.js'
import type { Line } from './format.js'
import { describeSchema } from './schema.js'

/** The last of its nodes is the block. */
type PackedRow = [
  continues: number,
  nodes: string[],
  isInHidden: boolean,
  texts: string[],
  attributes: Attributes[],
]

interface Refreshed {
  from: number
  removed: number
  rows: PackedRow[]
}

function lineOf([continues, nodes, isInHidden, texts, attributes]: PackedRow): Line {
  const block = nodes.pop() ?? ''
  const spans = texts.map((text, index) => ({ text, attributes: attributes[index] ?? {} }))
  const length = texts.reduce((sum, text) => sum + text.length, 1)
  return { continues, opens: nodes, block, isInHidden, spans, length }
}

export class Mirror {
  readonly #text: TextHandle
  readonly #outline: RawOutline
  #lines: readonly Line[] = []
  #path: string | undefined
  /** The length of the text according to the changes so far. */
  #length = 0
  /** How many code units at the start and at the end of the text are as they were read; undefined if all are. */
  #unchanged: { start: number; end: number } | undefined = { start: 0, end: 0 }
  /** The revision at which the text was read inside a transaction, whose patches come later or never. */
  #uncommitted: number | undefined

  constructor(text: TextHandle, schema: Schema) {
    this.#text = text
    this.#outline = new RawOutline(describeSchema(schema))
  }

  destroy(): void {
    this.#outline.free()
  }

  get engine(): TextHandle['engine'] {
    return this.#text.engine
  }

  get location(): string {
    return this.#text.location
  }

  /** Whether the text may differ from the lines. */
  get isStale(): boolean {
    const { isInTransaction, revision } = this.#text.engine
    if ((isInTransaction || this.#uncommitted !== undefined) && revision !== this.#uncommitted)
      this.#unchanged = { start: 0, end: 0 }
    return this.#unchanged !== undefined
  }

  /** Must be given each change of the document, before the next use of the lines. */
  note(change: Change): void {
    if (!this.#text.mayBeAffectedBy(change)) return
    const own = this.#path
    for (const patch of change.patches) {
      if (patch.type === 'insert' || patch.type === 'delete' || patch.type === 'mark') {
        if (patch.path !== own) continue
        if (patch.type === 'insert') this.#noteEdit(patch.index, patch.index, patch.text.length)
        else if (patch.type === 'delete')
          this.#noteEdit(patch.index, patch.index + patch.length, -patch.length)
        else this.#noteEdit(patch.from, patch.to, 0)
      } else if (own === undefined || `${own}/`.startsWith(`${patch.path}/`)) {
        // The text may have been replaced or moved, and then its old path means another one.
        this.#unchanged = { start: 0, end: 0 }
      }
    }
  }

  /** The lines of the text as it is now. Those outside the changed range are the same objects as before. */
  read(): readonly Line[] {
    if (!this.isStale || this.#unchanged === undefined) return this.#lines
    const { engine, locator, length } = this.#text
    const { start, end } = length === this.#length ? this.#unchanged : { start: 0, end: 0 }
    const { from, removed, rows } = this.#outline.refresh(engine.raw, locator, start, end) as Refreshed
    const lines = rows.map(lineOf)
    if (removed > 0 || lines.length > 0)
      this.#lines = this.#lines.slice(0, from).concat(lines, this.#lines.slice(from + removed))
    this.#length = length
    this.#path = this.#text.path
    this.#unchanged = undefined
    this.#uncommitted = engine.isInTransaction ? engine.revision : undefined
    return this.#lines
  }

  /** Replaces lines, which must be up to date. `blocks/edit.rs` in the Rust library describes the edit. */
  write(edit: object): void {
    const { engine, locator } = this.#text
    this.#outline.write(engine.raw, locator, JSON.stringify(edit))
    engine.updated('local')
  }

  /** Replaces content in one line with the JSON of inline nodes. Returns false if that takes `write`. */
  splice(from: number, to: number, nodes: unknown): boolean {
    const { engine, locator } = this.#text
    const hasWritten = this.#outline.splice(engine.raw, locator, from, to, JSON.stringify(nodes))
    engine.updated('local')
    return hasWritten
  }

  /** Like `write`, for a text that was never written and a mirror that has not read it. Returns whether it has written. */
  initialize(edit: object): boolean {
    const { engine, locator } = this.#text
    const hasWritten = this.#outline.initialize(engine.raw, locator, JSON.stringify(edit))
    engine.updated('remote')
    return hasWritten
  }

  /** Undefined in a cell that is shown only to complete its table. */
  exactCursor(offset: number, neighbour: Neighbour): Cursor | undefined {
    const found = this.#outline.indexAt(offset, neighbour === 'previous')
    return found === undefined
      ? undefined
      : this.#text.cursor(found >> 1, found % 2 === 1 ? 'previous' : 'next')
  }

  cursor(offset: number, neighbour: Neighbour = 'next'): Cursor {
    for (let at = offset; at > 0; at--) {
      const cursor = this.exactCursor(at, neighbour)
      if (cursor !== undefined) return cursor
    }
    return this.#text.cursor(0, 'previous')
  }

  position(cursor: Cursor): number | undefined {
    const { engine, locator } = this.#text
    return positionOf(this.#text, cursor, (bytes) => this.#outline.offsetOf(engine.raw, locator, bytes))
  }

  /** For a cursor of this text. */
  isInDeletedBlock(cursor: Cursor): boolean {
    const { engine, locator } = this.#text
    return engine.raw.isInDeletedBlock(locator, fromBase64(cursor))
  }

  /** Types at such a cursor, which brings its block back. Returns a cursor after the new text. */
  typeInDeletedBlock(cursor: Cursor, typed: string): Cursor | undefined {
    const { engine, locator } = this.#text
    const end = engine.raw.typeInDeletedBlock(locator, fromBase64(cursor), typed)
    engine.updated('local')
    return end === undefined ? undefined : this.#text.cursor(end, 'previous')
  }

  #noteEdit(from: number, to: number, growth: number): void {
    const { start, end } = this.#unchanged ?? { start: Infinity, end: Infinity }
    this.#unchanged = { start: Math.min(start, from), end: Math.max(0, Math.min(end, this.#length - to)) }
    this.#length += growth
  }
}
