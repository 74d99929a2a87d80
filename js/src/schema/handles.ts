// The handles that a schema gives for plain values, maps, lists and trees. The other containers have their usual ones.

import { checkIndex, checkString, isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected, Leaf, Nested } from '../generated/bindings.js'
import { copyToIndex, copyToKey, type CopyOptions } from '../handles/copies.js'
import { deleteValue, putOverMaps } from '../handles/deletion.js'
import { below, Handle, segment } from '../handles/handle.js'
import { checkFits, moveToIndex, moveToKey, type Movable } from '../handles/moves.js'
import { MapHandle } from '../handles/nested.js'
import { deleteElements, ListBase, TreeBase, type TreeRow } from '../handles/structure.js'
import { Locator } from '../locator.js'
import { Packer, Tag } from '../packed.js'
import type { Source } from '../snapshot/snapshot.js'
import type { Scalar } from '../types.js'
import { readerOf, type Saved } from './changes.js'
import { packPart, packTyped, putPacked, readTyped } from './containers.js'
import { openShared, type Declaration } from './declaration.js'
import { adopt, putDeclared } from './declared.js'
import { reconcile } from './reconcile.js'
import { declaredRules } from './records.js'
import { storedKeyOf } from './renaming.js'
import type { ElementSchema, HandleOf, Infer, InitOf, MapSchema, Records, Schema } from './schema.js'
import { checkDepth } from './varying.js'

/** A plain value. Of concurrent writes, the latest wins. */
export class ValueHandle<Type> extends Handle<Type> {
  private readonly schema: Schema<Type>

  /** @internal */
  constructor(engine: Engine, address: string, schema: Schema<Type>) {
    super(engine, address)
    this.schema = schema
  }

  get value(): Type {
    return this.schema.behaviour.read(this.read())
  }

  set(value: Type): void {
    const checked = this.schema.behaviour.check(value, 'value') as Scalar
    if (!putOverMaps(this, undefined, checked)) this.engine.raw.editLeaf(this.locator, Leaf.Plain, checked)
    this.engine.updated('local')
  }

  toJSON(): Type {
    return this.value
  }
}

/** The handles that can move to a place with this schema. */
type SourceFor<Field extends Schema> = Extract<HandleOf<Field>, Movable>

type TypedContainer = Movable & { readonly records: Records | undefined }

/** Runs an edit. With a declared schema, it is one transaction, which first declares the document. */
function declaring<Result>({ engine, locator, records }: TypedContainer, edit: () => Result): Result {
  if (records === undefined) return edit()
  return engine.transact(() => {
    if (!engine.raw.isDeclared()) engine.raw.declare(locator)
    return edit()
  })
}

/** Runs an edit of a map or list, whose arguments have been checked. If the schema asks for moves or the trash, the edit enables them. */
function withMoves<Result>(handle: TypedContainer, { behaviour }: Schema, edit: () => Result): Result {
  const { engine, locator, kind, records } = handle
  if (records !== undefined) return declaring(handle, edit)
  if (behaviour.parts?.hasMovables !== true || engine.raw.hasMoves()) return edit()
  return engine.transact(() => {
    engine.raw.enableMoves(locator, kind === 'list' ? Nested.List : Nested.Map)
    return edit()
  })
}

function reconcileHandle(
  handle: TypedContainer & Handle<unknown>,
  { behaviour }: Schema,
  value: unknown,
  name: string,
  options: unknown,
): Saved | undefined {
  checkDepth(handle, 0, behaviour, value, name)
  const input = behaviour.check(value, name)
  // A subscriber or a state setter may pass a second argument of its own.
  const hasBase = isPlainObject(options) && Object.hasOwn(options, 'base')
  const base = hasBase ? behaviour.check(options.base, 'options.base') : undefined
  const overlaps = reconcile(handle.engine, handle.locator, behaviour, input, handle.records, base)
  return hasBase ? { overlaps } : undefined
}

export type Fields = Readonly<Record<string, Schema>>

/** What objects and records have in common. */
export abstract class KeyedHandle<Of extends Fields, Content> extends Handle<Content> {
  readonly kind = 'map'
  private readonly schema: Schema
  private readonly fieldAt: (key: string) => Schema
  /** All edits go through this handle, so it is the one that keeps the node number. */
  private readonly map: MapHandle
  /** @internal */
  readonly declaration: Declaration | undefined

