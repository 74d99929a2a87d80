// Users of Tiptap with its stock extensions.
import { resetClock, pause } from './environment.mjs'
import assert from 'node:assert/strict'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { Editor } from '@tiptap/core'
import { CodeBlockLowlight } from '@tiptap/extension-code-block-lowlight'
import { Details, DetailsContent, DetailsSummary } from '@tiptap/extension-details'
import { DragHandle } from '@tiptap/extension-drag-handle'
import { Image } from '@tiptap/extension-image'
import { TaskItem, TaskList } from '@tiptap/extension-list'
import { Mention } from '@tiptap/extension-mention'
import { TableKit } from '@tiptap/extension-table'
import { TextAlign } from '@tiptap/extension-text-align'
import { UniqueID } from '@tiptap/extension-unique-id'
import { NodeSelection } from '@tiptap/pm/state'
import { moveTableColumn, moveTableRow } from '@tiptap/pm/tables'
import { StarterKit } from '@tiptap/starter-kit'
import { common, createLowlight } from 'lowlight'
import { ancestorAt, isCell, locate, outline } from './documents.mjs'
import { assertSame, assertValid, exchange, replica, replicaId, settle } from './replicas.mjs'

const lowlight = createLowlight({ javascript: common.javascript })
const TYPES_WITH_IDS = ['paragraph', 'heading', 'codeBlock', 'detailsSummary', 'blockquote', 'listItem', 'taskItem', 'table', 'tableCell', 'tableHeader']

function stockExtensions({ starterKit, generateID }) {
  return [
    StarterKit.configure({ undoRedo: false, codeBlock: false, trailingNode: false, ...starterKit }),
    CodeBlockLowlight.configure({ lowlight }),
    TableKit,
    TaskList,
    TaskItem.configure({ nested: true }),
    Details.configure({ persist: true }),
    DetailsSummary,
    DetailsContent,
    Image,
    Mention,
    TextAlign.configure({ types: ['heading', 'paragraph'] }),
    DragHandle,
    ...(generateID === undefined ? [] : [UniqueID.configure({ types: TYPES_WITH_IDS, generateID })]),
  ]
}

/** An editor and its replica. Without a replica, the editor has no binding. The actions find their place by a text, and can be chained. */
export class User {
  #element = document.body.appendChild(document.createElement('div'))
  #options

