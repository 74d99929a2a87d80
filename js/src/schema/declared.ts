// The writes of a declared schema that can remove records or bring them back. Each needs an open transaction.

import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import { Expected } from '../generated/bindings.js'
import { deleteValue } from '../handles/deletion.js'
import { below } from '../handles/handle.js'
import type { MapHandle } from '../handles/nested.js'
import type { Locator } from '../locator.js'
import { pack } from '../packed.js'
import { reconcile, rulesFor } from './reconcile.js'
import { declaredRules, idOf, isRecord, needsReconciling, type Field } from './records.js'
import type { Records } from './schema.js'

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
  const stored = map.get(key)
  const isOwnRecord = isRecord(field, input, records)
  const isOther = isOwnRecord && (stored === undefined || !isEqual(idOf(stored), idOf(input)))
  if (isOther && stored !== undefined)
    deleteValue(
      engine,
      locator,
      declaredRules(field, records, () => [stored]),
    )
  if (isOther && field.intent === undefined) {
    field.replace(map, key, input)
    adopt(engine, locator, field, records)
  } else if (isOwnRecord || needsReconciling(field, records)) {
    reconcile(engine, locator, field, input, records)
  } else {
    field.replace(map, key, input)
  }
}

/** Brings back the records whose ids are in the value that has just been created. */
export function adopt(engine: Engine, locator: Locator, field: Field, records: Records): void {
  const created: unknown = engine.raw.get(locator, Expected.Any)
  if (isRecord(field, created, records) || needsReconciling(field, records))
    engine.raw.adopt(locator, pack(rulesFor(field, created, records)))
}
