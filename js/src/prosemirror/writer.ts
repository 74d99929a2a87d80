// Turns the difference between two documents into edits of the text.

import { Mark, type Schema } from 'prosemirror-model'

import type { TextHandle } from '../handles/text.js'
import type { Expand, Scalar } from '../types.js'
import type { Cell, Comparison } from './cells.js'
import { describeMark, describeNode, expandOf, type Decoder } from './codec.js'
import type { Pair } from './diff.js'
import { BLOCK, formatBlock, isFields, LITERAL, MARKER, NODE, OBJECT, parseBlock, parseNode, type StoredBlock, type StoredNode } from './format.js'
import type { Mirror } from './mirror.js'

/** Groups cells that follow each other in the text and belong together. */
function runsOf(cells: readonly Cell[], belongTogether: (a: Cell, b: Cell) => boolean = () => true): { cell: Cell; from: number; to: number }[] {
  const runs: { cell: Cell; from: number; to: number }[] = []
  for (const cell of cells) {
    const run = runs.at(-1)
    if (run?.to === cell.offset && belongTogether(run.cell, cell)) run.to += cell.width
    else if (cell.width > 0) runs.push({ cell, from: cell.offset, to: cell.offset + cell.width })
  }
  return runs
}

/** Adds the attributes of a stored node that the schema does not know to the node that replaces it. */
function keepUnknownAttrs(schema: Schema, node: StoredNode, stored: StoredNode | undefined): StoredNode {
  if (stored?.type !== node.type || !isFields(stored.attrs)) return node
  const known = schema.nodes[node.type]?.spec.attrs ?? {}
  const unknown = Object.entries(stored.attrs).filter(([name]) => !Object.hasOwn(known, name))
  return unknown.length === 0 ? node : { ...node, attrs: { ...Object.fromEntries(unknown), ...(isFields(node.attrs) ? node.attrs : {}) } }
}

/** Adds the stored ancestors and attributes that the schema does not know to the ancestors that replace them. */
function keepUnknownParents(schema: Schema, parents: readonly StoredNode[], stored: readonly StoredNode[]): StoredNode[] {
  const isKnown = (parent: StoredNode) => parent.type in schema.nodes
  const known = stored.filter(isKnown)
  const merged = parents.map((parent, depth) => keepUnknownAttrs(schema, parent, known[depth]))
  for (const [depth, parent] of stored.entries()) {
    if (!isKnown(parent)) merged.splice(depth, 0, parent)
  }
  return merged
}

function hasSameDescription(a: Cell, b: Cell): boolean {
  return a.description !== undefined && b.description !== undefined && formatBlock(a.description) === formatBlock(b.description)
}

/** Unpairs the blocks without a stored marker that now need one, so that it is inserted. */
function withoutMissingMarkers({ before, after, pairs }: Comparison): Pair[] {
  return pairs.filter(([oldIndex, newIndex], index) => {
    const [old, cell] = [before[oldIndex] as Cell, after[newIndex] as Cell]
    if (old.description === undefined || old.line !== undefined) return true
    const [oldPrevious, newPrevious] = pairs[index - 1] ?? [-1, -1]
    const followsEdit = oldPrevious !== oldIndex - 1 || newPrevious !== newIndex - 1
    return !followsEdit && hasSameDescription(old, cell) && (old.node.childCount === 0) === (cell.node.childCount === 0)
  })
}

export class Writer {
  readonly #text: TextHandle
  readonly #mirror: Mirror
  readonly #decoder: Decoder

  constructor(text: TextHandle, mirror: Mirror, decoder: Decoder) {
    this.#text = text
    this.#mirror = mirror
    this.#decoder = decoder
  }

  /** Edits the text, which may have changed since it was rendered. Afterwards the new cells have their places in it. */
  write(comparison: Comparison): void {
    const { before, after } = comparison
    const locate = this.#mirror.locator()
    for (const cell of before) {
      const { offset, isDeleted } = locate(cell.offset)
      cell.offset = offset
      if (isDeleted) cell.width = 0
    }
    const pairs = withoutMissingMarkers(comparison)
    this.#splice(before, after, pairs)

    const origins = new Map(pairs.map(([oldIndex, newIndex]) => [after[newIndex], before[oldIndex]]))
    const reformatted: Cell[] = []
    let previous: Cell | undefined
    for (const cell of after) {
      const old = origins.get(cell)
      if (cell.description === undefined) {
        if (old === undefined || !Mark.sameSet(old.node.marks, cell.node.marks)) reformatted.push(cell)
        if (cell.character === MARKER || cell.character === OBJECT) this.#describeInline(cell, old)
      } else if (old === undefined) {
        this.#describeNewBlock(cell, cell.description, previous)
      } else {
        if (!hasSameDescription(old, cell)) this.#describeBlock(cell, cell.description, old)
        previous = old
      }
    }
    for (const { cell, from, to } of runsOf(reformatted, (a, b) => Mark.sameSet(a.node.marks, b.node.marks))) this.#format(from, to, cell.node.marks)
  }

