// Checks the types of arguments before they reach WebAssembly, which would convert a wrong one silently.

import { pack, setEntry } from './packed.js'
import type { Scalar, Shape, Value } from './types.js'

export const MAX_INDEX = 0x7fff_ffff
export const MAX_DEPTH = 64

function describe(value: unknown): string {
  if (Array.isArray(value)) return 'an array'
  if (isPlainObject(value)) return 'an object'
  if (typeof value === 'object' && value !== null)
    return `an instance of ${(value as { constructor?: { name: string } }).constructor?.name ?? 'a class'}`
  return typeof value === 'number' || value === null || value === undefined
    ? String(value)
    : `a ${typeof value}`
}

export function invalidArgument(message: string): TypeError {
  return Object.assign(new TypeError(message), { code: 'invalid-argument' })
}

export function wrongType(name: string, expected: string, value: unknown): TypeError {
  return invalidArgument(`${name} must be ${expected}, not ${describe(value)}`)
}

export function checkString(value: unknown, name: string): string {
  if (typeof value !== 'string') throw wrongType(name, 'a string', value)
  return value
}

export function checkFunction(value: unknown, name: string): void {
  if (typeof value !== 'function') throw wrongType(name, 'a function', value)
}

export function checkBoolean(value: unknown, name: string): boolean {
  if (typeof value !== 'boolean') throw wrongType(name, 'a boolean', value)
  return value
}

export function checkArray(value: unknown, name: string): unknown[] {
  if (!Array.isArray(value)) throw wrongType(name, 'an array', value)
  return value
}

/** An option with a wrong name would otherwise be ignored. */
export function checkOptions<Options extends object>(
  options: Options,
  names: readonly (keyof Options & string)[],
): Options {
  const expected = () => `{ ${names.join(', ')} }`
  if (!isPlainObject(options)) throw wrongType('options', `an object such as ${expected()}`, options)
  const unknown = Object.keys(options).find((name) => !(names as readonly string[]).includes(name))
  if (unknown !== undefined)
    throw invalidArgument(`there is no option ${JSON.stringify(unknown)}; the options are ${expected()}`)
  return options
}

export function checkPresence<Given>(presence: Given): Given {
  if (presence !== undefined && typeof (presence as { peers?: unknown } | null)?.peers !== 'function') {
    throw wrongType('presence', 'the presence of an open document, such as doc.presence', presence)
  }
  return presence
}

/** Unlike `instanceof`, this accepts the arrays of another frame, and refuses proxies. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Partial<Uint8Array>)[Symbol.toStringTag] === 'Uint8Array'
}

/** Unlike `instanceof`, this accepts the objects of another frame, and those of Node in a test that has the globals of a DOM. */
export function isBuiltIn(value: unknown, className: string): boolean {
  return Object.prototype.toString.call(value) === `[object ${className}]`
}

export function checkBytes(value: unknown, name: string): Uint8Array {
  if (isBytes(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  if (isBuiltIn(value, 'ArrayBuffer')) return new Uint8Array(value as ArrayBuffer)
  throw wrongType(name, 'a Uint8Array', value)
}

/** Checks an integer that a number holds exactly. */
export function checkInteger(value: unknown, name: string): number {
  if (typeof value !== 'number' || !Number.isInteger(value)) throw wrongType(name, 'an integer', value)
  if (!Number.isSafeInteger(value)) throw new RangeError(`${name} is out of range: ${String(value)}`)
  // A negative zero would be stored as a float.
  return value === 0 ? 0 : value
}

export function checkIndex(value: unknown, name: string): number {
  if (typeof value !== 'number' || !Number.isInteger(value)) throw wrongType(name, 'an integer', value)
  if (value < 0 || value > MAX_INDEX) throw new RangeError(`${name} is out of range: ${String(value)}`)
  return value
}

export function checkRange(from: number, to: number): void {
  if (checkIndex(from, 'from') > checkIndex(to, 'to')) {
    throw new RangeError(`the range from ${String(from)} to ${String(to)} ends before it starts`)
  }
}

export function isScalar(value: unknown): value is Scalar {
  const type = typeof value
  return (
    type === 'string' ||
    type === 'number' ||
    type === 'boolean' ||
    type === 'bigint' ||
    value === null ||
    isBytes(value)
  )
}

/** Bytes are copied, because an error while WebAssembly reads them, as from a detached buffer, would leave the document locked. */
export function checkScalar(value: unknown, name: string): Scalar {
  if (!isScalar(value)) throw wrongType(name, 'null, a boolean, a number, a string or a Uint8Array', value)
  if (typeof value === 'bigint' && BigInt.asIntN(64, value) !== value)
    throw new RangeError(`${name} must fit into 64 bits`)
  return typeof value === 'object' && value !== null ? new Uint8Array(value) : value
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value) as object | null
  // The prototype of an object from another frame is not this frame's Object.prototype.
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Returns a copy of the value, so that no getter or proxy runs while it is packed. */
export function checkValue(value: unknown, name: string, depth = 0): Value {
  if (isScalar(value)) return checkScalar(value, name)
  if (depth > MAX_DEPTH)
    throw new RangeError(`the value contains itself, or nests more than ${String(MAX_DEPTH)} levels`)
  if (Array.isArray(value)) {
    // `Array.from` would take longer than the rest of a small insertion.
    const elements: Value[] = []
    for (const element of value as unknown[]) {
      const index = elements.length
      elements.push(
        isAlwaysValid(element) ? element : checkValue(element, `${name}[${String(index)}]`, depth + 1),
      )
    }
    return elements
  }
  if (!isPlainObject(value)) throw wrongType(name, 'JSON, a bigint or a Uint8Array', value)
  const copy = {}
  for (const key of Object.keys(value)) {
    const field = value[key]
    if (field !== undefined)
      setEntry(copy, key, isAlwaysValid(field) ? field : checkValue(field, `${name}.${key}`, depth + 1))
  }
  return copy
}

/** Such a value needs no name for an error. */
function isAlwaysValid(value: unknown): value is string | number | boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
}

export function packValue(value: unknown, name: string): Uint8Array {
  return pack(checkValue(value, name))
}

export function packObject(value: unknown, name: string): Uint8Array {
  return pack(checkObject(value, name))
}

function checkObject(value: unknown, name: string): Record<string, Value> {
  if (!isPlainObject(value)) throw wrongType(name, 'a plain object', value)
  return checkValue(value, name) as Record<string, Value>
}

const NO_RULES = pack([])

/** Packs the rules of a shape, each as its name, its pattern and perhaps a field. */
export function packShape(shape: Shape | undefined): Uint8Array {
  if (shape === undefined) return NO_RULES
  if (!isPlainObject(shape))
    throw new TypeError(
      'the argument after a value must be its shape; to write several values, make a call for each',
    )
  const rules = Object.entries(checkObject(shape, 'shape')).flatMap(([rule, patterns]) => {
    const name = `shape.${rule}`
    if (rule === 'declared') return checkBoolean(patterns, name) ? [[rule]] : []
    if (rule === 'key' || rule === 'tag') {
      return Object.entries(checkObject(patterns, name)).map(([pattern, field]) => [
        rule,
        pattern,
        checkString(field, name),
      ])
    }
    if (!Array.isArray(patterns)) throw wrongType(name, 'an array of patterns', patterns)
    return patterns.map((pattern) => [rule, checkString(pattern, `a pattern of ${name}`)])
  })
  return pack(rules)
}