  /** @internal */
  constructor(
    engine: Engine,
    address: string,
    schema: Schema,
    fieldAt: (key: string) => Schema,
    declaration?: Declaration,
  ) {
    super(engine, address)
    this.schema = schema
    this.fieldAt = fieldAt
    this.declaration = declaration
    this.map = new MapHandle(engine, address)
  }

  /** @internal */
  get records(): Records | undefined {
    return this.declaration?.recordsIn(this.engine)
  }

  /** The handle for a key. */
  at<Key extends keyof Of & string>(key: Key): HandleOf<Of[Key]> {
    const address = this.address + segment(this.storedKey(key))
    return openShared(this.field(key).behaviour, this.engine, address, this.declaration)
  }

  /**
   * Replaces the value under a key. Of concurrent writes, the latest wins as a whole. A value whose schema has movable records
   * inside is reconciled instead, so that they stay the same records. In a declared document, so is one with records or sets.
   *
   * A text or a counter is replaced, together with what others type or add concurrently. To merge with that, call `reconcile`, or
   * edit it through `at(key)`.
   */
  put<Key extends keyof Of & string>(key: Key, value: InitOf<Of[Key]>): void {
    const { kind, behaviour } = this.field(key)
    const storedKey = this.storedKey(key)
    checkDepth(this, 1, behaviour, value, key)
    if (this.records === undefined && kind !== 'keyed' && behaviour.parts?.hasMovables === false) {
      // An object, record or list that has content is written as a whole, and needs no checked copy.
      const { bytes, hasContent } = packTyped(behaviour, value, key)
      if (hasContent) {
        withMoves(this, this.schema, () => {
          putPacked(this.untyped, storedKey, bytes)
        })
        return
      }
    }
    const checked = behaviour.check(value, key)
    withMoves(this, this.schema, () => {
      if (this.records !== undefined) putDeclared(this.untyped, storedKey, behaviour, checked, this.records)
      else if (behaviour.parts?.hasMovables)
        reconcile(this.engine, below(this, storedKey), behaviour, checked)
      else behaviour.replace(this.untyped, storedKey, checked)
    })
  }

  /**
   * Changes the content to this object. Only the differences become edits, and movable records move to their new places. Keys
   * that the schema does not know stay, and so do values that it cannot read.
   */
  reconcile(value: ObjectInit<Of>): void
  /** Saves a form. `base` is what the form has read, and the edits that have arrived since then stay. */
  reconcile(value: ObjectInit<Of>, options: { base: ObjectInit<Of> }): Saved
  reconcile(value: ObjectInit<Of>, options?: { base: ObjectInit<Of> }): Saved | undefined {
    return reconcileHandle(this, this.schema, value, 'value', options)
  }

  /** Like `MapHandle.moveHere`, for a container with the schema of this key. */
  moveHere<Key extends keyof Of & string>(key: Key, source: SourceFor<Of[Key]>): HandleOf<Of[Key]> {
    checkFits(source, this.at(key))
    const address = declaring(this, () => moveToKey(source, this, this.storedKey(key)))
    return this.field(key).behaviour.open(this.engine, address, this.declaration)
  }

  /** Like `MapHandle.copyHere`, for a container with the schema of this key. */
  copyHere<Key extends keyof Of & string>(
    key: Key,
    source: SourceFor<Of[Key]>,
    options: CopyOptions = {},
  ): HandleOf<Of[Key]> {
    checkFits(source, this.at(key))
    const deleteOld = this.delete.bind(this, key)
    const address = declaring(this, () => copyToKey(source, this, this.storedKey(key), options, deleteOld))
    return this.field(key).behaviour.open(this.engine, address, this.declaration)
  }

  /** Deletes a key, together with concurrent edits inside its value. With a declared schema, records go to the trash instead. */
  delete(key: keyof Of & string): void {
    const { behaviour } = this.field(key)
    const storedKey = this.storedKey(key)
    withMoves(this, this.schema, () => {
      if (this.records === undefined || !this.untyped.has(storedKey)) {
        this.untyped.delete(storedKey)
        return
      }
      const rules = declaredRules(behaviour, this.records, () => [this.untyped.get(storedKey)])
      deleteValue(this.engine, below(this, storedKey), rules, readerOf(behaviour))
    })
  }

