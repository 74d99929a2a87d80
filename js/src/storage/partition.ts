import { throwIfCrashed } from '../crash.js'
import { messageOf, SyncError, type StatusError } from '../status.js'
import { accountKey, dataKey, endKey, saveAccount, type Account } from './accounts.js'
import { Blocked, type Change, type Key, type Store } from './store.js'

export const LOGGED_OUT: StatusError = {
  code: 'logged-out',
  message: 'the user has logged out, and the local data is removed',
}

/** The part of the store that belongs to one account. Its keys start with a table, and all its errors are `SyncError`s. */
export class Partition {
  readonly #store: Store
  readonly #account: () => Account
  readonly #onEnded: () => void
  readonly #root: Key
  #isEnded = false

  /** `onEnded` is called when a write shows that the account has ended. */
  constructor(store: Store, account: () => Account, onEnded: () => void = () => undefined) {
    this.#store = store
    this.#account = account
    this.#onEnded = onEnded
    this.#root = dataKey(account().id)
  }

  /** Refuses all further writes, even if the store has lost the key that blocks them. */
  end(): void {
    this.#isEnded = true
  }

  async keys(parent: Key): Promise<Key[]> {
    return (await this.#store.keys(this.#full(parent)).catch(rethrow)).map((key) =>
      key.slice(this.#root.length),
    )
  }

  texts(parent: Key): Promise<string[]> {
    return this.#store.texts(this.#full(parent)).catch(rethrow)
  }

  read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    return this.#store.read(this.#full(parent), isKnown).catch(rethrow)
  }

  bytes(key: Key): Promise<Uint8Array | undefined> {
    return this.#store.bytes(this.#full(key)).catch(rethrow)
  }

  /** Resolves once the changes are on disk, with whether the witness was still there. */
  async write(
    changes: readonly Change[],
    { witness, isUrgent = false }: { witness?: Key | undefined; isUrgent?: boolean } = {},
  ): Promise<boolean> {
    // After a crash, every record seems damaged, and must not be set aside for that.
    throwIfCrashed()
    if (this.#isEnded) throw new SyncError(LOGGED_OUT)
    const { id } = this.#account()
    try {
      const [hasAccount, hasWitness = true] = await this.#store.write({
        changes: changes.map((change) => ({ ...change, key: this.#full(change.key) })),
        probes: [accountKey(id), ...(witness ? [this.#full(witness)] : [])],
        unless: endKey(id),
        isUrgent,
      })
      // After the store was cleared, data without its account would never be found.
      if (!hasAccount) await saveAccount(this.#store, this.#account())
      return hasWitness
    } catch (cause) {
      if (cause instanceof Blocked) this.#onEnded()
      throw explain(cause)
    }
  }

  #full(key: Key): Key {
    return [...this.#root, ...key]
  }
}

export function explain(cause: unknown): SyncError {
  if (cause instanceof SyncError) return cause
  if (cause instanceof Blocked) return new SyncError(LOGGED_OUT)
  const { name, code } = cause as { name?: unknown; code?: unknown }
  return name === 'QuotaExceededError' || code === 'ENOSPC' || code === 'EDQUOT'
    ? new SyncError(
        { code: 'storage-full', message: `there is no room for the local copy: ${messageOf(cause)}` },
        { cause },
      )
    : new SyncError(
        { code: 'storage-failed', message: `the local copy cannot be read or written: ${messageOf(cause)}` },
        { cause },
      )
}

export function rethrow(cause: unknown): never {
  throw explain(cause)
}

/** With these errors, an app can still work online. With the others, it would show a document without the stored edits. */
export function isTolerable(error: unknown): boolean {
  return error instanceof SyncError && (error.code === 'storage-full' || error.code === 'storage-unavailable')
}
