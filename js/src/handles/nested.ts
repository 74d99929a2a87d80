// Maps, lists and trees. They share a file because each can contain the others.

import {
  checkArray,
  checkIndex,
  checkScalar,
  checkString,
  checkValue,
  isScalar,
  packObject,
  packShape,
  packValue,
} from '../check.js'
import type { Engine } from '../engine.js'
import { Expected, Leaf, Nested } from '../generated/bindings.js'
import { pack } from '../packed.js'
import { checkSchema, type Schema } from '../schema/schema.js'
import { UNTYPED, type Source } from '../snapshot/snapshot.js'
import type { Input, Scalar, Shape, Storable, Value } from '../types.js'
import { copyToIndex, copyToKey, type CopyOptions } from './copies.js'
import { defaultRules, deleteValue, putOverMaps, shapeOver } from './deletion.js'
import { below, Handle, segment } from './handle.js'
import { CounterHandle, ExtremeHandle, FlagHandle, LogHandle, MultiValueHandle, SetHandle } from './leaves.js'
import { moveToIndex, moveToKey, type Movable } from './moves.js'
import { shared } from './shared.js'
import { ListBase, TreeBase, type TreeRow } from './structure.js'
import { TextHandle } from './text.js'

/** Opens a container, or returns the handle that the app already has for it. */
function open<Opened extends object>(
  type: new (engine: Engine, address: string) => Opened,
  engine: Engine,
  address: string,
): Opened {
  return shared(engine, type, address, () => new type(engine, address))
}

function createIn<Created extends Movable>(map: MapHandle, handle: Created, kind: Nested): Created {
  const { raw } = map.engine
  raw.create(handle.locator, kind)
  const isRecord = kind === Nested.Map && map.address !== ''
  const created = isRecord ? (handle.withAddress(raw.anchored(handle.locator)) as Created) : handle
  map.engine.updated('local')
  return created
}

/** The handle of a copy. It has no schema, because that of the source need not hold at the destination. */
type CopyOf<Source extends Movable> = { map: MapHandle; list: ListHandle; text: TextHandle }[Source['kind']]

function openCopy<Source extends Movable>(source: Source, engine: Engine, address: string): CopyOf<Source> {
  const classes = { map: MapHandle, list: ListHandle<Value>, text: TextHandle }
  return new classes[source.kind](engine, address) as CopyOf<Source>
}

/**
 * A map. A container under a key needs no creation: two replicas that both write to the text `body` edit the same text. It shows
 * while it has content.
 */
export class MapHandle extends Handle<Record<string, Value>> {
  readonly kind = 'map'

  get(key: string): Value | undefined {
    return this.engine.raw.get(below(this, key), Expected.Any) as Value | undefined
  }

  has(key: string): boolean {
    return this.engine.raw.exists(below(this, key))
  }

  /** The keys, sorted. */
  keys(): string[] {
    return (this.engine.raw.mapKeys(this.locator) as string[]).sort()
  }

