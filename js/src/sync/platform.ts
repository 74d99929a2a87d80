// What differs between a browser and Node. The entry point for Node replaces the defaults.

import { IndexedDbStore } from '../storage/indexeddb.js'
import type { Store } from '../storage/store.js'

export interface Platform {
  /** The name under which the daemon's console lists this client. */
  readonly client: string
  store(directory: string | undefined): Store
  /** The socket does not keep Node running. */
  createSocket(url: string): WebSocket
}

let database: Store | undefined

let current: Platform = {
  client: 'browser',
  store: () => (database ??= new IndexedDbStore()),
  createSocket: (url) => new WebSocket(url),
}

export function platform(): Platform {
  return current
}

export function setPlatform(replacement: Platform): void {
  current = replacement
}
