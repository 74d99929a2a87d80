// The steps that the schemas of several containers share when they write one.

import { checkArray } from '../check.js'
import type { Expected } from '../generated/bindings.js'
import { below, segment, type Handle } from '../handles/handle.js'
import type { MapHandle } from '../handles/nested.js'
import { pack, Packer, Tag } from '../packed.js'
import type { Value } from '../types.js'
import { reconcile } from './reconcile.js'
import { declaredRules } from './records.js'
import type { Behaviour } from './schema.js'
import { rulesOfValue } from './varying.js'

export function checkElements<Init>(
  element: Behaviour<unknown, Init, unknown>,
  input: unknown,
  name: string,
  hasStoredKeys?: boolean,
): Init[] {
  const checked: Init[] = []
  for (const value of checkArray(input, name))
    checked.push(element.check(value, `${name}[${String(checked.length)}]`, hasStoredKeys))
  return checked
}

/** Checks and packs input in one pass, and returns whether it has content. Input without a name has been checked before. */
export function packPart(
  behaviour: Behaviour<unknown, unknown, unknown>,
  input: unknown,
  out: Packer,
  name?: string,
): boolean {
  if (name === undefined || behaviour.parts !== undefined) return behaviour.pack(input, out, name)
  return behaviour.pack(behaviour.check(input, name), out)
}

/** Like `packPart`, for a whole value. */
export function packTyped(
  behaviour: Behaviour<unknown, unknown, unknown>,
  input: unknown,
  name?: string,
): { bytes: Uint8Array; hasContent: boolean } {
  let hasContent = false
  const bytes = Packer.build((out) => {
    hasContent = packPart(behaviour, input, out, name)
  })
  return { bytes, hasContent }
}

/** Writes a packed container that has content in place of the value under a key. */
export function putPacked(map: MapHandle, key: string, bytes: Uint8Array): void {
  map.engine.raw.putTyped(map.locator, key, bytes)
  map.engine.updated('local', false)
}

export function packLayout(behaviour: Behaviour<unknown, unknown, unknown>, out: Packer): void {
  if (behaviour.packLayout === undefined) out.byte(Tag.Undefined)
  else behaviour.packLayout(out)
}

/** The content of a map or a list, as its schema reads it. */
export function readTyped(
  { engine, locator }: Handle<unknown>,
  expected: Expected,
  behaviour: Behaviour<unknown, unknown, unknown>,
): unknown {
  const layout = Packer.build((out) => {
    packLayout(behaviour, out)
  })
  return engine.raw.getTyped(locator, expected, layout, behaviour)
}

/** The `replace` of a container that shows as an object or an array. */
export function replaceCollection<Init>(
  this: Behaviour<unknown, Init, unknown>,
  map: MapHandle,
  key: string,
  input: Init,
): void {
  const { bytes, hasContent } = packTyped(this, input)
  if (hasContent) {
    putPacked(map, key, bytes)
    return
  }
  // An empty value deletes only the entries that are here, and keeps those that others add.
  const { engine, locator } = map
  engine.raw.mapPutValue(locator, segment(key), pack(input as Value), packRules(this, input))
  engine.updated('local')
}

/** The `fill` of a text or a list. What others start there is kept too, and equal content counts once unless the document is declared. */
export function fillSequence<Init extends string | readonly unknown[]>(
  this: Behaviour<unknown, Init, unknown>,
  map: MapHandle,
  key: string,
  input: Init,
): void {
  // That is how Rust starts an optional value, which it recognizes by the null.
  if (input.length > 0 && !map.engine.raw.isDeclared()) map.put(key, null)
  reconcile(map.engine, below(map, key), this, input)
}

/** The rules of the shape that gives checked input the types of its schema, each as its name and its pattern. */
export function packRules<Init>(behaviour: Behaviour<unknown, Init, unknown>, input: Init): Uint8Array {
  const rules = new Map<string, string>()
  behaviour.addRules(input, '', rules)
  const { records } = behaviour
  const types = behaviour.varies
    ? rulesOfValue(behaviour, input, records !== undefined)
    : Array.from(rules, ([pattern, rule]) => [rule, pattern])
  return pack(records === undefined ? types : [...types, ...declaredRules(behaviour, records, () => [input])])
}

/** The error for initial content in a container that a shape cannot name. */
export function noInitialContent(pattern: string, type: string): TypeError {
  return new TypeError(`${pattern} is ${type}, which cannot have initial content`)
}
