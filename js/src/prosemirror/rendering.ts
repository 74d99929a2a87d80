// The ProseMirror document that shows a text, and the correspondence between its positions and the offsets of the lines.

import { Fragment, Slice, type Node } from 'prosemirror-model'

import type { Span } from '../types.js'
import { Builder } from './builder.js'
import { characterOf, type Decoder } from './codec.js'
import { LINE_FEED, NODE, type Line } from './format.js'
import { withUniqueIds, type UniqueIds } from './ids.js'

/** A block without blocks inside it. Each code unit of its text and each inline node is one code unit of its line. */
export interface Block {
  node: Node
  /** The position before the node. */
  position: number
  /** The offset at which its content starts. */
  offset: number
  /** The number of the line that starts with it. A block that the schema requires, or that holds stray text, has none. */
  row: number | undefined
}

/** Beyond this many changed lines, one new document is cheaper than replacing each block. */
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
  #isExact = true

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

  /** Whether each line is one block, with the ancestors that it names. */
  get isExact(): boolean {
    return this.#isExact
  }

  /** Whether a block starts a node at the top level, both here and among the lines. */
  startsTopLevel({ position, row }: Block): boolean {
    const $block = this.#doc.resolve(position)
    const [outermost] = this.#decoder.block(this.#lines[row ?? -1]?.description).parents
    return (
      row !== undefined &&
      position === ($block.depth > 0 ? $block.before(1) + $block.depth : position) &&
      outermost?.isStart !== false
    )
  }

  /** Shows these lines. The result depends only on them and on the schema. */
  update(lines: readonly Line[]): void {
    if (lines !== this.#lines && !this.#replaceBlocks(lines)) this.#build(lines)
    this.#lines = lines
  }

  /** Takes an equal document in place of its own. The two then share their nodes, which makes the next comparison fast. */
  adopt(doc: Node): void {
    this.#doc = doc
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

  /** Handles the usual change, which stays inside text blocks. If it returns false, the document must be built again. */
  #replaceBlocks(lines: readonly Line[]): boolean {
    if (lines.length !== this.#lines.length || this.#hasOverflow) return false
    let [end, replaced] = [0, 0]
    for (const [index, line] of lines.entries()) {
      const [old, start] = [this.#lines[index] as Line, end]
      end += line.length
      if (line === old) continue
      if (++replaced > MAX_REPLACED_BLOCKS || line.description !== old.description) return false
      const [before, leaf] = [this.#leaves.get(old), this.#leafOf(line)]
      const found = lastIndexWhere(this.#blocks, (block) => block.offset <= start + 1)
      const block = this.#blocks[found] as Block
      if (leaf?.isTextblock !== true || block.node !== before) return false
      if (this.#ids !== undefined && this.#doc.nodeAt(block.position)?.sameMarkup(before) !== true)
        return false
      this.#doc = this.#doc.replace(
        block.position,
        block.position + before.nodeSize,
        new Slice(Fragment.from(leaf), 0, 0),
      )
      block.node = leaf
      const growth = leaf.nodeSize - before.nodeSize
      for (const later of this.#blocks.slice(found + 1)) {
        later.position += growth
        later.offset += line.length - old.length
      }
    }
    return true
  }

  #build(lines: readonly Line[]): void {
    const { doc, placed } = this.#place(lines)
    const length = lines.reduce((sum, line) => sum + line.length, 0)
    this.#doc = this.#ids === undefined ? doc : withUniqueIds(doc, this.#ids)
    this.#blocks = []
    let index = 0
    doc.descendants((node, position) => {
      if (!isLeafBlock(node)) return true
      const next = placed[index]
      // The builder copies a node to drop the marks that its parent does not allow.
      const isPlaced =
        next?.node === node ||
        (next !== undefined &&
          next.node.marks.length > 0 &&
          next.node.attrs === node.attrs &&
          next.node.content === node.content)
      if (next !== undefined && isPlaced) this.#blocks.push({ ...(placed[index++] as Block), node, position })
      else
        this.#blocks.push({
          node,
          position,
          offset: next === undefined ? length : next.offset - Number(next.row !== undefined),
          row: undefined,
        })
      return false
    })
    this.#isExact &&= !this.#hasOverflow && this.#blocks.length === lines.length
  }

  /** Builds the document, and lists the blocks that come from the lines. */
  #place(lines: readonly Line[]): { doc: Node; placed: Block[] } {
    const builder = new Builder(this.#doc)
    const placed: Block[] = []
    let end = 0
    for (const [index, line] of lines.entries()) {
      const offset = end + 1
      end += line.length
      const { parents } = this.#decoder.block(line.description)
      let row: number | undefined = index
      const add = (node: Node | undefined) =>
        node !== undefined &&
        builder.add(node, parents) &&
        placed.push({ node, position: 0, offset, row }) > 0
      const leaf = this.#leafOf(line)
      if (add(leaf)) {
        if (leaf?.isTextblock === true || line.spans.length === 0) continue
        // Text in a block such as a rule gets a block of its own.
        row = undefined
      }
      if (!this.#decoder.plainTypes.some((type) => add(this.#fill(type.create(), line.spans))))
        return this.#placeOverflow(lines, line)
    }
    this.#hasOverflow = false
    if (placed.length === 0 && this.#doc.type.contentMatch.validEnd)
      builder.add(this.#decoder.plainTypes[0].create(), [])
    this.#isExact = builder.isExact
    return { doc: builder.finish(), placed }
  }

  /** The schema allows no more blocks, so a line and all after it continue the line before, with line feeds between them. */
  #placeOverflow(lines: readonly Line[], first: Line): { doc: Node; placed: Block[] } {
    const kept = lines.slice(0, Math.max(0, lines.indexOf(first) - 1))
    const [previous, ...rest] = lines.slice(kept.length)
    if (previous === undefined || (rest.length === 0 && previous.description === undefined)) {
      throw new TypeError('collaboration needs a schema whose document can hold a block of text')
    }
    const spans = previous.spans.concat(
      rest.flatMap((line) => [{ text: LINE_FEED, attributes: {} }, ...line.spans]),
    )
    const length = rest.reduce((sum, line) => sum + line.length, previous.length)
    const isText = rest.length > 0 && this.#decoder.block(previous.description).leaf?.isTextblock === true
    const result = this.#place([
      ...kept,
      { ...previous, description: isText ? previous.description : undefined, spans, length },
    ])
    this.#hasOverflow = true
    return result
  }

  #leafOf(line: Line): Node | undefined {
    if (!this.#leaves.has(line)) {
      const leaf = this.#decoder.block(line.description).leaf ?? this.#decoder.plainTypes[0].create()
      this.#leaves.set(line, this.#fill(leaf, leaf.isTextblock ? line.spans : []))
    }
    return this.#leaves.get(line)
  }

  /** A new block like `empty` with this content; undefined if that is not valid. An inline node that it cannot hold shows as its character. */
  #fill(empty: Node, spans: readonly Span[]): Node | undefined {
    const { type } = empty
    const children: Node[] = []
    let match = type.contentMatch
    const append = (child: Node) => {
      children.push(child)
      match = match.matchType(child.type) ?? match
    }
    for (const { text, attributes } of spans) {
      const marks = this.#decoder.marks(attributes, type)
      const inline = this.#decoder.inline(attributes[NODE])
      for (const part of inline === undefined ? [text] : text) {
        const isNode =
          inline !== undefined && part === characterOf(inline) && match.matchType(inline.type) !== null
        append(isNode ? inline.mark(marks) : type.schema.text(part, marks))
      }
    }
    const content = Fragment.fromArray(children)
    return type.validContent(content) ? type.create(empty.attrs, content, empty.marks) : undefined
  }
}
