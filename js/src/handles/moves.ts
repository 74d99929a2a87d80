// Moves a map, list or text to another list or key. Typed and untyped handles share this.

import { checkIndex, checkString, wrongType } from '../check.js'
import { Nested } from '../generated/bindings.js'
import type { Locator } from '../locator.js'
import { Handle } from './handle.js'

const KINDS = { map: Nested.Map, list: Nested.List, text: Nested.Text }

/** The handle of a map, list or text, with or without a schema. */
export interface Movable extends Handle<unknown> {
  readonly kind: 'map' | 'list' | 'text'
  /**
   * A handle of the same type for another address.
   * @internal
   */
  withAddress(address: string): Movable
}

function isMovable(handle: unknown): handle is Movable {
  return handle instanceof Handle && 'kind' in handle
}

export function checkMovable(source: unknown): Movable {
  if (!isMovable(source)) throw wrongType('source', 'the handle of a map, list or text', source)
  return source
}

/** Checks that a schema, which gives handles like `expected` at the destination, would show the source. */
export function checkFits(source: unknown, expected: unknown): void {
  const { kind } = checkMovable(source)
  if (!isMovable(expected) || expected.kind !== kind)
    throw new TypeError(`the schema has no ${kind} at the destination`)
}

/** Returns the address of the container after the move. */
export function moveToKey(source: unknown, map: Handle<unknown>, key: string): string {
  return move(source, map, (moved, kind) =>
    map.engine.raw.moveToKey(moved, kind, map.locator, checkString(key, 'key')),
  )
}

/** Returns the address of the container after the move. */
export function moveToIndex(source: unknown, list: Handle<unknown>, index: number): string {
  return move(source, list, (moved, kind) =>
    list.engine.raw.moveToIndex(moved, kind, list.locator, checkIndex(index, 'index')),
  )
}

function move(
  source: unknown,
  parent: Handle<unknown>,
  write: (moved: Locator, kind: Nested) => string,
): string {
  const { engine, locator, kind } = checkMovable(source)
  if (engine !== parent.engine) throw new RangeError('a value can move only within its document')
  // A plain string first becomes a text, which must be part of the same undo step.
  return engine.transact(() => write(locator, KINDS[kind]))
}
