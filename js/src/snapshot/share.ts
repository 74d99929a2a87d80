// Gives a new value the unchanged parts of the one before it.

import { isBytes, isPlainObject } from '../check.js'
import { isEqual } from '../equal.js'
import { setEntry } from '../packed.js'

/**
 * Returns `old` if `next` has the same content, and otherwise `next` with the equal parts of `old`. It may replace parts of
 * `next` by equal ones. New keys are put into the order in which a document lists them.
 */
export function share(old: unknown, next: unknown): unknown {
  if (Object.is(old, next)) return old
  if (Array.isArray(next)) return shareElements(Array.isArray(old) ? old : undefined, next)
  if (isPlainObject(next)) return shareEntries(isPlainObject(old) ? old : undefined, next)
  return isEqual(old, next) ? old : next
}

function shareEntries(old: Record<string, unknown> | undefined, next: Record<string, unknown>): unknown {
  const [keys, oldKeys] = [Object.keys(next), Object.keys(old ?? {})]
  let [hasOtherKeys, hasChanged] = [keys.length !== oldKeys.length, false]
  for (const [index, key] of keys.entries()) {
    const isInPlace = key === oldKeys[index]
    const before = old !== undefined && (isInPlace || Object.hasOwn(old, key)) ? old[key] : undefined
    hasOtherKeys ||= !isInPlace
    if (Object.is(before, next[key])) continue
    next[key] = share(before, next[key])
    hasChanged ||= !Object.is(before, next[key])
  }
  if (!hasChanged && old !== undefined && keys.length === oldKeys.length) return old
  if (!hasOtherKeys) return next
  const sorted = {}
  for (const key of keys.sort(byCodePoints)) setEntry(sorted, key, next[key])
  return sorted
}

/** Unlike `<`, this puts the surrogates after all other code units, as the order of UTF-8 does. */
function byCodePoints(a: string, b: string): number {
  let at = 0
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at++
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1)
}

function shareElements(old: unknown[] | undefined, next: unknown[]): unknown {
  const before = old ?? []
  let [start, oldEnd, end] = [0, before.length, next.length]
  while (start < end && Object.is(before[start], next[start])) start++
  for (; start < Math.min(oldEnd, end) && Object.is(before[oldEnd - 1], next[end - 1]); oldEnd--) end--

  // Between those ends, elements may have moved. Each new one is compared with the one that it most likely continues.
  const [had, has] = [new Set(before.slice(start, oldEnd)), new Set(next.slice(start, end))]
  const gone = new Map<string, unknown>()
  for (const element of had)
    if (isContainer(element) && !has.has(element)) gone.set(fingerprint(element), element)
  for (let index = start; index < end; index++) {
    const element = next[index]
    if (!isContainer(element) || had.has(element)) continue
    next[index] = share(
      (gone.size > 0 ? gone.get(fingerprint(element)) : undefined) ?? before[index],
      element,
    )
  }
  return old?.length === next.length && old.every((element, index) => Object.is(element, next[index]))
    ? old
    : next
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** The field `id`, by which `reconcile` also matches elements, or else the content. */
function fingerprint(element: object): string {
  const { id } = element as { id?: unknown }
  if (typeof id === 'string' || typeof id === 'number') return `#${String(id)}`
  return JSON.stringify(element, (_, value: unknown) =>
    typeof value === 'bigint' || isBytes(value) ? String(value) : value,
  )
}
