import type { Unsubscribe } from '../types.js'
import { dataKey, endKey, type Account } from './accounts.js'
import type { Key, OldCopy, Store, Write } from './store.js'

/** The table with the key of this device for each vault, and the one with all its other data. */
export const [VAULT_KEYS, VAULT_DATA] = ['vault-keys', 'vault-data']
/** The only account of a nested store. It has no server, so nothing in it is ever sent. */
export const NESTED_ACCOUNT: Account = { id: 'local', servers: [], turn: 0 }

/** A store within the data of an account, which ends with that. It holds the decrypted documents of one vault. */
export class NestedStore implements Store {
  readonly location: string
  readonly #store: Store
  readonly #root: Key
  readonly #end: Key

  constructor(store: Store, account: Account, vault: string) {
    this.#store = store
    this.#root = [...dataKey(account.id), VAULT_DATA, vault]
    this.#end = endKey(account.id)
    this.location = [store.location, ...this.#root].join(' ')
  }

  get hasWriteAtRisk(): boolean {
    return this.#store.hasWriteAtRisk === true
  }

  async keys(parent: Key): Promise<Key[]> {
    return (await this.#store.keys(this.#full(parent))).map((key) => key.slice(this.#root.length))
  }

  texts(parent: Key): Promise<string[]> {
    return this.#store.texts(this.#full(parent))
  }

  read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    return this.#store.read(this.#full(parent), isKnown)
  }

  bytes(key: Key): Promise<Uint8Array | undefined> {
    return this.#store.bytes(this.#full(key))
  }

  write({ changes, probes = [], isUrgent = false }: Write): Promise<boolean[]> {
    const moved = changes.map((change) => ({ ...change, key: this.#full(change.key) }))
    return this.#store.write({
      changes: moved,
      probes: probes.map((key) => this.#full(key)),
      unless: this.#end,
      isUrgent,
    })
  }

  onCleared(listener: (isDeliberate: boolean) => void): Unsubscribe {
    return this.#store.onCleared(listener)
  }

  oldCopies(): Promise<Map<string, OldCopy>> {
    return Promise.resolve(new Map<string, OldCopy>())
  }

  oldCopyId(name: string): string {
    return name
  }

  #full(key: Key): Key {
    return [...this.#root, ...key]
  }
}
