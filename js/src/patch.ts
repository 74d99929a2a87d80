// Applies patches to plain data, by the rules of Rust's `Value::apply_patch`.

import { checkString, isPlainObject, wrongType } from './check.js'
import { copyOf } from './equal.js'
import type { TreeRow } from './handles/structure.js'
import { setEntry } from './packed.js'
import type { Patch, Value } from './types.js'

function checkFit(fits: boolean, patch: Patch): asserts fits {
  if (!fits) throw new RangeError(`the patch does not fit the value at ${patch.path}`)
}

/**
 * Changes an object in place. If it starts as `doc.toJSON()` and gets every patch in order, it equals the document after each change.
 * As in a document, missing maps on the path are created, and a container that the patch leaves empty is removed from its map.
 */
export function applyPatch(content: Record<string, Value>, patch: Patch): void {
  if (!isPlainObject(content)) throw wrongType('content', 'a plain object', content)
  const keys = keysOf(checkString(patch.path, 'patch.path'))
  checkFit(keys.length > 0, patch)
  applyBelow(content, keys, patch)
}

export function keysOf(pointer: string): string[] {
  return pointer
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
}

/** Returns the new value, and whether a map keeps it. Nothing changes before the last check. */
function applyBelow(value: unknown, [key, ...rest]: string[], patch: Patch): [unknown, boolean] {
  if (key === undefined) return applyAt(value, patch)
  if (Array.isArray(value)) {
    const index = Number(key)
    checkFit(index in value, patch)
    value[index] = applyBelow(value[index], rest, patch)[0] ?? null
    return [value, true]
  }
  const map = value === undefined ? {} : value
  checkFit(isPlainObject(map), patch)
  const hadKey = Object.hasOwn(map, key)
  const [child, isKept] = applyBelow(hadKey ? map[key] : undefined, rest, patch)
  if (isKept) setEntry(map, key, child)
  else Reflect.deleteProperty(map, key)
  return [map, isKept || (hadKey ? Object.keys(map).length > 0 : value !== undefined)]
}

function applyAt(value: unknown, patch: Patch): [unknown, boolean] {
  switch (patch.type) {
    case 'put':
      return [copyOf(patch.value), patch.value !== undefined]
    case 'mark':
      return [value, value !== undefined]
    case 'insert':
    case 'delete': {
      const text = value ?? ''
      const [end, inserted] =
        patch.type === 'insert' ? [patch.index, patch.text] : [patch.index + patch.length, '']
      checkFit(typeof text === 'string' && end <= text.length, patch)
      const changed = text.slice(0, patch.index) + inserted + text.slice(end)
      return [changed, changed !== '']
    }
    default: {
      const array = value ?? []
      checkFit(Array.isArray(array), patch)
      const changed =
        patch.type === 'splice' ? spliced(array, patch) : withTreePatch(array as TreeRow[], patch)
      return [changed, changed.length > 0]
    }
  }
}

/** `splice` takes the new elements as arguments, and a long list of those would overflow the stack. */
function spliced(array: unknown[], patch: Extract<Patch, { type: 'splice' }>): unknown[] {
  checkFit(patch.index + patch.removed <= array.length, patch)
  return array.slice(0, patch.index).concat(copyOf(patch.inserted), array.slice(patch.index + patch.removed))
}

function withTreePatch(rows: TreeRow[], patch: Extract<Patch, { node: string }>): TreeRow[] {
  const [start, end] = patch.type === 'createNode' ? [0, 0] : subtree(rows, patch.node, patch)
  const others = rows.slice(0, start).concat(rows.slice(end))
  if (patch.type === 'removeNode') return others

  const moved =
    patch.type === 'createNode'
      ? [{ id: patch.node, depth: 0, data: copyOf(patch.data) as TreeRow['data'] }]
      : rows.slice(start, end)
  const [parent, last] = patch.parent === null ? [-1, others.length] : subtree(others, patch.parent, patch)
  const depth = (others[parent]?.depth ?? -1) + 1
  const siblings = others.flatMap((row, at) => (at > parent && at < last && row.depth === depth ? [at] : []))
  checkFit(patch.index <= siblings.length, patch)
  const [at, shift] = [siblings[patch.index] ?? last, depth - (moved[0]?.depth ?? 0)]
  return others.slice(0, at).concat(
    moved.map((row) => ({ ...row, depth: row.depth + shift })),
    others.slice(at),
  )
}

/** Where the rows of a node and its descendants start and end. */
function subtree(rows: TreeRow[], node: string, patch: Patch): [number, number] {
  const start = rows.findIndex((row) => row.id === node)
  const top = rows[start]
  checkFit(top !== undefined, patch)
  const end = rows.findIndex((row, at) => at > start && row.depth <= top.depth)
  return [start, end < 0 ? rows.length : end]
}