  toJSON(): Record<string, Value> {
    return (this.read(Expected.Map) ?? {}) as Record<string, Value>
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.Map, UNTYPED, {})
  }

  /** @internal */
  withAddress(address: string): MapHandle {
    return new MapHandle(this.engine, address)
  }

  /** A typed handle for this map. It writes nothing. In a declared document, the schema counts as declared. */
  as<Typed>(schema: Schema<unknown, unknown, Typed, 'map'>): Typed {
    checkSchema(schema, 'schema', 'an object or record schema', ['map'])
    return schema.open(this.engine, this.address)
  }

  /**
   * Replaces the value under a key. Objects become maps and arrays become lists. Of concurrent writes, the latest wins as a whole.
   * An empty object or array only deletes the entries that this replica has seen. In a declared document, the records that the
   * old value loses go to the trash. To merge with concurrent edits of a text or a counter, use its handle or `reconcile`.
   */
  put<Data extends object>(key: string, value: Input | (Data & Storable<Data>), shape?: Shape): void {
    const { raw } = this.engine
    if (isScalar(value) && shape === undefined) {
      const scalar = checkScalar(value, 'value')
      if (!putOverMaps(this, checkString(key, 'key'), scalar)) raw.mapPut(this.locator, key, scalar)
    } else {
      const [pointer, packed] = [segment(key), packValue(value, 'value')]
      raw.mapPutValue(this.locator, pointer, packed, packShape(shapeOver(this, key, shape)))
    }
    this.engine.updated('local')
  }

  /** Changes the content to this object. Only the differences become edits, so concurrent edits of other parts stay. */
  reconcile<Data extends object>(value: Data & Storable<Data>, shape?: Shape): void {
    this.engine.raw.reconcile(
      this.locator,
      packObject(value, 'value'),
      packShape(shapeOver(this, undefined, shape)),
    )
    this.engine.updated('local')
  }

  /**
   * Moves a map, list or text of this document to a key, in place of the key's value. It takes concurrent edits and cursors with
   * it. Returns a handle that follows it. This enables moves, like `Doc.enableMoves`.
   */
  moveHere<Source extends Movable>(key: string, source: Source): Source {
    const address = moveToKey(source, this, key)
    return source.withAddress(address) as Source
  }

  /**
   * Copies a map, list or text of any document to a key, with its marks and containers, and returns the handle of the copy. The
   * records in it get new ids. `SyncedDoc.copyWithAttachments` also copies the attached files.
   */
  copyHere<Source extends Movable>(key: string, source: Source, options: CopyOptions = {}): CopyOf<Source> {
    const address = copyToKey(source, this, key, options, this.delete.bind(this, key))
    return openCopy(source, this.engine, address)
  }

  /** Deletes a key, together with concurrent edits inside its value. In a declared document, records go to the trash instead. */
  delete(key: string): void {
    const rules = defaultRules(this.engine)
    if (rules !== undefined && this.has(key)) {
      deleteValue(this.engine, below(this, key), rules)
      return
    }
    this.engine.raw.mapDelete(this.locator, checkString(key, 'key'), false)
    this.engine.updated('local')
  }

  /** Takes away what this replica has seen under a key. Concurrent edits inside its value stay. In a declared document, a map or list is deleted as by `delete`. */
  remove(key: string): void {
    const holds = (expected: Expected) => this.engine.raw.get(below(this, key), expected) !== undefined
    if (this.engine.raw.isDeclared() && (holds(Expected.Map) || holds(Expected.List))) {
      this.delete(key)
      return
    }
    this.engine.raw.mapDelete(this.locator, checkString(key, 'key'), true)
    this.engine.updated('local')
  }

  /** The map under a key. Below the top level it counts as a record: if it exists now, the handle follows its moves, and edits throw after its deletion. */
  map(key: string): MapHandle {
    const address = this.address === '' ? segment(key) : this.engine.raw.recordAddress(below(this, key))
    return open(MapHandle, this.engine, address)
  }

  list<Element = Value>(key: string): ListHandle<Element> {
    return open(ListHandle<Element>, this.engine, this.address + segment(key))
  }

  text(key: string): TextHandle {
    return open(TextHandle, this.engine, this.address + segment(key))
  }

  /** Like `map`, but the map shows even while it is empty. */
  createMap(key: string): MapHandle {
    return createIn(this, this.map(key), Nested.Map)
  }

  /** Like `list`, but the list shows even while it is empty. */
  createList<Element = Value>(key: string): ListHandle<Element> {
    return createIn(this, this.list<Element>(key), Nested.List)
  }

  /** Like `text`, but the text shows even while it is empty. */
  createText(key: string): TextHandle {
    return createIn(this, this.text(key), Nested.Text)
  }

  tree(key: string): TreeHandle {
    return open(TreeHandle, this.engine, this.address + segment(key))
  }

  counter(key: string): CounterHandle {
    return new CounterHandle(this.engine, this.address + segment(key), Leaf.Counter)
  }

  /** The set under a key. To write a value, use `put`. */
  set<Member extends Scalar = Scalar>(key: string): SetHandle<Member> {
    // The method of the same name in `Map` writes, and this call would lose the value silently.
    if (arguments.length > 1)
      throw new TypeError('set(key) returns the set under a key; to write a value, call put(key, value)')
    return new SetHandle(this.engine, this.address + segment(key), Leaf.Set)
  }

  removeWinsSet<Member extends Scalar = Scalar>(key: string): SetHandle<Member> {
    return new SetHandle(this.engine, this.address + segment(key), Leaf.RemoveWinsSet)
  }

  flag(key: string): FlagHandle {
    return new FlagHandle(this.engine, this.address + segment(key), Leaf.Flag)
  }

  disableWinsFlag(key: string): FlagHandle {
    return new FlagHandle(this.engine, this.address + segment(key), Leaf.DisableWinsFlag)
  }

  max(key: string): ExtremeHandle {
    return new ExtremeHandle(this.engine, this.address + segment(key), Leaf.Max)
  }

  min(key: string): ExtremeHandle {
    return new ExtremeHandle(this.engine, this.address + segment(key), Leaf.Min)
  }

  log<Entry extends Scalar = Scalar>(key: string): LogHandle<Entry> {
    return new LogHandle(this.engine, this.address + segment(key), Leaf.Log)
  }

  multiValue<Entry extends Scalar = Scalar>(key: string): MultiValueHandle<Entry> {
    return new MultiValueHandle(this.engine, this.address + segment(key), Leaf.MultiValue)
  }
}

