// The ProseMirror document that shows a text, and the correspondence between its positions and the offsets of the lines.

import { Fragment, Slice, type ContentMatch, type Node, type NodeType } from 'prosemirror-model'

import { Builder, type Placed } from './builder.js'
import type { Decoder } from './codec.js'
import { LINE_FEED, parseNode, type Line } from './format.js'
import { withUniqueIds, type UniqueIds } from './ids.js'
import { holding } from './placeholders.js'
import type { Branch, Item } from './shapes.js'
import { createStandIn } from './stand-ins.js'

/** A block without blocks inside it. Each code unit of its text and each inline node is one code unit of its line. */
export interface Block {
  node: Node
  /** The position before the node. */
  position: number
  /** The offset at which its content starts. */
  offset: number
  /** The number of the line that starts with it. A block that the schema requires, or that holds stray text, has none. */
  row: number | undefined
  /** Whether its node at the top level has exactly the blocks and containers that are stored. */
  isExact: boolean
}

/** A line, or its stray text, on its way to being a block. */
interface Leaf extends Pick<Block, 'offset' | 'row'> {
  node: Node | undefined
  line: Line
}

/** How many lines, offsets and nodes at the top level some lines take. */
interface Extent {
  rows: number
  length: number
  tops: number
}

/** Beyond this many changed lines, building their nodes again is cheaper than replacing each block. */
const MAX_REPLACED_BLOCKS = 16

export function isLeafBlock(node: Node): boolean {
  return node.isTextblock || node.childCount === 0
}

/** The index of the last block that satisfies a condition which holds for a prefix of the blocks; 0 if none does. */
export function lastIndexWhere<Item>(blocks: readonly Item[], holds: (block: Item) => boolean): number {
  let [low, high] = [0, blocks.length - 1]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (holds(blocks[middle] as Item)) low = middle
    else high = middle - 1
  }
  return low
}

/** The code units of a block's content, up to a position in it. */
export function lengthOf({ node }: Pick<Block, 'node'>, end = node.content.size): number {
  let length = 0
  node.forEach((child, start) => {
    if (start < end) length += child.isText ? Math.min(child.nodeSize, end - start) : 1
  })
  return length
}

function extentOf(lines: readonly Line[], from: number, to: number): Extent {
  const extent = { rows: to - from, length: 0, tops: 0 }
  for (let row = from; row < to; row++) {
    const { length, continues } = lines[row] as Line
    extent.length += length
    if (continues === 0) extent.tops++
  }
  return extent
}

function hasSameStructure(a: Line, b: Line): boolean {
  return a.block === b.block && a.continues === b.continues && a.opens.join() === b.opens.join()
}

/** The blocks of nodes that start at a position of the document. Their lines end at `endOffset`. */
function blocksOf(
  nodes: Fragment,
  placed: readonly Placed<Leaf>[],
  start: number,
  endOffset: number,
): Block[] {
  const blocks: Block[] = []
  let index = 0
  const collect = (node: Node, position: number): void => {
    if (!isLeafBlock(node)) {
      node.forEach((child, offset) => {
        collect(child, position + 1 + offset)
      })
      return
    }
    const next = placed[index]
    if (next?.node === node) {
      blocks.push({ node, position, offset: next.leaf.offset, row: next.leaf.row, isExact: next.isExact })
      index++
    } else {
      // A block that only the schema requires shares the offset at which the previous one ends.
      const offset = next === undefined ? endOffset : next.leaf.offset - Number(next.leaf.row !== undefined)
      blocks.push({ node, position, offset, row: undefined, isExact: false })
    }
  }
  nodes.forEach((top, offset) => {
    const first = blocks.length
    collect(top, start + offset)
    const own = blocks.slice(first)
    if (own.every((block) => block.isExact)) return
    for (const block of own) block.isExact = false
  })
  return blocks
}

export class Rendering {
  readonly #decoder: Decoder
  readonly #ids: UniqueIds | undefined
  /** The block that a line describes, with its text if it can hold that. */
  readonly #leaves = new WeakMap<Line, Node | undefined>()
  #lines: readonly Line[] = []
  #doc: Node
  #blocks: Block[] = []
  /** Whether a line had no place of its own in the document. */
  #hasOverflow = false
  /** Whether each stored node at the top level is one node there, which can be built by itself. */
  #isRegular = false

  constructor(decoder: Decoder, top: Node, ids?: UniqueIds) {
    this.#decoder = decoder
    this.#ids = ids
    this.#doc = top
    this.#build([])
  }

  get doc(): Node {
    return this.#doc
  }

  /** The blocks in order. There is at least one. */
  get blocks(): readonly Block[] {
    return this.#blocks
  }

  get lines(): readonly Line[] {
    return this.#lines
  }

  get decoder(): Decoder {
    return this.#decoder
  }

  /** Whether a block starts a node at the top level, both here and among the lines. */
  startsTopLevel({ position, row }: Block): boolean {
    const $block = this.#doc.resolve(position)
    return (
      row !== undefined &&
      position === ($block.depth > 0 ? $block.before(1) + $block.depth : position) &&
      this.#lines[row]?.continues === 0
    )
  }

