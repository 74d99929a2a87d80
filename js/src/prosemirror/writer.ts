// Tells the Rust library how a document differs from the rendered one. That decides what to store.

import type { Node } from 'prosemirror-model'

import type { CutBlocks } from './cut.js'
import { changedRange, keptBy, type Kept, type Step } from './kept.js'
import type { Mirror } from './mirror.js'
import { lastIndexWhere, lengthOf, type Block, type Rendering } from './rendering.js'
import { editOf, rowsOf, type Row } from './rows.js'

interface Range {
  from: number
  to: number
}

function succeed(row: Row, { node, offset, isExact }: Block, isMoved: boolean, isWhole: boolean): void {
  const hasSameContent = isExact && isWhole && row.node.content.eq(node.content)
  row.was = { offset, isMoved, hasSameMarkup: row.node.sameMarkup(node), hasSameContent }
}

/** Notes on the rows which blocks they were and which text they keep. Returns the blocks of which the steps have left nothing. */
function followSteps(rows: readonly Row[], blocks: readonly Block[], kept: readonly Kept[]): Block[] {
  const gone = new Set(blocks.filter((block) => block.row !== undefined))
  const rowAt = (position: number) => rows[lastIndexWhere(rows, (row) => row.position <= position)]
  let first = 0
  for (const block of blocks) {
    const [start, end] = [block.position + 1, block.position + 1 + block.node.content.size]
    while ((kept[first]?.to ?? Infinity) <= block.position) first++
    for (let index = first, range; (range = kept[index]) !== undefined && range.from < end; index++) {
      const [from, to] = [Math.max(range.from, start), Math.min(range.to, end)]
      const keepsStart = range.from <= block.position && block.row !== undefined
      const successor = keepsStart ? rowAt(block.position + range.shift) : undefined
      if (successor?.position === block.position + range.shift) {
        succeed(successor, block, false, to === end)
        gone.delete(block)
      }
      const row = from < to ? rowAt(from + range.shift - 1) : undefined
      if (row === undefined) continue
      const before = lengthOf(block, from - start)
      const at = lengthOf(row, from + range.shift - row.position - 1)
      row.kept ??= []
      row.kept.push([block.offset + before, at, lengthOf(block, to - start) - before])
      gone.delete(block)
    }
  }
  return [...gone]
}

/** The items by their objects. One that shares its object with another, as the cells of a new table do, is undefined. */
function byIdentity<Item>(items: readonly Item[], nodeOf: (item: Item) => Node): Map<Node, Item | undefined> {
  const found = new Map<Node, Item | undefined>()
  for (const item of items) {
    const node = nodeOf(item)
    // A plugin that gives a dropped block a new id keeps its text.
    const object = node.firstChild ?? node
    found.set(object, found.has(object) ? undefined : item)
  }
  return found
}

function isNew({ was, kept }: Row): boolean {
  return was === undefined && kept === undefined
}

/** A move deletes nodes and inserts the same objects elsewhere. Notes that on the rows, and returns the blocks that are still gone. */
function followNodes(rows: readonly Row[], gone: readonly Block[], doc: Node): Block[] {
  const [first, last] = [gone[0], gone.at(-1)]
  if (first === undefined || last === undefined) return []
  // The blocks have equal nodes, but only the document has the editor's own.
  const own = new Map(
    rowsOf(doc, first.position, last.position + 1).map(({ position, node }) => [position, node]),
  )
  const added = byIdentity(rows.filter(isNew), (row) => row.node)
  const rest = new Set(gone)
  for (const [object, block] of byIdentity(gone, ({ position, node }) => own.get(position) ?? node)) {
    const row = added.get(object)
    if (row === undefined || block === undefined || !row.node.content.eq(block.node.content)) continue
    succeed(row, block, true, true)
    rest.delete(block)
  }
  return [...rest]
}

