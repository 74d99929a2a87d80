// The undo steps of one editor, with the selections before and after each.

import type { TextHandle } from '../handles/text.js'
import { UndoManager } from '../undo.js'
import type { SavedSelection } from './selection.js'

/** Edits within this many milliseconds of each other form one step. */
const CAPTURE_MS = 500
const MAX_STEPS = 1000

export type HistoryCommand = 'undo' | 'redo'

/** The selection to restore for each command. */
type Selections = Record<HistoryCommand, SavedSelection | undefined>

export class History {
  readonly #text: TextHandle
  readonly #manager: UndoManager
  readonly #done: Selections[] = []
  #undone: Selections[] = []
  #last: { time: number; composition: unknown } | undefined

  constructor(text: TextHandle, origin: string) {
    this.#text = text
    // The steps are divided here, where compositions are known.
    this.#manager = new UndoManager(text, {
      origins: [origin],
      captureTimeout: Infinity,
      maxSteps: MAX_STEPS,
    })
  }

  destroy(): void {
    this.#manager.destroy()
  }

  can(command: HistoryCommand): boolean {
    return command === 'undo' ? this.#manager.canUndo : this.#manager.canRedo
  }

  /** Makes an edit, which starts a step unless it follows another soon or in one composition. It returns the new selection. */
  record(
    composition: unknown,
    before: SavedSelection | undefined,
    edit: () => SavedSelection | undefined,
  ): void {
    // A transaction of the app has its own origin, and is not tracked here.
    if (this.#text.engine.isInTransaction) {
      edit()
      return
    }
    const [last, time] = [this.#last, Date.now()]
    const continues =
      last !== undefined &&
      (time - last.time <= CAPTURE_MS || (composition !== undefined && composition === last.composition))
    if (!continues) this.#manager.stopCapturing()
    const after = edit()
    this.#last = { time, composition }
    const { steps } = this.#manager
    if (steps > this.#done.length || (!continues && steps === MAX_STEPS))
      this.#done.push({ undo: before, redo: after })
    if (this.#done.length > MAX_STEPS) this.#done.shift()
    Object.assign(this.#done.at(-1) ?? {}, { redo: after })
    this.#undone = []
  }

  /** The selection that the command restores. */
  selectionFor(command: HistoryCommand): SavedSelection | undefined {
    return (command === 'undo' ? this.#done : this.#undone).at(-1)?.[command]
  }

  /** Returns whether there was a step. */
  run(command: HistoryCommand): boolean {
    const [from, to] = command === 'undo' ? [this.#done, this.#undone] : [this.#undone, this.#done]
    to.push(...from.splice(-1))
    this.#last = undefined
    return this.#manager[command]()
  }
}
