// The undo steps of one editor.

import { Annotation, EditorState, Transaction, type Extension } from '@codemirror/state'

import type { TextHandle } from '../handles/text.js'
import { UndoManager } from '../undo.js'

export type Direction = 'undo' | 'redo'

/** Typing with shorter pauses than this is one step. */
const PAUSE_MS = 500
/** The editor decides where a step ends, so the manager never does. */
const NO_TIMEOUT = 0x7fff_ffff

const undoable = Annotation.define<true>()
let editors = 0

/** Keeps changes out of CodeMirror's own history, which `basicSetup` includes. Two histories would each restore a deletion. */
export function takeOverHistory(): Extension {
  return EditorState.transactionExtender.of((transaction) =>
    transaction.docChanged && transaction.annotation(Transaction.addToHistory) !== false
      ? { annotations: [undoable.of(true), Transaction.addToHistory.of(false)] }
      : null,
  )
}

export class History {
  readonly #text: TextHandle
  readonly #origin = `codemirror:${String(++editors)}`
  /** It is created with the first write, because an editor may be created inside a transaction. */
  #manager: UndoManager | undefined
  #lastEditTime = -Infinity
  #isUndoable = false
  #startsStep = false

  constructor(text: TextHandle) {
    this.#text = text
  }

  /** Takes note of one of the user's transactions, before its changes are written. */
  record(transaction: Transaction): void {
    if (transaction.annotation(undoable) === undefined) {
      if (transaction.isUserEvent('select')) this.#lastEditTime = -Infinity
      return
    }
    const time = transaction.annotation(Transaction.time) ?? Date.now()
    const isTyping = transaction.isUserEvent('input.type') || transaction.isUserEvent('delete')
    const continuesComposition = transaction.annotation(Transaction.userEvent) === 'input.type.compose'
    this.#startsStep ||= !continuesComposition && (!isTyping || time - this.#lastEditTime > PAUSE_MS)
    this.#isUndoable = true
    this.#lastEditTime = isTyping ? time : -Infinity
  }

  /** Prepares for writing the recorded transactions, and returns the origin to write them under. */
  beginWrite(): string {
    if (!this.#isUndoable) return `${this.#origin}:untracked`
    this.#manager ??= new UndoManager(this.#text, { origins: [this.#origin], captureTimeout: NO_TIMEOUT })
    if (this.#startsStep) this.#manager.stopCapturing()
    this.#isUndoable = this.#startsStep = false
    return this.#origin
  }

  /** Returns whether there was a step. */
  step(direction: Direction): boolean {
    return this.#manager?.[direction]() ?? false
  }

  destroy(): void {
    this.#manager?.destroy()
    this.#manager = undefined
  }
}
