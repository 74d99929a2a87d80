// Which parts of a schema are records, and the rules that tell Rust so.

import { isPlainObject } from '../check.js'
import { idFields } from '../generated/bindings.js'
import type { Rules } from '../handles/deletion.js'
import { segment } from '../handles/handle.js'
import type { Behaviour, Records } from './schema.js'

export type Field = Behaviour<unknown, unknown, unknown>

/** The fields by which Rust recognizes a record, best first. They are read once the module is loaded. */
let knownIdFields: string[] | undefined

export function idOf(value: unknown): unknown {
  if (!isPlainObject(value)) return undefined
  knownIdFields ??= idFields()
  return knownIdFields.map((field) => value[field]).find((id) => id !== undefined)
}

export function isRecord(field: Field, value: unknown, records: Records | undefined): boolean {
  return records === 'maps' ? idOf(value) !== undefined : field.isMovable === true
}

/** A field and all fields below it, each with its pattern. */
function* fieldsIn(field: Field, pattern = ''): Generator<[Field, string]> {
  yield [field, pattern]
  for (const key of field.parts?.keys ?? []) {
    const part = field.parts?.at(key)
    if (part !== undefined) yield* fieldsIn(part, pattern + segment(key))
  }
}

/** Whether replacing a field as a whole would lose records in it, or ignore a template or a reset. */
export function needsReconciling(field: Field, records: Records): boolean {
  return Array.from(fieldsIn(field)).some(([{ intent, parts }]) => {
    const hasRecords = records === 'maps' ? parts?.at('*')?.accepts({}) : parts?.hasMovables
    return hasRecords === true || intent !== undefined
  })
}

/** The rules for a field of a declared schema. The `cards` of a board have `movable` for each element, and `declared`. */
export function declaredRules(field: Field, records: Records): Rules {
  const rules: Rules = []
  for (const [{ isMovable, intent }, pattern] of fieldsIn(field)) {
    if (isMovable) rules.push(['movable', pattern])
    if (intent !== undefined) rules.push([intent, pattern])
  }
  // A declared shape without a movable pattern takes all maps for records, which is wrong if the schema has its own elsewhere.
  if (records === 'maps' || rules.some(([rule]) => rule === 'movable')) rules.push(['declared'])
  return [...rules, ['placed']]
}
