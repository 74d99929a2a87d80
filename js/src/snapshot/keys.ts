// Remembers the keys of large stored maps, because listing them takes half as long as copying the map.

import { setEntry } from '../packed.js'

const LARGE = 100

const known = new WeakMap<object, readonly string[]>()

/** The keys of a map that will not gain or lose any. */
export function storedKeys(map: object): readonly string[] {
  let keys = known.get(map)
  if (keys === undefined && (keys = Object.keys(map)).length >= LARGE) known.set(map, keys)
  return keys
}

/** Records that a copy has the keys of its original for good. */
export function inheritKeys(copy: object, original: object): void {
  const keys = known.get(original)
  if (keys !== undefined) known.set(copy, keys)
}

export function isLarge(map: object): boolean {
  return storedKeys(map).length >= LARGE
}

/** This loop takes half as long as a spread for a large object. */
export function copyOfMap<Entry>(map: Record<string, Entry>): Record<string, Entry> {
  const copy = {}
  for (const key of storedKeys(map)) setEntry(copy, key, map[key])
  return copy
}