  toJSON(): Content {
    return readTyped(this, Expected.Map, this.schema.behaviour) as Content
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.Map, this.schema.behaviour, {})
  }

  /** @internal */
  withAddress(address: string): Movable {
    return this.schema.behaviour.open(this.engine, address, this.declaration) as Movable
  }

  /** The same map without a schema, which also has the keys that the schema does not know. */
  get untyped(): MapHandle {
    return this.map
  }

  /** @internal */
  field(key: string): Schema {
    return this.fieldAt(checkString(key, 'key'))
  }

  /** @internal */
  storedKey(key: string): string {
    return storedKeyOf(key, this.field(key))
  }
}

export type ObjectContent<Of extends Fields> = { -readonly [Key in keyof Of]: Infer<Of[Key]> }

export type ObjectInit<Of extends Fields> = { readonly [Key in keyof Of]?: InitOf<Of[Key]> | undefined }

/** A map with fixed fields. A field that nobody has written reads as empty, or as its default. */
export class ObjectHandle<Of extends Fields> extends KeyedHandle<Of, ObjectContent<Of>> {
  get<Key extends keyof Of & string>(key: Key): Infer<Of[Key]> {
    return this.field(key).behaviour.read(this.untyped.get(this.storedKey(key)))
  }
}

/** A map with any keys, whose values all have one schema. It leaves out the values of other types. */
export class RecordHandle<Entry extends Schema> extends KeyedHandle<
  Record<string, Entry>,
  Record<string, Infer<Entry>>
