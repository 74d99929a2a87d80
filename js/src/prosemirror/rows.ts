// The blocks of an editor's document as the rows of an edit. `blocks/edit.rs` in the Rust library reads them.

import { Mark, type Attrs, type Node } from 'prosemirror-model'

import type { Fields } from './format.js'
import { isLeafBlock } from './rendering.js'

/** A block of the new document, and what is known about where it comes from. */
export interface Row {
  node: Node
  position: number
  /** How many ancestors it shares with the row before it. */
  continues: number
  /** Its other ancestors, outermost first. */
  opens: readonly Node[]
  /** The block that it was. */
  was?: { offset: number; isMoved: boolean; hasSameMarkup: boolean; hasSameContent: boolean }
  /** The text that has stayed: an offset among the lines, one in the content, and a length. */
  kept?: number[][]
  /** The position in its content at which the edit starts. */
  editStart?: number
  /** Attributes that the schema lacks, for the block and for its ancestors. */
  hidden?: Map<Node, Fields>
}

/** The blocks that start in a range. */
export function rowsOf(doc: Node, from: number, to: number): Row[] {
  const rows: Row[] = []
  const collect = (parent: Node, start: number, depth: number, opened: readonly Node[]): void => {
    const visit = (node: Node, offset: number, _parent: unknown, index: number) => {
      const [position, opens] = [start + offset, index === 0 ? opened : []]
      if (!isLeafBlock(node)) collect(node, position + 1, depth + 1, [...opens, node])
      else if (position >= from) rows.push({ node, position, continues: depth - opens.length, opens })
      return false
    }
    parent.nodesBetween(Math.max(0, from - start), Math.min(parent.content.size, to - start), visit)
  }
  collect(doc, 0, 0, [])
  return rows
}

/** JSON has no NaN, which extensions read from HTML such as `<ol start="a">`. Such an attribute gets its default. */
function attrsOf({ type, attrs }: Node): Attrs {
  const storable = ([name, value]: [string, unknown]): [string, unknown] =>
    typeof value === 'number' && !Number.isFinite(value)
      ? [name, type.spec.attrs?.[name]?.default ?? null]
      : [name, value]
  return Object.fromEntries(Object.entries(attrs).map(storable))
}

function markupOf(node: Node, hidden?: Fields): object {
  const attrs = { ...hidden, ...attrsOf(node) }
  return {
    type: node.type.name,
    attrs: Object.values(attrs).some((value) => value !== undefined) ? attrs : undefined,
    marks: node.marks.length > 0 ? node.marks : undefined,
    atom: isLeafBlock(node) && !node.isTextblock ? true : undefined,
  }
}

/** The JSON of an inline node. If an edit starts inside it, `editStart` there counts the characters and nodes before that. */
function inlineOf(node: Node, position: number): unknown {
  if (node.isLeaf || position < 0 || position > node.content.size) return node.toJSON()
  let editStart = 0
  node.cut(0, position).descendants(({ text = ' ' }) => {
    editStart += Array.from(text).length
  })
  return { ...(node.toJSON() as object), editStart }
}

/** Gives each distinct value a number. */
class Table<Source> {
  readonly values: unknown[] = []
  readonly #numbers = new Map<string, number>()
  readonly #isSame: (a: Source, b: Source) => boolean
  #last: { source: Source; number: number } | undefined

  constructor(isSame: (a: Source, b: Source) => boolean) {
    this.#isSame = isSame
  }

  add(value: unknown): number {
    const key = JSON.stringify(value)
    const number = this.#numbers.get(key) ?? this.values.push(value) - 1
    this.#numbers.set(key, number)
    return number
  }

  /** Like `add`, but a source like the previous one is not converted again. */
  numberOf(source: Source, convert: (source: Source) => unknown): number {
    if (this.#last === undefined || !this.#isSame(this.#last.source, source))
      this.#last = { source, number: this.add(convert(source)) }
    return this.#last.number
  }
}

/** The edit that replaces the lines from `from` up to `to`. `rejected` comes from the decoder that has read them. */
export function editOf(from: number, to: number, rows: readonly Row[], rejected: readonly unknown[]): object {
  const nodes = new Table<Node>((a, b) => a.sameMarkup(b) && isLeafBlock(a) === isLeafBlock(b))
  const marks = new Table<readonly Mark[]>((a, b) => Mark.sameSet(a, b))
  const none = marks.add([])
  const marksOf = (set: readonly Mark[]) => (set.length === 0 ? none : marks.numberOf(set, () => set))
  const contentOf = (block: Node, editStart = -1) => {
    const runs: unknown[] = []
    block.forEach((child, offset) =>
      runs.push(
        child.text === undefined
          ? inlineOf(child, editStart - offset - 1)
          : [child.text, marksOf(child.marks)],
      ),
    )
    return runs
  }
  const encode = ({ node, continues, opens, was, kept, editStart, hidden }: Row) => {
    const numberOf = (part: Node) =>
      hidden === undefined ? nodes.numberOf(part, markupOf) : nodes.add(markupOf(part, hidden.get(part)))
    const markup = was?.hasSameMarkup === true ? null : numberOf(node)
    const content = was?.hasSameContent === true ? null : contentOf(node, editStart)
    const row: unknown[] = [continues, opens.map(numberOf), markup, content]
    if (was !== undefined || kept !== undefined) row.push(was?.offset, was?.isMoved, content && kept)
    return row
  }
  return { from, to, rows: rows.map(encode), nodes: nodes.values, marks: marks.values, rejected }
}
