// Keeps one editor view and one text equal.

import type { Node } from 'prosemirror-model'
import { PluginKey, Selection, TextSelection, type EditorState, type Transaction } from 'prosemirror-state'
import type { DecorationSet, EditorView } from 'prosemirror-view'

import { publishSelection, remoteSelections, withdrawSelection } from '../carets.js'
import type { Neighbour } from '../handles/cursors.js'
import type { TextHandle } from '../handles/text.js'
import type { Cursor, Presence, Unsubscribe } from '../types.js'
import { caretDecorations } from './carets.js'
import { Decoder } from './codec.js'
import { CutBlocks, hasHiddenContent } from './cut.js'
import { DisplacedCaret, typedText } from './displaced.js'
import { followDrag } from './drag.js'
import type { EditLog } from './edits.js'
import { History, type HistoryCommand } from './history.js'
import { idsOfBlockNote, type UniqueIds } from './ids.js'
import { changedRange, type Step } from './kept.js'
import { Mirror } from './mirror.js'
import { rebase, saveSurroundings, type Surroundings } from './rebase.js'
import { Rendering } from './rendering.js'
import {
  keepSelection,
  offsetsOf,
  restoreSelection,
  saveSelection,
  type SavedSelection,
} from './selection.js'
import { updateStandIns } from './stand-ins.js'
import { mappingBetween, transactionTo } from './steps.js'
import { write } from './writer.js'

export interface PluginState {
  bindings: ReadonlyMap<EditorView, Binding>
  carets: DecorationSet
  /** Whether the transaction that was dispatched last was not an edit by this user. */
  isPassive: boolean
}

/** The metadata of the transactions that a binding makes. */
export interface Shown {
  carets: DecorationSet | undefined
}

export interface BindingOptions {
  presence: Presence | undefined
  ids: UniqueIds | undefined
}

export const pluginKey = new PluginKey<PluginState>('collaboration')

export function bindingOf(state: EditorState): Binding | undefined {
  return [...(pluginKey.getState(state)?.bindings.values() ?? [])].at(-1)
}

/** An edit can change how concurrent edits around it are shown, and then that difference is written too. */
const MAX_PASSES = 3
/** How often waiting work is tried again. ProseMirror has no event for the end of a composition, which on Android is a timer. */
const POLL_MS = 50

let editorCount = 0

/** Applies a transaction that no plugin can reject. ProseMirror has no public way to do so that keeps the plugins' states. */
function applyUnfiltered(state: EditorState, tr: Transaction): EditorState {
  return (state as EditorState & { applyInner(tr: Transaction): EditorState }).applyInner(tr)
}

export class Binding {
  readonly #view: EditorView
  readonly #text: TextHandle
  readonly #presence: Presence | undefined
  readonly #edits: EditLog
  readonly #mirror: Mirror
  readonly #rendering: Rendering
  readonly #origin = `prosemirror-${String(++editorCount)}`
  readonly #history: History
  readonly #displaced = new DisplacedCaret()
  readonly #cut = new CutBlocks()
  readonly #subscriptions: Unsubscribe[]
  /** The editor's document when it last agreed with the text. */
  #agreed: Node | undefined
  #syncedState: EditorState | undefined
  /** The selection in that document, and the text around it. */
  #selection: SavedSelection | undefined
  #surroundings: Surroundings | undefined
  /** The peers' selections as they are drawn, in JSON; undefined after an edit has moved them. */
  #drawnCarets: string | undefined = '[]'
  /** The transaction that is being dispatched. */
  #shown: Transaction | undefined
  /** How many changes the document has had. */
  #changes = 0
  #hasCaretNews = true
  #isAttached = false
  #isSyncing = false
  #needsSync = false
  /** The selection to restore, while a step is being undone or redone. */
  #undoing: { selection: SavedSelection | undefined } | undefined
  /** Whether a remote change waits for the end of a composition, which drawing it would break. Local edits wait with it. */
  #isHeld = false
  #poll: ReturnType<typeof setTimeout> | undefined

