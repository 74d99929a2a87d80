// Follows the JSON pointer of a container through the patches of the containers around it.

import type { Patch } from '../types.js'

export function isWithin(path: string, outer: string): boolean {
  return path.startsWith(outer) && (path.length === outer.length || path[outer.length] === '/')
}

/**
 * The pointer of the container at `address` after a splice of a list around it. It is undefined if the splice has removed or moved
 * that element, or if the address does not lead through an element there.
 */
export function afterSplice(
  pointer: string,
  address: string,
  splice: Extract<Patch, { type: 'splice' }>,
): string | undefined {
  // The pointer has two steps for a tree node, its row and `data`, where the address has one.
  const steps = address.replace(/\/~@/g, '//').split('/')
  const depth = splice.path.split('/').length
  if (steps[depth]?.startsWith('~#') !== true) return undefined
  const keys = pointer.split('/')
  const index = Number(keys[depth])
  if (index < splice.index) return pointer
  if (index < splice.index + splice.removed) return undefined
  keys[depth] = String(index - splice.removed + splice.inserted.length)
  return keys.join('/')
}
