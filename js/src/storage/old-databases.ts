// Reads the first layout in a browser, which had a database for each document.

import type { OldCopy } from './store.js'

export const OLD_PREFIX = 'sync-daemon:'

/** Lists the old databases by their names. A browser that cannot list them finds each when it is asked for. */
export async function oldDatabases(): Promise<Map<string, OldCopy>> {
  const factory = (globalThis as { indexedDB?: Partial<IDBFactory> }).indexedDB
  if (factory?.databases === undefined) return new (factory === undefined ? Map : Unlisted)<string, OldCopy>()
  const ids = (await factory.databases()).flatMap(({ name }) => (name?.startsWith(OLD_PREFIX) ? [name] : []))
  // WebKit lists databases in no particular order.
  ids.sort()
  return new Map(ids.map((id) => [id, oldDatabase(id)]))
}

class Unlisted<Id extends string, Copy> extends Map<Id, Copy> {
  override get(id: Id): Copy {
    return oldDatabase(id) as Copy
  }
}

function resultOf<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => {
      resolve(request.result)
    }
    request.onerror = () => {
      reject(request.error ?? new Error('the request has failed'))
    }
  })
}

async function readAll(database: IDBDatabase, name: string): Promise<Map<string, Uint8Array>> {
  if (!database.objectStoreNames.contains(name)) return new Map()
  const store = database.transaction(name).objectStore(name)
  const [keys, values] = await Promise.all([
    resultOf(store.getAllKeys()),
    resultOf<unknown[]>(store.getAll()),
  ])
  return new Map(
    values.flatMap((value, index) => (value instanceof Uint8Array ? [[keys[index] as string, value]] : [])),
  )
}

function oldDatabase(id: string): OldCopy {
  return {
    name: id.slice(OLD_PREFIX.length),
    async read() {
      const database = await resultOf(indexedDB.open(id))
      try {
        return { records: await readAll(database, 'records'), damaged: await readAll(database, 'damaged') }
      } finally {
        database.close()
      }
    },
    // A tab with an earlier version of the package writes its copy again, which then moves at the next start.
    remove: () =>
      new Promise((resolve) => {
        const request = indexedDB.deleteDatabase(id)
        request.onsuccess =
          request.onerror =
          request.onblocked =
            () => {
              resolve()
            }
      }),
  }
}