  constructor(view: EditorView, text: TextHandle, { presence, ids }: BindingOptions, edits: EditLog) {
    const { schema, doc } = view.state
    const decoder = new Decoder(schema)
    this.#view = view
    this.#text = text
    this.#presence = presence
    this.#edits = edits
    this.#rendering = new Rendering(decoder, doc, ids ?? idsOfBlockNote(schema))
    this.#mirror = new Mirror(text, schema)
    this.#history = new History(text, this.#origin)
    this.#subscriptions = [
      text.engine.onCommit(({ changes }) => {
        this.#changes += changes.length
        for (const change of changes) this.#mirror.note(change)
      }),
      text.engine.onChange(() => {
        if (this.#mirror.isStale || this.#rendering.doc !== this.#agreed) this.sync()
      }),
    ]
    const unsubscribe = presence?.subscribe(() => {
      this.#hasCaretNews = true
      this.sync()
    })
    if (unsubscribe !== undefined) this.#subscriptions.push(unsubscribe)
  }

  get isAttached(): boolean {
    return this.#isAttached
  }

  /** Whether the caret's block has just been deleted, so that the user's next key was not meant for where it is now. */
  get isDisplaced(): boolean {
    return this.#displaced.isAt(this.#view.state.selection)
  }

  /** Whether the selection has unknown content that the clipboard cannot carry. */
  get selectsHiddenContent(): boolean {
    const { doc, selection } = this.#view.state
    return (
      doc === this.#render() &&
      selection.ranges.some(({ $from, $to }) => hasHiddenContent(this.#rendering, $from.pos, $to.pos))
    )
  }

  attach(): void {
    this.#isAttached = true
    this.sync()
  }

  detach(): void {
    this.#isAttached = false
    if (!this.#isHeld) return
    this.#render()
    this.#writeEdits()
  }

  destroy(): void {
    clearTimeout(this.#poll)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    this.#history.destroy()
    this.#mirror.destroy()
    if (this.#presence !== undefined) withdrawSelection(this.#text, this.#presence)
  }

  can(command: HistoryCommand): boolean {
    return this.#history.can(command)
  }

  run(command: HistoryCommand): boolean {
    try {
      // A composition ends here, and its edits are written first.
      this.#undoing = { selection: undefined }
      this.sync()
      this.#undoing = { selection: this.#history.selectionFor(command) }
      return this.#history.run(command)
    } finally {
      this.#undoing = undefined
    }
  }

  /** A cursor for a position in a document of this editor, which may have edits that are not written yet. */
  cursorAt(doc: Node, position: number, neighbour: Neighbour): Cursor {
    const rendered = this.#render()
    const mapped =
      doc === rendered ? position : mappingBetween(doc, rendered).map(position, neighbour === 'next' ? 1 : -1)
    return this.#mirror.cursor(this.#rendering.offsetAt(mapped), neighbour)
  }

  positionOf(doc: Node, cursor: Cursor): number | undefined {
    const [rendered, offset] = [this.#render(), this.#mirror.position(cursor)]
    const position = offset === undefined ? undefined : this.#rendering.positionAt(offset)
    return position === undefined || doc === rendered ? position : mappingBetween(rendered, doc).map(position)
  }

  /** Writes the editor's edits to the text, and shows those of others. Listeners that this calls may edit either of them. */
  sync(): void {
    // Tiptap and BlockNote tell remote changes by this name. Their plugins must not see it earlier, or they look for Yjs.
    this.#shown?.setMeta('y-sync$', {
      isChangeOrigin: true,
      isUndoRedoOperation: this.#undoing !== undefined,
    })
    this.#needsSync = true
    if (this.#isSyncing) return
    this.#isSyncing = true
    const { engine } = this.#text
    try {
      while (this.#needsSync && this.#isAttached) {
        this.#needsSync = false
        // Nothing is urgent, and it is cheaper to wait for the patches than to read the whole text.
        if (engine.isInTransaction && this.#view.state === this.#syncedState) continue
        this.#render()
        if (this.#holdsForComposition()) continue
        this.#writeEdits()
        this.#show()
        this.#shareSelection()
      }
    } finally {
      this.#isSyncing = false
    }
    if (this.#isAttached && (this.#isHeld || this.#hasCaretNews || engine.isInTransaction)) {
      this.#poll ??= setTimeout(() => {
        this.#poll = undefined
        this.sync()
      }, POLL_MS)
    }
  }

  /** The document for the text as it is now. */
  #render(): Node {
    this.#hasCaretNews ||= this.#mirror.isStale
    this.#rendering.update(this.#mirror.read())
    return this.#rendering.doc
  }

  #holdsForComposition(): boolean {
    if (!this.#view.composing || this.#undoing !== undefined || this.#agreed === undefined) return false
    if (this.#view.state.doc !== this.#agreed && this.#displaced.isAt(this.#syncedState?.selection)) {
      // Its text goes to the deleted block, and only the final one is wanted there.
      this.#displaced.extend()
      this.#isHeld = true
    }
    if (!this.#isHeld && this.#agreed !== this.#rendering.doc) {
      const { $from, $to } = this.#view.state.selection
      const [from, to] = $from.depth > 0 && $to.depth > 0 ? [$from.before(1), $to.after(1)] : [0, Infinity]
      const remote = changedRange(this.#agreed, this.#rendering.doc)
      this.#isHeld = remote !== undefined && remote.from < to && remote.to > from
    }
    return this.#isHeld
  }

  #writeEdits(): void {
    const [agreed, { doc, selection }] = [this.#agreed, this.#view.state]
    this.#isHeld = false
    if (agreed === undefined || doc === agreed || this.#text.path === undefined) return
    // A document that no transaction has made, such as that of a new state, is not the user's edit.
    const edit = this.#edits.take(agreed, doc)
    if (edit === undefined) return
    const isBehind = agreed !== this.#rendering.doc && !agreed.content.eq(this.#rendering.doc.content)
    // A composition that has waited may be in a block that is gone, too.
    const former =
      this.#displaced.take(this.#syncedState?.selection) ?? (isBehind ? this.#selection?.head : undefined)
    const typed =
      former !== undefined && this.#mirror.isInDeletedBlock(former)
        ? typedText(agreed, selection.$head)
        : undefined
    const origin = edit.isUndoable ? this.#origin : `${this.#origin}-untracked`
    this.#agreed = doc
    this.#drawnCarets = this.#drawnCarets === '[]' ? '[]' : undefined
    const store = (): SavedSelection | undefined => {
      const end =
        former === undefined || typed === undefined
          ? undefined
          : this.#text.engine.transact(() => this.#mirror.typeInDeletedBlock(former, typed), origin)
      if (end !== undefined)
        return (this.#selection = { anchor: end, head: end, outside: [], json: undefined, offsets: [] })
      const result = isBehind
        ? rebase(agreed, edit.steps, selection, this.#surroundings, this.#mirror, this.#rendering)
        : { doc, selection, steps: edit.steps }
      const isShown = this.#write(result.doc, result.steps, origin)
      return (this.#selection = isShown
        ? saveSelection(result.selection, this.#mirror, this.#rendering)
        : undefined)
    }
    if (edit.isUndoable) this.#history.record(edit.composition, this.#selection, store)
    else store()
  }

  /** Returns whether the text now reads as the document. */
  #write(doc: Node, steps: readonly Step[], origin: string): boolean {
    for (let pass = 0; pass < MAX_PASSES; pass++) {
      const changes = this.#changes
      const edit = () => {
        write(this.#mirror, this.#rendering, doc, pass === 0 ? steps : undefined, this.#cut)
      }
      this.#text.engine.transact(edit, origin)
      if (this.#render().content.eq(doc.content)) {
        this.#rendering.adopt(doc)
        return true
      }
      // A listener has edited too, or there was nothing to write.
      if (this.#changes !== changes + 1) break
    }
    return false
  }

  #show(): void {
    const view = this.#view
    // A listener has edited in the editor, and that is written first.
    if (this.#needsSync && view.state.doc !== this.#agreed && this.#agreed !== undefined) return
    const [rendering, doc, { state }] = [this.#rendering, this.#render(), view]
    const tr = state.doc === doc || state.doc.content.eq(doc.content) ? state.tr : transactionTo(state, doc)
    updateStandIns(tr, doc)
    const undone = this.#undoing?.selection
    if (undone !== undefined) restoreSelection(tr.scrollIntoView(), undone, this.#mirror, rendering)
    else if (this.#agreed === undefined) tr.setSelection(Selection.atStart(tr.doc))
    else if (this.#selection !== undefined && doc !== this.#agreed) this.#keepSelection(tr, this.#selection)
    // A plugin may move the selection on, and must not be contradicted again and again.
    if (this.#undoing !== undefined) this.#undoing.selection = undefined
    if (state.storedMarks !== null && undone === undefined) tr.setStoredMarks(state.storedMarks)
    const shown: Shown = { carets: this.#caretNews(tr) }

    const isMounting = this.#agreed === undefined
    this.#agreed = tr.doc
    rendering.adopt(tr.doc)
    if (!tr.docChanged && shown.carets === undefined && tr.selection.eq(state.selection)) return
    const updateDrag = tr.docChanged ? followDrag(view, tr) : undefined
    this.#shown = tr.setMeta(pluginKey, shown).setMeta('addToHistory', false)
    // While a view is being constructed, the app's `dispatchTransaction` cannot refer to it yet.
    if (!isMounting) view.dispatch(tr)
    // An editor that lags behind the text would undo the edits of others with its next one.
    if (view.state === state) view.updateState(applyUnfiltered(state, tr))
    this.#shown = undefined
    this.#displaced.follow(state.selection, view.state.selection)
    updateDrag?.()
  }

  #keepSelection(tr: Transaction, saved: SavedSelection): void {
    const { selection } = this.#view.state
    keepSelection(tr, selection, saved, this.#mirror, this.#rendering)
    const isDeleted = [saved.anchor, saved.head].every((cursor) => this.#mirror.isInDeletedBlock(cursor))
    if (!isDeleted || !(selection instanceof TextSelection) || this.#undoing !== undefined) return
    // If others have typed in the block, the caret is before their text.
    const { parent, parentOffset } = tr.selection.$head
    if (parentOffset === 0 && parent.content.size > 0) return
    this.#displaced.displace(tr, saved.head)
  }

  /** New decorations for the peers' selections, if they need any. A widget that moved would disturb a composition. */
  #caretNews(tr: Transaction): DecorationSet | undefined {
    if (this.#presence === undefined) this.#hasCaretNews = false
    if (this.#presence === undefined || !this.#hasCaretNews || this.#view.composing) return undefined
    this.#hasCaretNews = false
    const selections = remoteSelections(this.#mirror, this.#presence)
    const drawn = JSON.stringify(selections)
    if (drawn === this.#drawnCarets && !tr.docChanged) return undefined
    this.#drawnCarets = drawn
    return caretDecorations(selections, this.#rendering, tr.doc)
  }

  #shareSelection(): void {
    const { doc, selection } = this.#view.state
    if (doc !== this.#agreed || doc !== this.#rendering.doc || this.#mirror.isStale) return
    // Showing a change has led to another round, which comes here again.
    if (this.#needsSync) return
    this.#syncedState = this.#view.state
    this.#selection = saveSelection(selection, this.#mirror, this.#rendering)
    const isCaret = selection.empty && selection.$head.parent.isTextblock && !this.#view.composing
    this.#surroundings = isCaret
      ? new Map([[selection.head, this.#selection?.head]])
      : saveSurroundings(selection.$head, this.#view.composing, this.#mirror, this.#rendering)
    if (this.#presence !== undefined && this.#view.hasFocus())
      publishSelection(this.#mirror, this.#presence, ...offsetsOf(selection, this.#rendering))
  }
}
