// Tells the Rust library how a document differs from the rendered one. That decides what to store.

import type { Node } from 'prosemirror-model'

import { changedRange, keptBy, type Kept, type Step } from './kept.js'
import type { Mirror } from './mirror.js'
import { isLeafBlock, lastIndexWhere, lengthOf, type Block, type Rendering } from './rendering.js'

/** A block of the new document. `write/wanted.rs` in the Rust library describes the fields of `json`. */
interface Row {
  node: Node
  position: number
  json: {
    continues: number
    opens: object[]
    node: object
    content?: unknown
    was?: number
    kept?: number[][]
  }
}

function markupOf({ type, attrs, marks }: Node): object {
  const hasAttrs = Object.values(attrs).some((value) => value !== undefined)
  return { type: type.name, attrs: hasAttrs ? attrs : undefined, marks: marks.length > 0 ? marks : undefined }
}

/** The blocks that start in a range, without their content. */
function rowsOf(doc: Node, from: number, to: number): Row[] {
  const rows: Row[] = []
  const collect = (parent: Node, start: number, depth: number, opens: object[]): void => {
    parent.nodesBetween(
      Math.max(0, from - start),
      Math.min(parent.content.size, to - start),
      (node, offset, _parent, index) => {
        const [position, opened] = [start + offset, index === 0 ? opens : []]
        if (!isLeafBlock(node)) {
          collect(node, position + 1, depth + 1, [...opened, markupOf(node)])
        } else if (position >= from) {
          const markup = { ...markupOf(node), atom: node.isTextblock ? undefined : true }
          rows.push({
            node,
            position,
            json: { continues: depth - opened.length, opens: opened, node: markup },
          })
        }
        return false
      },
    )
  }
  collect(doc, 0, 0, [])
  return rows
}

/** Notes on the rows which blocks they were and which text they keep. Returns those whose content has stayed as a whole. */
function addHints(
  rows: readonly Row[],
  blocks: readonly Block[],
  kept: readonly Kept[],
  isExact: boolean,
): Set<Row> {
  const unchanged = new Set<Row>()
  const rowAt = (position: number) => rows[lastIndexWhere(rows, (row) => row.position <= position)]
  let first = 0
  for (const block of blocks) {
    const [start, end] = [block.position + 1, block.position + 1 + block.node.content.size]
    while ((kept[first]?.to ?? Infinity) <= block.position) first++
    for (let index = first, range; (range = kept[index]) !== undefined && range.from < end; index++) {
      const [from, to] = [Math.max(range.from, start), Math.min(range.to, end)]
      const successor =
        range.from <= block.position && block.row !== undefined
          ? rowAt(block.position + range.shift)
          : undefined
      if (successor?.position === block.position + range.shift) {
        successor.json.was = block.offset
        if (isExact && to === end && successor.node.content === block.node.content) {
          unchanged.add(successor)
          break
        }
      }
      const row = from < to ? rowAt(from + range.shift - 1) : undefined
      if (row === undefined) continue
      const before = lengthOf(block, from - start)
      const hint = [
        block.offset + before,
        lengthOf(row, from + range.shift - row.position - 1),
        lengthOf(block, to - start) - before,
      ]
      ;(row.json.kept ??= []).push(hint)
    }
  }
  return unchanged
}

function rowsToJson(rows: readonly Row[], unchanged: ReadonlySet<Row> = new Set()): object[] {
  return rows.map((row) =>
    unchanged.has(row)
      ? { ...row.json, kept: undefined }
      : { ...row.json, content: (row.node.content.toJSON() as unknown) ?? [] },
  )
}

/** The edit that replaces this many lines with a document. */
export function replacement(doc: Node, lines: number): object {
  return { from: 0, to: lines, rows: rowsToJson(rowsOf(doc, 0, doc.content.size)) }
}

/** Writes a change inside one block, such as a keystroke. Returns false if it is another, or needs more than a splice. */
function writeInline(
  mirror: Mirror,
  rendering: Rendering,
  doc: Node,
  { from, to }: { from: number; to: number },
): boolean {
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

/** Changes the text from the rendered document to another, to which these steps may have led. */
export function write(mirror: Mirror, rendering: Rendering, doc: Node, steps?: readonly Step[]): void {
  const { blocks, lines, isExact } = rendering
  const kept = steps === undefined ? [] : keptBy(steps)
  const range = changedRange(rendering.doc, doc, kept)
  if (range === undefined) return
  const isOneReplacement = kept.length === 2 && kept[0]?.to === range.from && kept[1]?.from === range.to
  if (isOneReplacement && writeInline(mirror, rendering, doc, range)) return

  // The block after the change is included, because its ancestors may start with it now.
  let first = lastIndexWhere(blocks, (block) => block.position < range.from)
  let end = Math.min(blocks.length, lastIndexWhere(blocks, (block) => block.position <= range.to) + 2)
  // Where the document differs from the lines, only whole nodes at the top level correspond to whole ones among them.
  const isEdge = (index: number) =>
    isExact || index === 0 || index === blocks.length || rendering.startsTopLevel(blocks[index] as Block)
  while (!isEdge(first)) first--
  while (!isEdge(end)) end++

  const [head, tail] = [blocks[first] as Block, blocks[end - 1] as Block]
  const growth = doc.content.size - rendering.doc.content.size
  const rows = rowsOf(
    doc,
    first === 0 ? 0 : head.position,
    end === blocks.length ? doc.content.size : tail.position + tail.node.nodeSize + growth,
  )
  const unchanged = addHints(rows, blocks.slice(first, end), kept, isExact)
  mirror.write({
    from: first === 0 ? 0 : head.row,
    to: blocks[end]?.row ?? lines.length,
    rows: rowsToJson(rows, unchanged),
  })
}
