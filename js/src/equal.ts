/** Whether two values of a document have the same content. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (Object.getPrototypeOf(a) !== Object.getPrototypeOf(b)) return false
  if (a instanceof Uint8Array && b instanceof Uint8Array) return a.length === b.length && a.every((byte, index) => byte === b[index])
  const entries = Object.entries(a)
  const others = b as Record<string, unknown>
  return entries.length === Object.keys(b).length && entries.every(([key, value]) => Object.hasOwn(b, key) && isEqual(value, others[key]))
}

/** A deep copy of a value of a document. */
export function copyOf<Content>(value: Content): Content {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return value.slice() as Content
  if (Array.isArray(value)) return value.map(copyOf) as Content
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, copyOf(field)])) as Content
}
