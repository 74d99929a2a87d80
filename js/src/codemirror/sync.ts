// The view plugin that decides when changes pass between an editor and its text.

import { Annotation, Transaction, type ChangeSet, type TransactionSpec } from '@codemirror/state'
import { logException, type EditorView, type PluginValue, type ViewUpdate } from '@codemirror/view'

import type { TextHandle } from '../handles/text.js'
import type { Unsubscribe } from '../types.js'
import { History, type Direction } from './history.js'
import { Link } from './link.js'

/** How often to look whether a composition has ended. Not every browser sends the editor's element an event for that. */
const COMPOSITION_POLL_MS = 50

/** Marks a transaction with the plugin whose text already has its changes. */
const shownBy = Annotation.define<Sync>()

/** Puts the caret after the last of the changes, as an undo does. */
function reveal(changes: ChangeSet, userEvent: Direction): TransactionSpec {
  let anchor = 0
  changes.iterChangedRanges((_fromA, _toA, _fromB, toB) => (anchor = toB))
  return { selection: { anchor }, scrollIntoView: true, userEvent }
}

export class Sync implements PluginValue {
  readonly link: Link
  readonly #view: EditorView
  readonly #text: TextHandle
  readonly #history: History
  readonly #unsubscribe: Unsubscribe
  #timer: ReturnType<typeof setTimeout> | undefined
  #isScheduled = false
  #isStepping = false
  #isDestroyed = false

  constructor(view: EditorView, text: TextHandle) {
    this.link = new Link(text, view.state.doc)
    this.#view = view
    this.#text = text
    this.#history = new History(text)
    this.#unsubscribe = text.engine.onChange((change) => {
      this.link.documentChanged(change)
      this.flush()
    })
    this.#schedule()
  }

  update({ transactions }: ViewUpdate): void {
    for (const transaction of transactions) {
      if (transaction.annotation(shownBy) === this) continue
      this.#history.record(transaction)
      if (transaction.docChanged) this.link.editorChanged(transaction.changes)
    }
  }

  /** Passes on what each side can take now, and the rest as soon as possible. */
  flush(): void {
    if (this.#isStepping) return
    if (this.#text.engine.isSettled) this.#write()
    else if (!this.link.isWritten) this.#schedule()
    try {
      this.#show()
    } catch {
      // An editor refuses transactions during an update, and has no way to ask whether one is in progress.
      // Any other error occurs again in the next attempt, which reports it.
      this.#schedule()
    }
  }

  /** Undoes or redoes one step. It skips the steps that change nothing, because others have deleted their text. */
  step(direction: Direction): boolean {
    if (this.#view.state.readOnly || this.#view.composing || this.#isDestroyed) return false
    if (!this.#text.engine.isSettled) {
      queueMicrotask(() => this.step(direction))
      return true
    }
    this.flush()
    this.#isStepping = true
    try {
      while (this.link.unshown.empty && this.#history.step(direction)) this.link.catchUp()
    } finally {
      this.#isStepping = false
    }
    const hasChanged = !this.link.unshown.empty
    this.#show(direction)
    this.flush()
    return hasChanged
  }

  destroy(): void {
    this.#isDestroyed = true
    clearTimeout(this.#timer)
    // The document may be busy now, and the last edits may still be waiting for it.
    queueMicrotask(() => {
      this.#write()
      this.#unsubscribe()
      this.#history.destroy()
    })
  }

  /** No update, transaction or listener is in progress when a microtask starts. */
  #schedule(): void {
    if (this.#isScheduled || this.#isDestroyed) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      if (this.#isDestroyed) return
      this.#write()
      this.#show()
    })
  }

  #write(): void {
    this.link.catchUp()
    while (!this.link.isWritten) {
      this.link.write(this.#history.beginWrite(), (error) => {
        logException(this.#view.state, error, 'cannot write the edit to the text')
      })
      this.link.catchUp()
    }
  }

  #show(direction?: Direction): void {
    if (this.link.unshown.empty || this.#isDestroyed) return
    const view = this.#view
    const { state } = view
    if (this.#wouldBreakComposition()) {
      clearTimeout(this.#timer)
      this.#timer = setTimeout(this.flush.bind(this), COMPOSITION_POLL_MS)
      return
    }
    const annotations = [
      shownBy.of(this),
      Transaction.addToHistory.of(false),
      Transaction.remote.of(direction === undefined),
    ]
    this.link.show(
      (changes) => {
        // The text has changed already, so no filter may refuse or alter this.
        view.dispatch({ changes, annotations, filter: false, ...(direction && reveal(changes, direction)) })
      },
      () => view.state !== state,
    )
  }

  /** A browser abandons a composition when the text around it is redrawn. */
  #wouldBreakComposition(): boolean {
    const { composing, state } = this.#view
    if (!composing) return false
    const { from, to } = state.doc.lineAt(state.selection.main.head)
    return this.link.unshown.touchesRange(from, to) !== false
  }
}
