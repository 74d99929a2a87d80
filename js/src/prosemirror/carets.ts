// Draws the carets and selections of peers.

import type { Node } from 'prosemirror-model'
import { Decoration, DecorationSet } from 'prosemirror-view'

import { caretElement, selectionStyle, type RemoteSelection } from '../carets.js'
import type { Rendering } from './rendering.js'

export function caretDecorations(
  selections: readonly RemoteSelection[],
  rendering: Rendering,
  doc: Node,
): DecorationSet {
  const decorations = selections.flatMap((selection) => {
    const [anchor, head] = [rendering.positionAt(selection.anchor), rendering.positionAt(selection.head)]
    const key = JSON.stringify([selection.id, selection.name, selection.color])
    const caret = Decoration.widget(head, (view) => caretElement(selection, view.dom.ownerDocument), {
      key,
      side: -1,
      ignoreSelection: true,
    })
    const range = Decoration.inline(Math.min(anchor, head), Math.max(anchor, head), {
      class: 'crdt-selection',
      style: selectionStyle(selection),
    })
    return anchor === head ? [caret] : [caret, range]
  })
  return DecorationSet.create(doc, decorations)
}
