// Keeps the user's selection at its characters while others edit.

import { NodeSelection, TextSelection, type Selection, type Transaction } from 'prosemirror-state'

import type { TextHandle } from '../handles/text.js'
import type { Cursor } from '../types.js'
import type { Rendering } from './rendering.js'

export interface SavedSelection {
  anchor: Cursor
  head: Cursor
}

/** A range does not grow when others type at its edges, and a caret stays before what they type at it. */
export function saveOffsets(text: TextHandle, anchor: number, head: number): SavedSelection {
  const cursor = (index: number, other: number) => text.cursor(index, index < other ? 'next' : 'previous')
  return { anchor: cursor(anchor, head), head: cursor(head, anchor) }
}

export function offsetsOf(selection: Selection, rendering: Rendering): [anchor: number, head: number] {
  const isBlock = selection instanceof NodeSelection && selection.node.isBlock
  return [rendering.offsetAt(selection.anchor), rendering.offsetAt(isBlock ? selection.anchor : selection.head)]
}

/** Corrects the selection of a transaction that leads to the rendered document. Other kinds than text and nodes stay as its steps map them. */
export function restoreSelection(tr: Transaction, before: Selection, saved: SavedSelection, text: TextHandle, rendering: Rendering): void {
  const [anchor, head] = [text.position(saved.anchor), text.position(saved.head)]
  if (anchor === undefined || head === undefined) return
  if (before instanceof NodeSelection) {
    const position = rendering.positionAt(anchor)
    const isSameNode = tr.doc.nodeAt(position)?.type === before.node.type && (before.node.isBlock || anchor < head)
    if (isSameNode) tr.setSelection(NodeSelection.create(tr.doc, position))
  } else if (before instanceof TextSelection) {
    // Blocks without a marker share an offset with their neighbour, and the steps know better which of them is meant.
    const [mappedAnchor, mappedHead] = offsetsOf(tr.selection, rendering)
    if (mappedAnchor !== anchor || mappedHead !== head || !(tr.selection instanceof TextSelection)) selectOffsets(tr, anchor, head, rendering)
  }
}

export function selectOffsets(tr: Transaction, anchor: number, head: number, rendering: Rendering): void {
  tr.setSelection(TextSelection.between(tr.doc.resolve(rendering.positionAt(anchor)), tr.doc.resolve(rendering.positionAt(head))))
}