/** Writes a change inside one block, such as a keystroke. Returns false if it is another, or needs more than a splice. */
function writeInline(mirror: Mirror, rendering: Rendering, doc: Node, { from, to }: Range): boolean {
  const growth = doc.content.size - rendering.doc.content.size
  const block = rendering.blocks[lastIndexWhere(rendering.blocks, (other) => other.position < from)] as Block
  const [start, $from] = [block.position + 1, doc.resolve(from)]
  // A block that only the schema requires has no place in the text yet.
  const isStored = block.row !== undefined || block.node.childCount > 0
  const isInside =
    isStored && block.node.isTextblock && start <= from && to <= start + block.node.content.size
  if (!isInside || $from.start() !== start || $from.parent.content.size !== block.node.content.size + growth)
    return false
  if (rendering.doc.resolve(to).start() !== start) return false

  const [removed, inserted] = [
    block.node.content.cut(from - start, to - start),
    $from.parent.content.cut(from - start, to + growth - start),
  ]
  // Characters that are replaced with equal ones stay, and that takes a comparison.
  const [old, text] = [removed, inserted].map((content) => content.textBetween(0, content.size, '', '\n'))
  if (old !== '' && text !== '' && (old?.at(0) === text?.at(0) || old?.at(-1) === text?.at(-1))) return false
  return mirror.splice(rendering.offsetAt(from), rendering.offsetAt(to), inserted.toJSON() ?? [])
}

/** The numbers of the blocks that an edit of a range replaces. */
function windowOf(rendering: Rendering, range: Range): Range {
  const { blocks, doc } = rendering
  // The block after the change is included, because its ancestors may start with it now. Other nodes at the top level are not.
  const [$from, $to] = [doc.resolve(range.from), doc.resolve(Math.min(range.to, doc.content.size))]
  let from = Math.max(rendering.countBefore(range.from) - 1, rendering.countBefore($from.before(1)))
  let to = Math.min(rendering.countBefore(range.to + 1) + 1, rendering.countBefore($to.after(1)))
  // Where the document differs from the lines, only whole nodes at the top level correspond to whole ones among them.
  const isEdge = (block: Block | undefined) =>
    block === undefined || block.isExact || rendering.startsTopLevel(block)
  // The block before may be one that only the schema requires, and what follows it must not be stored without it.
  while (from > 0 && !(isEdge(blocks[from]) && blocks[from - 1]?.row !== undefined)) from--
  while (!isEdge(blocks[to])) to++
  return { from, to }
}

/** Changes the text from the rendered document to another, to which these steps may have led. */
export function write(
  mirror: Mirror,
  rendering: Rendering,
  doc: Node,
  steps?: readonly Step[],
  cut?: CutBlocks,
): void {
  const { blocks, lines, decoder } = rendering
  const kept = steps === undefined ? [] : keptBy(steps)
  const range = changedRange(rendering.doc, doc, kept)
  if (range === undefined) return
  const isOneReplacement = kept.length === 2 && kept[0]?.to === range.from && kept[1]?.from === range.to
  if (isOneReplacement && writeInline(mirror, rendering, doc, range)) return

  const { from, to } = windowOf(rendering, range)
  const [previous, next] = [blocks[from - 1], blocks[to]]
  const growth = doc.content.size - rendering.doc.content.size
  const start = previous === undefined ? 0 : previous.position + previous.node.nodeSize
  const rows = rowsOf(doc, start, next === undefined ? doc.content.size : next.position + growth)
  const gone = followNodes(rows, followSteps(rows, blocks.slice(from, to), kept), rendering.doc)
  const edited = rows.findLast((row) => row.position < range.from)
  if (edited !== undefined) edited.editStart = range.from - edited.position - 1
  cut?.note(rows.filter(isNew), gone, rendering)
  const firstRow = from === 0 ? 0 : (blocks[from]?.row ?? lines.length)
  mirror.write(editOf(firstRow, next?.row ?? lines.length, rows, decoder.rejected))
}
