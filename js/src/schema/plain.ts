// The schemas of values that are written as a whole. One that is missing, or has another type, reads as its default.

import { checkArray, checkScalar, checkString, isBytes, wrongType } from '../check.js'
import { copyOf } from '../equal.js'
import type { Scalar } from '../types.js'
import { decodeDate, encodeDate } from './dates.js'
import { ValueHandle } from './handles.js'
import { checkSchema, Schema, type PlainSchema } from './schema.js'

interface PlainType<Type> {
  /** The type in the words of an error message. */
  expected: string
  is: (value: unknown) => boolean
  /** Converts a stored value, where a document keeps the type in another form. */
  convert?: (stored: unknown) => unknown
  fallback: Type
}

function plain<Type extends Scalar>({
  expected,
  is,
  convert = (stored) => stored,
  fallback,
}: PlainType<Type>): PlainSchema<Type> {
  const check = (input: unknown, name: string): Type => {
    if (!is(input)) throw wrongType(name, expected, input)
    return checkScalar(input, name) as Type
  }
  const empty = check(fallback, 'the default')
  const schema: PlainSchema<Type> = new Schema('plain', {
    depth: 0,
    accepts: (stored) => is(convert(stored)),
    read: (stored) => {
      const value = convert(stored)
      return is(value) ? (value as Type) : copyOf(empty)
    },
    check,
    open: (engine, address) => new ValueHandle(engine, address, schema),
    addRules: () => undefined,
    pack: (input, out) => {
      out.value(input)
      return true
    },
    replace: (map, key, input) => {
      map.put(key, input)
    },
  })
  return schema
}

/** A string that is replaced as a whole. For one that people edit together, use `text`. */
export function string(fallback = ''): PlainSchema<string> {
  return plain({ expected: 'a string', is: (value) => typeof value === 'string', fallback })
}

/** A number. An integer beyond 2^53 that another language has written is rounded. */
export function number(fallback = 0): PlainSchema<number> {
  const convert = (stored: unknown): unknown => (typeof stored === 'bigint' ? Number(stored) : stored)
  return plain({ expected: 'a number', is: (value) => typeof value === 'number', convert, fallback })
}

/** An integer of 64 bits with a sign. */
export function bigint(fallback = 0n): PlainSchema<bigint> {
  const convert = (stored: unknown): unknown =>
    Number.isSafeInteger(stored) ? BigInt(stored as number) : stored
  return plain({ expected: 'a bigint', is: (value) => typeof value === 'bigint', convert, fallback })
}

export function boolean(fallback = false): PlainSchema<boolean> {
  return plain({ expected: 'a boolean', is: (value) => typeof value === 'boolean', fallback })
}

export function bytes(): PlainSchema<Uint8Array> {
  return plain<Uint8Array>({ expected: 'a Uint8Array', is: isBytes, fallback: new Uint8Array() })
}

/** A point in time. A document stores it as a string such as `2030-01-31T12:00:00.000Z`. */
export function date(fallback = new Date(0)): PlainSchema<Date> {
  const empty = encodeDate(fallback, 'the default')
  // Checked input is a string, and is written as one.
  const asString = string().behaviour as unknown as PlainSchema<Date>['behaviour']
  const schema: PlainSchema<Date> = new Schema('plain', {
    ...asString,
    hasManyForms: true,
    accepts: (stored) => decodeDate(stored) !== undefined,
    read: (stored) => decodeDate(stored) ?? new Date(empty),
    check: (input, name) => encodeDate(input, name) as unknown as Date,
    open: (engine, address) => new ValueHandle(engine, address, schema),
  })
  return schema
}

/** One of these strings. The first is the default. */
export function oneOf<const Name extends string>(names: readonly [Name, ...Name[]]): PlainSchema<Name> {
  const all: unknown[] = Array.from(checkArray(names, 'names'), (name) => checkString(name, 'a name'))
  if (all.length === 0) throw new RangeError('names must not be empty')
  return plain({
    expected: `one of ${JSON.stringify(all)}`,
    is: (value) => all.includes(value),
    fallback: names[0],
  })
}

/** A plain value or null, which is the default. */
export function nullable<Type extends Scalar | Date>(inner: PlainSchema<Type>): PlainSchema<Type | null> {
  const { behaviour } = checkSchema(
    inner,
    'inner',
    'the schema of a plain value; for an object, use optional',
    ['plain'],
  )
  const schema: PlainSchema<Type | null> = new Schema('plain', {
    ...(behaviour as PlainSchema<Type | null>['behaviour']),
    accepts: (stored) => stored === null || behaviour.accepts(stored),
    read: (stored) => (behaviour.accepts(stored) ? (behaviour.read(stored) as Type) : null),
    check: (input, name) => (input === null ? null : (behaviour.check(input, name) as Type)),
    open: (engine, address) => new ValueHandle(engine, address, schema),
  })
  return schema
}
