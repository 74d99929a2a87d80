import type { StatusError } from '../status.js'
import { sleep } from '../tasks.js'
import type { DocStates } from './doc-states.js'
import { hasFullDisk } from './server.js'

/** After this long without a confirmation, waiting edits are overdue. */
const OVERDUE_MS = 2000
/** The pause between two questions while they stay overdue. */
const ASK_AGAIN_MS = 5000

const DAEMON_FULL: StatusError = {
  code: 'daemon-full',
  message: "the daemon's disk is full; the changes stay on this device, and are confirmed once it has room",
}

/**
 * Finds out whether the edits of a link wait for room on the daemon's disk. Such a daemon refuses nothing and only stops
 * confirming, so this asks it over HTTP when confirmations are overdue.
 */
export class DiskWatch {
  readonly #server: URL
  readonly #states: DocStates
  readonly #onChange: () => void
  readonly #lifetime = new AbortController()
  #hasConfirmed = false
  #isFull = false

  constructor(server: URL, states: DocStates, onChange: () => void) {
    this.#server = server
    this.#states = states
    this.#onChange = onChange
    void this.#run(this.#lifetime.signal)
  }

  get error(): StatusError | undefined {
    // The last confirmation ends the error, so that the next edit does not bring it back.
    this.#isFull &&= this.#isWaiting()
    return this.#isFull ? DAEMON_FULL : undefined
  }

  noteConfirmation(): void {
    this.#hasConfirmed = true
  }

  stop(): void {
    this.#lifetime.abort()
  }

  async #run(signal: AbortSignal): Promise<void> {
    let isOverdue = false
    while (!signal.aborted) {
      const wasWaiting = this.#isWaiting()
      this.#hasConfirmed = false
      await sleep(isOverdue ? ASK_AGAIN_MS : OVERDUE_MS, signal)
      isOverdue = wasWaiting && this.#isStillWaiting()
      const isFull = isOverdue && (await hasFullDisk(this.#server))
      if (isFull === this.#isFull) continue
      this.#isFull = isFull
      this.#onChange()
    }
  }

  #isStillWaiting(): boolean {
    if (this.#lifetime.signal.aborted) return false
    // A full daemon still confirms what it has stored before.
    const hasProgress = this.#hasConfirmed && !this.#isFull
    return !hasProgress && this.#isWaiting()
  }

  /** Whether any edit waits that has no other reason to. An upload gets an answer of its own. */
  #isWaiting(): boolean {
    for (const name of this.#states.unsentNames) {
      const { edits, refusal, isDeleted, obstacle } = this.#states.get(name)
      const isStranded = isDeleted && obstacle !== undefined
      if (edits > 0 && refusal === undefined && !isStranded) return true
    }
    return false
  }
}
