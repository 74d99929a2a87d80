// The rows that the Rust library makes of a rich text, apart from any schema. docs/internals/rich-text-format.md describes the stored form.

import { checkValue } from '../check.js'
import type { Span } from '../types.js'

/** The character of a line break. */
export const LINE_FEED = '\n'
/** The character of any other inline node. */
export const OBJECT = '\ufffc'
/** The attribute of a character that describes its inline node. */
export const NODE = '$node'
/** ProseMirror walks documents recursively, so a peer must not be able to nest without end. */
export const MAX_PARENTS = 100

export type Fields = Record<string, unknown>

/** A block without children. It never changes once it is read. */
export interface Line {
  /** How many ancestors it shares with the line before it. */
  continues: number
  /** The JSON of its other ancestors, outermost first. */
  opens: readonly string[]
  /** The JSON of the block. */
  block: string
  /** Whether it has an ancestor that the schema cannot show. Those are not among `opens`. */
  isInHidden: boolean
  spans: Span[]
  /** The code units of its text, and one more for its start. */
  length: number
}

/** A node as it is stored. It may come from another program, so only `type` is known to be valid. */
export interface StoredNode extends Fields {
  type: string
}

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function isStoredNode(value: unknown): value is StoredNode {
  return isFields(value) && typeof value.type === 'string'
}

/** The object in a JSON string; undefined for any other value. */
export function parseFields(json: unknown): Fields | undefined {
  if (typeof json !== 'string') return undefined
  try {
    const value: unknown = checkValue(JSON.parse(json), 'an attribute')
    return isFields(value) ? value : undefined
  } catch {
    return undefined
  }
}

export function parseNode(json: unknown): StoredNode | undefined {
  const fields = parseFields(json)
  return isStoredNode(fields) ? fields : undefined
}
