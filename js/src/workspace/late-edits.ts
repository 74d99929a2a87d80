import type { Reopener, SyncedDoc } from '../open.js'
import { messageOf, named, SyncError, type StatusError } from '../status.js'

const TOO_LATE: StatusError = {
  code: 'closed',
  message: 'the document and its workspace are closed, so its edits are no longer stored or synced',
}

/** What late edits need of their workspace. */
export interface Owner {
  isOpen(): boolean
  update<Result>(name: string, edit: (doc: SyncedDoc) => Result | Promise<Result>): Promise<Result>
  onChange(): void
}

/**
 * The edits that an app makes in the documents of a workspace after it has closed them, as a debounced handler does. Each is
 * passed on in an update of its document, and so is stored, sent and sealed like any other.
 */
export class LateEdits {
  readonly #owner: Owner
  /** The updates that have yet to take the edits of a document. Further edits go with these. */
  readonly #waiting = new Map<SyncedDoc, Promise<void>>()
  readonly #losses = new Map<string, StatusError>()

  constructor(owner: Owner) {
    this.#owner = owner
  }

  /** How many closed documents have edits that the workspace does not count yet. */
  get count(): number {
    return this.#waiting.size
  }

  /** Why edits of some document were lost. */
  get error(): StatusError | undefined {
    for (const [name, loss] of this.#losses) return named(name, loss)
    return undefined
  }

  /** What a document needs for changes after it is closed. */
  reopenerOf(closed: SyncedDoc): Reopener {
    return {
      save: this.#save.bind(this, closed),
      reopen: (work) => this.#reopen(closed, work),
    }
  }

  dismiss(name: string): void {
    if (this.#losses.delete(name)) this.#owner.onChange()
  }

  #reopen<Result>(closed: SyncedDoc, work: (doc: SyncedDoc) => Result | Promise<Result>): Promise<Result> {
    return this.#owner.update(closed.name, (doc) => {
      if (!doc.continues(closed))
        throw new SyncError({ code: 'edits-dropped', message: 'its local copy has been replaced' })
      return work(doc)
    })
  }

  #save(closed: SyncedDoc): Promise<void> | undefined {
    this.#owner.onChange()
    if (!this.#owner.isOpen()) {
      this.#losses.set(closed.name, TOO_LATE)
      return undefined
    }
    const saving = this.#waiting.get(closed) ?? this.#passOn(closed)
    this.#waiting.set(closed, saving)
    return saving
  }

  async #passOn(closed: SyncedDoc): Promise<void> {
    const progress = { isTaken: false }
    try {
      await this.#reopen(closed, (doc) => {
        doc.apply(closed.deltaSince(doc.version))
        progress.isTaken = true
        this.#waiting.delete(closed)
      })
    } catch (cause) {
      // Edits that only wait for room in the store are kept and reported like those of any update.
      if (progress.isTaken) throw cause
      const loss = this.#owner.isOpen() ? lossOf(cause) : TOO_LATE
      this.#waiting.delete(closed)
      this.#losses.set(closed.name, loss)
      throw new SyncError(loss, { cause })
    } finally {
      this.#owner.onChange()
    }
  }
}

function lossOf(cause: unknown): StatusError {
  return {
    code: 'edits-dropped',
    message: `edits that were made after the document was closed are lost: ${messageOf(cause)}`,
  }
}
