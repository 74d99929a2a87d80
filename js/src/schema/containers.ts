// The steps that the schemas of several containers share when they write one.

import type { Expected } from '../generated/bindings.js'
import { segment, type Handle } from '../handles/handle.js'
import type { MapHandle } from '../handles/nested.js'
import { pack, Packer, Tag } from '../packed.js'
import type { Value } from '../types.js'
import { reconcile } from './reconcile.js'
import type { Behaviour } from './schema.js'

export function packTyped<Init>(behaviour: Behaviour<unknown, Init, unknown>, input: Init): Uint8Array {
  return Packer.build((out) => {
    behaviour.pack(input, out)
  })
}

export function packLayout(behaviour: Behaviour<unknown, unknown, unknown>, out: Packer): void {
  if (behaviour.packLayout === undefined) out.byte(Tag.Undefined)
  else behaviour.packLayout(out)
}

/** The content of a map or a list, as its schema reads it. */
export function readTyped(
  { engine, address }: Handle<unknown>,
  expected: Expected,
  behaviour: Behaviour<unknown, unknown, unknown>,
): unknown {
  const layout = Packer.build((out) => {
    packLayout(behaviour, out)
  })
  return engine.raw.getTyped(address, expected, layout, behaviour)
}

/** The `replace` of a container that shows as an object or an array. */
export function replaceCollection<Init>(
  this: Behaviour<unknown, Init, unknown>,
  { engine, address }: MapHandle,
  key: string,
  input: Init,
): void {
  // An empty value deletes only the entries that are here, and keeps those that others add.
  if (this.isEmpty(input))
    engine.raw.mapPutValue(address, segment(key), pack(input as Value), packRules(this, input))
  else engine.raw.putTyped(address + segment(key), packTyped(this, input))
  engine.updated('local')
}

/** The `fill` of a text or a list. What others start there is kept too, and equal content counts once. */
export function fillSequence<Init>(
  this: Behaviour<unknown, Init, unknown>,
  map: MapHandle,
  key: string,
  input: Init,
): void {
  // That is how Rust starts an optional value, which it recognizes by the null.
  if (!this.isEmpty(input)) map.put(key, null)
  reconcile(map.engine, map.address + segment(key), this, input)
}

/** The rules of the shape that gives checked input the types of its schema, each as its name and its pattern. */
export function packRules<Init>(behaviour: Behaviour<unknown, Init, unknown>, input: Init): Uint8Array {
  const rules = new Map<string, string>()
  behaviour.addRules(input, '', rules)
  return pack(Array.from(rules, ([pattern, rule]) => [rule, pattern]))
}

/** The error for initial content in a container that a shape cannot name. */
export function noInitialContent(pattern: string, type: string): TypeError {
  return new TypeError(`${pattern} is ${type}, which cannot have initial content`)
}
