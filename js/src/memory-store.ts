import { VolatileStore } from './storage/memory.js'
import type { Store } from './storage/store.js'

/**
 * Local data that stays in memory, for the option `store`. Each one is like a device of its own: what is opened again with the same
 * store finds its edits, and documents in different stores meet only through a daemon.
 */
export class MemoryStore {
  /** @internal */
  readonly content: Store = new VolatileStore()
  /** It differs from that of every other store. */
  readonly id: string = this.content.location

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'MemoryStore'
  }
}
