// Which parts of a schema are records, and the rules that tell Rust so.

import { isScalar } from '../check.js'
import { holdsMaps, type Rules } from '../handles/deletion.js'
import { segment } from '../handles/handle.js'
import { idOf, type IdScope } from '../ids.js'
import { partsOf } from './parts.js'
import type { Behaviour, Records } from './schema.js'
import { selectedIn } from './varying.js'

export type Field = Behaviour<unknown, unknown, unknown>

/** Like Rust, a schema that names its movable records also recognizes them by the field `key`. */
export function scopeOf(records: Records | undefined): IdScope {
  return records === 'maps' ? 'document' : 'collection'
}

export function isRecord(field: Field, value: unknown, records: Records | undefined): boolean {
  return records === 'maps' ? idOf(value, 'document') !== undefined : field.isMovable === true
}

/**
 * A field and all fields below it, each with its pattern. A recursive schema has no end, so a lazy field that has been entered
 * before is entered again only where one of the values has content.
 */
export function* fieldsIn(
  field: Field,
  values: readonly unknown[] = [],
  pattern = '',
  entered = new Set<Field>(),
): Generator<[Field, string]> {
  yield [field, pattern]
  const { parts: own } = field
  if (own === undefined) return
  if (field.isLazy) {
    if (entered.has(field) && values.length === 0) return
    entered.add(field)
  }
  for (const parts of own.variants?.all ?? [own]) {
    const fitting = values.filter((value) => partsOf(field, value) === parts)
    for (const key of parts.keys) {
      const part = parts.at(key)
      if (part === undefined) continue
      const inner = part.varies ? fitting.flatMap((value) => selectedIn(value, key)) : []
      yield* fieldsIn(part, inner, pattern + segment(key), entered)
    }
  }
}

/** Whether replacing a field as a whole would lose records in it, or ignore a template or a reset. */
export function needsReconciling(field: Field, records: Records): boolean {
  return Array.from(fieldsIn(field)).some(([{ intent, parts }]) => {
    const hasRecords = records === 'maps' ? parts?.at('*')?.accepts({}) : parts?.hasMovables
    return hasRecords === true || intent !== undefined
  })
}

/** Whether a container would replace maps that its schema does not read. The `put` of a plain value looks for those itself. */
export function hidesMaps(field: Field, stored: unknown, input: unknown): boolean {
  const readsMaps = field.accepts(stored) && field.setRule === undefined
  return !readsMaps && !isScalar(input) && holdsMaps(stored)
}

/** Whether a stored value can get the container of a field. A set reads a list of records as empty, but cannot hold those. */
export function canHold(field: Field, stored: unknown): boolean {
  return field.accepts(stored) && (field.setRule === undefined || (stored as unknown[]).every(isScalar))
}

/** Whether a field is a set or has one inside, whose concurrent members a replacement would lose. */
export function hasSets(field: Field): boolean {
  return Array.from(fieldsIn(field)).some(([{ setRule }]) => setRule !== undefined)
}

/**
 * The rules for a field of a declared schema. The `cards` of a board have `movable` for each element, and `declared`. A field that
 * varies gets the patterns for the values that the write concerns, and its intents are left to `rulesOfValue`.
 */
export function declaredRules(field: Field, records: Records, getValues: () => readonly unknown[]): Rules {
  const rules: Rules = []
  const movables = new Set<string>()
  const names = new Set<string>()
  for (const [{ isMovable, intent, parts }, pattern] of fieldsIn(field, field.varies ? getValues() : [])) {
    for (const { keys, at } of parts?.variants?.all ?? (parts ? [parts] : [])) {
      // A container that no rule names is written in a later step, so Rust does not find it in the value.
      for (const key of keys) if (at(key)?.hasNoRule !== true) names.add(key)
    }
    // Several variants may have the same pattern.
    if (isMovable && !movables.has(pattern)) {
      movables.add(pattern)
      rules.push(['movable', pattern])
    }
    if (intent !== undefined && !field.varies) rules.push([intent, pattern])
  }
  // A declared shape without a movable pattern takes all maps for records, which is wrong if the schema has its own elsewhere.
  if (records === 'maps' || movables.size > 0) rules.push(['declared'])
  // A new record that leaves out one of these fields is no copy of a deleted one that has it.
  for (const name of names) rules.push(['knows', '', name])
  return [...rules, ['placed']]
}
