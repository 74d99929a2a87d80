// Maps, lists and trees. They share a file because each can contain the others.

import { checkIndex, checkObject, checkShape, checkString, checkValue, isScalar, wrongType } from '../check.js'
import { Nested } from '../generated/bindings.js'
import type { Cursor, Input, Scalar, Shape, Value } from '../types.js'
import { cursorAt, positionOf, type Neighbour } from './cursors.js'
import { Handle } from './handle.js'
import { CounterHandle, ExtremeHandle, FlagHandle, LogHandle, MultiValueHandle, SetHandle } from './leaves.js'
import { TextHandle } from './text.js'

function segment(key: string): string {
  return `/${checkString(key, 'key').replaceAll('~', '~0').replaceAll('/', '~1')}`
}

/**
 * A map. A container under a key needs no creation: two replicas that both write to the text `body` edit the same text. It shows
 * while it has content.
 */
export class MapHandle extends Handle<Record<string, Value>> {
  get(key: string): Value | undefined {
    return this.read(segment(key)) as Value | undefined
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  /** The keys, sorted. */
  keys(): string[] {
    return Object.keys(this.toJSON()).sort()
  }

  toJSON(): Record<string, Value> {
    const value = this.read()
    return value === undefined || isScalar(value) || Array.isArray(value) ? {} : (value as Record<string, Value>)
  }

  /** Replaces the value under a key. Objects become maps and arrays become lists. Of concurrent writes, the latest wins as a whole. */
  put(key: string, value: Input, shape?: Shape): void {
    const { raw } = this.engine
    if (isScalar(value) && shape === undefined) raw.mapPut(this.address, checkString(key, 'key'), value)
    else raw.putValue(this.address, segment(key), checkValue(value, 'value'), checkShape(shape))
    this.engine.updated('local')
  }

  /** Changes the content to this object. Only the differences become edits, so concurrent edits of other parts stay. */
  reconcile(value: Readonly<Record<string, Input | undefined>>, shape?: Shape): void {
    this.engine.raw.reconcile(this.address, checkObject(value, 'value'), checkShape(shape))
    this.engine.updated('local')
  }

  /** Deletes a key, together with concurrent edits inside its value. */
  delete(key: string): void {
    this.engine.raw.mapDelete(this.address, checkString(key, 'key'), false)
    this.engine.updated('local')
  }

  /** Takes away what this replica has seen under a key. Concurrent edits inside its value stay. */
  remove(key: string): void {
    this.engine.raw.mapDelete(this.address, checkString(key, 'key'), true)
    this.engine.updated('local')
  }

  map(key: string): MapHandle {
    return new MapHandle(this.engine, this.address + segment(key))
  }

  list<Element = Value>(key: string): ListHandle<Element> {
    return new ListHandle(this.engine, this.address + segment(key))
  }

  text(key: string): TextHandle {
    return new TextHandle(this.engine, this.address + segment(key))
  }

  /** Like `map`, but the map shows even while it is empty. */
  createMap(key: string): MapHandle {
    return this.#create(this.map(key), Nested.Map)
  }

  /** Like `list`, but the list shows even while it is empty. */
  createList<Element = Value>(key: string): ListHandle<Element> {
    return this.#create(this.list<Element>(key), Nested.List)
  }

  /** Like `text`, but the text shows even while it is empty. */
  createText(key: string): TextHandle {
    return this.#create(this.text(key), Nested.Text)
  }

  #create<Created extends Handle<unknown>>(handle: Created, kind: Nested): Created {
    this.engine.raw.create(handle.address, kind)
    this.engine.updated('local')
    return handle
  }

  tree(key: string): TreeHandle {
    return new TreeHandle(this.engine, this.address + segment(key))
  }

  counter(key: string): CounterHandle {
    return new CounterHandle(this.engine, this.address + segment(key))
  }

  /** The set under a key. To write a value, use `put`. */
  set<Member extends Scalar = Scalar>(key: string): SetHandle<Member> {
    // The method of the same name in `Map` writes, and this call would lose the value silently.
    if (arguments.length > 1) throw new TypeError('set(key) returns the set under a key; to write a value, call put(key, value)')
    return new SetHandle(this.engine, this.address + segment(key), false)
  }

  removeWinsSet<Member extends Scalar = Scalar>(key: string): SetHandle<Member> {
    return new SetHandle(this.engine, this.address + segment(key), true)
  }

  flag(key: string): FlagHandle {
    return new FlagHandle(this.engine, this.address + segment(key), false)
  }

  disableWinsFlag(key: string): FlagHandle {
    return new FlagHandle(this.engine, this.address + segment(key), true)
  }

  max(key: string): ExtremeHandle {
    return new ExtremeHandle(this.engine, this.address + segment(key), 'max')
  }

  min(key: string): ExtremeHandle {
    return new ExtremeHandle(this.engine, this.address + segment(key), 'min')
  }

  log<Entry extends Scalar = Scalar>(key: string): LogHandle<Entry> {
    return new LogHandle(this.engine, this.address + segment(key))
  }

  multiValue<Entry extends Scalar = Scalar>(key: string): MultiValueHandle<Entry> {
    return new MultiValueHandle(this.engine, this.address + segment(key))
  }
}

/** A list whose elements can be moved. If two users move one element at once, it ends up in one place. */
export class ListHandle<Element = Value> extends Handle<Element[]> implements Iterable<Element> {
  get length(): number {
    return this.engine.raw.listLength(this.address)
  }

  get(index: number): Element | undefined {
    return this.read(`/${String(checkIndex(index, 'index'))}`) as Element | undefined
  }

