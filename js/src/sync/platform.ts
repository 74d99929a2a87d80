// What differs between a browser and Node. The entry point for Node replaces the defaults.

import { IndexedDbStore } from '../storage/indexeddb.js'
import type { Store } from '../storage/store.js'

export interface Platform {
  /** The name under which the daemon's console lists this client. */
  readonly client: string
  createStore(name: string, directory: string | undefined): Store
  createSocket(url: string): WebSocket
}

let current: Platform = {
  client: 'browser',
  createStore: (name) => new IndexedDbStore(name),
  createSocket: (url) => new WebSocket(url),
}

export function platform(): Platform {
  return current
}

export function setPlatform(replacement: Platform): void {
  current = replacement
}

export type Timer = ReturnType<typeof setTimeout>

/** Lets Node exit although this timer or channel is active. Browsers have no such method. */
export function unref<Resource>(resource: Resource): Resource {
  const { unref: method } = resource as { unref?: () => void }
  method?.call(resource)
  return resource
}
