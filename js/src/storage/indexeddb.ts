import { Listeners } from '../listeners.js'
import { SyncError } from '../status.js'
import type { Unsubscribe } from '../types.js'
import { dropWrite, keepWrite, keptWrites, onKeptWrite } from './exit-writes.js'
import { OLD_PREFIX, oldDatabases } from './old-databases.js'
import { tooNew } from './record.js'
import { Blocked, type Key, type OldCopy, type Store, type Write } from './store.js'

const DATABASE = 'sync-daemon'
const DATABASE_VERSION = 1
const VALUES = 'values'
/** It joins the parts of a key. Texts compare much faster than arrays. */
const SEPARATOR = '\0'

interface Queued {
  write: Write
  resolve: (found: boolean[]) => void
  reject: (error: unknown) => void
}

const join = (key: Key) => key.join(SEPARATOR)
const below = (key: Key) => IDBKeyRange.bound(join(key) + SEPARATOR, `${join(key)}\u0001`, false, true)

/** One database for the origin. The writes that wait for a transaction share the next one. */
export class IndexedDbStore implements Store {
  readonly location = DATABASE
  readonly #cleared = new Listeners<boolean>()
  #database: IDBDatabase | undefined
  #opening: Promise<IDBDatabase> | undefined
  #listing: Promise<Map<string, OldCopy>> | undefined
  #queue: Queued[] = []
  #isWriting = false
  #writesAtRisk = 0

