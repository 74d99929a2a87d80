// The handles that a schema gives for plain values, maps, lists and trees. The other containers have their usual ones.

import { checkIndex, checkString } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected, Leaf, Nested } from '../generated/bindings.js'
import { Handle, segment } from '../handles/handle.js'
import { MapHandle } from '../handles/nested.js'
import { ListBase, TreeBase, type TreeRow } from '../handles/structure.js'
import type { ElementSchema, HandleOf, Infer, InitOf, MapSchema, Schema } from './schema.js'

/** A plain value. Of concurrent writes, the latest wins. */
export class ValueHandle<Type> extends Handle<Type> {
  readonly #schema: Schema<Type>

  /** @internal */
  constructor(engine: Engine, address: string, schema: Schema<Type>) {
    super(engine, address)
    this.#schema = schema
  }

  get value(): Type {
    return this.#schema.behaviour.read(this.read())
  }

  set(value: Type): void {
    this.engine.raw.editLeaf(this.address, Leaf.Plain, this.#schema.behaviour.check(value, 'value'))
    this.engine.updated('local')
  }

  toJSON(): Type {
    return this.value
  }
}

export type Fields = Readonly<Record<string, Schema>>

/** What objects and records have in common. */
export abstract class KeyedHandle<Of extends Fields, Content> extends Handle<Content> {
  readonly #schema: Schema
  readonly #fieldAt: (key: string) => Schema

  /** @internal */
  constructor(engine: Engine, address: string, schema: Schema, fieldAt: (key: string) => Schema) {
    super(engine, address)
    this.#schema = schema
    this.#fieldAt = fieldAt
  }

  /** The handle for a key. */
  at<Key extends keyof Of & string>(key: Key): HandleOf<Of[Key]> {
    return this.field(key).behaviour.open(this.engine, this.address + segment(key))
  }

  /** Replaces the value under a key. Of concurrent writes, the latest wins as a whole. */
  put<Key extends keyof Of & string>(key: Key, value: InitOf<Of[Key]>): void {
    const { behaviour } = this.field(key)
    const checked = behaviour.check(value, key)
    this.engine.transact(() => {
      behaviour.replace(this.untyped, key, checked, this.at(key))
    })
  }

  /** Deletes a key, together with concurrent edits inside its value. */
  delete(key: keyof Of & string): void {
    this.field(key)
    this.untyped.delete(key)
  }

  toJSON(): Content {
    return this.#schema.behaviour.read(this.read(Expected.Map)) as Content
  }

  /** The same map without a schema, which also has the keys that the schema does not know. */
  get untyped(): MapHandle {
    return new MapHandle(this.engine, this.address)
  }

  /** @internal */
  protected field(key: string): Schema {
    return this.#fieldAt(checkString(key, 'key'))
  }
}

export type ObjectContent<Of extends Fields> = { -readonly [Key in keyof Of]: Infer<Of[Key]> }

export type ObjectInit<Of extends Fields> = { readonly [Key in keyof Of]?: InitOf<Of[Key]> | undefined }

/** A map with fixed fields. A field that nobody has written reads as empty, or as its default. */
export class ObjectHandle<Of extends Fields> extends KeyedHandle<Of, ObjectContent<Of>> {
  get<Key extends keyof Of & string>(key: Key): Infer<Of[Key]> {
    return this.field(key).behaviour.read(this.untyped.get(key))
  }
}

/** A map with any keys, whose values all have one schema. It leaves out the values of other types. */
export class RecordHandle<Entry extends Schema> extends KeyedHandle<Record<string, Entry>, Record<string, Infer<Entry>>> {
  /** The handle for a key. If its value is an object that exists now and is deleted later, edits through the handle throw. */
  override at<Key extends string>(key: Key): HandleOf<Record<string, Entry>[Key]> {
    const { kind, behaviour } = this.field(key)
    const address = this.address + segment(key)
    return behaviour.open(this.engine, kind === 'map' ? this.engine.raw.recordAddress(address) : address)
  }

  get(key: string): Infer<Entry> | undefined {
    const { behaviour } = this.field(key)
    const stored = this.untyped.get(key)
    return behaviour.accepts(stored) ? behaviour.read(stored) : undefined
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  /** The keys, sorted. */
  keys(): string[] {
    return Object.keys(this.toJSON()).sort()
  }
}

const NESTED_KINDS = { map: 'Map', list: 'List', text: 'Text' } as const

/** A list whose elements all have one schema. An element of another type reads as empty, so the indices stay right. */
export class TypedListHandle<Element extends ElementSchema> extends ListBase<Infer<Element>> {
  readonly #element: ElementSchema

  /** @internal */
  constructor(engine: Engine, address: string, element: Element) {
    super(engine, address)
    this.#element = element
  }

  get(index: number): Infer<Element> | undefined {
    const stored = this.readElement(index)
    return stored === undefined ? undefined : this.#element.behaviour.read(stored)
  }

  /** The handle for an element. It follows the element when that moves. */
  at(index: number): HandleOf<Element> {
    return this.#element.behaviour.open(this.engine, this.elementAddress(index))
  }

  /** Inserts an element with the containers that its schema names, and returns its handle. */
  insert(index: number, value: InitOf<Element>): HandleOf<Element> {
    const { kind, behaviour } = this.#element
    const checked = behaviour.check(value, 'value')
    checkIndex(index, 'index')
    return this.engine.transact(() => {
      if (kind === 'plain') this.engine.raw.listInsert(this.address, index, checked, [])
      else this.engine.raw.listInsertNested(this.address, index, Nested[NESTED_KINDS[kind]])
      const handle = this.at(index)
      if (kind !== 'plain') behaviour.fill(handle, checked)
      return handle
    })
  }

  push(value: InitOf<Element>): HandleOf<Element> {
    return this.insert(this.length, value)
  }

  toJSON(): Infer<Element>[] {
    return ((this.read(Expected.List) ?? []) as unknown[]).map((stored) => this.#element.behaviour.read(stored))
  }
}

/** A tree whose nodes all have one schema. The parent `null` is the top. */
export class TypedTreeHandle<Data extends MapSchema> extends TreeBase<Infer<Data>> {
  readonly #data: Schema

  /** @internal */
  constructor(engine: Engine, address: string, data: Data) {
    super(engine, address)
    this.#data = data
  }

  /** Creates a node with this data, by default after its siblings, and returns its id. */
  create(data: InitOf<Data>, parent: string | null = null, index?: number): string {
    const { behaviour } = this.#data
    const checked = behaviour.check(data, 'data')
    return this.engine.transact(() => {
      const node = this.createNode(parent, index)
      behaviour.fill(this.data(node), checked)
      return node
    })
  }

  /** The handle for the content of a node. */
  data(node: string): HandleOf<Data> {
    return this.#data.behaviour.open(this.engine, this.dataAddress(node))
  }

  toJSON(): TreeRow<Infer<Data>>[] {
    const rows = (this.read(Expected.Tree) ?? []) as TreeRow[]
    return rows.map(({ id, depth, data }) => ({ id, depth, data: this.#data.behaviour.read(data) }))
  }
}
