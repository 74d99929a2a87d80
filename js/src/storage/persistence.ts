import { Backoff } from '../backoff.js'
import type { Replica, Spans } from './replica.js'
import type { StatusError } from '../status.js'
import { unref, type Timer } from '../tasks.js'
import { Log, type Place } from './log.js'
import { explain } from './partition.js'

/** How long another tab has to store its edits before this one checks, and how long an acknowledgement may stay unstored. */
const LATER_MS = 1000

/** Keeps the local copy of a document up to date: it decides when to read, write and compact, and tries again after a failure. */
export class Persistence {
  readonly #replica: Replica
  readonly #log: Log
  readonly #onChange: () => void
  readonly #backoff = new Backoff()
  /** The news of the outbox that wait to be written, or `all` if the store may lack more than those. */
  #outbox: Uint8Array[] | 'all' = []
  #epoch: string
  #mustRead = true
  #mustCompact = false
  #shouldCheck = false
  /** The end of the latest round, and the round that has not started yet. Edits during a write share the next one. */
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined
  #rounds = 0
  #timer: Timer | undefined
  #failure: StatusError | undefined
  #loss: StatusError | undefined
  #isClosed = false

  /** `onChange` is called after each round of reading and writing. */
  constructor(name: string, place: Place, replica: Replica, onChange: () => void) {
    this.#replica = replica
    this.#onChange = onChange
    this.#epoch = replica.epoch
    this.#log = new Log(name, place, replica, (loss) => {
      this.#loss = loss
      this.#outbox = 'all'
    })
  }

  get version(): Spans {
    return this.#log.version
  }

  /** Whether the store has all that the replica has, and nothing is being read or written. */
  get isSettled(): boolean {
    return this.#rounds === 0 && this.#log.isComplete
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

  /** Saves the first read, for a document of which the store has nothing. */
  assumeEmpty(): void {
    this.#mustRead = false
  }

  /** The news are written with the next edit, or soon. */
  addOutboxNews(news: Uint8Array): void {
    if (this.#outbox !== 'all') this.#outbox.push(news)
    if (this.#next === undefined) this.#schedule(LATER_MS)
  }

  /** Resolves when the store has everything that the replica has now. The first call loads the local copy. */
  flush(): Promise<void> {
    if (this.#next === undefined) {
      this.#rounds++
      this.#next = this.#latest.then(() => {
        this.#next = undefined
        return this.#runRound()
      })
      this.#latest = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  /** Like `flush`, and replaces all records by one. */
  compact(): Promise<void> {
    this.#mustCompact = true
    this.markChanged()
    return this.flush()
  }

  /** Starts to write, unless a retry is pending. */
  save(): void {
    if (this.#failure === undefined && !this.#isClosed) void this.flush()
  }

  /** Makes the next round begin with a read, because the store has changed. */
  markChanged(): void {
    this.#mustRead = true
  }

  /** Soon reads what other tabs have written, and writes what they have not. */
  checkLater(): void {
    this.#shouldCheck = true
    this.#schedule(LATER_MS)
  }

  /** Starts to write before it returns, even during another write. */
  saveBeforeExit(): void {
    // The running write may have taken the latest news of the outbox, and may never end.
    this.#log.appendUnchecked(this.#log.isComplete ? this.#outboxParts() : [this.#replica.saveOutbox()])
  }

  /** Stops all later rounds, and resolves when the running ones have ended. */
  async stop(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    await this.#latest
  }

  /** Writes what is left. */
  async close(): Promise<void> {
    await this.stop()
    await this.flush()
    await this.#log.tidy().catch(() => undefined)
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
      // A request that comes during this round is left to the next one, which reads first.
      const mustCompact = this.#mustCompact
      this.#mustCompact = false
      let hasRead = false
      for (let isDone = false; !isDone;) {
        hasRead ||= this.#mustRead
        if (this.#mustRead) await this.#read()
        isDone = await this.#log.append(this.#takeOutbox())
        this.#mustRead ||= !isDone
      }
      if (mustCompact) await this.#log.compact()
      // The edits are safe without it, and it is tried again when the log has grown further.
      if (this.#log.needsCompaction) await this.#log.compact().catch(() => undefined)
      if (hasRead && !this.#mustRead) this.#log.describe()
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
      this.#rounds--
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
    if (this.#epoch !== this.#replica.epoch) {
      // The waiting news are about the copy that was replaced.
      this.#epoch = this.#replica.epoch
      this.#outbox = this.#log.isComplete ? [] : 'all'
    }
    if (this.#outbox !== 'all') return this.#outbox
    return this.#replica.isEmpty ? [] : [this.#replica.saveOutbox()]
  }

  #takeOutbox(): Uint8Array[] {
    const parts = this.#outboxParts()
    this.#outbox = []
    return parts
  }
}
