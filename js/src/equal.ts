import { isBytes } from './check.js'

/** Whether two values of a document, a schema or a row have the same content. The order of sets and maps counts. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (isBytes(a) && isBytes(b)) return a.length === b.length && a.every((byte, index) => byte === b[index])
  if (Object.getPrototypeOf(a) !== Object.getPrototypeOf(b)) return false
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((element, index) => isEqual(element, b[index]))
  if (a instanceof Date && b instanceof Date) return Object.is(a.getTime(), b.getTime())
  if (a instanceof Set || a instanceof Map) return isEqual([...a], [...(b as Iterable<unknown>)])
  const [keys, ours, theirs] = [Object.keys(a), a as Record<string, unknown>, b as Record<string, unknown>]
  return (
    keys.every((key) => Object.hasOwn(b, key) && isEqual(ours[key], theirs[key])) &&
    keys.length === Object.keys(b).length
  )
}

/** A deep copy of a value of a document or a schema. */
export function copyOf<Content>(value: Content): Content {
  if (typeof value !== 'object' || value === null) return value
  if (isBytes(value)) return new Uint8Array(value) as Content
  if (value instanceof Date) return new Date(value) as Content
  if (Array.isArray(value)) return value.map(copyOf) as Content
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, copyOf(field)])) as Content
}
