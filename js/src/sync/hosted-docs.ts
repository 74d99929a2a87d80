import type { RawSession } from '../generated/bindings.js'
import { toggle } from '../sets.js'
import { Queues, unref, type Timer } from '../tasks.js'
import { Hosted } from './hosted.js'
import type { LocalData } from './local-data.js'

/** A document that is not in use leaves memory after this long, and at once if more than this many are there. */
const IDLE_MS = 2000
const MAX_IDLE_DOCUMENTS = 64

export interface HostedDocsEvents {
  onChange(name: string): void
  /** The session's idea of a document can no longer be corrected, so the connection must start again. */
  onConflict(): void
  /** The id by which the session knows the document with this name. */
  idOf(name: string): string
  /** Whether a document has to stay in memory. */
  isInUse(name: string): boolean
}

/** The documents that a session has in memory. */
export class HostedDocs {
  readonly #session: RawSession
  readonly #data: LocalData
  readonly #events: HostedDocsEvents
  readonly #byName = new Map<string, Hosted>()
  readonly #unstored = new Set<string>()
  readonly #updated = new Set<string>()
  readonly #rebases = new Queues()
  #sweepTimer: Timer | undefined
  #isClosed = false

  constructor(session: RawSession, data: LocalData, events: HostedDocsEvents) {
    this.#session = session
    this.#data = data
    this.#events = events
  }

  get names(): Iterable<string> {
    return this.#byName.keys()
  }

  /** How many of them wait for the store. */
  get unstoredCount(): number {
    return this.#unstored.size
  }

  /** Resolves when the running and waiting rebases have ended. It is undefined if there are none. */
  get rebases(): Promise<void> | undefined {
    return this.#rebases.isIdle ? undefined : this.#rebases.settle()
  }

  get(name: string): Hosted | undefined {
    return this.#byName.get(name)
  }

  /** Returns a document, which starts to load if it is not in memory. */
  host(name: string): Hosted {
    let hosted = this.#byName.get(name)
    if (hosted === undefined) {
      const id = this.#events.idOf(name)
      hosted = new Hosted(id, this.#session.doc(id), this.#session, this.#data, {
        onChange: this.#events.onChange.bind(this.#events, name),
        onConflict: this.#events.onConflict.bind(this.#events),
      })
      this.#byName.set(name, hosted)
      this.#sweepLater()
    }
    this.#events.onChange(name)
    return hosted
  }

  /** Brings the session and the copy of a document up to date with each other. */
  update(name: string, isUploaded: boolean): void {
    const hosted = this.#byName.get(name)
    if (hosted === undefined) return
    hosted.update(isUploaded)
    this.#updated.add(name)
    // A store that has failed must not hold up the sync.
    toggle(this.#unstored, name, !hosted.copy.isSettled && hosted.copy.failure === undefined)
  }

  rebase(name: string): void {
    void this.host(name).rebase(this.#rebases)
  }

  /** Releases some of the documents that were updated since the last call, if too many are in memory. */
  trim(): void {
    const names = [...this.#updated]
    this.#updated.clear()
    if (this.#byName.size <= MAX_IDLE_DOCUMENTS) return
    for (const name of names) this.#release(name)
  }

  /** No call of the session or of a copy may be running. */
  close(): void {
    this.#isClosed = true
    clearTimeout(this.#sweepTimer)
    for (const hosted of this.#byName.values()) hosted.close()
  }

  #release(name: string): void {
    const hosted = this.#byName.get(name)
    if (hosted === undefined || !hosted.copy.isLoaded || !hosted.copy.isSettled) return
    if (this.#events.isInUse(name) || !this.#session.evict(hosted.id)) return
    this.#byName.delete(name)
    hosted.close()
  }

  #sweepLater(): void {
    this.#sweepTimer ??= unref(setTimeout(this.#sweep.bind(this), IDLE_MS))
  }

  #sweep(): void {
    // A test that installs fake timers keeps `close` from clearing a real one.
    if (this.#isClosed) return
    this.#sweepTimer = undefined
    for (const [name, hosted] of this.#byName) {
      if (hosted.idleMs >= IDLE_MS) this.#release(name)
    }
    if (this.#byName.size > 0) this.#sweepLater()
  }
}