  toJSON(): Element[] {
    const value = this.read()
    return Array.isArray(value) ? (value as Element[]) : []
  }

  [Symbol.iterator](): Iterator<Element> {
    return this.toJSON().values()
  }

  insert(index: number, value: Element, shape?: Shape): void {
    this.engine.raw.listInsert(this.address, checkIndex(index, 'index'), checkValue(value, 'value'), checkShape(shape))
    this.engine.updated('local')
  }

  push(value: Element, shape?: Shape): void {
    this.insert(this.length, value, shape)
  }

  /** Replaces an element. */
  put(index: number, value: Element, shape?: Shape): void {
    this.id(index)
    this.engine.raw.putValue(this.address, `/${String(index)}`, checkValue(value, 'value'), checkShape(shape))
    this.engine.updated('local')
  }

  /** Changes the content to this array. Elements are matched by their field `id` if they have one, and then edited or moved. */
  reconcile(values: readonly Element[], shape?: Shape): void {
    if (!Array.isArray(values)) throw wrongType('values', 'an array', values)
    this.engine.raw.reconcile(this.address, checkValue(values, 'values'), checkShape(shape))
    this.engine.updated('local')
  }

  /** Deletes elements, together with concurrent edits inside them. */
  delete(index: number, count = 1): void {
    this.engine.raw.listDelete(this.address, checkIndex(index, 'index'), checkIndex(count, 'count'))
    this.engine.updated('local')
  }

  /** Moves an element, so that it has the index `to` afterwards. */
  move(from: number, to: number): void {
    this.engine.raw.listMove(this.address, checkIndex(from, 'from'), checkIndex(to, 'to'))
    this.engine.updated('local')
  }

  /** The id of an element, which is the same on all replicas and stays when the element moves. */
  id(index: number): string {
    return this.engine.raw.listElement(this.address, checkIndex(index, 'index'))
  }

  map(index: number): MapHandle {
    return new MapHandle(this.engine, this.#element(index, Nested.Map))
  }

  list<Inner = Value>(index: number): ListHandle<Inner> {
    return new ListHandle(this.engine, this.#element(index, Nested.List))
  }

  text(index: number): TextHandle {
    return new TextHandle(this.engine, this.#element(index, Nested.Text))
  }

  /** Inserts an empty map, by default at the end. */
  insertMap(index = this.length): MapHandle {
    return new MapHandle(this.engine, this.#insertEmpty(index, Nested.Map))
  }

  insertList<Inner = Value>(index = this.length): ListHandle<Inner> {
    return new ListHandle(this.engine, this.#insertEmpty(index, Nested.List))
  }

  insertText(index = this.length): TextHandle {
    return new TextHandle(this.engine, this.#insertEmpty(index, Nested.Text))
  }

  #element(index: number, kind: Nested): string {
    return `${this.address}/~#${this.engine.raw.listElement(this.address, checkIndex(index, 'index'), kind)}`
  }

  #insertEmpty(index: number, kind: Nested): string {
    this.engine.raw.listInsertNested(this.address, checkIndex(index, 'index'), kind)
    // A listener may move the element.
    const address = this.#element(index, kind)
    this.engine.updated('local')
    return address
  }

  cursor(index: number, neighbour: Neighbour = 'next'): Cursor {
    return cursorAt(this, this.length, index, neighbour)
  }

  /** Where a cursor is now; undefined if it belongs to another list, or to edits that have not arrived. */
  position(cursor: Cursor): number | undefined {
    return positionOf(this, cursor)
  }
}

/** A node of a tree. The rows of a tree list each node before its children. */
export interface TreeRow {
  id: string
  depth: number
  data: Record<string, Value>
}

function checkParent(parent: unknown): string | undefined {
  return parent === null ? undefined : checkString(parent, 'parent')
}

function checkOptionalIndex(index: unknown): number | undefined {
  return index === undefined ? undefined : checkIndex(index, 'index')
}

/** A tree whose nodes can be moved. Concurrent moves never duplicate a node or make a cycle. The parent `null` is the top. */
export class TreeHandle extends Handle<TreeRow[]> {
  /** Creates a node, by default after its siblings, and returns its id. */
  create(parent: string | null = null, index?: number): string {
    const node = this.engine.raw.treeCreate(this.address, checkParent(parent), checkOptionalIndex(index))
    this.engine.updated('local')
    return node
  }

  /** Moves a node with everything below it. `index` counts the other children of the parent. */
  move(node: string, parent: string | null, index?: number): void {
    this.engine.raw.treeMove(this.address, checkString(node, 'node'), checkParent(parent), checkOptionalIndex(index))
    this.engine.updated('local')
  }

  /** Deletes a node with everything below it. */
  delete(node: string): void {
    this.engine.raw.treeDelete(this.address, checkString(node, 'node'))
    this.engine.updated('local')
  }

  has(node: string): boolean {
    return this.engine.raw.treeHas(this.address, checkString(node, 'node'))
  }

  children(parent: string | null = null): string[] {
    return this.engine.raw.treeChildren(this.address, checkParent(parent)) as string[]
  }

  parent(node: string): string | null {
    return this.engine.raw.treeParent(this.address, checkString(node, 'node')) ?? null
  }

  /** The map that holds the content of a node. */
  data(node: string): MapHandle {
    if (!this.has(node)) throw new RangeError(`the tree has no node ${node}`)
    return new MapHandle(this.engine, `${this.address}/~@${node}`)
  }

  toJSON(): TreeRow[] {
    const value = this.read()
    return Array.isArray(value) ? (value as TreeRow[]) : []
  }
}
