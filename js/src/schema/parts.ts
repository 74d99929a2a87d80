// What the schemas of objects, records, lists and unions tell about their parts.

import { segment } from '../handles/handle.js'
import type { Field } from './records.js'
import type { Parts, Variants } from './schema.js'

/** How many lazy schemas one schema may lead to. Only a function that makes a new schema at each level gets this far. */
const MAX_LAZY_SCHEMAS = 1000

type Description = Omit<Parts, 'hasMovables'>

export class DescribedParts implements Parts {
  readonly areAlike: boolean
  readonly keys: readonly string[]
  readonly at: Parts['at']
  readonly names: Parts['names']
  readonly fields: readonly Field[]
  readonly variants: Variants | undefined
  #hasMovables: boolean | undefined

  constructor({ areAlike, keys, at, names, fields, variants }: Description) {
    this.areAlike = areAlike
    this.keys = keys
    this.at = at
    this.names = names
    this.fields = fields
    this.variants = variants
  }

  /** It is found at the first use, because a lazy part may name a schema that does not exist before. */
  get hasMovables(): boolean {
    return (this.#hasMovables ??= reachableFrom(this.fields).some((field) => field.isMovable))
  }
}

/** These fields and all below them. */
export function reachableFrom(fields: readonly Field[]): Field[] {
  const reached = new Set(fields)
  let lazyCount = 0
  for (const field of reached) {
    if (field.isLazy) lazyCount++
    if (lazyCount > MAX_LAZY_SCHEMAS)
      throw new RangeError('the schema has no end; let lazy return a constant instead of a new schema')
    for (const part of field.parts?.fields ?? []) reached.add(part)
  }
  return [...reached]
}

/** The parts that a field has if it holds this value. A variant that the schema does not know has none. */
export function partsOf({ parts }: Field, value: unknown): Parts | undefined {
  return parts?.variants === undefined ? parts : parts.variants.of(value)
}

/** Where a part is within a value: its JSON pointer, and the pattern that selects it in a shape. */
export interface Position {
  readonly pointer: string
  readonly pattern: string
  /** Whether it is in a record that the write adds, which may be one that comes back from the trash. */
  readonly isInNewRecord?: boolean | undefined
}

export const TOP: Position = { pointer: '', pattern: '' }

export function below({ pointer, pattern, isInNewRecord }: Position, parts: Parts, key: string): Position {
  return {
    pointer: pointer + segment(key),
    pattern: pattern + (parts.areAlike ? '/*' : segment(key)),
    isInNewRecord,
  }
}
