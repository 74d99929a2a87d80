// Notes in a record which fields its old and its new variant have, so that `conflicts` can list the edits that the change hides.

import type { Engine } from '../engine.js'
import { Locator } from '../locator.js'
import { pack } from '../packed.js'
import type { Variants } from './schema.js'

/** A record that stays the same one while its variant changes. */
export interface VariantChange {
  /** Its JSON pointer within the written value. */
  pointer: string
  variants: Variants
  /** The stored value and the new one. */
  values: Record<string, unknown>[]
}

/** `top` is the JSON pointer of the written value. */
export function noteVariants(
  engine: Engine,
  top: string,
  { pointer, variants, values }: VariantChange,
): void {
  const { raw } = engine
  const record = new Locator(raw.addressAt(top + pointer))
  for (const value of values) {
    const name = value[variants.tag]
    if (typeof name !== 'string') continue
    // Of a variant that the schema does not know, only the stored fields can be noted.
    const known = variants.of(value)?.keys
    const fields = [...(known ?? Object.keys(value))].sort()
    raw.noteVariant(record, variants.tag, name, pack(fields), known !== undefined)
  }
}
