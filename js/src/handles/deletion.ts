// Deletes by the rules of a declared shape, which send records to the trash. Typed and untyped handles share this.

import { isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected } from '../generated/bindings.js'
import { holdsIds } from '../ids.js'
import type { Locator } from '../locator.js'
import { pack } from '../packed.js'
import type { Scalar, Shape } from '../types.js'
import { below, type Handle } from './handle.js'

/** The rules of a shape, each as its name and its pattern. */
export type Rules = string[][]

/** Tells Rust what a schema reads from a stored value, so that a dragged record keeps the rest. The result is packed. */
export interface SchemaReader {
  read(stored: unknown): Uint8Array
}

/** The rules for a handle that has none: in a declared document, every deleted map goes to the trash. */
export function defaultRules(engine: Engine): Rules | undefined {
  return engine.raw.isDeclared() ? [['declared']] : undefined
}

export function deleteValue(engine: Engine, value: Locator, rules: Rules, reader?: SchemaReader): void {
  engine.raw.deleteValue(value, pack(rules), reader)
  engine.updated('local')
}

/** Whether deleting a value by the default rules puts something into the trash. */
export function holdsMaps(value: unknown): boolean {
  if (Array.isArray(value)) return value.some(holdsMaps)
  return isPlainObject(value) && Object.keys(value).length > 0
}

function locate(handle: Handle<unknown>, key: string | undefined): Locator {
  return key === undefined ? handle.locator : below(handle, key)
}

/** A handle's own value, or that under one of its keys. It is read only if the document has a trash. */
function valueAtRisk(handle: Handle<unknown>, key: string | undefined): unknown {
  const { raw } = handle.engine
  return raw.isDeclared() ? raw.get(locate(handle, key), Expected.Any) : undefined
}

/**
 * Writes a plain value over a handle's value, or over that under a key, if the document is declared and the old value has maps.
 * Its records then go to the trash. Returns false if it has written nothing, because a plain write loses nothing.
 */
export function putOverMaps(handle: Handle<unknown>, key: string | undefined, value: Scalar): boolean {
  if (!holdsMaps(valueAtRisk(handle, key))) return false
  handle.engine.raw.reconcile(locate(handle, key), pack(value), pack([['declared']]))
  return true
}

/** The shape for an untyped write. One that could destroy the records of a declared document counts as declared. */
export function shapeOver(
  handle: Handle<unknown>,
  key: string | undefined,
  shape?: Shape,
): Shape | undefined {
  // `packShape` refuses anything but an object.
  const isOpen = shape === undefined || (isPlainObject(shape) && !shape.declared)
  return isOpen && holdsIds(valueAtRisk(handle, key)) ? { ...shape, declared: true } : shape
}
