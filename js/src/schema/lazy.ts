// The schema that stands for one which is defined later, so that a schema can contain itself.

import { checkFunction, MAX_DEPTH } from '../check.js'
import type { Field } from './records.js'
import { checkSchema, Schema, type MapSchema } from './schema.js'

/** How many lazy schemas are around the input that is being checked. */
let nesting = 0

/**
 * Stands for an object, record or union that is defined later, such as the one that contains it: `list(lazy(() => Item))`. The
 * function is called once, at the first use. A list, record, tree, union or `optional` must lie between a schema and itself.
 */
export function lazy<Inner extends MapSchema>(getSchema: () => Inner): Inner {
  checkFunction(getSchema, 'getSchema')
  let resolved: Field | undefined
  const inner = (): Field => (resolved ??= resolve(getSchema))
  let isReadingEmpty = false

  const readEmpty = (): unknown => {
    if (isReadingEmpty)
      throw new TypeError('an object cannot always contain itself; wrap the lazy schema in optional or list')
    isReadingEmpty = true
    try {
      return inner().read(undefined)
    } finally {
      isReadingEmpty = false
    }
  }

  const check = (input: unknown, name: string, hasStoredKeys?: boolean): unknown => {
    if (nesting >= MAX_DEPTH)
      throw new RangeError(`the value contains itself, or nests more than ${String(MAX_DEPTH)} levels`)
    nesting++
    try {
      return inner().check(input, name, hasStoredKeys)
    } finally {
      nesting--
    }
  }

  return new Schema('map', {
    depth: 0,
    varies: true,
    isLazy: true,
    get isMovable() {
      return inner().isMovable
    },
    get intent() {
      return inner().intent
    },
    get records() {
      return inner().records
    },
    get parts() {
      return inner().parts
    },
    accepts: (stored) => inner().accepts(stored),
    read: (stored, readPart) => (stored === undefined ? readEmpty() : inner().read(stored, readPart)),
    check,
    open: (engine, address, declaration) => inner().open(engine, address, declaration),
    addRules: (input, pattern, rules) => {
      inner().addRules(input, pattern, rules)
    },
    pack: (input, out, name) => inner().pack(name === undefined ? input : check(input, name), out),
    replace: (map, key, input) => {
      inner().replace(map, key, input)
    },
    fill: (map, key, input) => {
      inner().fill?.(map, key, input)
    },
  }) as Inner
}

function resolve(getSchema: () => unknown): Field {
  const expected = 'an object, record or union schema; for a list, write list(lazy(() => Element))'
  return checkSchema(getSchema(), 'the result of a lazy schema', expected, ['map']).behaviour
}
