// What a document and its handles share: the document in WebAssembly, its open transaction and its listeners.

import { checkFunction } from './check.js'
import type { RawDoc } from './generated/bindings.js'
import { Listeners } from './listeners.js'
import { Batch } from './snapshot/batch.js'
import type { Change, Patch, Unsubscribe } from './types.js'

const NOT_ASYNC = 'a transaction must not be async'

export class Engine {
  readonly #raw: RawDoc
  readonly #commits = new Set<(batch: Batch) => void>()
  readonly #changes = new Listeners<Change>()
  readonly #updates = new Listeners<'local' | 'remote'>()
  readonly #closings = new Listeners<undefined>()
  /** The calls of listeners that are due, in order. */
  readonly #due: (() => void)[] = []
  #afterTransaction: (() => void)[] = []
  /** The changes that `raw` does not report by itself. */
  #resets: Change[] = []
  #revision = 0
  /** Undefined after an update that may have changed it. */
  #isDeclared: boolean | undefined
  #isClosed = false
  /** The saved document, while WebAssembly does not hold it. */
  #unloaded: Uint8Array | undefined
  #isInTransaction = false
  #isNotifying = false

  constructor(raw: RawDoc) {
    this.#raw = raw
    this.#isDeclared = raw.isDeclared()
  }

  /** The document. One that has been unloaded is loaded again. */
  get raw(): RawDoc {
    if (this.#unloaded !== undefined) {
      this.#raw.reload(this.#unloaded)
      this.#unloaded = undefined
      this.#observe()
    }
    return this.#raw
  }

  get isUnloaded(): boolean {
    return this.#unloaded !== undefined
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** It grows whenever the content may have changed. */
  get revision(): number {
    return this.#revision
  }

  /** Whether the document is declared as of the last `updated`. Typed handles ask often, and this saves calls of the module. */
  get isDeclared(): boolean {
    return (this.#isDeclared ??= this.raw.isDeclared())
  }

  get isInTransaction(): boolean {
    return this.#isInTransaction
  }

  /** Whether no transaction is open, and every change has reached all listeners. */
  get isSettled(): boolean {
    return !this.#isInTransaction && !this.#isNotifying
  }

  /** Runs the edits in a transaction. One that begins inside another is a part of it. `onEnd` runs before any listener. */
  transact<Result>(edits: () => Result, origin = '', isFallible = false, onEnd?: () => void): Result {
    checkFunction(edits, 'the transaction')
    if (Symbol.toStringTag in edits && edits[Symbol.toStringTag] === 'AsyncFunction')
      throw new TypeError(NOT_ASYNC)
    if (this.#isInTransaction && !isFallible) return edits()
    this.raw.begin(origin, isFallible)
    this.#isInTransaction = true
    let hasFailed = true
    try {
      const result = edits()
      if (result instanceof Promise) throw new TypeError(NOT_ASYNC)
      hasFailed = false
      return result
    } finally {
      this.#isInTransaction = false
      this.raw.end(hasFailed)
      onEnd?.()
      this.updated('local')
    }
  }

  /** Runs a transaction, and returns its delta. The edits that listeners then make are not part of it. */
  deltaOf(edits: () => unknown, origin: string): Uint8Array {
    let delta!: Uint8Array
    this.raw.beginDelta()
    this.transact(edits, origin, false, () => {
      delta = this.raw.endDelta()
    })
    return delta
  }

  /** Runs a function that may only read. An edit in it throws. */
  withoutEdits<Result>(read: () => Result): Result {
    this.raw.setReadOnly(true)
    try {
      return read()
    } finally {
      this.raw.setReadOnly(false)
    }
  }

  /** Must follow each call that may have changed `raw`. A call that takes no shape cannot declare the document. */
  updated(source: 'local' | 'remote', mayHaveDeclared = true): void {
    if (mayHaveDeclared) this.#isDeclared = undefined
    this.#revision++
    if (this.#isInTransaction) return
    if (this.#isObserved) this.#queueChanges()
    else if (this.#updates.size === 0) return

    // A listener may edit. All listeners hear of that after they have heard of the changes before it.
    const isInListener = this.#isNotifying
    this.#isNotifying = true
    this.#updates.emit(source)
    if (isInListener) return
    for (const call of this.#due) call()
    this.#due.length = 0
    this.#isNotifying = false
  }

  /** Starts again as an empty document with a new id. `updated` must follow. */
  reset(author: string): void {
    const keys = this.raw.reset(author) as string[]
    const patches = keys.map((key): Patch => ({
      type: 'put',
      path: `/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`,
      value: undefined,
    }))
    if (this.#isObserved && patches.length > 0)
      this.#resets.push({ source: 'remote', origin: '', authors: [], patches, conflicts: [] })
    this.#observe()
  }

  #queueChanges(): void {
    const changes = [...this.#resets.splice(0), ...(this.#raw.takeChanges() as Change[])]
    const batch = new Batch(changes)
    for (const update of this.#commits) update(batch)
    for (const change of changes) {
      this.#due.push(() => {
        this.#changes.emit(change)
      })
    }
    if (this.#afterTransaction.length === 0) return
    this.#due.push(...this.#afterTransaction)
    this.#afterTransaction = []
  }

  /** The listener hears only of the transactions and merges that begin after this call. */
  onChange(listener: (change: Change) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    let hasStarted = this.isSettled
    if (!hasStarted)
      (this.#isInTransaction ? this.#afterTransaction : this.#due).push(() => (hasStarted = true))
    const remove = this.#changes.add((change) => {
      if (hasStarted) listener(change)
    })
    this.#observe()
    return () => {
      remove()
      this.#observe()
    }
  }

  /** Passes on the changes up to the present state, before any code of the app can edit or read it. `update` must not run such code. */
  onCommit(update: (batch: Batch) => void): Unsubscribe {
    this.#commits.add(update)
    this.#observe()
    return () => {
      this.#commits.delete(update)
      this.#observe()
    }
  }

  get #isObserved(): boolean {
    return this.#changes.size > 0 || this.#commits.size > 0
  }

  #observe(): void {
    this.#raw.observe(this.#isObserved)
  }

  /** Gives the memory in WebAssembly back, which the garbage collector does not feel and may take long to free. */
  close(): void {
    this.#isClosed = true
    this.#closings.emit(undefined)
    this.unloadIfClosed()
  }

  onClose(listener: () => void): Unsubscribe {
    return this.#closings.add(listener)
  }

  unloadIfClosed(): void {
    if (this.#isClosed) this.#unloaded ??= this.#raw.unload()
  }

  /** Calls the listener whenever the version may have advanced, even if nothing visible has changed. It costs no patches. */
  onUpdate(listener: (source: 'local' | 'remote') => void): Unsubscribe {
    return this.#updates.add(listener)
  }
}
