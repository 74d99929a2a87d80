// Reads the id of a record by Rust's rule, which `crdt/doc/src/matching/ids.rs` defines.

import { isPlainObject } from './check.js'
import { idRule } from './generated/bindings.js'

/** Among which records an id has to tell one from the others. The field `key` counts only in a collection. */
export type IdScope = 'document' | 'collection'

/** The id fields of each scope, best first, and the values that are no ids. */
type IdRule = Record<IdScope, string[]> & { unassigned: unknown[] }

/** It is read once the module is loaded. */
let loadedRule: IdRule | undefined

function loadRule(): IdRule {
  return (loadedRule ??= idRule() as IdRule)
}

/** Whether a field of this name can be the id of a record in any scope. */
export function isIdField(name: string): boolean {
  return loadRule().collection.includes(name)
}

export function idOf(value: unknown, scope: IdScope): unknown {
  if (!isPlainObject(value)) return undefined
  const rule = loadRule()
  for (const field of rule[scope]) {
    const id = value[field]
    if (id !== undefined && !rule.unassigned.includes(id)) return id
  }
  return undefined
}

/** The scope for the elements of some versions of one list. It depends on whether `key` is unique in each. */
export function scopeOfLists(...versions: unknown[][]): IdScope {
  const hasUniqueKeys = (list: unknown[]) => {
    const keyed = list.filter((element) => idOf(element, 'document') === undefined)
    const keys = keyed.map((element) => idOf(element, 'collection')).filter((key) => key !== undefined)
    return new Set(keys).size === keys.length
  }
  return versions.every(hasUniqueKeys) ? 'collection' : 'document'
}

/** Whether a value is a map with an id, or has one inside. */
export function holdsIds(value: unknown): boolean {
  if (Array.isArray(value)) return value.some(holdsIds)
  if (!isPlainObject(value)) return false
  return idOf(value, 'document') !== undefined || Object.values(value).some(holdsIds)
}
