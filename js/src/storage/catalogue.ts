import { hashOf } from '../hash.js'
import { Listeners } from '../listeners.js'
import { toggle } from '../sets.js'
import type { Unsubscribe } from '../types.js'
import type { Partition } from './partition.js'
import { parseAll, type Key } from './store.js'

/** What is known about a stored document without loading it. */
export interface Entry {
  readonly name: string
  /** A hash over the keys of the records that it describes. If the document has other records, the entry is stale. */
  readonly basis: number
  readonly epoch: string
  /** In Base64. It is missing while the document has no edits. */
  readonly version?: string
  /** The version of the tombstone, if the document is deleted. */
  readonly deletion?: string
  readonly unsynced: number
  readonly isDownloaded?: true
  readonly isForgotten?: true
  readonly hasDropped?: true
}

/** A write to the records of a document, as the tabs tell it to each other. */
export interface Written {
  readonly name: string
  readonly added: readonly string[]
  readonly removed: readonly string[]
  readonly entry?: Entry | undefined
}

export const recordsKey = (name: string): Key => ['records', name]
export const entryKey = (name: string): Key => ['entries', name]

export function basisOf(keys: Iterable<string>): number {
  let sum = 0
  for (const key of keys) sum = (sum + (hashOf(key) % 2 ** 50)) % 2 ** 50
  return sum
}

/**
 * The entries of all documents of an account. An entry is only a cache, so that no write has to read it first: whoever finds it
 * stale loads the document and writes it again.
 */
export class Catalogue {
  readonly #partition: Partition
  readonly #changes = new Listeners<string>()
  readonly #keys = new Map<string, Set<string>>()
  readonly #entries = new Map<string, Entry>()
  readonly #unsent = new Set<string>()
  readonly #stale = new Set<string>()
  /** The writes since each running `load` began, which its result may lack. */
  readonly #overtaking = new Set<Written[]>()

  constructor(partition: Partition) {
    this.#partition = partition
  }

  get entries(): ReadonlyMap<string, Entry> {
    return this.#entries
  }

  /** The names of the documents with unsynced edits. */
  get unsent(): ReadonlySet<string> {
    return this.#unsent
  }

  /** The names of the documents whose entries are missing or out of date. */
  get stale(): ReadonlySet<string> {
    return this.#stale
  }

  /** The keys of a document's records. */
  keysOf(name: string): string[] {
    return [...(this.#keys.get(name) ?? [])]
  }

  /** The listener is called with the name of each document whose entry may have changed. */
  onChange(listener: (name: string) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** Reads all entries, in place of those that are known. */
  async load(): Promise<void> {
    const writes: Written[] = []
    this.#overtaking.add(writes)
    const reading = Promise.all([this.#partition.texts(['entries']), this.#partition.keys(['records'])])
    const [texts, keys] = await reading.finally(() => this.#overtaking.delete(writes))
    const before = this.#reset()
    for (const entry of parseAll<Entry>(texts)) this.#entries.set(entry.name, entry)
    for (const [, name = '', key = ''] of keys) this.#keys.set(name, (this.#keys.get(name) ?? new Set<string>()).add(key))
    for (const written of writes) this.#apply(written)
    for (const name of new Set([...before, ...this.#keys.keys(), ...this.#entries.keys()])) this.#review(name)
  }

  clear(): void {
    for (const name of this.#reset()) this.#review(name)
  }

  record(written: Written): void {
    for (const writes of this.#overtaking) writes.push(written)
    this.#apply(written)
    this.#review(written.name)
  }

  /** Forgets everything, and returns the names that were known. */
  #reset(): string[] {
    const names = [...this.#keys.keys()]
    this.#keys.clear()
    this.#entries.clear()
    return names
  }

  #apply({ name, added, removed, entry }: Written): void {
    const keys = this.#keys.get(name) ?? new Set()
    for (const key of added) keys.add(key)
    for (const key of removed) keys.delete(key)
    this.#keys.set(name, keys)
    // A tab that has not heard of a new epoch yet may still write in the old one.
    if (entry !== undefined && entry.epoch >= (this.#entries.get(name)?.epoch ?? '')) this.#entries.set(name, entry)
  }

  #review(name: string): void {
    const keys = this.#keys.get(name)
    if (!keys?.size) for (const known of [this.#keys, this.#entries]) known.delete(name)
    const entry = this.#entries.get(name)
    toggle(this.#stale, name, Boolean(keys?.size) && entry?.basis !== basisOf(keys ?? []))
    toggle(this.#unsent, name, entry !== undefined && entry.unsynced > 0)
    this.#changes.emit(name)
  }
}
