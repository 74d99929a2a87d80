import { checkFunction } from '../check.js'
import { crashError, onCrash } from '../crash.js'
import { isEqual } from '../equal.js'
import { Listeners } from '../listeners.js'
import type { Unsubscribe } from '../types.js'
import { SyncError, type Status, type StatusError, type SyncState } from '../status.js'

export interface Reading {
  /** The state of the connection, whatever is unsynced. */
  state: SyncState
  unsynced: number
  upload: Status['upload']
  error: StatusError | undefined
  canWrite?: boolean | undefined
}

/** The status of a document or a workspace, and those who wait for it. */
export class StatusSource {
  readonly #read: () => Reading
  readonly #listeners = new Listeners<undefined>()
  #status: Status = Object.freeze({ state: 'offline', unsynced: 0 })

  constructor(read: () => Reading) {
    this.#read = read
  }

  /** It stays the same object until something in it changes. */
  get status(): Status {
    const { state, unsynced, upload, error, canWrite } = this.#readUnlessCrashed()
    const status: Status = {
      state: state === 'synced' && unsynced > 0 ? 'syncing' : state,
      unsynced,
      ...(upload && { upload: Object.freeze(upload) }),
      ...(error && { error: Object.freeze({ code: error.code, message: error.message }) }),
    }
    if (isEqual(status, this.#status) && canWrite === this.#status.canWrite) return this.#status
    // Apps compare a status with `{ state: 'synced', unsynced: 0 }`, which a further enumerable key would break.
    Object.defineProperty(status, 'canWrite', { value: canWrite })
    this.#status = Object.freeze(status)
    return this.#status
  }

  /** Must be called after anything that may have changed the status. */
  emit(): void {
    this.#listeners.emit(undefined)
  }

  /** Calls the listener with the status, at once and after each change. */
  subscribe(listener: (status: Status) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    let last = this.status
    listener(last)
    return this.#listen(() => {
      if (this.status !== last) listener((last = this.status))
    })
  }

  /** Resolves when the outcome is `true`, and rejects when it is an error. */
  until(outcome: () => StatusError | boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = () => {
        const result = crashError() ?? outcome()
        if (result === true) resolve()
        else if (result !== false) reject(new SyncError(result))
        else return
        stop()
      }
      const stop = this.#listen(check)
      check()
    })
  }

  #readUnlessCrashed(): Reading {
    const error = crashError()
    if (error === undefined) return this.#read()
    const { unsynced, canWrite } = this.#status
    return { state: 'offline', unsynced, upload: undefined, error, canWrite }
  }

  #listen(listener: () => void): Unsubscribe {
    const stopChanges = this.#listeners.add(listener)
    const stopCrash = onCrash(listener)
    return () => {
      stopChanges()
      stopCrash()
    }
  }
}
