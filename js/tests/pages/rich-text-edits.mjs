// A schema with lists, and seeded random edits in it. Tests use them in Node and in the browser.
import { redo, undo } from '@sync-daemon/crdt/prosemirror'
import { baseKeymap, joinBackward, lift, setBlockType, toggleMark, wrapIn } from 'prosemirror-commands'
import { Schema } from 'prosemirror-model'
import { schema as basic } from 'prosemirror-schema-basic'
import { addListNodes, liftListItem, sinkListItem, splitListItem, wrapInList } from 'prosemirror-schema-list'
import { TextSelection } from 'prosemirror-state'

export const schema = new Schema({ nodes: addListNodes(basic.spec.nodes, 'paragraph block*', 'block'), marks: basic.spec.marks })

const { nodes, marks } = schema

/** Returns a function that gives an integer below its argument. */
export function seeded(seed) {
  return bound => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
    return Math.floor((seed / 2 ** 32) * bound)
  }
}

const edit = change => (state, dispatch) => dispatch(change(state.tr))

/** The nearest position at which a browser would put a caret: in a text block, and not inside a surrogate pair. */
function caretNear(doc, position) {
  const $wanted = doc.resolve(Math.min(position, doc.content.size))
  const { $from } = TextSelection.between($wanted, $wanted)
  return doc.resolve($from.pos - Number(/[\udc00-\udfff]/.test($from.nodeAfter?.text?.[0] ?? '')))
}

function sliceOf(doc, random) {
  const from = caretNear(doc, random(doc.content.size)).pos
  return doc.slice(from, caretNear(doc, from + random(20)).pos)
}

/** Moves the selection, and returns a command to run there. Without `mayDelete`, no command deletes or copies text. */
export function randomCommand(view, random, newText, mayDelete) {
  const enter = (state, dispatch) => splitListItem(nodes.list_item)(state, dispatch) || baseKeymap.Enter(state, dispatch)
  const type = edit(tr => tr.insertText(newText()))
  const atCaret = [
    type, type, type, type, enter, enter,
    edit(tr => tr.replaceSelectionWith(nodes.image.create({ src: 'data:,', alt: `image ${random(9)}` }))),
    edit(tr => tr.replaceSelectionWith(nodes.hard_break.create())),
    edit(tr => tr.replaceSelectionWith(nodes.horizontal_rule.create())),
  ]
  const atStart = [joinBackward, joinBackward]
  const onRange = [
    wrapIn(nodes.blockquote), wrapInList(nodes.bullet_list), wrapInList(nodes.ordered_list, { order: 1 + random(2) }), lift,
    sinkListItem(nodes.list_item), sinkListItem(nodes.list_item), liftListItem(nodes.list_item),
    setBlockType(nodes.heading, { level: 1 + random(3) }), setBlockType(nodes.paragraph), setBlockType(nodes.code_block),
    toggleMark(marks.strong), toggleMark(marks.em), toggleMark(marks.link, { href: `/page/${random(3)}` }),
  ]
  if (mayDelete) {
    onRange.push(type, undo, undo, redo, edit(tr => tr.deleteSelection()), edit(tr => tr.replaceSelection(sliceOf(tr.doc, random))))
  }
  const all = [...atCaret, ...atStart, ...onRange]
  const index = random(all.length)

  const { doc, tr } = view.state
  const $from = caretNear(doc, random(doc.content.size + 1))
  if (!$from.parent.isTextblock) return edit(tr => tr.insert(0, nodes.paragraph.create()))
  const from = atStart.includes(all[index]) ? $from.start() : $from.pos
  const to = index < atCaret.length + atStart.length ? from : caretNear(doc, from + random(12)).pos
  view.dispatch(tr.setSelection(TextSelection.between(doc.resolve(from), doc.resolve(to))))
  return all[index]
}
