// The writes of a declared schema that can remove records or bring them back. Each needs an open transaction.

import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import { Expected } from '../generated/bindings.js'
import { deleteValue } from '../handles/deletion.js'
import { below } from '../handles/handle.js'
import type { MapHandle } from '../handles/nested.js'
import { holdsIds, idOf } from '../ids.js'
import type { Locator } from '../locator.js'
import { pack } from '../packed.js'
import { readerOf } from './changes.js'
import { reconcile, rulesFor } from './reconcile.js'
import {
  declaredRules,
  hasSets,
  hidesMaps,
  isRecord,
  needsReconciling,
  scopeOf,
  type Field,
} from './records.js'
import type { Records } from './schema.js'
import { addMembers, startsRemoveWinsSet } from './sets.js'

/** Writes checked input under a key. If card 2 is put where card 1 is, card 1 goes to the trash, and card 2 may come from there. */
export function putDeclared(
  map: MapHandle,
  key: string,
  field: Field,
  input: unknown,
  records: Records,
): void {
  const { engine } = map
  const locator = below(map, key)
  // Another release may have stored records where this schema has another type, so its rules cannot find them.
  let stored = map.get(key)
  if (hidesMaps(field, stored, input)) {
    map.delete(key)
    stored = undefined
  }

  const isOwnRecord = isRecord(field, input, records)
  const hasSameId = isEqual(idOf(stored, scopeOf(records)), idOf(input, scopeOf(records)))
  const isOther = isOwnRecord && (stored === undefined || !hasSameId)
  if (isOther && stored !== undefined)
    deleteValue(
      engine,
      locator,
      declaredRules(field, records, () => [stored]),
      readerOf(field),
    )

  if (isOther && field.intent === undefined) {
    field.replace(map, key, input)
    adopt(engine, locator, field, records)
  } else if (startsRemoveWinsSet(field, stored, input)) {
    addMembers(map, key, input)
  } else if (isOwnRecord || needsReconciling(field, records) || (hasSameId && hasSets(field))) {
    reconcile(engine, locator, field, input, records)
  } else {
    // The old value may have records under keys that the schema does not know.
    if (records === 'maps' && holdsIds(stored)) map.delete(key)
    field.replace(map, key, input)
  }
}

/** Brings back the records whose ids are in the value that has just been created. */
export function adopt(engine: Engine, locator: Locator, field: Field, records: Records): void {
  const created: unknown = engine.raw.get(locator, Expected.Any)
  if (isRecord(field, created, records) || needsReconciling(field, records))
    engine.raw.adopt(locator, pack(rulesFor(field, created, records)), readerOf(field))
}
