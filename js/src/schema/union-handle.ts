// The handle of a tagged union, and the types of its content.

import { checkString } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected } from '../generated/bindings.js'
import { Handle } from '../handles/handle.js'
import { MapHandle } from '../handles/nested.js'
import type { Source } from '../snapshot/snapshot.js'
import type { Value } from '../types.js'
import { openShared, type Declaration } from './declaration.js'
import type { Field } from './records.js'
import type { HandleOf, Infer, InitOf, MapSchema } from './schema.js'

export type VariantSchemas = Readonly<Record<string, MapSchema>>

/** Makes one object type of an intersection, which editors show more clearly. */
type Flat<Type> = { [Key in keyof Type]: Type[Key] }

/** What a union reads as if it has none of its variants. `unknown` is the stored object, which is empty if there is none. */
export type UnknownVariant<Tag extends string> = Flat<Record<Tag, null> & { unknown: Record<string, Value> }>

export type UnionContent<Tag extends string, Of extends VariantSchemas> =
  | { [Name in keyof Of & string]: Flat<Record<Tag, Name> & Infer<Of[Name]>> }[keyof Of & string]
  | UnknownVariant<Tag>

export type UnionInit<Tag extends string, Of extends VariantSchemas> =
  | { [Name in keyof Of & string]: Flat<Readonly<Record<Tag, Name>> & InitOf<Of[Name]>> }[keyof Of & string]
  | UnknownVariant<Tag>

/** What all handles of one union share. */
export interface UnionType {
  readonly tag: string
  readonly field: Field
  /** The schema of each variant, without the tag. */
  readonly variants: ReadonlyMap<string, Field>
}

/** One of several objects, which a tag tells apart. To change the variant, write a new value to the parent. */
export class UnionHandle<Tag extends string, Of extends VariantSchemas> extends Handle<
  UnionContent<Tag, Of>
> {
  readonly kind = 'map'
  private readonly union: UnionType
  private readonly declaration: Declaration | undefined

  /** @internal */
  constructor(engine: Engine, address: string, union: UnionType, declaration?: Declaration) {
    super(engine, address)
    this.union = union
    this.declaration = declaration
  }

  /** The name of the variant; null if there is none, or if the schema does not know it. */
  get variant(): (keyof Of & string) | null {
    const name = this.untyped.get(this.union.tag)
    return typeof name === 'string' && this.union.variants.has(name) ? name : null
  }

  /** The handle for the fields of a variant; undefined if the value is another one. The variant may change, so ask again for each edit. */
  as<Name extends keyof Of & string>(name: Name): HandleOf<Of[Name]> | undefined {
    const variant = this.union.variants.get(checkString(name, 'name'))
    if (variant === undefined) throw new TypeError(`the schema has no variant ${JSON.stringify(name)}`)
    if (this.variant !== name) return undefined
    return openShared(variant, this.engine, this.address, this.declaration)
  }

  toJSON(): UnionContent<Tag, Of> {
    return this.union.field.read(this.read(Expected.Map)) as UnionContent<Tag, Of>
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.Map, this.union.field, {})
  }

  /** @internal */
  withAddress(address: string): UnionHandle<Tag, Of> {
    return new UnionHandle(this.engine, address, this.union, this.declaration)
  }

  /** The same map without a schema, which also has the variants that the schema does not know. */
  get untyped(): MapHandle {
    return new MapHandle(this.engine, this.address)
  }
}