  #splice(before: readonly Cell[], after: readonly Cell[], pairs: readonly Pair[]): void {
    let [oldStart, newStart, shift] = [0, 0, 0]
    let end = before[0]?.offset ?? 0
    for (const [oldIndex, newIndex] of [...pairs, [before.length, after.length] as const]) {
      if (newStart < newIndex) {
        const index = end + shift
        let inserted = ''
        for (const cell of after.slice(newStart, newIndex)) {
          cell.offset = index + inserted.length
          inserted += cell.character
        }
        this.#text.insert(index, inserted)
        this.#mirror.noteSplice(index, 0, inserted.length)
        shift += inserted.length
      }
      for (const { from, to } of oldStart < oldIndex ? runsOf(before.slice(oldStart, oldIndex)) : []) {
        this.#text.delete(from + shift, to - from)
        this.#mirror.noteSplice(from + shift, to - from, 0)
        shift -= to - from
      }
      const [old, cell] = [before[oldIndex], after[newIndex]]
      if (old === undefined || cell === undefined) break
      cell.offset = old.offset + shift
      cell.width = old.width
      end = old.offset + old.width
      oldStart = oldIndex + 1
      newStart = newIndex + 1
    }
  }

  /** A new block stays inside the unknown ancestors of the block before it. */
  #describeNewBlock(cell: Cell, { leaf, parents }: StoredBlock, previous: Cell | undefined): void {
    const { schema } = this.#decoder
    const around = parseBlock(previous?.line?.description).parents.map((parent) => (parent.type in schema.nodes ? { type: parent.type } : { ...parent, start: undefined }))
    this.#describe(cell, BLOCK, formatBlock({ leaf, parents: keepUnknownParents(schema, parents, around) }))
  }

  /** A block of an unknown type keeps it until the user chooses another. */
  #describeBlock(cell: Cell, wanted: StoredBlock, old: Cell): void {
    const { schema } = this.#decoder
    const stored = parseBlock(old.line?.description)
    const leaf = (old.node.sameMarkup(cell.node) ? stored.leaf : undefined) ?? (wanted.leaf && keepUnknownAttrs(schema, wanted.leaf, stored.leaf))
    this.#describe(cell, BLOCK, formatBlock({ leaf, parents: keepUnknownParents(schema, wanted.parents, stored.parents) }))
  }

  #describeInline(cell: Cell, old: Cell | undefined): void {
    const { node } = cell
    if (old !== undefined && (node.isText ? old.node.isText : old.node.mark(node.marks).eq(node))) return
    const stored = old && parseNode(this.#attribute(cell, NODE))
    if (!node.isText) this.#describe(cell, NODE, JSON.stringify(keepUnknownAttrs(this.#decoder.schema, describeNode(node), stored)))
    else this.#describe(cell, NODE, cell.character === MARKER ? LITERAL : undefined)
    this.#describe(cell, BLOCK, undefined)
  }

  #attribute({ offset, width }: Cell, key: string): Scalar | undefined {
    return this.#text.spans(offset, offset + width)[0]?.attributes[key]
  }

  #describe(cell: Cell, key: string, value: string | undefined): void {
    if (cell.width > 0 && this.#attribute(cell, key) !== value) this.#set(cell.offset, cell.offset + cell.width, key, value, 'none')
  }

  /** Gives a range exactly these marks, and leaves the attributes that the schema does not know. */
  #format(from: number, to: number, marks: readonly Mark[]): void {
    let start = from
    for (const { text, attributes } of this.#text.spans(from, to)) {
      const changes = new Map<string, [Scalar | undefined, Mark]>()
      const present: Mark[] = []
      for (const [key, value] of Object.entries(attributes)) {
        const mark = this.#decoder.mark(key, value)
        if (mark?.isInSet(marks) === true) present.push(mark)
        else if (mark !== undefined) changes.set(key, [undefined, mark])
      }
      for (const mark of marks.filter((wanted) => !wanted.isInSet(present))) {
        const { key, value } = describeMark(mark)
        changes.set(key, [value, mark])
      }
      for (const [key, [value, mark]] of changes) {
        if (attributes[key] !== value) this.#set(start, start + text.length, key, value, expandOf(mark))
      }
      start += text.length
    }
  }

  #set(from: number, to: number, key: string, value: Scalar | undefined, expand: Expand): void {
    if (value === undefined) this.#text.unmark(from, to, key, expand)
    else this.#text.mark(from, to, key, value, expand)
    this.#mirror.noteFormat(from, to)
  }
}
