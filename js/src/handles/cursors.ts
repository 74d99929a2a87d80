// Cursors, which texts and lists have in common.

import { fromBase64, toBase64 } from '../base64.js'
import { checkIndex, wrongType } from '../check.js'
import type { Cursor } from '../types.js'
import type { Handle } from './handle.js'

/** The neighbour that a cursor stays with when something is inserted at its position. */
export type Neighbour = 'previous' | 'next'

/** The cursor in a container that has never been written. It means the start. */
export const UNWRITTEN = ''

export function cursorAt(
  handle: Handle<unknown>,
  length: number,
  index: number,
  neighbour: Neighbour,
): Cursor {
  if (checkIndex(index, 'index') > length) {
    throw new RangeError(`position ${String(index)} is out of range; the length is ${String(length)}`)
  }
  if (!['previous', 'next'].includes(neighbour))
    throw wrongType('neighbour', '"previous" or "next"', neighbour)
  const bytes = handle.engine.raw.cursor(handle.locator, index, neighbour === 'previous')
  return bytes === undefined ? UNWRITTEN : toBase64(bytes)
}

/** A cursor usually comes from another user, so one that is not valid has no position and causes no error. */
export function positionOf(
  handle: Handle<unknown>,
  cursor: unknown,
  find = (bytes: Uint8Array) => handle.engine.raw.position(handle.locator, bytes),
): number | undefined {
  if (typeof cursor !== 'string') return undefined
  if (cursor === UNWRITTEN) return 0
  let bytes: Uint8Array
  try {
    bytes = fromBase64(cursor)
  } catch {
    return undefined
  }
  return find(bytes)
}
