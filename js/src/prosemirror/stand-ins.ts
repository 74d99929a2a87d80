// Where a schema has no placeholder for an unknown block such as a video, an empty paragraph stands in for it. This file makes that
// paragraph visible, and keeps keys and commands from deleting either of them unseen.

import type { Attrs, Node, NodeType, Schema } from 'prosemirror-model'
import { NodeSelection, Plugin, Selection, type EditorState, type Transaction } from 'prosemirror-state'
import { Decoration, DecorationSet, type EditorView } from 'prosemirror-view'

import { labelOf, lookOf, UNKNOWN } from './placeholders.js'

/** The stored type for the attributes of each stand-in. ProseMirror keeps that object when it moves or copies a node. */
const storedTypes = new WeakMap<Attrs, string>()
/** Only the documents of these schemas need to be searched. */
const schemasWithStandIns = new WeakSet<Schema>()

export function createStandIn(type: NodeType, storedType: string): Node {
  const node = type.create({})
  storedTypes.set(node.attrs, storedType)
  schemasWithStandIns.add(type.schema)
  return node
}

export function isStandIn(node: Node): boolean {
  return node.childCount === 0 && storedTypes.has(node.attrs)
}

/** A stand-in equals an empty paragraph, so the steps that lead to `doc` may have kept the one for the other. This replaces them. */
export function updateStandIns(tr: Transaction, doc: Node): void {
  if (!schemasWithStandIns.has(doc.type.schema)) return
  const update = (shown: Node, wanted: Node, position: number): void => {
    if (shown === wanted) return
    if (!wanted.isTextblock) {
      wanted.forEach((child, offset, index) => {
        update(shown.maybeChild(index) ?? child, child, position + 1 + offset)
      })
    } else if (wanted.childCount === 0 && storedTypes.get(shown.attrs) !== storedTypes.get(wanted.attrs)) {
      tr.replaceWith(position, position + wanted.nodeSize, wanted)
    }
  }
  update(tr.doc, doc, -1)
}

function standInsBetween({ doc, schema }: EditorState, from: number, to: number): [Node, number][] {
  const found: [Node, number][] = []
  if (!schemasWithStandIns.has(schema)) return found
  doc.nodesBetween(from, to, (node, position) => {
    if (isStandIn(node)) found.push([node, position])
    return !node.isTextblock
  })
  return found
}

function decorations(state: EditorState): DecorationSet {
  const all = standInsBetween(state, 0, state.doc.content.size).flatMap(([node, position]) => {
    const type = storedTypes.get(node.attrs) ?? ''
    const label = (view: EditorView) => view.dom.ownerDocument.createTextNode(labelOf(type))
    return [
      Decoration.node(position, position + node.nodeSize, { ...lookOf(type), contenteditable: 'false' }),
      Decoration.widget(position + 1, label, { key: type }),
    ]
  })
  return DecorationSet.create(state.doc, all)
}

/** The position of the unknown block that a deleting key would remove. */
function endangered({ doc, selection }: EditorState, direction: -1 | 1): number | undefined {
  const { $head, empty } = selection
  if (!empty || !$head.parent.isTextblock) return undefined
  if (isStandIn($head.parent)) return $head.before()
  if ($head.pos !== (direction < 0 ? $head.start() : $head.end())) return undefined
  const $edge = doc.resolve($head.pos + direction)
  const next = Selection.findFrom($edge, direction)
  if (next instanceof NodeSelection)
    return next.node.type.name === UNKNOWN.block && next.$from.sameParent($edge) ? next.from : undefined
  return next !== null && isStandIn(next.$head.parent) ? next.$head.before() : undefined
}

/** Backspace or Delete beside an unknown block selects it, so that it takes a second key to delete it. */
function selectBeforeDeleting(view: EditorView, { key }: KeyboardEvent): boolean {
  if (key !== 'Backspace' && key !== 'Delete') return false
  const position = endangered(view.state, key === 'Delete' ? 1 : -1)
  if (position === undefined) return false
  const { tr, selection } = view.state
  const { $head } = selection
  const isEmptyLine = $head.parent.childCount === 0 && !isStandIn($head.parent)
  if (isEmptyLine) tr.deleteRange($head.before(), $head.after())
  view.dispatch(tr.setSelection(NodeSelection.create(tr.doc, tr.mapping.map(position))).scrollIntoView())
  return true
}

/** A command such as "make these blocks headings" takes a stand-in for an empty paragraph. This puts the stand-in back. */
function restoreStandIns(
  transactions: readonly Transaction[],
  before: EditorState,
  after: EditorState,
): Transaction | null {
  if (before.doc === after.doc || !schemasWithStandIns.has(after.schema)) return null
  const { tr } = after
  const { mapping } = before.tr
  for (const transaction of transactions) mapping.appendMapping(transaction.mapping)
  for (const [node, position] of standInsBetween(before, 0, before.doc.content.size)) {
    const { pos, deletedAcross } = mapping.mapResult(position + 1)
    const $inside = after.doc.resolve(pos)
    const { parent } = $inside
    if (deletedAcross || !parent.isTextblock || parent.childCount > 0 || isStandIn(parent)) continue
    const index = $inside.index(-1)
    if ($inside.node(-1).canReplaceWith(index, index + 1, node.type)) tr.replaceWith(pos - 1, pos + 1, node)
  }
  return tr.docChanged ? tr : null
}

export function unknownBlocks(): Plugin {
  // BlockNote's keymap comes before all plugins of the app, but a handler of the DOM event comes before any keymap.
  const keydown = (view: EditorView, event: KeyboardEvent): boolean => {
    const isHandled = view.editable && !view.composing && selectBeforeDeleting(view, event)
    if (isHandled) event.preventDefault()
    return isHandled
  }
  return new Plugin({
    appendTransaction: restoreStandIns,
    props: { decorations, handleDOMEvents: { keydown }, handleKeyDown: selectBeforeDeleting },
  })
}
