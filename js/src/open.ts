import { checkFunction, checkOptions, checkString, wrongType } from './check.js'
import { Doc } from './doc.js'
import { checkName } from './generated/bindings.js'
import { init } from './init.js'
import type { Store } from './storage/store.js'
import type { Target, Token } from './sync/connection.js'
import { Coordinator } from './sync/coordinator.js'
import { platform } from './sync/platform.js'
import { parseServer } from './sync/server.js'
import { SyncError, type Status, type SyncErrorCode } from './sync/status.js'
import type { Presence, Unsubscribe } from './types.js'

export type { Token } from './sync/connection.js'
export { SyncError, type Status, type StatusError, type SyncErrorCode, type SyncState } from './sync/status.js'

/** The errors that waiting does not mend. */
const REFUSALS: readonly SyncErrorCode[] = ['unauthorized', 'forbidden', 'read-only', 'edits-refused', 'clock-skew', 'deleted', 'wrong-kind', 'no-server', 'closed']

export interface OpenOptions {
  /** The name of the document, on this device and on the daemon. */
  name: string
  /** The address of a daemon, such as `wss://sync.example`. Without one, the document stays on this device. */
  server?: string | undefined
  /** An access token, or a function that is asked for one before each attempt to connect. */
  token?: Token | null | undefined
  /** Where Node stores documents. The default is `crdt-data` in the working directory. A browser ignores it. */
  directory?: string | undefined
}

/** A document that is stored on this device, shared with other tabs, and synced with a daemon. `open` makes one. */
export class SyncedDoc extends Doc {
  readonly name: string
  readonly #coordinator: Coordinator

  private constructor(name: string, store: Store, target: Target | undefined) {
    super()
    this.name = name
    this.#coordinator = new Coordinator(this.engine, store, target)
  }

  /** @internal */
  static async start(name: string, store: Store, target: Target | undefined): Promise<SyncedDoc> {
    const doc = new SyncedDoc(name, store, target)
    await doc.#coordinator.start()
    return doc
  }

  get presence(): Presence {
    return this.#coordinator.presence
  }

  /** It stays the same object until something in it changes. */
  get status(): Status {
    return this.#coordinator.status
  }

  /** Calls the listener with the status, at once and after each change. */
  onStatus(listener: (status: Status) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    let last = this.status
    listener(last)
    return this.#coordinator.onProgress((status) => {
      if (status !== last) listener((last = status))
    })
  }

  /** Resolves when the edits so far are in the local store, and rejects with a `SyncError` if they cannot be written. */
  whenStored(): Promise<void> {
    return this.#coordinator.whenStored()
  }

  /** Resolves when the state is `synced`. It waits while the daemon is unreachable, and rejects with a `SyncError` if it refuses. */
  whenSynced(): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = () => {
        const error = this.#coordinator.syncError
        if (error !== undefined && REFUSALS.includes(error.code)) reject(new SyncError(error))
        else if (this.status.state === 'synced') resolve()
        else return
        stop()
      }
      const stop = this.#coordinator.onProgress(check)
      check()
    })
  }

  /** Stores the edits so far, and disconnects without waiting for the daemon. It rejects if edits are neither stored nor synced. */
  close(): Promise<void> {
    return this.#coordinator.close()
  }
}

/** Loads the local copy of a document, which is empty at first, and starts to sync it. It does not wait for the network. */
export async function open(options: OpenOptions): Promise<SyncedDoc> {
  const { name, server, directory } = checkOptions(options, ['name', 'server', 'token', 'directory'])
  const token = options.token ?? undefined
  checkString(name, 'name')
  if (token !== undefined && typeof token !== 'string' && typeof token !== 'function') throw wrongType('token', 'a string or a function', token)
  if (directory !== undefined) checkString(directory, 'directory')
  const target = server === undefined ? undefined : { name, server: parseServer(checkString(server, 'server')), token }
  await init()
  checkName(name)
  return SyncedDoc.start(name, platform().createStore(name, directory), target)
}
