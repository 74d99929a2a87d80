// Finds what an app has changed in a typed value. Rust has the rule, and gets the value as the schema reads it.

import { isPlainObject } from '../check.js'
import { isEqual } from '../equal.js'
import { mergeReadings } from '../generated/bindings.js'
import type { Rules, SchemaReader } from '../handles/deletion.js'
import { segment } from '../handles/handle.js'
import { pack } from '../packed.js'
import { keysOf } from '../patch.js'
import type { Value } from '../types.js'
import { partsOf } from './parts.js'
import { fieldsIn, type Field } from './records.js'
import type { Parts } from './schema.js'
import { rulesByParts, selectedIn } from './varying.js'

/**
 * A part that both a form and somebody else have changed since the form was opened. Texts, counters and sets have both changes.
 * Otherwise a deletion or another variant wins over edits inside the old value, and in all other cases the form wins.
 */
export interface Overlap {
  /** The JSON pointer of the part in the saved value, or in the base if the form has removed it. */
  path: string
  /** What the form showed at first. Each of the three values is undefined if there is no such part. */
  base: unknown
  /** What the form has saved. */
  mine: unknown
  /** What the document had just before that. */
  theirs: unknown
}

/** What saving a form has found. */
export interface Saved {
  overlaps: Overlap[]
}

interface Merged extends Saved {
  /** The stored value with the app's changes. */
  value: unknown
}

/** What the app would write if it read a stored value and passed that back. */
export function readingOf(field: Field, stored: unknown): unknown {
  return field.check(field.read(stored), 'the stored value')
}

export function readerOf(field: Field): SchemaReader {
  return { read: (stored) => pack(readingOf(field, stored) as Value) }
}

/** How Rust is to compare and merge a part. Unlike the rules of a write, these create nothing. */
function mergeRules(field: Field): Rules {
  return field.isMovable === true ? [['movable'], ...typeRules(field)] : typeRules(field)
}

function typeRules(field: Field): Rules {
  const { parts, setRule, intent } = field
  if (parts !== undefined) return parts.variants === undefined ? [] : [['tag', parts.variants.tag]]
  if (setRule !== undefined) return [['set']]
  if (intent === 'resettable') return [[intent]]
  // The entries of a log merge like the elements of a list. A merge of rows need not be a tree.
  if (field.hasNoRule === true) return field.isLog === true ? [] : [['atomic']]
  const types = new Map<string, string>()
  field.addRules(undefined, '', types)
  return Array.from(types.values(), (rule) => [rule])
}

function packReading(field: Field, value: unknown, isDeclared: boolean): [Uint8Array, Uint8Array] {
  const rules: Rules = isDeclared ? [['declared'], ['placed']] : [['placed']]
  if (field.varies === true)
    return [pack(value as Value), pack(rules.concat(rulesByParts(field, value, mergeRules)))]
  for (const [part, pattern] of fieldsIn(field)) {
    for (const [name = ''] of mergeRules(part)) rules.push([name, pattern])
  }
  return [pack(value as Value), pack(rules)]
}

/** `input` and `base` have been checked. Without a base, the app is taken to have read what is stored now. */
export function applyChanges(
  field: Field,
  stored: unknown,
  input: unknown,
  base: unknown,
  isDeclared: boolean,
): Merged {
  // A write at the very place of a value of another type is meant to replace it.
  if (base === undefined && !field.accepts(stored)) return { value: input, overlaps: [] }
  const now = readingOf(field, stored)
  // A deleted object reads as its defaults, which nobody has written.
  if (stored === undefined && isPlainObject(base) && field.fields !== undefined && !isEqual(base, now))
    throw new Error('the record that the form has shown was deleted')
  const nothing = new Uint8Array()
  const packedBase: [Uint8Array, Uint8Array] =
    base === undefined ? [nothing, nothing] : packReading(field, base, isDeclared)
  const { value, overlaps } = mergeReadings(
    pack((stored ?? null) as Value),
    ...packReading(field, now, isDeclared),
    ...packReading(field, input, isDeclared),
    ...packedBase,
  ) as Merged
  return { value, overlaps: overlaps.map((overlap) => asRead(overlap, field, [input, base, now])) }
}

/** Gives an overlap the names and values that the schema reads, such as dates in place of their strings. */
function asRead(overlap: Overlap, top: Field, versions: unknown[]): Overlap {
  let field: Field | undefined = top
  let values = versions
  let path = ''
  for (const key of keysOf(overlap.path)) {
    // In a union, only a value tells which variant the key belongs to.
    const owner: Field | undefined = field
    const candidates: (Parts | undefined)[] = owner
      ? [owner.parts, ...values.map((value) => partsOf(owner, value))]
      : []
    const parts = candidates.find((parts) => parts?.at(key) !== undefined)
    path += segment(parts?.names?.get(key) ?? key)
    field = parts?.at(key)
    values = values.flatMap((value) => selectedIn(value, key))
  }
  const read = (value: unknown) => (value !== undefined && field?.accepts(value) ? field.read(value) : value)
  return { path, base: read(overlap.base), mine: read(overlap.mine), theirs: read(overlap.theirs) }
}
