import { checkIndex, checkInteger, checkRange, checkScalar, checkString, packObject } from '../check.js'
import type { Attributes, Cursor, Expand, Scalar, Span } from '../types.js'
import { cursorAt, positionOf, type Neighbour } from './cursors.js'
import { Handle } from './handle.js'

function clamp(position: number, name: string, length: number): number {
  if (position === Infinity) return length
  return checkInteger(position, name) < 0 ? Math.max(length + position, 0) : Math.min(position, length)
}

function writeMark(
  text: TextHandle,
  from: number,
  to: number,
  key: string,
  value: Scalar | undefined,
  expand: Expand,
): void {
  checkRange(from, to)
  text.engine.raw.textMark(
    text.locator,
    from,
    to,
    checkString(key, 'key'),
    value,
    checkString(expand, 'expand'),
  )
  text.engine.updated('local')
}

/**
 * A text that people edit together. Positions count UTF-16 code units, like those of a string. A position inside a surrogate
 * pair means the start of that character, and a range includes the whole character.
 */
export class TextHandle extends Handle<string> {
  readonly kind = 'text'

  get length(): number {
    return this.engine.raw.textLength(this.locator)
  }

  override toString(): string {
    return this.engine.raw.textString(this.locator)
  }

  toJSON(): string {
    return this.toString()
  }

  /** @internal */
  withAddress(address: string): TextHandle {
    return new TextHandle(this.engine, address)
  }

  /** Like the method of a string: a negative position counts from the end, and one beyond the end means the end. */
  slice(from = 0, to = Infinity): string {
    const { length } = this
    const start = clamp(from, 'from', length)
    return this.engine.raw.textSlice(this.locator, start, Math.max(start, clamp(to, 'to', length)))
  }

  /**
   * Without `attributes`, the text gets those of the marks around it. Otherwise it gets exactly these, and `expand` has the rule
   * for each key; the default is `'after'`.
   */
  insert(
    index: number,
    text: string,
    attributes?: Attributes,
    expand: Readonly<Record<string, Expand>> = {},
  ): void {
    checkIndex(index, 'index')
    checkString(text, 'text')
    const { raw } = this.engine
    if (attributes === undefined) raw.textReplace(this.locator, index, index, text)
    else
      raw.textInsertWith(
        this.locator,
        index,
        text,
        packObject(attributes, 'attributes'),
        packObject(expand, 'expand'),
      )
    this.engine.updated('local')
  }

  delete(index: number, length: number): void {
    this.splice(index, length, '')
  }

  /** Replaces `length` code units. The new text gets the attributes of the first one that it replaces. */
  splice(index: number, length: number, text = ''): void {
    const end = checkIndex(index, 'index') + checkIndex(length, 'length')
    this.engine.raw.textReplace(this.locator, index, end, checkString(text, 'text'))
    this.engine.updated('local')
  }

  /** Changes the text to this one with as few edits as it can find, so that marks, cursors and concurrent edits stay. */
  set(text: string): void {
    this.engine.raw.textSet(this.locator, checkString(text, 'text'))
    this.engine.updated('local')
  }

  mark(from: number, to: number, key: string, value: Scalar = true, expand: Expand = 'after'): void {
    writeMark(this, from, to, key, checkScalar(value, 'value'), expand)
  }

  unmark(from: number, to: number, key: string, expand: Expand = 'after'): void {
    writeMark(this, from, to, key, undefined, expand)
  }

  /** The text as runs with equal attributes. */
  spans(from = 0, to = this.length): Span[] {
    checkRange(from, to)
    return this.engine.raw.textSpans(this.locator, from, to) as Span[]
  }

  /** The attributes that text would get if it were inserted here. */
  attributesForInsert(index: number): Attributes {
    return this.engine.raw.textAttributesForInsert(this.locator, checkIndex(index, 'index')) as Attributes
  }

  cursor(index: number, neighbour: Neighbour = 'next'): Cursor {
    return cursorAt(this, this.length, index, neighbour)
  }

  /** Where a cursor is now; undefined if it belongs to another text, or to edits that have not arrived. */
  position(cursor: Cursor): number | undefined {
    return positionOf(this, cursor)
  }
}
