// Keeps a selection at its characters while others edit.

import { NodeSelection, Selection, TextSelection, type Transaction } from 'prosemirror-state'

import type { Cursor } from '../types.js'
import type { Mirror } from './mirror.js'
import type { Rendering } from './rendering.js'

export interface SavedSelection {
  anchor: Cursor
  head: Cursor
  /** For a range over several blocks: places in the blocks on both sides of it. */
  outside: readonly Cursor[]
  /** The selection as it was, and its offsets then. */
  json: unknown
  offsets: readonly number[]
}

export function offsetsOf(selection: Selection, rendering: Rendering): [anchor: number, head: number] {
  const isBlock = selection instanceof NodeSelection && selection.node.isBlock
  return [
    rendering.offsetAt(selection.anchor),
    rendering.offsetAt(isBlock ? selection.anchor : selection.head),
  ]
}

/** A range does not grow when others type at its edges, and a caret stays before what they type at it. */
export function saveSelection(
  selection: Selection,
  mirror: Mirror,
  rendering: Rendering,
): SavedSelection | undefined {
  const offsets = offsetsOf(selection, rendering)
  const cursor = (offset: number, other: number) =>
    mirror.exactCursor(offset, offset < other ? 'next' : 'previous')
  const anchor = cursor(offsets[0], offsets[1])
  const head = offsets[0] === offsets[1] ? anchor : cursor(offsets[1], offsets[0])
  const { $from, $to } = selection
  const spansBlocks = $from.parent.isTextblock && $to.parent.isTextblock && !$from.sameParent($to)
  const around = spansBlocks
    ? [rendering.offsetAt($from.start()) - 1, rendering.offsetAt($to.end()) + 1].filter(
        (offset) => offset > 0,
      )
    : []
  const outside = around.flatMap((offset) => mirror.exactCursor(offset, 'previous') ?? [])
  return anchor === undefined || head === undefined
    ? undefined
    : { anchor, head, outside, json: selection.toJSON(), offsets }
}

function selectOffsets(tr: Transaction, anchor: number, head: number, rendering: Rendering): void {
  tr.setSelection(
    TextSelection.between(
      tr.doc.resolve(rendering.positionAt(anchor)),
      tr.doc.resolve(rendering.positionAt(head)),
    ),
  )
}

/** Corrects the selection of a transaction that leads to the rendered document. Other kinds than text and nodes stay as its steps map them. */
export function keepSelection(
  tr: Transaction,
  before: Selection,
  saved: SavedSelection,
  mirror: Mirror,
  rendering: Rendering,
): void {
  const anchor = mirror.position(saved.anchor)
  const head = saved.head === saved.anchor ? anchor : mirror.position(saved.head)
  if (anchor === undefined || head === undefined) return
  const isInside = (offset = -1) => Math.min(anchor, head) < offset && offset < Math.max(anchor, head)
  const [oldAnchor = 0, oldHead = 0] = saved.offsets
  const isReversed = (head - anchor) * (oldHead - oldAnchor) < 0
  if (
    saved.outside.length > 0 &&
    (isReversed || saved.outside.some((cursor) => isInside(mirror.position(cursor))))
  ) {
    // A move has taken one end away, and the range would cover text that the user has not selected.
    selectOffsets(tr, head, head, rendering)
  } else if (before instanceof NodeSelection) {
    const position = rendering.positionAt(anchor)
    const isSameNode =
      tr.doc.nodeAt(position)?.type === before.node.type && (before.node.isBlock || anchor < head)
    if (isSameNode) tr.setSelection(NodeSelection.create(tr.doc, position))
  } else if (before instanceof TextSelection) {
    // Blocks without a line share an offset with their neighbour, and the steps know better which of them is meant.
    const [mappedAnchor, mappedHead] = offsetsOf(tr.selection, rendering)
    if (mappedAnchor !== anchor || mappedHead !== head || !(tr.selection instanceof TextSelection))
      selectOffsets(tr, anchor, head, rendering)
  }
}

/** Selects again what was selected earlier: in the same way if nothing has shifted, and otherwise as text. */
export function restoreSelection(
  tr: Transaction,
  saved: SavedSelection,
  mirror: Mirror,
  rendering: Rendering,
): void {
  const [anchor, head] = [mirror.position(saved.anchor), mirror.position(saved.head)]
  if (anchor === undefined || head === undefined) return
  selectOffsets(tr, anchor, head, rendering)
  if (anchor !== saved.offsets[0] || head !== saved.offsets[1]) return
  try {
    const selection = Selection.fromJSON(tr.doc, saved.json)
    const isValid =
      !(selection instanceof TextSelection) ||
      (selection.$anchor.parent.inlineContent && selection.$head.parent.inlineContent)
    if (isValid && offsetsOf(selection, rendering).join() === saved.offsets.join()) tr.setSelection(selection)
  } catch {
    // The node or the cells are no longer at those positions.
  }
}
