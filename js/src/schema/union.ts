// The schema of a tagged union. It is stored like a Rust enum with `#[serde(tag = "..")]`: as one map with the tag and the fields.

import { checkString, checkValue, isPlainObject, isScalar, wrongType } from '../check.js'
import { copyOf } from '../equal.js'
import { Tag as PackedTag, type Packer } from '../packed.js'
import { readAnew, type Reader } from '../snapshot/snapshot.js'
import type { Value } from '../types.js'
import { replaceCollection } from './containers.js'
import { beginMap, object } from './nested.js'
import { DescribedParts } from './parts.js'
import { oneOf } from './plain.js'
import type { Field } from './records.js'
import { checkSchema, Schema, type Parts } from './schema.js'
import { UnionHandle, type UnionContent, type UnionInit, type VariantSchemas } from './union-handle.js'

/** The field in which an unknown variant carries its stored object. */
const UNKNOWN = 'unknown'

export type UnionSchema<Tag extends string, Of extends VariantSchemas> = Schema<
  UnionContent<Tag, Of>,
  UnionInit<Tag, Of>,
  UnionHandle<Tag, Of>,
  'map'
>

/**
 * One of several objects, whose name is in the field `tag`. Edits inside a variant merge, and another variant replaces the value.
 * A missing or unknown variant reads as `{ [tag]: null, unknown }`, which can be written back.
 */
export function union<Tag extends string, Of extends VariantSchemas>(
  tag: Tag,
  variants: Of,
): UnionSchema<Tag, Of> {
  if (checkString(tag, 'tag') === UNKNOWN) throw new RangeError(`tag must not be "${UNKNOWN}"`)
  if (!isPlainObject(variants)) throw wrongType('variants', 'a plain object', variants)
  const entries = Object.entries(variants)
  if (entries.length === 0) throw new RangeError('variants must not be empty')

  const tagged = new Map<unknown, Field>(entries.map(([name, each]) => [name, withTag(each, tag, name)]))
  const untagged = new Map(entries.map(([name, { behaviour }]) => [name, behaviour]))
  const all = [...tagged.values()]
  const allParts = all.flatMap(({ parts }) => parts ?? [])
  const contested = contestedFields(allParts)
  const variantOf = (value: unknown) => (isPlainObject(value) ? tagged.get(value[tag]) : undefined)

  const check = (input: unknown, name: string, hasStoredKeys?: boolean): unknown => {
    if (!isPlainObject(input)) throw wrongType(name, 'a plain object', input)
    const variant = variantOf(input)
    if (variant !== undefined) return variant.check(input, name, hasStoredKeys)
    const isUnknown = input[tag] === null && isPlainObject(input[UNKNOWN])
    if (!isUnknown)
      throw wrongType(`${name}.${tag}`, `one of ${JSON.stringify([...tagged.keys()])}`, input[tag])
    const stored = checkValue(input[UNKNOWN], `${name}.${UNKNOWN}`)
    // The value may have been read with an older schema, which lacks this variant.
    return variantOf(stored)?.check(stored, `${name}.${UNKNOWN}`, true) ?? stored
  }

  const field: Field = {
    depth: Math.max(...all.map(({ depth }) => depth)),
    varies: true,
    parts: new DescribedParts({
      areAlike: false,
      keys: [],
      at: () => undefined,
      fields: all,
      variants: { tag, all: allParts, of: (value) => variantOf(value)?.parts },
    }),
    accepts: isPlainObject,
    read: (stored, readPart = readAnew) => {
      const variant = variantOf(stored)
      if (variant === undefined)
        return { [tag]: null, [UNKNOWN]: isPlainObject(stored) ? copyOf(stored) : {} }
      // A snapshot remembers the content of a stored part, which the previous variant may have read in another way.
      return variant.read(stored, (reader, part) =>
        (contested.has(reader) ? readAnew : readPart)(reader, part),
      )
    },
    check,
    open: (engine, address, declaration) =>
      new UnionHandle(engine, address, { tag, field, variants: untagged }, declaration),
    addRules: (input, pattern, rules) => variantOf(input)?.addRules(input, pattern, rules),
    pack: (input, out, name) => {
      const checked = name === undefined ? input : check(input, name)
      const variant = variantOf(checked)
      if (variant !== undefined) return variant.pack(checked, out)
      packUnknown(checked as Value, out)
      return Object.keys(checked as object).length > 0
    },
    replace: replaceCollection,
    // Variants that two users start concurrently must not merge.
    fill: replaceCollection,
  }
  return new Schema('map', field) as UnionSchema<Tag, Of>
}

function withTag(variant: unknown, tag: string, name: string): Field {
  const { behaviour } = checkSchema(variant, `variants.${name}`, 'an object schema', ['map'])
  const { fields, parts } = behaviour
  if (fields === undefined) throw new TypeError(`variants.${name} must be an object schema`)
  if (behaviour.isMovable === true || behaviour.intent !== undefined)
    throw new TypeError(`variants.${name} cannot be movable or a template; wrap the union instead`)
  if (fields.has(tag) || parts?.at(tag) !== undefined)
    throw new TypeError(
      `variants.${name} must not have the field ${JSON.stringify(tag)}, which the union adds`,
    )
  return object({ [tag]: oneOf([name]), ...Object.fromEntries(fields) }).behaviour
}

/** The fields whose key has another schema in another variant. */
function contestedFields(variants: readonly Parts[]): Set<Reader> {
  const contested = new Set<Reader>()
  for (const key of new Set(variants.flatMap(({ keys }) => keys))) {
    const fields = new Set(variants.flatMap((parts) => parts.at(key) ?? []))
    if (fields.size > 1) for (const field of fields) contested.add(field)
  }
  return contested
}

/** Packs the copy of an unknown variant as plain data, because nothing tells its texts from its strings. */
function packUnknown(value: Value, out: Packer): void {
  if (isScalar(value)) {
    out.value(value)
  } else if (Array.isArray(value)) {
    // `js/wasm/src/typed.rs` takes the elements of a list to have one schema.
    if (value.some(isScalar) && !value.every(isScalar))
      throw new TypeError('an unknown variant with a list of mixed types can only be written by reconcile')
    out.byte(PackedTag.Array).length(value.length)
    for (const element of value) packUnknown(element, out)
  } else {
    const entries = Object.entries(value)
    const emptyFlag = beginMap(out, false, entries.length)
    out.setByte(emptyFlag, Number(entries.length === 0))
    for (const [key, part] of entries) packUnknown(part, out.string(key))
  }
}
