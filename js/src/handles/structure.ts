// The parts of lists and trees that do not depend on their content. Typed and untyped handles share them.

import { checkIndex, checkString } from '../check.js'
import type { Nested } from '../generated/bindings.js'
import { Locator } from '../locator.js'
import type { Cursor, Value } from '../types.js'
import { cursorAt, positionOf, type Neighbour } from './cursors.js'
import { defaultRules, deleteValue, type Rules, type SchemaReader } from './deletion.js'
import { Handle } from './handle.js'

export abstract class ListBase<Element> extends Handle<Element[]> implements Iterable<Element> {
  readonly kind = 'list'

  get length(): number {
    return this.engine.raw.listLength(this.locator)
  }

  [Symbol.iterator](): Iterator<Element> {
    return this.toJSON().values()
  }

  /** Deletes elements, together with concurrent edits inside them. In a declared document, records go to the trash instead. */
  delete(index: number, count = 1): void {
    deleteElements(this, checkIndex(index, 'index'), checkIndex(count, 'count'), defaultRules(this.engine))
  }

  /** Moves an element, so that it has the index `to` afterwards. */
  move(from: number, to: number): void {
    this.engine.raw.listMove(this.locator, checkIndex(from, 'from'), checkIndex(to, 'to'))
    this.engine.updated('local')
  }

  /** The id of an element, which is the same on all replicas and stays when the element moves. */
  id(index: number): string {
    return this.engine.raw.listId(this.locator, checkIndex(index, 'index'))
  }

  cursor(index: number, neighbour: Neighbour = 'next'): Cursor {
    return cursorAt(this, this.length, index, neighbour)
  }

  /** Where a cursor is now; undefined if it belongs to another list, or to edits that have not arrived. */
  position(cursor: Cursor): number | undefined {
    return positionOf(this, cursor)
  }

  /** @internal */
  protected readElement(index: number): unknown {
    return this.engine.raw.listGet(this.locator, checkIndex(index, 'index'))
  }

  /** @internal */
  elementAddress(index: number, kind?: Nested): string {
    return `${this.address}/~#${this.engine.raw.listElement(this.locator, checkIndex(index, 'index'), kind)}`
  }
}

/** Deletes a checked range. Only with rules can its elements go to the trash. */
export function deleteElements(
  list: ListBase<unknown>,
  index: number,
  count: number,
  rules: Rules | undefined,
  reader?: SchemaReader,
): void {
  // A range beyond the end is refused below, before anything is deleted.
  if (rules !== undefined && index + count <= list.length) {
    list.engine.transact(() => {
      for (let left = count; left > 0; left--)
        deleteValue(list.engine, new Locator(list.elementAddress(index)), rules, reader)
    })
    return
  }
  list.engine.raw.listDelete(list.locator, index, count)
  list.engine.updated('local')
}

/** A node of a tree. The rows of a tree list each node before its children. */
export interface TreeRow<Data = Record<string, Value>> {
  id: string
  depth: number
  data: Data
}

function checkParent(parent: unknown): string | undefined {
  return parent === null ? undefined : checkString(parent, 'parent')
}

function checkOptionalIndex(index: unknown): number | undefined {
  return index === undefined ? undefined : checkIndex(index, 'index')
}

export abstract class TreeBase<Data> extends Handle<TreeRow<Data>[]> {
  /** Moves a node with everything below it. `index` counts the other children of the parent. */
  move(node: string, parent: string | null, index?: number): void {
    this.engine.raw.treeMove(
      this.locator,
      checkString(node, 'node'),
      checkParent(parent),
      checkOptionalIndex(index),
    )
    this.engine.updated('local')
  }

  /** Deletes a node with everything below it. */
  delete(node: string): void {
    this.engine.raw.treeDelete(this.locator, checkString(node, 'node'))
    this.engine.updated('local')
  }

  has(node: string): boolean {
    return this.engine.raw.treeHas(this.locator, checkString(node, 'node'))
  }

  children(parent: string | null = null): string[] {
    return this.engine.raw.treeChildren(this.locator, checkParent(parent)) as string[]
  }

  parent(node: string): string | null {
    return this.engine.raw.treeParent(this.locator, checkString(node, 'node')) ?? null
  }

  /** @internal */
  protected createNode(parent: string | null, index: number | undefined): string {
    return this.engine.raw.treeCreate(this.locator, checkParent(parent), checkOptionalIndex(index))
  }

  /** @internal */
  protected dataAddress(node: string): string {
    if (!this.has(node)) throw new RangeError(`the tree has no node ${node}`)
    return `${this.address}/~@${node}`
  }
}
