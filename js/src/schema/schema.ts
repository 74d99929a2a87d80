// `Schema`: the description of one field. `index.ts` has the functions that make one.

import { MAX_DEPTH, wrongType } from '../check.js'
import type { Engine } from '../engine.js'
import type { MapHandle } from '../handles/nested.js'
import type { Packer, TypedReader } from '../packed.js'
import type { EntryReader, ReadPart } from '../snapshot/snapshot.js'
import { Declaration, openShared } from './declaration.js'
import type { ValueHandle } from './handles.js'

/** A list can hold each kind but `keyed`: those containers must be under a key of a map. */
export type Kind = 'plain' | 'text' | 'list' | 'map' | 'keyed'

/** Which values a declared schema treats as records: those that it calls movable, or maps if it has none. */
export type Records = 'movables' | 'maps'

/** The fields of an object, the entries of a record, or the elements of a list. */
export interface Parts {
  /** Whether all have one schema, whatever their keys are. */
  readonly areAlike: boolean
  /** Whether one of them, or something in one, is movable. */
  readonly hasMovables: boolean
  /** The stored keys of the fields, or `*` if all are alike. */
  readonly keys: readonly string[]
  readonly at: (key: string) => Behaviour<unknown, unknown, unknown> | undefined
  /** The names that the app has for the keys, if this is an object. */
  readonly names?: ReadonlyMap<string, string> | undefined
  /** The schemas directly below. */
  readonly fields: readonly Behaviour<unknown, unknown, unknown>[]
  /** A union has no keys of its own, but those of the variant that it holds. */
  readonly variants?: Variants | undefined
}

export interface Variants {
  /** The key of the variant's name. */
  readonly tag: string
  readonly all: readonly Parts[]
  /** The parts of a stored value's variant, if the schema knows that. */
  of(value: unknown): Parts | undefined
}

/** What a type of field does. */
export interface Behaviour<Content, Init, Typed> extends TypedReader<Content> {
  /** How many levels lie below the field, without those below a lazy schema. */
  readonly depth: number
  /** Whether it is or contains a union or a lazy schema, so that its depth and its rules depend on the value. */
  readonly varies?: boolean | undefined
  /** A lazy schema has getters, which nothing may call while schemas are being defined. */
  readonly isLazy?: boolean
  /** Whether several stored values can read as the same one, which a set could not tell apart. */
  readonly hasManyForms?: boolean
  /** Whether no rule of a shape can create this container. */
  readonly hasNoRule?: boolean
  readonly isLog?: boolean
  readonly isMovable?: boolean | undefined
  /** Which of a concurrent addition and deletion wins, if this is a set. */
  readonly setRule?: 'addWins' | 'removeWins' | undefined
  /** What the app has asked for by name, because a declared document does not guess it. */
  readonly intent?: 'template' | 'resettable' | undefined
  /** Only the outermost field of a declared schema has this. */
  readonly records?: Records | undefined
  readonly parts?: Parts | undefined
  /** The fields by their names in the app, if this is an object. */
  readonly fields?: ReadonlyMap<string, Schema>
  /** Whether a stored value has this type. Its parts need not. */
  accepts(stored: unknown): boolean
  /** Converts a stored value, or `undefined`. Whatever has another type reads as empty. */
  read(stored: unknown, readPart?: ReadPart): Content
  /** Tells `js/wasm/src/layout.rs` what `unpack` expects. */
  packLayout?(out: Packer): void
  /** The reader of each entry, if this is a record. */
  readonly entry?: EntryReader
  /**
   * Throws unless all of the input fits, and returns a copy in its stored form. It precedes the first edit, so that a failed call
   * writes nothing. The input has the app's names for fields, unless `hasStoredKeys` is set.
   */
  check(input: unknown, name: string, hasStoredKeys?: boolean): Init
  open(engine: Engine, address: string, declaration?: Declaration): Typed
  /** Adds the rules, by their patterns, with which initial content gets this type. Throws if initial content cannot have it. */
  addRules(input: Init, pattern: string, rules: Map<string, string>): void
  /**
   * Packs input with the types of its containers, for `js/wasm/src/typed.rs`, and returns whether it has any content other than empty
   * containers. A schema with `parts` also checks the input if it gets a name for it. All others get checked input from `packPart`.
   */
  pack(input: Init, out: Packer, name?: string): boolean
  /** Writes checked input in place of the value under a key. */
  replace(map: MapHandle, key: string, input: Init): void
  /** Writes checked input under a key that has no value, so that it merges with concurrent input. Maps, lists and texts have it. */
  fill?(map: MapHandle, key: string, input: Init): void
}

/** Describes a field: what it reads as, what it can be created from, and its handle. */
export class Schema<Content = unknown, Init = unknown, Typed = unknown, Is extends Kind = Kind> {
  /** Only the compiler uses this. Read it with `Infer`, `InitOf` and `HandleOf`. */
  declare readonly types: { content: Content; init: Init; handle: Typed }
  readonly kind: Is
  /** @internal */
  readonly behaviour: Behaviour<Content, Init, Typed>
  /**
   * The key that `storedAs` has given this field of an object.
   * @internal
   */
  readonly storedKey: string | undefined

  /** @internal */
  constructor(kind: Is, behaviour: Behaviour<Content, Init, Typed>, storedKey?: string) {
    this.kind = kind
    this.behaviour = behaviour
    this.storedKey = storedKey
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Schema'
  }

  /**
   * Opens the outermost field. Its depth is checked here, so that no write fails halfway.
   * @internal
   */
  open(engine: Engine, address: string): Typed {
    if (address.split('/').length - 1 + this.behaviour.depth > MAX_DEPTH) {
      throw new RangeError(`a document nests at most ${String(MAX_DEPTH)} levels`)
    }
    return openShared(this.behaviour, engine, address, Declaration.of(this.behaviour, engine, address))
  }
}

/** The plain data that a field reads as. */
export type Infer<Field extends Schema> = Field['types']['content']

/** The data that a field can be created from. Each property of an object is optional. */
export type InitOf<Field extends Schema> = Field['types']['init']

export type HandleOf<Field extends Schema> = Field['types']['handle']

/** The schema of a value that is written as a whole. */
export type PlainSchema<Type> = Schema<Type, Type, ValueHandle<Type>, 'plain'>

export type ElementSchema = Schema<unknown, unknown, unknown, Exclude<Kind, 'keyed'>>

export type MapSchema = Schema<unknown, unknown, unknown, 'map'>

/** Checks a field of an object, which alone may have a stored key. */
export function checkField(field: unknown, name: string): Schema {
  if (!(field instanceof Schema)) throw wrongType(name, 'a schema', field)
  return field as Schema
}

export function checkSchema(
  schema: unknown,
  name: string,
  expected = 'a schema',
  kinds?: readonly Kind[],
): Schema {
  if (!(schema instanceof Schema)) throw wrongType(name, expected, schema)
  const checked = schema as Schema
  // Anywhere else the key would have no effect, and the field would silently be stored under its new name.
  if (checked.storedKey !== undefined)
    throw new TypeError(`${name} cannot use storedAs, which must go around a whole field of an object`)
  if (kinds?.includes(checked.kind) === false) throw new TypeError(`${name} must be ${expected}`)
  return checked
}