  constructor(doc, options = {}) {
    const binding = doc === undefined ? [] : [Collaboration.configure({ text: doc.text('body') })]
    this.#options = options
    this.doc = doc
    this.isOlder = options.without !== undefined
    this.extensions = [...stockExtensions(options), ...(options.extensions ?? [])].filter(({ name }) => !options.without?.includes(name))
    this.editor = new Editor({ element: this.#element, extensions: [...this.extensions, ...binding] })
  }

  get state() {
    return this.editor.state
  }

  get shown() {
    return outline(this.state.doc)
  }

  get selected() {
    const { $from, $to } = this.state.selection
    const [before, after] = [$from.parent.textBetween(0, $from.parentOffset), $to.parent.textBetween($to.parentOffset, $to.parent.content.size)]
    return `${before}[${this.state.doc.textBetween($from.pos, $to.pos, '/')}]${after}`
  }

  close() {
    this.editor.destroy()
    this.#element.remove()
  }

  /** Checks that an editor which opens the document now shows the same as this one, and writes nothing. */
  async assertReopens() {
    const fresh = new User(this.doc.fork({ id: replicaId(99) }), this.#options)
    try {
      await settle()
      assertSame(fresh.state.doc, this.state.doc, 'A fresh editor shows another document.')
      assert.deepEqual(fresh.doc.version, this.doc.version, 'Opening the document has written to it.')
    } finally {
      fresh.close()
    }
  }

  /** Sets the content without an undo step. */
  fill(html) {
    this.editor.chain().setMeta('addToHistory', false).setContent(html).run()
    return this
  }

  /** Runs a command of Tiptap, which must apply. */
  run(name, ...parameters) {
    assert.ok(this.editor.commands[name](...parameters), `${name} does not apply to ${this.shown}`)
    return this
  }

  /** Dispatches one transaction. */
  edit(change) {
    const { tr } = this.state
    change(tr)
    this.editor.view.dispatch(tr)
    return this
  }

  before(text) {
    return this.run('setTextSelection', locate(this.state.doc, text).from)
  }

  after(text) {
    return this.run('setTextSelection', locate(this.state.doc, text).to)
  }

  select(first, last = first) {
    return this.run('setTextSelection', { from: locate(this.state.doc, first).from, to: locate(this.state.doc, last).to })
  }

  selectCells(first, last) {
    const [anchorCell, headCell] = [first, last].map(text => this.around(text, isCell).pos)
    return this.run('setCellSelection', { anchorCell, headCell })
  }

  type(text) {
    for (const character of text) this.edit(tr => tr.insertText(character))
    return this
  }

  press(key) {
    const { view } = this.editor
    view.someProp('handleKeyDown', handle => handle(view, new KeyboardEvent('keydown', { key })))
    return this
  }

  pause() {
    pause()
    return this
  }

  /** The innermost node around a text that passes a test or has a type name. By default, it is the text block. */
  around(text, wanted = node => node.isTextblock) {
    const test = typeof wanted === 'string' ? node => node.type.name === wanted : wanted
    return ancestorAt(this.state.doc, locate(this.state.doc, text).from, test)
  }

  setAttributes(text, type, attrs) {
    const { node, pos } = this.around(text, type)
    return this.edit(tr => tr.setNodeMarkup(pos, undefined, { ...node.attrs, ...attrs }))
  }

  remove(text, type) {
    const { node, pos } = this.around(text, type)
    return this.edit(tr => tr.delete(pos, pos + node.nodeSize))
  }

  /** Moves the block around a text behind the block around another one, in one transaction. */
  move(text, target, type, targetType = type) {
    const [{ node, pos }, previous] = [this.around(text, type), this.around(target, targetType)]
    return this.edit(tr => tr.delete(pos, pos + node.nodeSize).insert(tr.mapping.map(previous.pos + previous.node.nodeSize), node))
  }

  /** Like `move`, but through ProseMirror's handler for drops, and from the state in which a drag leaves the editor. */
  drop(text, target) {
    const { view } = this.editor
    const [dragged, previous] = [NodeSelection.create(this.state.doc, this.around(text).pos), this.around(target)]
    this.edit(tr => tr.setSelection(dragged))
    view.dragging = { slice: dragged.content(), move: true, node: dragged }
    view.posAtCoords = () => ({ pos: previous.pos + previous.node.nodeSize, inside: -1 })
    const dataTransfer = { getData: () => '', effectAllowed: 'copyMove' }
    view.dom.dispatchEvent(Object.assign(new MouseEvent('drop', { bubbles: true, cancelable: true }), { dataTransfer }))
    delete view.posAtCoords
    return this
  }

  /** Moves a row of the table around the selection. */
  moveRow(from, to) {
    assert.ok(moveTableRow({ from, to })(this.state, this.editor.view.dispatch))
    return this
  }

  /** Moves a column of the table around the selection. */
  moveColumn(from, to) {
    assert.ok(moveTableColumn({ from, to })(this.state, this.editor.view.dispatch))
    return this
  }
}

/** Exchanges all edits, and checks that the users of one schema see the same valid document. */
export async function sync(...users) {
  await exchange(users.map(user => user.doc))
  for (const user of users) {
    assertValid(user.state.doc)
    if (user.isOlder === users[0].isOlder) assertSame(user.state.doc, users[0].state.doc, 'Two users see different documents.')
  }
}

/**
 * Runs a scenario with a user for each replica number. All start with `html`. With `hasIds`, UniqueID numbers their blocks. The last
 * user also gets the options in `older`, of which `without` names the extensions that this user lacks.
 */
export async function withUsers(numbers, html, { hasIds, older, ...options }, scenario) {
  resetClock()
  let lastId = 0
  if (hasIds) options.generateID = () => `id-${++lastId}`
  const users = numbers.map(number => new User(replica(number), number === numbers.at(-1) ? { ...options, ...older } : options))
  try {
    await settle()
    if (html !== undefined) users[0].fill(html)
    await sync(...users)
    pause()
    await scenario(...users)
  } finally {
    for (const user of users) user.close()
  }
}