> {
  /** The handle for a key. It follows the moves of a value that exists now. If that is an object, edits throw after its deletion. */
  override at<Key extends string>(key: Key): HandleOf<Record<string, Entry>[Key]> {
    const { kind, behaviour } = this.field(key)
    const entry = below(this, key)
    if (kind === 'map')
      return openShared(behaviour, this.engine, this.engine.raw.recordAddress(entry), this.declaration)
    const canMove = kind === 'list' || kind === 'text'
    return openShared(
      behaviour,
      this.engine,
      canMove ? this.engine.raw.anchored(entry) : entry.address,
      this.declaration,
    )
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

function insertTyped(
  list: ListBase<unknown> & TypedContainer,
  { behaviour }: Schema,
  index: number,
  elements: Uint8Array,
): void {
  const { engine, records } = list
  const following = records === undefined ? 0 : list.length - index
  engine.raw.insertTyped(list.locator, index, elements)
  if (records === undefined || behaviour.parts === undefined) return
  for (let at = index; at < list.length - following; at++)
    adopt(engine, new Locator(list.elementAddress(at)), behaviour, records)
}

/** An edit beyond the end of the list throws, and must not have enabled moves by then. */
function editUpTo<Result>(
  list: ListBase<unknown> & TypedContainer,
  schema: Schema,
  end: number,
  edit: () => Result,
): Result {
  const asksForMoves = list.records !== undefined || schema.behaviour.parts?.hasMovables === true
  return asksForMoves && end <= list.length ? withMoves(list, schema, edit) : edit()
}

/** A list whose elements all have one schema. An element of another type reads as empty, so the indices stay right. */
export class TypedListHandle<Element extends ElementSchema> extends ListBase<Infer<Element>> {
  private readonly schema: Schema
  /** @internal */
  readonly element: ElementSchema
  /** @internal */
  readonly declaration: Declaration | undefined

  /** @internal */
  constructor(engine: Engine, address: string, schema: Schema, element: Element, declaration?: Declaration) {
    super(engine, address)
    this.schema = schema
    this.element = element
    this.declaration = declaration
  }

  /** @internal */
  get records(): Records | undefined {
    return this.declaration?.recordsIn(this.engine)
  }

  get(index: number): Infer<Element> | undefined {
    const stored = this.readElement(index)
    return stored === undefined ? undefined : this.element.behaviour.read(stored)
  }

  /** The handle for an element. It follows the element when that moves. */
  at(index: number): HandleOf<Element> {
    return openShared(this.element.behaviour, this.engine, this.elementAddress(index), this.declaration)
  }

  /** Inserts an element with the containers that its schema names, and returns its handle. */
  insert(index: number, value: InitOf<Element>): HandleOf<Element> {
    checkDepth(this, 1, this.element.behaviour, value, 'value')
    const bytes = Packer.build((out) => {
      out.byte(Tag.Array).length(1)
      packPart(this.element.behaviour, value, out, 'value')
    })
    return editUpTo(this, this.schema, checkIndex(index, 'index'), () => {
      insertTyped(this, this.element, index, bytes)
      // A listener may move the element. Most callers drop the handle, so sharing it would only slow down long imports.
      const handle = this.element.behaviour.open(this.engine, this.elementAddress(index), this.declaration)
      this.engine.updated('local', false)
      return handle
    })
  }

  /** Inserts many elements at once, which is faster than a call for each. */
  insertAll(index: number, values: readonly InitOf<Element>[]): void {
    checkDepth(this, 0, this.schema.behaviour, values, 'values')
    const { bytes } = packTyped(this.schema.behaviour, values, 'values')
    editUpTo(this, this.schema, checkIndex(index, 'index'), () => {
      insertTyped(this, this.element, index, bytes)
      this.engine.updated('local', false)
    })
  }

  push(value: InitOf<Element>): HandleOf<Element> {
    return this.insert(this.length, value)
  }

  override delete(index: number, count = 1): void {
    editUpTo(this, this.schema, checkIndex(index, 'index') + checkIndex(count, 'count'), () => {
      if (this.records === undefined) {
        super.delete(index, count)
        return
      }
      const length = Math.min(count, this.length - index)
      const getElements = () => Array.from({ length }, (_, offset) => this.readElement(index + offset))
      const { behaviour } = this.element
      deleteElements(
        this,
        index,
        count,
        declaredRules(behaviour, this.records, getElements),
        readerOf(behaviour),
      )
    })
  }

  /** Changes the content to this array. Elements are matched by their field `id` if they have one, and then edited or moved. */
  reconcile(values: readonly InitOf<Element>[]): void
  /** Saves a form. `base` is what the form has read, and the edits that have arrived since then stay. */
  reconcile(values: readonly InitOf<Element>[], options: { base: readonly InitOf<Element>[] }): Saved
  reconcile(
    values: readonly InitOf<Element>[],
    options?: { base: readonly InitOf<Element>[] },
  ): Saved | undefined {
    return reconcileHandle(this, this.schema, values, 'values', options)
  }

  /** Like `ListHandle.moveHere`, for a container with the schema of the elements. */
  moveHere(index: number, source: SourceFor<Element>): HandleOf<Element> {
    const { behaviour } = this.element
    checkFits(source, behaviour.open(this.engine, this.address))
    const address = declaring(this, () => moveToIndex(source, this, index))
    return behaviour.open(this.engine, address, this.declaration)
  }

  /** Like `ListHandle.copyHere`, for a container with the schema of the elements. */
  copyHere(index: number, source: SourceFor<Element>, options: CopyOptions = {}): HandleOf<Element> {
    const { behaviour } = this.element
    checkFits(source, behaviour.open(this.engine, this.address))
    const address = declaring(this, () => copyToIndex(source, this, index, options))
    return behaviour.open(this.engine, address, this.declaration)
  }

  /** @internal */
  withAddress(address: string): Movable {
    return this.schema.behaviour.open(this.engine, address, this.declaration) as Movable
  }

  toJSON(): Infer<Element>[] {
    return readTyped(this, Expected.List, this.schema.behaviour) as Infer<Element>[]
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.List, this.schema.behaviour, [])
  }
}

/** A tree whose nodes all have one schema. The parent `null` is the top. */
export class TypedTreeHandle<Data extends MapSchema> extends TreeBase<Infer<Data>> {
  private readonly schema: Schema
  private readonly dataSchema: Schema
  private readonly declaration: Declaration | undefined

  /** @internal */
  constructor(engine: Engine, address: string, schema: Schema, data: Data, declaration?: Declaration) {
    super(engine, address)
    this.schema = schema
    this.dataSchema = data
    this.declaration = declaration
  }

  /** Creates a node with this data, by default after its siblings, and returns its id. */
  create(data: InitOf<Data>, parent: string | null = null, index?: number): string {
    checkDepth(this, 1, this.dataSchema.behaviour, data, 'data')
    const { bytes } = packTyped(this.dataSchema.behaviour, data, 'data')
    return this.engine.transact(() => {
      const node = this.createNode(parent, index)
      this.engine.raw.fillTyped(new Locator(this.dataAddress(node)), bytes)
      return node
    })
  }

  /** The handle for the content of a node. */
  data(node: string): HandleOf<Data> {
    return openShared(this.dataSchema.behaviour, this.engine, this.dataAddress(node), this.declaration)
  }

  toJSON(): TreeRow<Infer<Data>>[] {
    return this.schema.behaviour.read(this.read(Expected.Tree)) as TreeRow<Infer<Data>>[]
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.Tree, this.schema.behaviour, [])
  }
}
