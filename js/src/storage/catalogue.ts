import { fromBase64 } from '../base64.js'
import { covers } from '../generated/bindings.js'
import { hashOf } from '../hash.js'
import { Listeners } from '../listeners.js'
import { toggle } from '../sets.js'
import type { Unsubscribe } from '../types.js'
import { Cache } from './cache.js'
import type { Partition } from './partition.js'
import type { Key } from './store.js'

/** What is known about a stored document without loading it. */
export interface Entry {
  readonly name: string
  /** A hash over the keys of the records that it describes. If the document has other records, the entry is stale. */
  readonly basis: number
  readonly epoch: string
  /** In Base64. It is missing while the document has no edits. */
  readonly version?: string
  /** The version without initial content that waits for a first edit, if there is such content. It may be empty. */
  readonly offered?: string
  /** The version of the tombstone, if the document is deleted. */
  readonly deletion?: string
  /** The tombstones of the documents that had its name before it. */
  readonly predecessors?: readonly string[]
  readonly sentPredecessors?: number
  readonly unsynced: number
  /** Without it, an earlier release has written the entry, and may have counted initial content as an edit. */
  readonly format?: 2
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
  /** Whether the removed records were damaged. */
  readonly isDamage?: true
}

export const recordsKey = (name: string): Key => ['records', name]

/** The version that a daemon may be told of. It is undefined for a document that nobody has edited. */
export function contentOf({ version, offered }: Entry): string | undefined {
  return offered === '' ? undefined : (offered ?? version)
}

/** Whether one copy has all edits of another, and its deletion. */
export function hasEditsOf(entry: Entry, other: Entry): boolean {
  if (other.deletion !== undefined && entry.deletion === undefined) return false
  const wanted = contentOf(other)
  if (wanted === undefined || wanted === entry.version) return true
  return entry.version !== undefined && covers(fromBase64(entry.version), fromBase64(wanted))
}

export function basisOf(keys: Iterable<string>): number {
  let sum = 0
  for (const key of keys) sum = (sum + (hashOf(key) % 2 ** 50)) % 2 ** 50
  return sum
}

/**
 * The entries of all documents of an account, and the keys of their records. An entry is only a cache, so that no write has to wait
 * for it: whoever finds it stale loads the document and describes it again.
 */
export class Catalogue {
  readonly #partition: Partition
  readonly #changes = new Listeners<string>()
  readonly #keys = new Map<string, Set<string>>()
  readonly #entries: Cache<Entry>
  readonly #stale = new Set<string>()
  readonly #damaged = new Set<string>()
  /** The writes since each running `load` began, which its result may lack. */
  readonly #overtaking = new Set<Written[]>()
  #hasLoaded = false

  constructor(partition: Partition) {
    this.#partition = partition
    this.#entries = new Cache(partition, ['entries'])
  }

  get entries(): ReadonlyMap<string, Entry> {
    return this.#entries.values
  }

  /** The names of the documents whose entries are missing or out of date. */
  get stale(): ReadonlySet<string> {
    return this.#stale
  }

  /** The names of the documents of which a damaged record has been set aside since this tab has started. */
  get damaged(): ReadonlySet<string> {
    return this.#damaged
  }

  /** The keys of a document's records. */
  keysOf(name: string): string[] {
    return [...(this.#keys.get(name) ?? [])]
  }

  /** The listener is called with the name of each document whose entry may have changed. */
  onChange(listener: (name: string) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** Lists the stored records in place of those that are known, and reads the entries. */
  async load(): Promise<void> {
    const writes: Written[] = []
    this.#overtaking.add(writes)
    const reading = Promise.all([this.#entries.read(), this.#partition.keys(['records'])])
    const [entries, keys] = await reading.finally(() => this.#overtaking.delete(writes))
    this.#keys.clear()
    for (const [, name = '', key = ''] of keys)
      this.#keys.set(name, (this.#keys.get(name) ?? new Set<string>()).add(key))
    for (const written of writes) this.#applyKeys(written)
    for (const entry of entries)
      if (!this.entries.has(entry.name) || !this.#isCurrent(entry.name))
        this.#entries.set(entry.name, entry, false)
    this.#entries.markLoaded()
    this.#hasLoaded = true
    for (const name of new Set([...this.#keys.keys(), ...this.entries.keys(), ...this.#stale]))
      this.#review(name)
  }

  /** Like `load`, unless the entries have been read before. */
  async loadOnce(): Promise<void> {
    if (!this.#hasLoaded) await this.load()
  }

  /** Resolves when the entries are stored, so that the next start need not load any document. */
  save(isUrgent = false): Promise<void> {
    return this.#entries.save(isUrgent)
  }

  clear(): void {
    const names = [...this.#keys.keys()]
    this.#keys.clear()
    for (const name of names) this.#review(name)
  }

  /** An entry is saved by the tab that has made it. */
  record(written: Written, isOwn = false): void {
    const { name, entry } = written
    for (const writes of this.#overtaking) writes.push(written)
    this.#applyKeys(written)
    if (written.isDamage) this.#damaged.add(name)
    // A tab that has not heard of a new epoch yet may still write in the old one.
    const isLatest =
      entry !== undefined &&
      (entry.epoch >= (this.entries.get(name)?.epoch ?? '') || entry.basis === this.#basisOf(name))
    if (isLatest) {
      // A writer that has not read all records may not know the unsent edits in the others.
      const hidden = entry.basis === this.#basisOf(name) ? 0 : (this.entries.get(name)?.unsynced ?? 0)
      this.#entries.set(name, hidden > entry.unsynced ? { ...entry, unsynced: hidden } : entry, isOwn)
    }
    this.#review(name)
  }

  #applyKeys({ name, added, removed }: Written): void {
    const keys = this.#keys.get(name) ?? new Set()
    for (const key of added) keys.add(key)
    for (const key of removed) keys.delete(key)
    if (keys.size === 0) this.#keys.delete(name)
    else this.#keys.set(name, keys)
  }

  #basisOf(name: string): number {
    return basisOf(this.#keys.get(name) ?? [])
  }

  #isCurrent(name: string): boolean {
    const entry = this.entries.get(name)
    const mayCountInitialContent = entry?.unsynced === 1 && entry.format === undefined
    return entry?.basis === this.#basisOf(name) && !mayCountInitialContent
  }

  #review(name: string): void {
    const isStored = this.#keys.has(name)
    if (!isStored) this.#entries.set(name, undefined, true)
    toggle(this.#stale, name, isStored && !this.#isCurrent(name))
    this.#changes.emit(name)
  }
}
