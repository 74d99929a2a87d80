// Tells the type of a deleted record. The trash stores none, so it follows from the record's old place, or else from its fields.

import { keysOf } from '../patch.js'
import type { Trashed } from '../trash.js'
import type { Declaration } from './declaration.js'
import { partsOf, reachableFrom } from './parts.js'
import type { Field } from './records.js'

/** The types that the schema of the document has at the old place of an entry. There are none if that is gone or unknown. */
function originsOf(root: Field, { from, value }: Trashed): Field[] {
  if (from === undefined) return []
  let fields = [root]
  for (const key of keysOf(from)) {
    // A union may have changed its variant since the deletion, so each one counts.
    const allParts = fields.flatMap(({ parts }) => parts?.variants?.all ?? parts ?? [])
    fields = allParts.flatMap((parts) => parts.at(key) ?? [])
  }
  // The pointer of a list stands for the list itself, and also for its elements.
  const elements = fields.flatMap((field) => (field.accepts([]) ? (field.parts?.fields ?? []) : []))
  return [...fields, ...elements].filter((field) => field.accepts(value))
}

/** How many of the fields or elements of a value a type can read. */
function countRead(field: Field, value: unknown): number {
  const parts = partsOf(field, value)
  if (parts === undefined || !field.accepts(value)) return 0
  return Object.entries(value as object).filter(([key, part]) => parts.at(key)?.accepts(part)).length
}

/** Whether a type reads as much of a value as each of its rivals. What none of them reads may come from another release. */
function readsBest(field: Field, value: unknown, rivals: readonly Field[]): boolean {
  const count = countRead(field, value)
  return field.accepts(value) && rivals.every((rival) => countRead(rival, value) <= count)
}

/** Decides by the fields alone: the type must read most of them, and no other type of the schema may read more. */
function resembles(field: Field, value: unknown, outermost: Field): boolean {
  if (field.parts === undefined) return field.accepts(value)
  const size = Object.keys(value as object).length
  const readsMost = size === 0 || 2 * countRead(field, value) > size
  // A record takes any key, so it would win against every object.
  const rivals = reachableFrom([outermost]).filter(({ parts }) => parts?.areAlike === false)
  return readsMost && readsBest(field, value, rivals)
}

/** Whether an entry is of this type. Wrappers such as `movable` keep the parts of a schema, so those identify it. */
export function hasType(entry: Trashed, field: Field, root: Field): boolean {
  const origins = originsOf(root, entry)
  if (origins.length === 0) return resembles(field, entry.value, root)
  return origins.some(({ parts }) => parts === field.parts)
}

/** Whether a place of this type shows all that the old place of an entry did. Only the schema of a whole document knows that place. */
export function fitsInto(entry: Trashed, field: Field, { outermost, isRoot }: Declaration): boolean {
  const origins = isRoot ? originsOf(outermost, entry) : []
  if (origins.length === 0) return resembles(field, entry.value, outermost)
  return readsBest(field, entry.value, origins)
}
