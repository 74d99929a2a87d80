// What a document and its handles share: the document in WebAssembly, its open transaction and its listeners.

import { checkFunction } from './check.js'
import type { RawDoc } from './generated/bindings.js'
import { Listeners } from './listeners.js'
import type { Change, Unsubscribe } from './types.js'

export class Engine {
  readonly raw: RawDoc
  readonly #changes = new Listeners<Change>()
  readonly #updates = new Listeners<'local' | 'remote'>()
  #isInTransaction = false
  #isNotifying = false

  constructor(raw: RawDoc) {
    this.raw = raw
  }

  /** Runs the edits in a transaction. One that begins inside another is a part of it. */
  transact<Result>(edits: () => Result, origin = '', isFallible = false): Result {
    checkFunction(edits, 'the transaction')
    if (this.#isInTransaction && !isFallible) return edits()
    this.raw.begin(origin, isFallible)
    this.#isInTransaction = true
    let hasFailed = true
    try {
      const result = edits()
      if (result instanceof Promise) throw new TypeError('a transaction must not be async')
      hasFailed = false
      return result
    } finally {
      this.#isInTransaction = false
      this.raw.end(hasFailed)
      this.updated('local')
    }
  }

  /** Must follow each call that may have changed `raw`. */
  updated(source: 'local' | 'remote'): void {
    if (this.#isInTransaction) return
    if (this.#updates.size > 0) this.#updates.emit(source)
    if (this.#changes.size > 0 && !this.#isNotifying) this.#notify()
  }

  /** A listener may edit. All listeners hear of that after they have heard of the changes before it. */
  #notify(): void {
    this.#isNotifying = true
    for (let changes; (changes = this.raw.takeChanges() as Change[]).length > 0; ) {
      for (const change of changes) this.#changes.emit(change)
    }
    this.#isNotifying = false
  }

  onChange(listener: (change: Change) => void): Unsubscribe {
    const remove = this.#changes.add(listener)
    this.raw.observe(true)
    return () => {
      remove()
      this.raw.observe(this.#changes.size > 0)
    }
  }

  /** Calls the listener whenever the version may have advanced, even if nothing visible has changed. It costs no patches. */
  onUpdate(listener: (source: 'local' | 'remote') => void): Unsubscribe {
    return this.#updates.add(listener)
  }
}