function insertPacked(
  list: ListBase<unknown>,
  index: number,
  values: Uint8Array,
  shape: Shape | undefined,
): void {
  list.engine.raw.listInsert(list.locator, index, values, packShape(shape))
  list.engine.updated('local')
}

function insertEmpty(list: ListBase<unknown>, index: number, kind: Nested): string {
  list.engine.raw.listInsertNested(list.locator, checkIndex(index, 'index'), kind)
  // A listener may move the element.
  const address = list.elementAddress(index, kind)
  list.engine.updated('local')
  return address
}

/** A list whose elements can be moved. If two users move one element at once, it ends up in one place. */
export class ListHandle<Element = Value> extends ListBase<Element> {
  get(index: number): Element | undefined {
    return this.readElement(index) as Element | undefined
  }

  toJSON(): Element[] {
    return (this.read(Expected.List) ?? []) as Element[]
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.List, UNTYPED, [])
  }

  /** @internal */
  withAddress(address: string): ListHandle<Element> {
    return new ListHandle(this.engine, address)
  }

  insert(index: number, value: Element, shape?: Shape): void {
    insertPacked(this, checkIndex(index, 'index'), pack([checkValue(value, 'value')]), shape)
  }

  /** Inserts many elements at once, which is faster than a call for each. The shape is that of one element. */
  insertAll(index: number, values: readonly Element[], shape?: Shape): void {
    insertPacked(this, checkIndex(index, 'index'), packValue(checkArray(values, 'values'), 'values'), shape)
  }

  push(value: Element, shape?: Shape): void {
    this.insert(this.length, value, shape)
  }

  /** Like the method of a map. The container has this index afterwards; the length of the list stands for its end. */
  moveHere<Source extends Movable>(index: number, source: Source): Source {
    const address = moveToIndex(source, this, index)
    return source.withAddress(address) as Source
  }

  /** Like the method of a map. It inserts the copy at this index. */
  copyHere<Source extends Movable>(index: number, source: Source, options: CopyOptions = {}): CopyOf<Source> {
    return openCopy(source, this.engine, copyToIndex(source, this, index, options))
  }

  /** Replaces an element. */
  put(index: number, value: Element, shape?: Shape): void {
    const { raw } = this.engine
    checkIndex(index, 'index')
    const packed = packValue(value, 'value')
    // Only the old element is read, because the list may be long. An index beyond the end is refused below.
    const old =
      raw.isDeclared() && index < this.length ? this.withAddress(this.elementAddress(index)) : undefined
    raw.listPut(
      this.locator,
      index,
      packed,
      packShape(old === undefined ? shape : shapeOver(old, undefined, shape)),
    )
    this.engine.updated('local')
  }

  /** Changes the content to this array. Elements are matched by their field `id` if they have one, and then edited or moved. */
  reconcile(values: readonly Element[], shape?: Shape): void {
    this.engine.raw.reconcile(
      this.locator,
      packValue(checkArray(values, 'values'), 'values'),
      packShape(shapeOver(this, undefined, shape)),
    )
    this.engine.updated('local')
  }

  map(index: number): MapHandle {
    return open(MapHandle, this.engine, this.elementAddress(index, Nested.Map))
  }

  list<Inner = Value>(index: number): ListHandle<Inner> {
    return open(ListHandle<Inner>, this.engine, this.elementAddress(index, Nested.List))
  }

  text(index: number): TextHandle {
    return open(TextHandle, this.engine, this.elementAddress(index, Nested.Text))
  }

  /** Inserts an empty map, by default at the end. */
  insertMap(index = this.length): MapHandle {
    return new MapHandle(this.engine, insertEmpty(this, index, Nested.Map))
  }

  insertList<Inner = Value>(index = this.length): ListHandle<Inner> {
    return new ListHandle(this.engine, insertEmpty(this, index, Nested.List))
  }

  insertText(index = this.length): TextHandle {
    return new TextHandle(this.engine, insertEmpty(this, index, Nested.Text))
  }
}

/** A tree whose nodes can be moved. Concurrent moves never duplicate a node or make a cycle. The parent `null` is the top. */
export class TreeHandle extends TreeBase<Record<string, Value>> {
  /** Creates a node, by default after its siblings, and returns its id. */
  create(parent: string | null = null, index?: number): string {
    const node = this.createNode(parent, index)
    this.engine.updated('local')
    return node
  }

  /** The map that holds the content of a node. */
  data(node: string): MapHandle {
    return open(MapHandle, this.engine, this.dataAddress(node))
  }

  toJSON(): TreeRow[] {
    return (this.read(Expected.Tree) ?? []) as TreeRow[]
  }

  /** @internal */
  override get source(): Source {
    return this.patchedSource(Expected.Tree, UNTYPED, [])
  }
}
