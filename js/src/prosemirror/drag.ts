// Keeps what the user is dragging up to date. A drop inserts the copy from the start of the drag, and would lose what others have typed since.

import { Slice } from 'prosemirror-model'
import { NodeSelection, type Selection, type Transaction } from 'prosemirror-state'
import type { EditorView } from 'prosemirror-view'

/** A drop deletes `node`, or else the selection. ProseMirror does not declare that field. */
type Dragging = NonNullable<EditorView['dragging']> & { node?: NodeSelection | undefined }

/** Plugins may have changed attributes in the copy, and ProseMirror may have left out ancestors that are open at both ends. */
function outline({ size, content }: Slice): string {
  return [size, content.textBetween(0, content.size)].join()
}

/** Call it before a transaction is dispatched, and its result afterwards. */
export function followDrag(view: EditorView, tr: Transaction): (() => void) | undefined {
  const dragging: Dragging | null = view.dragging
  if (!dragging) return undefined
  const before = dragging.node ?? view.state.selection
  const ways = [
    (source: Selection) => source.content(),
    ({ $from, to }: Selection) => $from.doc.slice($from.pos, to),
  ]
  const copy = ways.find((way) => outline(way(before)) === outline(dragging.slice))
  if (copy === undefined) return undefined
  const after =
    dragging.node && !dragging.node.eq(view.state.selection)
      ? dragging.node.map(tr.doc, tr.mapping)
      : tr.selection
  // What has been deleted or moved meanwhile is not dropped.
  const isReplaced =
    tr.mapping.mapResult(before.from + 1, -1).deletedAcross &&
    tr.mapping.mapResult(before.to - 1, 1).deletedAcross
  const isGone =
    after.empty || isReplaced || before instanceof NodeSelection !== after instanceof NodeSelection
  const updated: Dragging = isGone
    ? { slice: Slice.empty, move: false }
    : { slice: copy(after), move: dragging.move, node: after instanceof NodeSelection ? after : undefined }
  return () => {
    if (view.dragging) view.dragging = updated
  }
}