  constructor() {
    onKeptWrite(() => {
      if (this.#database !== undefined) this.#finishKeptWrites()
    })
  }

  get hasWriteAtRisk(): boolean {
    return this.#writesAtRisk > 0
  }

  async keys(parent: Key): Promise<Key[]> {
    const { result } = await this.#transact('readonly', (values) => values.getAllKeys(below(parent)))
    return (result as string[]).map((key) => key.split(SEPARATOR))
  }

  async texts(parent: Key): Promise<string[]> {
    const { result } = await this.#transact('readonly', (values) => values.getAll(below(parent)))
    return result.filter((value) => typeof value === 'string')
  }

  async read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    const found = new Map<string, Uint8Array | undefined>()
    const start = join(parent) + SEPARATOR
    await this.#transact('readonly', (values) => {
      const listing = values.getAllKeys(below(parent))
      listing.onsuccess = () => {
        const parts = (listing.result as string[]).map((key) => key.slice(start.length))
        for (const part of parts) found.set(part, undefined)
        const first = parts.findIndex((part) => !isKnown(part))
        if (first < 0) return
        const request = values.getAll(IDBKeyRange.bound(listing.result[first], listing.result.at(-1)))
        request.onsuccess = () => {
          parts.slice(first).forEach((part, index) => {
            const value: unknown = request.result[index]
            if (!isKnown(part)) found.set(part, value instanceof Uint8Array ? value : new Uint8Array())
          })
        }
      }
    })
    return found
  }

  async bytes(key: Key): Promise<Uint8Array | undefined> {
    const request = await this.#transact('readonly', (values) => values.get(join(key)))
    return request.result instanceof Uint8Array ? request.result : undefined
  }

  write(write: Write): Promise<boolean[]> {
    if (write.isUrgent)
      return write.changes.some(({ isUnsent }) => isUnsent)
        ? this.#writeAndKeep(write)
        : this.#writeNow(write)
    return new Promise((resolve, reject) => {
      this.#queue.push({ write, resolve, reject })
      if (!this.#isWriting) void this.#drain()
    })
  }

  onCleared(listener: (isDeliberate: boolean) => void): Unsubscribe {
    return this.#cleared.add(listener)
  }

  oldCopies(): Promise<Map<string, OldCopy>> {
    return (this.#listing ??= oldDatabases().finally(() => (this.#listing = undefined)))
  }

  oldCopyId(name: string): string {
    return OLD_PREFIX + name
  }

  #writeNow(write: Write): Promise<boolean[]> {
    return new Promise((resolve, reject) => void this.#commit([{ write, resolve, reject }]))
  }

  #writeAndKeep(write: Write): Promise<boolean[]> {
    const name = keepWrite(write)
    if (name === undefined) this.#writesAtRisk++
    // A page that learns the outcome is alive, and repeats a failed write by itself.
    return this.#writeNow(write).finally(() => {
      if (name === undefined) this.#writesAtRisk--
      else dropWrite(name)
    })
  }

  /** Every later transaction waits for these. It does no harm if their own tabs finish them too. */
  #finishKeptWrites(): void {
    for (const [name, write] of keptWrites()) {
      const drop = dropWrite.bind(undefined, name)
      this.#writeNow(write).then(drop, (error: unknown) => {
        if (error instanceof Blocked) drop()
      })
    }
  }

  async #drain(): Promise<void> {
    this.#isWriting = true
    await Promise.resolve()
    for (let first; (first = this.#queue[0]) !== undefined;) {
      // A blocked write must not take those of another user down with it.
      const guard = join(first.write.unless ?? [])
      const isAlike = ({ write }: Queued) => join(write.unless ?? []) === guard
      const batch = this.#queue.filter(isAlike)
      this.#queue = this.#queue.filter((queued) => !isAlike(queued))
      await this.#commit(batch)
    }
    this.#isWriting = false
  }

  async #commit(batch: readonly Queued[]): Promise<void> {
    const counts = new Map<string, IDBRequest<number>>()
    try {
      await this.#transact('readwrite', (values) => {
        const guard = batch[0]?.write.unless
        if (guard !== undefined) {
          // Adding a key that exists aborts the transaction, which needs no callback in a page that may have ended by then.
          values.add('', join(guard))
          values.delete(join(guard))
        }
        for (const probe of batch.flatMap(({ write }) => write.probes?.map(join) ?? [])) {
          if (!counts.has(probe)) counts.set(probe, values.count(probe))
        }
        for (const { key, value, isTree } of batch.flatMap(({ write }) => write.changes)) {
          if (value === undefined) values.delete(isTree ? below(key) : join(key))
          else values.put(value, join(key))
        }
        // The transaction now needs nothing more from this page, and completes even if the page is closed.
        values.transaction.commit()
      })
      for (const { write, resolve } of batch)
        resolve(write.probes?.map((probe) => counts.get(join(probe))?.result !== 0) ?? [])
    } catch (error) {
      for (const { reject } of batch)
        reject((error as Error).name === 'ConstraintError' ? new Blocked() : error)
    }
  }

  /** If the database is open, the requests are made before this returns. */
  async #transact<Result>(
    mode: IDBTransactionMode,
    request: (values: IDBObjectStore) => Result,
  ): Promise<Result> {
    const database =
      this.#database ?? (await (this.#opening ??= this.#open().finally(() => (this.#opening = undefined))))
    try {
      const transaction = database.transaction(VALUES, mode, { durability: 'strict' })
      const result = request(transaction.objectStore(VALUES))
      await new Promise((resolve, reject) => {
        transaction.oncomplete = resolve
        transaction.onabort = () => {
          reject(transaction.error ?? new Error('the transaction was aborted'))
        }
      })
      return result
    } catch (error) {
      // Safari can lose a connection without an event, so the next attempt opens a new one.
      if (!['QuotaExceededError', 'ConstraintError'].includes((error as Error).name)) this.#drop(database)
      throw error
    }
  }

  #drop(database: IDBDatabase): void {
    database.close()
    if (this.#database === database) this.#database = undefined
  }

  async #open(): Promise<IDBDatabase> {
    const request = requestDatabase()
    const database = await new Promise<IDBDatabase>((resolve, reject) => {
      request.onupgradeneeded = () => request.result.createObjectStore(VALUES)
      request.onsuccess = () => {
        resolve(request.result)
      }
      request.onerror = (event) => {
        event.preventDefault() // or Firefox reports it as uncaught
        reject(
          request.error?.name === 'VersionError'
            ? tooNew()
            : (request.error ?? new Error('the database cannot be opened')),
        )
      }
    })
    database.onclose = database.onversionchange = (event: Event) => {
      this.#drop(database)
      this.#cleared.emit(event instanceof IDBVersionChangeEvent && event.newVersion === null)
    }
    this.#database = database
    this.#finishKeptWrites()
    return database
  }
}

function requestDatabase(): IDBOpenDBRequest {
  try {
    return indexedDB.open(DATABASE, DATABASE_VERSION)
  } catch (cause) {
    throw new SyncError(
      { code: 'storage-unavailable', message: `IndexedDB cannot be used here: ${String(cause)}` },
      { cause },
    )
  }
}
