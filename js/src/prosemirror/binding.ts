// Keeps one editor view and one text equal.

import type { Node } from 'prosemirror-model'
import { PluginKey, Selection, type EditorState, type Transaction } from 'prosemirror-state'
import type { DecorationSet, EditorView } from 'prosemirror-view'

import { publishSelection, remoteSelections, withdrawSelection } from '../carets.js'
import type { TextHandle } from '../handles/text.js'
import type { Change, Presence, Unsubscribe } from '../types.js'
import { UndoManager } from '../undo.js'
import { caretDecorations } from './carets.js'
import { compare } from './cells.js'
import { Decoder } from './codec.js'
import type { Edit, EditLog } from './edits.js'
import { Mirror } from './mirror.js'
import { Rendering } from './rendering.js'
import { offsetsOf, restoreSelection, saveOffsets, selectOffsets, type SavedSelection } from './selection.js'
import { transactionTo } from './steps.js'
import { Writer } from './writer.js'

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

export const pluginKey = new PluginKey<PluginState>('collaboration')

/** An edit can change how its neighbours are repaired, and then their markers are written too. One more pass is the usual most. */
const MAX_PASSES = 10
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
  readonly #writer: Writer
  readonly #origin = `prosemirror-${String(++editorCount)}`
  readonly #untrackedOrigin = `${this.#origin}-untracked`
  readonly #history: UndoManager
  readonly #subscriptions: Unsubscribe[] = []
  /** The editor's document when it last agreed with the text. */
  #agreed: Node | undefined
  #syncedState: EditorState | undefined
  #selection: SavedSelection | undefined
  /** The peers' selections as they are drawn, in JSON; undefined after an edit has moved them. */
  #drawnCarets: string | undefined = '[]'
  #hasCaretNews = true
  #isAttached = false
  #isSyncing = false
  #needsSync = false
  #isHearing = false
  #isUndoing = false
  /** Whether a remote change waits for the end of a composition, which drawing it would break. Local edits wait with it. */
  #isHeld = false
  #poll: ReturnType<typeof setTimeout> | undefined

  constructor(view: EditorView, text: TextHandle, presence: Presence | undefined, edits: EditLog) {
    const decoder = new Decoder(view.state.schema)
    this.#view = view
    this.#text = text
    this.#presence = presence
    this.#edits = edits
    this.#mirror = new Mirror(text)
    this.#rendering = new Rendering(decoder, view.state.doc)
    this.#writer = new Writer(text, this.#mirror, decoder)
    this.#history = new UndoManager(text, { origins: [this.#origin] })
    this.#subscriptions.push(
      text.engine.onChange((change) => {
        this.#hear(change)
      }),
    )
    const unsubscribe = presence?.subscribe(() => {
      this.#hasCaretNews = true
      this.sync()
    })
    if (unsubscribe !== undefined) this.#subscriptions.push(unsubscribe)
  }

  get isAttached(): boolean {
    return this.#isAttached
  }

  attach(): void {
    this.#isAttached = true
    this.sync()
  }

  detach(): void {
    this.#isAttached = false
    if (!this.#isHeld) return
    this.#mirror.catchUp(this.#isTextAhead)
    this.#writeEdits()
  }

  destroy(): void {
    clearTimeout(this.#poll)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    this.#history.destroy()
    if (this.#presence !== undefined) withdrawSelection(this.#text, this.#presence)
  }

  can(command: 'undo' | 'redo'): boolean {
    return command === 'undo' ? this.#history.canUndo : this.#history.canRedo
  }

  run(command: 'undo' | 'redo'): boolean {
    this.#isUndoing = true
    try {
      this.sync()
      return this.#history[command]()
    } finally {
      this.#isUndoing = false
    }
  }

  /** Writes the editor's edits to the text, and shows those of others. Listeners that this calls may edit either of them. */
  sync(): void {
    this.#needsSync = true
    if (this.#isSyncing) return
    this.#isSyncing = true
    try {
      while (this.#needsSync && this.#isAttached) {
        this.#needsSync = false
        // Nothing is urgent, and it is cheaper to wait for the patches than to read the whole text.
        if (this.#isTextAhead && this.#view.state === this.#syncedState) continue
        this.#mirror.catchUp(this.#isTextAhead)
        if (this.#holdsForComposition()) continue
        this.#writeEdits()
        this.#show()
        this.#shareSelection()
      }
    } finally {
      this.#isSyncing = false
    }
    if (this.#isAttached && (this.#isHeld || this.#hasCaretNews || this.#isTextAhead)) {
      this.#poll ??= setTimeout(() => {
        this.#poll = undefined
        this.sync()
      }, POLL_MS)
    }
  }

  /** Whether the text may have changes that `#hear` has not been given. */
  get #isTextAhead(): boolean {
    return this.#isHearing ? this.#text.engine.isAhead : !this.#text.engine.isSettled
  }

  #hear(change: Change): void {
    if (change.origin !== this.#origin && change.origin !== this.#untrackedOrigin) this.#mirror.note(change)
    if (this.#text.engine.isAhead || !this.#mirror.isStale) return
    this.#isHearing = true
    try {
      this.sync()
    } finally {
      this.#isHearing = false
    }
  }

  #holdsForComposition(): boolean {
    if (!this.#view.composing || this.#isUndoing) return false
    if (!this.#isHeld && this.#mirror.isStale) {
      const { $from, $to } = this.#view.state.selection
      const [from, to] = $from.depth > 0 && $to.depth > 0 ? [$from.before(1), $to.after(1) - 1] : [0, Infinity]
      this.#isHeld = this.#mirror.isStaleBetween(this.#rendering.offsetAt(from), this.#rendering.offsetAt(to))
    }
    return this.#isHeld
  }

  #writeEdits(): void {
    const { doc, selection } = this.#view.state
    if (this.#isHeld) this.#selection = undefined
    this.#isHeld = false
    if (this.#agreed === undefined || doc === this.#agreed || this.#text.path === undefined) return
    // A document that no transaction has made, such as that of a new state, is not the user's edit.
    const edit = this.#edits.take(this.#agreed, doc)
    if (edit === undefined || !this.#agreed.content.eq(this.#rendering.doc.content)) return
    this.#agreed = doc
    this.#drawnCarets = this.#drawnCarets === '[]' ? '[]' : undefined
    const write = () => {
      this.#selection = this.#write(doc, edit, selection.anchor, selection.head)
    }
    this.#text.engine.transact(write, edit.isUndoable ? this.#origin : this.#untrackedOrigin)
  }

  /** Returns the selection, if it is in the blocks that have changed. */
  #write(doc: Node, edit: Edit, anchor: number, head: number): SavedSelection | undefined {
    const hasRemoteEdits = this.#mirror.isStale
    const comparison = compare(this.#rendering, doc, edit.maps)
    if (comparison === undefined) return undefined
    this.#writer.write(comparison)
    const { after } = comparison
    const [anchorOffset, headOffset] = [anchor, head].map((position) => {
      const cell = after.findLast((other) => other.position < position)
      return cell !== undefined && position <= cell.position + cell.character.length ? cell.offset + cell.width : undefined
    })
    const saved = anchorOffset === undefined || headOffset === undefined ? undefined : saveOffsets(this.#text, anchorOffset, headOffset)
    if (!hasRemoteEdits) this.#writeUntilEqual(doc)
    return saved
  }

  #writeUntilEqual(doc: Node): void {
    for (let pass = 1; pass < MAX_PASSES && this.#mirror.isStale; pass++) {
      this.#rendering.update(this.#mirror.read())
      const comparison = compare(this.#rendering, doc)
      if (comparison === undefined) this.#rendering.adopt(doc)
      else this.#writer.write(comparison)
    }
  }

  #show(): void {
    const view = this.#view
    // A listener has edited in the editor, and that is written first.
    if (this.#needsSync && view.state.doc !== this.#agreed && this.#agreed !== undefined) return
    const rendering = this.#rendering
    const undoneAt = this.#isUndoing ? this.#mirror.endOfLastEdit : undefined
    const hasChanged = this.#mirror.isStale
    this.#hasCaretNews ||= hasChanged
    rendering.update(this.#mirror.read())

    const { state } = view
    const tr = state.doc.content.eq(rendering.doc.content) ? state.tr : transactionTo(state, rendering.doc)
    if (undoneAt !== undefined) selectOffsets(tr.scrollIntoView(), undoneAt, undoneAt, rendering)
    else if (this.#agreed === undefined) tr.setSelection(Selection.atStart(tr.doc))
    else if (this.#selection !== undefined && (hasChanged || tr.docChanged)) restoreSelection(tr, state.selection, this.#selection, this.#text, rendering)
    if (state.storedMarks !== null && undoneAt === undefined) tr.setStoredMarks(state.storedMarks)
    const shown: Shown = { carets: this.#caretNews(tr) }

    const isMounting = this.#agreed === undefined
    this.#agreed = tr.doc
    rendering.adopt(tr.doc)
    if (!tr.docChanged && shown.carets === undefined && tr.selection.eq(state.selection)) return
    tr.setMeta(pluginKey, shown).setMeta('addToHistory', false)
    // While a view is being constructed, the app's `dispatchTransaction` cannot refer to it yet.
    if (!isMounting) view.dispatch(tr)
    // An editor that lags behind the text would undo the edits of others with its next one.
    if (view.state === state) view.updateState(applyUnfiltered(state, tr))
  }

  /** New decorations for the peers' selections, if they need any. A widget that moved would disturb a composition. */
  #caretNews(tr: Transaction): DecorationSet | undefined {
    if (this.#presence === undefined) this.#hasCaretNews = false
    if (this.#presence === undefined || !this.#hasCaretNews || this.#view.composing) return undefined
    this.#hasCaretNews = false
    const selections = remoteSelections(this.#text, this.#presence)
    const drawn = JSON.stringify(selections)
    if (drawn === this.#drawnCarets && !tr.docChanged) return undefined
    this.#drawnCarets = drawn
    return caretDecorations(selections, this.#rendering, tr.doc)
  }

  #shareSelection(): void {
    const { doc, selection } = this.#view.state
    if (doc !== this.#agreed || this.#mirror.isStale) return
    this.#syncedState = this.#view.state
    const [anchor, head] = offsetsOf(selection, this.#rendering)
    this.#selection = saveOffsets(this.#text, anchor, head)
    if (this.#presence !== undefined && this.#view.hasFocus()) publishSelection(this.#text, this.#presence, anchor, head)
  }
}
