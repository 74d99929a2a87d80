// The stored form of rich text, apart from any schema. docs/javascript-rich-text.md describes it.

import { checkValue } from '../check.js'

/** The character that starts a block. */
export const MARKER = '\n'
/** The character that stands for an inline node. */
export const OBJECT = '\ufffc'
/** The attribute of a marker that describes its block. */
export const BLOCK = '$block'
/** The attribute of a character that describes its inline node. */
export const NODE = '$node'
/** The value of `NODE` on a line feed that is text, as in a code block. */
export const LITERAL = '{"type":"text"}'

/** ProseMirror walks documents recursively, so a peer must not be able to nest without end. */
const MAX_PARENTS = 100

export type Fields = Record<string, unknown>

/** A node as it is stored. It may come from another program, so only `type` is known to be valid. */
export interface StoredNode extends Fields {
  type: string
}

export interface StoredBlock {
  /** Undefined if the marker has no valid description. */
  leaf: StoredNode | undefined
  /** The ancestors, outermost first. One with `start: true` does not continue that of the previous block. */
  parents: StoredNode[]
}

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function isStoredNode(value: unknown): value is StoredNode {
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

export function parseBlock(json: unknown): StoredBlock {
  const { parents, ...leaf } = parseFields(json) ?? {}
  return {
    leaf: isStoredNode(leaf) ? leaf : undefined,
    parents: Array.isArray(parents) ? parents.slice(0, MAX_PARENTS).filter(isStoredNode) : [],
  }
}

export function formatBlock({ leaf, parents }: StoredBlock): string {
  return JSON.stringify({ ...leaf, parents: parents.length > 0 ? parents : undefined })
}
