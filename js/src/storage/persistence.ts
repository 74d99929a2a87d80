import { Backoff } from '../sync/backoff.js'
import { unref, type Timer } from '../sync/platform.js'
import type { Replica, Spans } from '../sync/replica.js'
import { messageOf, SyncError, type StatusError } from '../sync/status.js'
import { Log } from './log.js'
import type { Store } from './store.js'

/** How long another tab has to store its edits before this one checks, and how long an acknowledgement may stay unstored. */
const LATER_MS = 1000

/** Keeps the local copy up to date: it decides when to read, write and compact, and tries again after a failure. */
export class Persistence {
  readonly #store: Store
  readonly #replica: Replica
  readonly #log: Log
  readonly #onChange: () => void
  readonly #backoff = new Backoff()
  /** The news of the outbox that wait to be written, or `all` if the store may lack more than those. */
  #outbox: Uint8Array[] | 'all' = []
  #mustRead = true
  #shouldCheck = false
  /** The end of the latest round, and the round that has not started yet. Edits during a write share the next one. */
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined
  #timer: Timer | undefined
  #failure: StatusError | undefined
  #loss: StatusError | undefined
  #isClosed = false

  /** `onChange` is called after each round of reading and writing. */
  constructor(store: Store, replica: Replica, onChange: () => void) {
    this.#store = store
    this.#replica = replica
    this.#onChange = onChange
    this.#log = new Log(store, replica, (loss) => {
      this.#loss = loss
      this.#outbox = 'all'
    })
    store.onCleared = () => {
      this.#mustRead = true
      this.save()
    }
  }

  get version(): Spans {
    return this.#log.version
  }

  /** Why the last attempt to write has failed. */
  get failure(): StatusError | undefined {
    return this.#failure
  }

  /** Why records were lost, until `dismissLoss` is called. */
  get loss(): StatusError | undefined {
    return this.#loss
  }

  dismissLoss(): void {
    this.#loss = undefined
  }

  /** The news are written with the next edit, or soon. */
  addOutboxNews(news: Uint8Array): void {
    if (this.#outbox !== 'all') this.#outbox.push(news)
    this.#schedule(LATER_MS)
  }

  /** Resolves when the store has everything that the replica has now. The first call loads the local copy. */
  flush(): Promise<void> {
    if (this.#next === undefined) {
      this.#next = this.#latest.then(() => {
        this.#next = undefined
        return this.#runRound()
      })
      this.#latest = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  /** Starts to write, unless a retry is pending. */
  save(): void {
    if (this.#failure === undefined && !this.#isClosed) void this.flush()
  }

  /** Soon reads what other tabs have written, and writes what they have not. */
  checkLater(): void {
    this.#shouldCheck = true
    this.#schedule(LATER_MS)
  }

  /** Starts to write before it returns, even during another write. */
  saveBeforeExit(): void {
    this.#log.appendUnchecked(this.#outboxParts())
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    try {
      await this.flush()
    } finally {
      this.#store.close()
    }
  }

  #schedule(delayMs: number): void {
    if (this.#isClosed) return
    this.#timer ??= unref(
      setTimeout(() => {
        this.#timer = undefined
        this.#mustRead ||= this.#shouldCheck
        this.#shouldCheck = false
        void this.flush()
      }, delayMs),
    )
  }

  async #runRound(): Promise<void> {
    try {
      do {
        if (this.#mustRead) await this.#read()
        if (!(await this.#log.append(this.#takeOutbox()))) this.#mustRead = true
      } while (this.#mustRead)
      // The edits are safe without it, and it is tried again when the log has grown further.
      if (this.#log.needsCompaction) await this.#log.compact().catch(() => undefined)
      this.#failure = undefined
      this.#backoff.reset()
    } catch (cause) {
      const error = explain(cause)
      this.#failure = { code: error.code, message: error.message }
      this.#mustRead = true
      this.#outbox = 'all'
      this.#schedule(this.#backoff.next())
      throw error
    } finally {
      this.#onChange()
    }
  }

  async #read(): Promise<void> {
    this.#mustRead = false
    await this.#log.read()
    // The edits of a tab that has died are counted in an outbox that it has not stored either.
    if (this.#replica.unsynced > 0 && !this.#log.isComplete) this.#outbox = 'all'
  }

  #outboxParts(): Uint8Array[] {
    return this.#outbox === 'all' ? [this.#replica.saveOutbox()] : this.#outbox
  }

  #takeOutbox(): Uint8Array[] {
    const parts = this.#outboxParts()
    this.#outbox = []
    return parts
  }
}

function explain(cause: unknown): SyncError {
  if (cause instanceof SyncError) return cause
  const { name, code } = cause as { name?: unknown; code?: unknown }
  return name === 'QuotaExceededError' || code === 'ENOSPC' || code === 'EDQUOT'
    ? new SyncError({ code: 'storage-full', message: `there is no room for the local copy: ${messageOf(cause)}` }, { cause })
    : new SyncError({ code: 'storage-failed', message: `the local copy cannot be read or written: ${messageOf(cause)}` }, { cause })
}
