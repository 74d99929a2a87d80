import { covers, joinSpans, spansOf } from '../generated/bindings.js'
import type { Replica, Spans } from '../sync/replica.js'
import { messageOf, SyncError, type StatusError } from '../sync/status.js'
import { decodeRecord, encodeRecord, newKey, type StoredRecord } from './record.js'
import type { Store } from './store.js'

/** What a record costs to load, in addition to its bytes. */
const RECORD_WEIGHT = 256
/** The log is compacted when the other records outweigh both this and the largest one. */
const MIN_WEIGHT_TO_COMPACT = 64 * 1024
const MAX_NEW_RECORDS = 1000

interface Entry {
  spans: Spans | undefined
  weight: number
}

/**
 * Reads a store into a replica, and writes what the store lacks. Each record is a delta since a version that is known to be in
 * the store, so it does not depend on a write that another tab may never finish. Only one operation may run at a time.
 */
export class Log {
  readonly #store: Store
  readonly #replica: Replica
  readonly #onLoss: (error: StatusError) => void
  /** The records that the replica has read or written. */
  readonly #entries = new Map<string, Entry>()
  #version = joinSpans([])
  /** What the last compaction has left, so that one that fails or cannot remove much is not repeated after every edit. */
  #left = { weight: 0, records: 0 }

  /** `onLoss` is called when records turn out to be gone or damaged. */
  constructor(store: Store, replica: Replica, onLoss: (error: StatusError) => void) {
    this.#store = store
    this.#replica = replica
    this.#onLoss = onLoss
  }

  /** The version that the store is known to have. */
  get version(): Spans {
    return this.#version
  }

  /** Whether the store is known to have all that the replica has. */
  get isComplete(): boolean {
    return covers(this.#version, this.#replica.version)
  }

  get needsCompaction(): boolean {
    const { largest, others } = this.#weigh()
    return others - this.#left.weight > Math.max(largest, MIN_WEIGHT_TO_COMPACT) || this.#entries.size - this.#left.records > MAX_NEW_RECORDS
  }

  /** Applies the records that others have written, and finds out which are gone. */
  async read(): Promise<void> {
    const found = await this.#store.read((key) => this.#entries.has(key))
    for (const key of this.#entries.keys()) if (!found.has(key)) this.#entries.delete(key)
    const damaged = new Map<string, string>()
    try {
      for (const [key, bytes] of found) {
        const damage = bytes && this.#load(key, bytes)
        if (damage !== undefined) damaged.set(key, damage)
      }
    } finally {
      this.#replica.announce()
    }
    const before = this.#version
    this.#version = joinSpans([...this.#entries.values()].flatMap(({ spans }) => spans ?? []))
    if (!covers(this.#version, before)) {
      this.#onLoss({ code: 'storage-cleared', message: 'the local copy was evicted or deleted, and is written again from memory' })
    }
    for (const [key, damage] of damaged) {
      this.#onLoss({ code: 'storage-damaged', message: `the record ${key} of the local copy was set aside: ${damage}` })
      await this.#store.setAside(key)
    }
  }

  /** Writes what the store lacks, if anything. Returns false if the store has to be read, because records may be gone. */
  async append(outbox: readonly Uint8Array[]): Promise<boolean> {
    const record = this.#recordAfter(this.#version, outbox)
    return (record.delta === undefined && outbox.length === 0) || this.#write(record, [])
  }

  /** Like `append`, but it may run at any time, and nobody learns its outcome. It is for a page that is about to end. */
  appendUnchecked(outbox: readonly Uint8Array[]): void {
    const delta = this.#replica.deltaAfter(this.#version)
    if (delta === undefined && outbox.length === 0) return
    this.#store.write({ key: newKey(), bytes: encodeRecord({ delta, outbox }), replaces: [], witness: undefined }).catch(() => undefined)
  }

  /** Replaces the records by one. Those stay whose edits the replica lacks: they wait for earlier edits, which a daemon may have. */
  async compact(): Promise<void> {
    const version = this.#replica.version
    const replaces = [...this.#entries].filter(([, { spans }]) => spans === undefined || covers(version, spans)).map(([key]) => key)
    try {
      await this.#write(this.#recordAfter(joinSpans([]), [this.#replica.saveOutbox()]), replaces)
    } finally {
      this.#left = { weight: this.#weigh().others, records: this.#entries.size }
    }
  }

  #recordAfter(version: Spans, outbox: readonly Uint8Array[]): StoredRecord {
    const blocks = covers(joinSpans([]), version) ? this.#replica.inBlocks() : undefined
    return { delta: blocks ?? this.#replica.deltaAfter(version), isInBlocks: blocks !== undefined, outbox }
  }

  #weigh(): { largest: number; others: number } {
    let [total, largest] = [0, 0]
    for (const { weight } of this.#entries.values()) {
      total += weight
      largest = Math.max(largest, weight)
    }
    return { largest, others: total - largest }
  }

  /** Returns what is wrong with the record, if anything. */
  #load(key: string, bytes: Uint8Array): string | undefined {
    try {
      const { delta, isInBlocks, outbox } = decodeRecord(bytes)
      if (delta !== undefined && isInBlocks === true) this.#replica.applyBlocks(delta)
      else if (delta !== undefined) this.#replica.apply(delta)
      for (const part of outbox) this.#replica.mergeOutbox(part)
      this.#entries.set(key, { spans: delta && spansOf(delta), weight: bytes.length + RECORD_WEIGHT })
      return undefined
    } catch (error) {
      if (error instanceof SyncError) throw error
      return messageOf(error)
    }
  }

  async #write(record: StoredRecord, replaces: readonly string[]): Promise<boolean> {
    const [key, bytes, spans] = [newKey(), encodeRecord(record), record.delta && spansOf(record.delta)]
    const [witness] = this.#entries.keys()
    const isIntact = await this.#store.write({ key, bytes, replaces, witness })
    for (const old of replaces) this.#entries.delete(old)
    this.#entries.set(key, { spans, weight: bytes.length + RECORD_WEIGHT })
    if (spans !== undefined) this.#version = joinSpans([this.#version, spans])
    return isIntact
  }
}
