// Remembers the keys of large stored maps, because listing them takes half as long as copying the map.

import { buildMap, LARGE_MAP } from '../packed.js'

const known = new WeakMap<object, readonly string[]>()

/** The keys of a map that will not gain or lose any. */
export function storedKeys(map: object): readonly string[] {
  let keys = known.get(map)
  if (keys === undefined && (keys = Object.keys(map)).length >= LARGE_MAP) known.set(map, keys)
  return keys
}

/** Records that a copy has the keys of its original for good. */
export function inheritKeys(copy: object, original: object): void {
  const keys = known.get(original)
  if (keys !== undefined) known.set(copy, keys)
}

/** Must be called before a map is edited again. */
export function forgetKeys(map: object): void {
  known.delete(map)
}

export function isLarge(map: object): boolean {
  return storedKeys(map).length >= LARGE_MAP
}

/** For a large object, this is several times as fast as a spread. */
export function copyOfMap<Entry>(map: Record<string, Entry>): Record<string, Entry> {
  const keys = storedKeys(map)
  return buildMap(keys.length, (copy, set) => {
    for (const key of keys) set(copy, key, map[key])
  }) as Record<string, Entry>
}
