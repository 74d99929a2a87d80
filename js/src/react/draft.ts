// The state of a form: the user's changes, and the content that they were made to.

import { wrongType } from '../check.js'
import { isEqual } from '../equal.js'
import type { Handle } from '../handles/handle.js'
import { Listeners } from '../listeners.js'
import type { Saved } from '../schema/changes.js'
import { Snapshot } from '../snapshot/snapshot.js'
import type { Unsubscribe } from '../types.js'
import type { Store } from './store.js'

/** The handle of an object, a record or a list with a schema. */
export interface DraftHandle<Content> extends Handle<Content> {
  reconcile(value: never, options: { base: never }): Saved
}

/** While there is no handle yet, the value is undefined, and the functions do nothing. */
export interface Draft<Content, Shown = Content> {
  /** What the form shows. Treat it as read-only. */
  readonly value: Shown
  /** Whether the value has changes that are not saved. Until then, it follows the document. */
  readonly isDirty: boolean
  /** Changes the value, without writing to the document. A function gets the latest value. */
  readonly set: (next: Content | ((value: Content) => Content)) => void
  /** Writes only what the user has changed, as one undo step. If that throws, the draft stays. */
  readonly save: () => Saved
  /** Drops the changes. */
  readonly reset: () => void
}

export const NO_DRAFT: Draft<undefined> = Object.freeze({
  value: undefined,
  isDirty: false,
  set: () => undefined,
  save: () => ({ overlaps: [] }),
  reset: () => undefined,
})

/** Content that the form has shown, and the setter for the values that the app derives from it. */
interface Origin<Content> {
  base: Content
  readonly set: Draft<Content>['set']
}

interface State<Content> {
  readonly origin: Origin<Content>
  readonly draft: Draft<Content>
}

export class DraftStore<Content> implements Store<Draft<Content>> {
  readonly #handle: DraftHandle<Content>
  readonly #stored: Snapshot<Content>
  readonly #listeners = new Listeners<undefined>()
  /** Undefined until the next read after a save or a reset. */
  #state: State<Content> | undefined

  constructor(handle: DraftHandle<Content>) {
    this.#handle = handle
    this.#stored = new Snapshot(handle)
  }

  readonly subscribe = (onChange: () => void): Unsubscribe => {
    const stopFollowing = this.#stored.follow(onChange)
    const stopListening = this.#listeners.add(onChange)
    return () => {
      stopFollowing()
      stopListening()
    }
  }

  /** The handle, if the draft has changes and its record is gone. */
  get orphan(): DraftHandle<Content> | undefined {
    const handle = this.#handle
    return this.#state?.draft.isDirty && !handle.engine.isClosed && handle.path === undefined
      ? handle
      : undefined
  }

  readonly get = (): Draft<Content> => this.#current().draft

  #current(): State<Content> {
    if (this.#state?.draft.isDirty) return this.#state
    const content = this.#stored.get()
    if (this.#state?.draft.value === content) return this.#state
    // A handler may still hold this content when newer content has arrived. Its setter must then compare with this one, or saving
    // would revert the newer edits.
    const origin: Origin<Content> = {
      base: content,
      set: (next) => {
        if (typeof next === 'function') this.#update(next as (value: Content) => Content)
        else this.#edit(origin, next)
      },
    }
    return (this.#state = this.#stateOf(origin, content, false))
  }

  #stateOf(origin: Origin<Content>, value: Content, isDirty: boolean): State<Content> {
    return { origin, draft: { value, isDirty, set: origin.set, save: this.#save, reset: this.#reset } }
  }

  #update(change: (value: Content) => Content): void {
    const { origin, draft } = this.#current()
    this.#edit(origin, change(draft.value))
  }

  #edit(origin: Origin<Content>, value: Content): void {
    if (typeof value !== 'object' || value === null)
      throw wrongType('the draft', 'an object or an array', value)
    // A user who has taken back every change has nothing to keep, so the form follows the document again.
    this.#state = isEqual(value, origin.base) ? undefined : this.#stateOf(origin, value, true)
    this.#listeners.emit(undefined)
  }

  readonly #save = (): Saved => {
    const { origin, draft } = this.#current()
    if (!draft.isDirty) return { overlaps: [] }
    const saved = this.#handle.reconcile(draft.value as never, { base: origin.base as never })
    // A handler may go on with the value that was saved, whose changes must not be applied a second time.
    origin.base = draft.value
    this.#reset()
    return saved
  }

  readonly #reset = (): void => {
    this.#state = undefined
    this.#listeners.emit(undefined)
  }
}