  /** Shows these lines. The result depends only on them and on the schema. */
  update(lines: readonly Line[]): void {
    if (lines !== this.#lines && !this.#replaceBlocks(lines) && !this.#replaceNodes(lines)) this.#build(lines)
    this.#lines = lines
  }

  /** Takes an equal document in place of its own. The two then share their nodes, which makes the next comparison fast. */
  adopt(doc: Node): void {
    this.#doc = doc
  }

  /** How many blocks start before a position. */
  countBefore(position: number): number {
    const index = lastIndexWhere(this.#blocks, (block) => block.position < position)
    return (this.#blocks[index] as Block).position < position ? index + 1 : 0
  }

  /** A position between blocks counts as the start of the next one. */
  offsetAt(position: number): number {
    const index = lastIndexWhere(this.#blocks, (block) => block.position <= position)
    const [block, next] = [this.#blocks[index] as Block, this.#blocks[index + 1]]
    if (next !== undefined && position >= block.position + block.node.nodeSize) return next.offset
    return block.offset + lengthOf(block, position - block.position - 1)
  }

  /** The offset of a block that holds no text gives the position before that block. */
  positionAt(offset: number): number {
    let index = lastIndexWhere(this.#blocks, (block) => block.offset <= offset)
    const reaches = (block: Block | undefined) =>
      block?.node.isTextblock === true && block.offset + lengthOf(block) >= offset
    while (reaches(this.#blocks[index - 1])) index--
    const block = this.#blocks[index] as Block
    if (!block.node.isTextblock) return block.position
    let [position, rest] = [block.position + 1, offset - block.offset]
    block.node.forEach((child) => {
      if (rest > 0) position += child.isText ? Math.min(child.nodeSize, rest) : child.nodeSize
      rest -= child.isText ? child.nodeSize : 1
    })
    return position
  }

  /** Handles the usual change, which stays inside text blocks. Returns false if it is another. */
  #replaceBlocks(lines: readonly Line[]): boolean {
    if (lines.length !== this.#lines.length || this.#hasOverflow) return false
    const changes: { index: number; leaf: Node; growth: number }[] = []
    let end = 0
    for (let row = 0; row < lines.length; row++) {
      const [old, line, start] = [this.#lines[row] as Line, lines[row] as Line, end]
      end += old.length
      if (line === old) continue
      if (changes.length === MAX_REPLACED_BLOCKS || !hasSameStructure(line, old)) return false
      const index = lastIndexWhere(this.#blocks, (block) => block.offset <= start + 1)
      const [{ node, position }, leaf] = [this.#blocks[index] as Block, this.#leafOf(line)]
      if (leaf?.isTextblock !== true || node !== this.#leaves.get(old)) return false
      if (this.#ids !== undefined && this.#doc.nodeAt(position)?.sameMarkup(node) !== true) return false
      changes.push({ index, leaf, growth: line.length - old.length })
    }
    for (const { index, leaf, growth } of changes) {
      const block = this.#blocks[index] as Block
      const slice = new Slice(Fragment.from(leaf), 0, 0)
      this.#doc = this.#doc.replace(block.position, block.position + block.node.nodeSize, slice)
      this.#shift(index + 1, leaf.nodeSize - block.node.nodeSize, growth, 0)
      block.node = leaf
    }
    return true
  }

  /** Builds only the nodes at the top level in which lines have changed. Returns false if the others may change too. */
  #replaceNodes(lines: readonly Line[]): boolean {
    if (!this.#isRegular || lines.length === 0) return false
    const [old, doc] = [this.#lines, this.#doc]
    const shorter = Math.min(old.length, lines.length)
    const isInside = (line: Line | undefined) => line !== undefined && line.continues > 0
    let [from, tail] = [0, 0]
    while (from < shorter && old[from] === lines[from]) from++
    while (from + tail < shorter && old[old.length - 1 - tail] === lines[lines.length - 1 - tail]) tail++
    while (isInside(old[from]) || isInside(lines[from])) from--
    while (isInside(lines[lines.length - tail])) tail--

    const before = extentOf(lines, 0, from)
    const [removed, added] = [
      extentOf(old, from, old.length - tail),
      extentOf(lines, from, lines.length - tail),
    ]
    const builder = this.#builder(doc.contentMatchAt(before.tops))
    for (const item of this.#itemsOf(lines.slice(from, from + added.rows), before)) {
      if (builder.add(item) !== undefined || !builder.isRegular) return false
    }
    const nodes = builder.finish(false)
    if (!doc.canReplace(before.tops, before.tops + removed.tops, nodes)) return false

    const $top = doc.resolve(0)
    const [start, end] = [$top.posAtIndex(before.tops), $top.posAtIndex(before.tops + removed.tops)]
    const [first, next] = [this.countBefore(start), this.countBefore(end)]
    this.#shift(next, nodes.size - (end - start), added.length - removed.length, added.rows - removed.rows)
    const blocks = blocksOf(nodes, builder.placed, start, before.length + added.length)
    this.#blocks = this.#blocks.slice(0, first).concat(blocks, this.#blocks.slice(next))
    this.#setContent(doc.content.cut(0, start).append(nodes).append(doc.content.cut(end)))
    return true
  }

  #shift(first: number, positions: number, offsets: number, rows: number): void {
    for (let index = first; index < this.#blocks.length; index++) {
      const block = this.#blocks[index] as Block
      block.position += positions
      block.offset += offsets
      if (block.row !== undefined) block.row += rows
    }
  }

  #build(lines: readonly Line[]): void {
    const { contentMatch } = this.#doc.type
    const builder = this.#builder(contentMatch)
    for (const item of this.#itemsOf(lines, { rows: 0, length: 0 })) {
      const overflow = builder.add(item)
      if (overflow === undefined) continue
      this.#buildOverflowing(lines, overflow.row ?? lines.indexOf(overflow.line))
      return
    }
    // An empty document needs a place for the caret, even if its schema does not.
    if (lines.length === 0 && contentMatch.validEnd) {
      const line = { continues: 0, opens: [], block: '', isInHidden: false, spans: [], length: 0 }
      builder.add({ node: undefined, line, offset: 0, row: undefined })
    }
    const nodes = builder.finish(true)
    this.#hasOverflow = false
    this.#isRegular = builder.isRegular
    this.#blocks = blocksOf(nodes, builder.placed, 0, extentOf(lines, 0, lines.length).length)
    this.#setContent(nodes)
  }

  /** The schema allows no more blocks, so a line and all after it continue the line before, with line feeds between them. */
  #buildOverflowing(lines: readonly Line[], first: number): void {
    const kept = lines.slice(0, Math.max(0, first - 1))
    const [previous, ...rest] = lines.slice(kept.length)
    if (previous === undefined || (rest.length === 0 && previous.block === '')) {
      throw new TypeError('collaboration needs a schema whose document can hold a block of text')
    }
    const spans = previous.spans.concat(
      rest.flatMap((line) => [{ text: LINE_FEED, attributes: {} }, ...line.spans]),
    )
    const length = rest.reduce((sum, line) => sum + line.length, previous.length)
    const isText = rest.length > 0 && this.#decoder.block(previous.block)?.isTextblock === true
    this.#build([...kept, { ...previous, block: isText ? previous.block : '', spans, length }])
    this.#hasOverflow = true
    this.#isRegular = false
    for (const block of this.#blocks) block.isExact = false
  }

  #setContent(content: Fragment): void {
    const doc = this.#doc.copy(content)
    this.#doc = this.#ids === undefined ? doc : withUniqueIds(doc, this.#ids)
    // An id that was changed to be unique depends on the nodes before it.
    this.#isRegular &&= this.#doc === doc
  }

  #builder(match: ContentMatch): Builder<Leaf> {
    return new Builder<Leaf>(this.#doc, match, this.#decoder.plainTypes, ({ line }, type) =>
      this.#asPlain(line, type),
    )
  }

  /** The stored tree of some lines, which come after those of `before`. */
  #itemsOf(lines: readonly Line[], before: Omit<Extent, 'tops'>): Item<Leaf>[] {
    const top: Item<Leaf>[] = []
    const open: Branch<Leaf>[] = []
    const append = (item: Item<Leaf>) => {
      const parent = open.at(-1)
      if (parent !== undefined) parent.node = holding(parent.node, item.node)
      const siblings = parent?.children ?? top
      siblings.push(item)
    }
    let [row, offset] = [before.rows, before.length + 1]
    for (const line of lines) {
      while (open.length > line.continues) open.pop()
      for (const json of line.opens) {
        const branch: Branch<Leaf> = { node: this.#decoder.container(json), children: [] }
        append(branch)
        open.push(branch)
      }
      const node = this.#leafOf(line)
      const hasStrayText = node?.isTextblock === false && line.spans.length > 0
      append({ node, line: hasStrayText ? { ...line, spans: [] } : line, offset, row })
      // Text in a block such as a rule gets a block of its own.
      if (hasStrayText) append({ node: undefined, line, offset, row: undefined })
      row++
      offset += line.length
    }
    return top
  }

  #leafOf(line: Line): Node | undefined {
    let leaf = this.#leaves.get(line)
    if (leaf !== undefined) return leaf
    const empty = this.#decoder.block(line.block)
    if (empty === undefined) leaf = this.#asPlain(line, this.#decoder.plainTypes[0])
    else leaf = this.#decoder.fill(empty, empty.isTextblock ? line.spans : [])
    this.#leaves.set(line, leaf)
    return leaf
  }

  #asPlain({ block, spans }: Line, type: NodeType): Node | undefined {
    const stored = spans.length === 0 ? parseNode(block) : undefined
    if (stored?.atom === true) return createStandIn(type, stored.type)
    // It keeps the attributes that the two types share, such as an id.
    const own = this.#decoder.block(block)
    const retyped = own && this.#decoder.block(JSON.stringify({ type: type.name, attrs: own.attrs }))
    return this.#decoder.fill(retyped ?? type.create(), spans)
  }
}
