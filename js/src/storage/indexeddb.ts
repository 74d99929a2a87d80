import { SyncError } from '../sync/status.js'
import { tooNew } from './record.js'
import type { Store, Write } from './store.js'

const DATABASE_VERSION = 1
const RECORDS = 'records'
const DAMAGED = 'damaged'

/** A database for each document. */
export class IndexedDbStore implements Store {
  readonly location: string
  onCleared?: () => void
  #database: IDBDatabase | undefined
  #opening: Promise<IDBDatabase> | undefined

  constructor(name: string) {
    this.location = `sync-daemon:${name}`
  }

  async read(isKnown: (key: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    const found = new Map<string, Uint8Array | undefined>()
    await this.#transact('readonly', (records) => {
      const listing = records.getAllKeys()
      listing.onsuccess = () => {
        const keys = listing.result.filter((key) => typeof key === 'string')
        for (const key of keys) found.set(key, undefined)
        const first = keys.findIndex((key) => !isKnown(key))
        if (first < 0) return
        const values = records.getAll(IDBKeyRange.bound(keys[first], keys.at(-1)))
        values.onsuccess = () => {
          keys.slice(first).forEach((key, index) => {
            const value: unknown = values.result[index]
            if (!isKnown(key)) found.set(key, value instanceof Uint8Array ? value : new Uint8Array())
          })
        }
      }
    })
    return found
  }

  async write({ key, bytes, replaces, witness }: Write): Promise<boolean> {
    const witnesses = await this.#transact('readwrite', (records) => {
      const count = witness === undefined ? undefined : records.count(witness)
      records.put(bytes, key)
      for (const old of replaces) records.delete(old)
      // The transaction now needs nothing more from this page, and completes even if the page is closed.
      records.transaction.commit()
      return count
    })
    return witnesses?.result !== 0
  }

  async setAside(key: string): Promise<void> {
    await this.#transact('readwrite', (records) => {
      const request = records.get(key)
      request.onsuccess = () => {
        if (request.result !== undefined) records.transaction.objectStore(DAMAGED).put(request.result, key)
        records.delete(key)
      }
    })
  }

  close(): void {
    this.#database?.close()
    this.#database = undefined
  }

  /** If the database is open, the requests are made before this returns. */
  async #transact<Result>(mode: IDBTransactionMode, request: (records: IDBObjectStore) => Result): Promise<Result> {
    const database = this.#database ?? (await (this.#opening ??= this.#open().finally(() => (this.#opening = undefined))))
    try {
      const transaction = database.transaction([RECORDS, DAMAGED], mode, { durability: 'strict' })
      const result = request(transaction.objectStore(RECORDS))
      await new Promise((resolve, reject) => {
        transaction.oncomplete = resolve
        transaction.onabort = () => {
          reject(transaction.error ?? new Error('the transaction was aborted'))
        }
      })
      return result
    } catch (error) {
      // Safari can lose a connection without an event, so the next attempt opens a new one.
      if (this.#database === database && (error as Error).name !== 'QuotaExceededError') this.close()
      throw error
    }
  }

  async #open(): Promise<IDBDatabase> {
    const request = requestDatabase(this.location)
    const database = await new Promise<IDBDatabase>((resolve, reject) => {
      request.onupgradeneeded = () => {
        for (const name of [RECORDS, DAMAGED]) request.result.createObjectStore(name)
      }
      request.onsuccess = () => {
        resolve(request.result)
      }
      request.onerror = (event) => {
        event.preventDefault() // or Firefox reports it as uncaught
        reject(request.error?.name === 'VersionError' ? tooNew() : (request.error ?? new Error('the database cannot be opened')))
      }
    })
    database.onclose = database.onversionchange = () => {
      database.close()
      if (this.#database === database) this.#database = undefined
      this.onCleared?.()
    }
    return (this.#database = database)
  }
}

function requestDatabase(name: string): IDBOpenDBRequest {
  try {
    return indexedDB.open(name, DATABASE_VERSION)
  } catch (cause) {
    throw new SyncError({ code: 'storage-unavailable', message: `IndexedDB cannot be used here: ${String(cause)}` }, { cause })
  }
}
