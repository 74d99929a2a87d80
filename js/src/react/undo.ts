import type { Handle } from '../handles/handle.js'
import { UndoManager, type UndoOptions } from '../undo.js'
import type { Store } from './store.js'

export interface Undo {
  readonly canUndo: boolean
  readonly canRedo: boolean
  /** Each returns whether there was a step. */
  readonly undo: () => boolean
  readonly redo: () => boolean
}

export const NO_UNDO: Undo = Object.freeze({
  canUndo: false,
  canRedo: false,
  undo: () => false,
  redo: () => false,
})

/** A store that has an undo manager for as long as it has a subscriber. */
export function undoStore(doc: Handle<unknown>, options: UndoOptions): Store<Undo> {
  let manager: UndoManager | undefined
  let state: Undo = { ...NO_UNDO, undo: () => manager?.undo() ?? false, redo: () => manager?.redo() ?? false }
  return {
    subscribe(onChange) {
      const own = (manager = new UndoManager(doc, options))
      const update = () => {
        if (own !== manager || (own.canUndo === state.canUndo && own.canRedo === state.canRedo)) return
        state = { ...state, canUndo: own.canUndo, canRedo: own.canRedo }
        onChange()
      }
      // A listener of the document may begin a transaction, in which the steps cannot be counted.
      const unsubscribe = doc.engine.onUpdate(() => {
        queueMicrotask(update)
      })
      return () => {
        unsubscribe()
        manager = undefined
        state = { ...state, canUndo: false, canRedo: false }
        queueMicrotask(own.destroy.bind(own))
      }
    },
    get: () => state,
  }
}
