// Turns a row into JSON and back, so that it is the same whether it was computed here, read from the store or sent by another tab.
//
// A value that JSON lacks becomes `{ $: type, value }`. So does an object that has the key `$` itself.

import { fromBase64, toBase64 } from '../base64.js'
import { isPlainObject, MAX_DEPTH, wrongType } from '../check.js'
import { setEntry } from '../packed.js'

const SUPPORTED = 'JSON, a bigint, a Date, a Set, a Map, a Uint8Array or an object with toJSON'
const KEPT_CLASSES = new Set<string | undefined>(['Array', 'Date', 'Map', 'Set', 'Uint8Array'])

function tagged(type: string, value?: unknown): unknown {
  return { $: type, value }
}

/** The name of a built-in class, also for an object of another frame. An instance of a subclass has none. */
function builtInClassOf(value: unknown): string | undefined {
  const name = (value as { constructor?: { name?: string } }).constructor?.name ?? ''
  return Object.prototype.toString.call(value) === `[object ${name}]` ? name : undefined
}

function needsToJSON(value: unknown): value is { toJSON(key: string): unknown } {
  if (Object(value) !== value) return false
  if (typeof (value as { toJSON?: unknown }).toJSON !== 'function') return false
  return !KEPT_CLASSES.has(builtInClassOf(value))
}

/**
 * Throws for a value that would not come back as it is, unless its `toJSON` says what stands for it. Like a document, it leaves
 * out the properties that are undefined.
 */
export function encodeRow(original: unknown, name = 'row', key = '', depth = 0): unknown {
  const isConverted = needsToJSON(original)
  const value = isConverted ? original.toJSON(key) : original
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (value === undefined) return tagged('undefined')
  if (typeof value === 'bigint') return tagged('bigint', String(value))
  if (Object.is(value, -0)) return tagged('number', '-0')
  if (typeof value === 'number') return Number.isFinite(value) ? value : tagged('number', String(value))
  if (depth > MAX_DEPTH)
    throw new RangeError(`the row contains itself, or nests more than ${String(MAX_DEPTH)} levels`)

  const type = builtInClassOf(value)
  if (type === 'Date') return tagged(type, String((value as Date).getTime()))
  if (type === 'Uint8Array') return tagged(type, toBase64(value as Uint8Array))
  if (type === 'Set' || type === 'Map') return tagged(type, encodeElements(value, name, depth))
  if (type === 'Array') return encodeElements(value, name, depth)
  if (!isConverted && isPlainObject(value)) return encodeFields(Object.entries(value), name, depth)
  if (!isConverted || typeof value !== 'object') throw wrongType(name, SUPPORTED, value)

  // As in JSON, the result of `toJSON` may be of any class, and loses its methods, which may include `toJSON` itself.
  if (Array.isArray(value)) return encodeElements(value, name, depth)
  const entries = Object.entries(value).filter(([, field]) => typeof field !== 'function')
  return encodeFields(entries, name, depth)
}

function encodeElements(elements: unknown, name: string, depth: number): unknown[] {
  return Array.from(elements as Iterable<unknown>, (element, index) =>
    encodeRow(element, `${name}[${String(index)}]`, String(index), depth + 1),
  )
}

function encodeFields(entries: [string, unknown][], name: string, depth: number): unknown {
  const fields = {}
  for (const [key, field] of entries) {
    if (field !== undefined) setEntry(fields, key, encodeRow(field, `${name}.${key}`, key, depth + 1))
  }
  return '$' in fields ? tagged('Object', fields) : fields
}

/** The objects and arrays of the result are frozen, because all queries share them. */
export function decodeRow(encoded: unknown): unknown {
  if (typeof encoded !== 'object' || encoded === null) return encoded
  if (Array.isArray(encoded)) return Object.freeze(encoded.map(decodeRow))
  const { $: type, value } = encoded as { $?: string; value: unknown }
  switch (type) {
    case undefined:
      return decodeFields(encoded)
    case 'Object':
      return decodeFields(value as object)
    case 'undefined':
      return undefined
    case 'bigint':
      return BigInt(value as string)
    case 'number':
      return Number(value)
    case 'Date':
      return new Date(Number(value))
    case 'Uint8Array':
      return fromBase64(value as string)
    case 'Set':
      return new Set(decodeRow(value) as unknown[])
    case 'Map':
      return new Map(decodeRow(value) as [unknown, unknown][])
    default:
      throw new TypeError(`a stored row has the unknown type ${type}`)
  }
}

function decodeFields(encoded: object): unknown {
  const fields = {}
  for (const [key, field] of Object.entries(encoded)) setEntry(fields, key, decodeRow(field))
  return Object.freeze(fields)
}
