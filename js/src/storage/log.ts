import { fromBase64 } from '../base64.js'
import { isEqual } from '../equal.js'
import { covers, joinSpans, spansOf } from '../generated/bindings.js'
import { noSpans, type Replica, type Spans } from './replica.js'
import { messageOf, SyncError, type StatusError } from '../status.js'
import { basisOf, recordsKey, type Catalogue, type Written } from './catalogue.js'
import { keepEditedSide, reportOvertaken } from './divergence.js'
import { joinNotes, type Note } from './note.js'
import type { Partition } from './partition.js'
import {
  decodeIfIntact,
  decodeRecord,
  encodeRecord,
  epochOf,
  isCompactRecord,
  isOfLaterFormat,
  latestEpoch,
  newKey,
  tooNew,
  type StoredRecord,
} from './record.js'
import { damagedKey, listSetAside, restoreSetAside } from './set-aside.js'
import type { Change } from './store.js'

/** What a record costs to load, in addition to its bytes. */
const RECORD_WEIGHT = 256
/** The log is compacted when the other records outweigh both this and the largest one. */
const MIN_WEIGHT_TO_COMPACT = 64 * 1024
const MAX_NEW_RECORDS = 1000
/** A page that ends without `close` leaves its records. Applying more than this takes longer than loading the document. */
const MAX_RECORDS_AT_START = 64
/** A document that is closed keeps no more records than this, because every start lists them. */
const MAX_RECORDS_AT_REST = 16

/** Where the documents of an account are stored. */
export interface Place {
  readonly partition: Partition
  readonly catalogue: Catalogue
  /** Tells the catalogue and all other copies of a write. */
  announce(written: Written, by?: Replica): void
}

interface Known {
  spans: Spans | undefined
  weight: number
  /** The collection of garbage that its writer had made or heard of, if the record says so. */
  collected: string | undefined
  /** Its bytes, for as long as its delta waits for earlier ones. */
  waiting?: Uint8Array | undefined
}

/** A record that is damaged, or that the replica refuses. */
interface Unusable {
  readonly key: string
  readonly bytes: Uint8Array
  readonly reason: string
}

/**
 * Reads a document's records into a replica, and writes what the store lacks. Records never change, and a writer removes only those
 * whose content it has written again. Each is a delta since a version that is known to be in the store, so it does not depend on a
 * write that another tab may never finish. Only one operation may run at a time.
 */
export class Log {
  readonly #name: string
  readonly #place: Place
  readonly #replica: Replica
  readonly #onLoss: (error: StatusError) => void
  /** The records of the present epoch that the replica has read or written. */
  readonly #records = new Map<string, Known>()
  /** The keys of the records of earlier epochs. */
  #outdated: string[] = []
  #epoch: string
  #version = noSpans()
  #note: Note = {}
  /** What the last compaction has left, so that one that fails or cannot remove much is not repeated after every edit. */
  #left = { weight: 0, records: 0 }
  #hasReviewedSetAside = false
  /** Whether a read has found many records, one with the blocks of an earlier release, or one with collected text. */
  #isCompactionDue = false

  /** `onLoss` is called when records turn out to be gone or damaged. */
  constructor(name: string, place: Place, replica: Replica, onLoss: (error: StatusError) => void) {
    this.#name = name
    this.#place = place
    this.#replica = replica
    this.#onLoss = onLoss
    this.#epoch = replica.epoch
  }

  /** The version that the store is known to have. */
  get version(): Spans {
    this.#followEpoch()
    return this.#version
  }

  /** Whether the store is known to have all that the replica has. */
  get isComplete(): boolean {
    return covers(this.version, this.#replica.version) && isEqual(this.#note, this.#replica.note)
  }

  get needsCompaction(): boolean {
    const { largest, others } = this.#weigh()
    return (
      this.#isCompactionDue ||
      others - this.#left.weight > Math.max(largest, MIN_WEIGHT_TO_COMPACT) ||
      this.#records.size - this.#left.records > MAX_NEW_RECORDS
    )
  }

  /** Applies the records that others have written, and finds out which are gone. The first call also restores records that were set aside. */
  async read(): Promise<void> {
    if (this.#hasReviewedSetAside) return this.#readRecords()
    const { partition } = this.#place
    // The listing runs during the read, so that opening does not wait for it. Its failure is thrown below.
    const listing = listSetAside(partition, this.#name)
    listing.catch(() => undefined)
    await this.#readRecords()
    this.#isCompactionDue ||= this.#records.size > MAX_RECORDS_AT_START
    const setAside = await listing
    const added = await restoreSetAside(partition, this.#name, setAside)
    this.#hasReviewedSetAside = true
    if (added.length === 0) return
    this.#place.announce({ name: this.#name, added, removed: [] }, this.#replica)
    await this.#readRecords()
  }

  async #readRecords(): Promise<void> {
    const { partition, catalogue } = this.#place
    const listed = catalogue.keysOf(this.#name)
    const found = await partition.read(
      recordsKey(this.#name),
      (key) => this.#records.has(key) || epochOf(key) < this.#replica.epoch,
    )
    this.#replica.enter(latestEpoch(found.keys()))
    const before = this.version
    for (const key of this.#records.keys()) if (!found.has(key)) this.#records.delete(key)
    this.#outdated = [...found.keys()].filter((key) => epochOf(key) !== this.#epoch)
    const unusable: Unusable[] = []
    try {
      for (const [key, bytes] of found) {
        if (bytes === undefined || epochOf(key) !== this.#epoch) continue
        const failure = this.#load(key, bytes)
        if (failure !== undefined) unusable.push(failure)
      }
    } finally {
      this.#replica.announce()
    }
    this.#version = joinSpans(this.#spans())
    if (this.#records.size === 0) this.#note = {}
    this.#isCompactionDue ||= this.#hasCollectedText()
    if (!covers(this.#version, before)) {
      this.#onLoss({
        code: 'storage-cleared',
        message: 'the local copy was evicted or deleted, and is written again from memory',
      })
    }
    const known = new Set(listed)
    const [added, removed] = [
      [...found.keys()].filter((key) => !known.has(key)),
      listed.filter((key) => !found.has(key)),
    ]
    if (added.length + removed.length > 0) catalogue.record({ name: this.#name, added, removed })

    unusable.push(...this.#reviewWaiting())
    if (unusable.length > 0) await this.#recover(unusable)
    if (this.#outdated.length > 0) await this.#reviewOutdated()
  }

  /** Writes what the store lacks, if anything. Returns false if the store has to be read, because records may be gone. */
  async append(outbox: readonly Uint8Array[]): Promise<boolean> {
    if (this.isComplete && outbox.length === 0) return true
    // A record that names a collection must not have the collected text.
    if (this.#note.collected !== this.#replica.note.collected) this.#replica.eraseCollected()
    return this.#write(this.#recordAfter(this.#version, outbox), [])
  }

  /** Like `append`, but it may run at any time, and nobody learns its outcome. It is for a page that is about to end. */
  appendUnchecked(outbox: readonly Uint8Array[]): void {
    if (this.isComplete && outbox.length === 0) return
    const [key, note] = [newKey(this.#epoch), this.#replica.note]
    const value = encodeRecord({ delta: this.#replica.deltaAfter(this.#version), note, outbox })
    const announce = () => {
      this.#place.announce({ name: this.#name, added: [key], removed: [] })
    }
    const change = {
      key: [...recordsKey(this.#name), key],
      value,
      isUnsent: this.#replica.unsynced > 0 && !this.isComplete,
    }
    this.#place.partition.write([change], { isUrgent: true }).then(announce, () => undefined)
  }

  /** Replaces the records by one. Those stay whose edits the replica lacks: they wait for earlier edits, which a daemon may have. */
  async compact(snapshot = this.#snapshot()): Promise<void> {
    this.#isCompactionDue = false
    const version = this.#replica.version
    const replaces = [...this.#records]
      .filter(([, { spans }]) => spans === undefined || covers(version, spans))
      .map(([key]) => key)
    try {
      await this.#write(snapshot, replaces)
    } finally {
      this.#left = { weight: this.#weigh().others, records: this.#records.size }
    }
  }

  /** Compacts a document that is being closed, if it has many records, or if much of their content is deleted. */
  async tidy(): Promise<void> {
    const { largest, others } = this.#weigh()
    if (this.#records.size > MAX_RECORDS_AT_REST) return this.compact()
    if (others === 0 || largest + others < MIN_WEIGHT_TO_COMPACT) return
    const snapshot = this.#snapshot()
    if ((snapshot.delta?.length ?? 0) < (largest + others) * 0.75) await this.compact(snapshot)
  }

  /** Corrects the entry of the catalogue if it is out of date. It must follow `read` and `append`. */
  describe(): void {
    if (!this.isComplete || this.#records.size === 0) return
    const entry = this.#replica.describe(this.#name, basisOf([...this.#records.keys(), ...this.#outdated]))
    if (isEqual(entry, this.#place.catalogue.entries.get(this.#name))) return
    this.#place.announce({ name: this.#name, added: [], removed: [], entry }, this.#replica)
  }

  /** Starts afresh if the replica has begun a new epoch. */
  #followEpoch(): void {
    if (this.#epoch === this.#replica.epoch) return
    this.#epoch = this.#replica.epoch
    this.#outdated.push(...this.#records.keys())
    this.#records.clear()
    this.#version = noSpans()
    this.#note = {}
    this.#left = { weight: 0, records: 0 }
  }

  /** The next write removes the records of earlier epochs, to which a tab may have added edits that nobody has seen. */
  async #reviewOutdated(): Promise<void> {
    const outdated = new Set(this.#outdated)
    const found = await this.#place.partition.read(recordsKey(this.#name), (key) => !outdated.has(key))
    // The new epoch's first record says which edits it has taken over. Nothing is removed before that record arrives.
    if (this.#replica.note.replaced === undefined) return
    const records = [...found.values()].flatMap((bytes) => (bytes && decodeIfIntact(bytes)) ?? [])
    reportOvertaken(this.#replica, records)
  }

  async #recover(unusable: readonly Unusable[]): Promise<void> {
    const refused: Unusable[] = []
    for (const record of unusable) {
      if (decodeIfIntact(record.bytes) === undefined) await this.#setAside(record)
      else refused.push(record)
    }
    if (refused.length === 0) return

    const refusedKeys = new Set(refused.map(({ key }) => key))
    if (await this.#resolveDivergence(refusedKeys)) return this.#readRecords()

    // The catalogue may never have counted these edits, so the note has to record the loss.
    const deltas = refused.flatMap(({ bytes }) => decodeRecord(bytes).delta ?? [])
    this.#replica.noteOvertaken([...this.#spans(), ...deltas.map(spansOf)])
    await this.append([])
    for (const record of refused) await this.#setAside(record)
  }

  async #setAside({ key, bytes, reason }: Unusable): Promise<void> {
    const { partition, catalogue } = this.#place
    // Only the stored entry tells whether a damaged record has had unsent edits, and it is about to be replaced.
    await catalogue.loadOnce()
    this.#onLoss({
      code: 'storage-damaged',
      message: `the record ${key} of the local copy was set aside: ${reason}`,
    })
    await partition.write([
      { key: [...damagedKey(this.#name), key], value: bytes },
      { key: [...recordsKey(this.#name), key] },
    ])
    this.#place.announce({ name: this.#name, added: [], removed: [key], isDamage: true }, this.#replica)
  }

  /** Returns true if the store has to be read again, and false if the refused records have to be set aside. */
  async #resolveDivergence(refusedKeys: ReadonlySet<string>): Promise<boolean> {
    const epoch = this.#epoch
    const found = await this.#place.partition.read(recordsKey(this.#name), (key) => epochOf(key) !== epoch)
    // Another copy may have resolved it in the meantime.
    if (this.#replica.epoch !== epoch || latestEpoch(found.keys()) > epoch) return true

    const refused: StoredRecord[] = []
    const accepted: StoredRecord[] = []
    for (const [key, bytes] of found) {
      if (bytes === undefined) continue
      const record = decodeIfIntact(bytes)
      if (record === undefined) return false
      if (refusedKeys.has(key)) refused.push(record)
      else if (this.#records.has(key)) accepted.push(record)
      // A new epoch would remove this record before the replica has read it.
      else return true
    }
    // The writer of a refused record may have compacted it.
    if (refused.length < refusedKeys.size) return true
    return keepEditedSide(this.#replica, refused, accepted)
  }

  #snapshot(): StoredRecord {
    this.#replica.eraseCollected()
    this.#followEpoch()
    return { ...this.#recordAfter(noSpans(), [this.#replica.saveOutbox()]), note: this.#replica.note }
  }

  #recordAfter(version: Spans, outbox: readonly Uint8Array[]): StoredRecord {
    const blocks = this.#replica.inBlocks(version)
    const note = isEqual(this.#note, this.#replica.note) ? {} : this.#replica.note
    return {
      delta: blocks ?? this.#replica.deltaAfter(version),
      isInBlocks: blocks !== undefined,
      note,
      outbox,
    }
  }

  /** A collection cannot remove a record that another copy is still writing, so such a record turns up afterwards. */
  #hasCollectedText(): boolean {
    const latest = this.#note.collected
    if (latest === undefined) return false
    const version = fromBase64(latest)
    return [...this.#records.values()].some(
      ({ spans, collected }) => spans !== undefined && collected !== latest && covers(version, spans),
    )
  }

  #weigh(): { largest: number; others: number } {
    let [total, largest] = [0, 0]
    for (const { weight } of this.#records.values()) {
      total += weight
      largest = Math.max(largest, weight)
    }
    return { largest, others: total - largest }
  }

  /** Returns what is wrong with the record, if anything. */
  #load(key: string, bytes: Uint8Array): Unusable | undefined {
    try {
      const record = decodeRecord(bytes)
      const isApplied = this.#replica.load(record)
      if (record.isInBlocks && !isCompactRecord(bytes)) this.#isCompactionDue = true
      this.#note = joinNotes(this.#note, record.note ?? {})
      this.#records.set(key, {
        spans: record.delta && spansOf(record.delta),
        weight: bytes.length + RECORD_WEIGHT,
        collected: record.note?.collected,
        waiting: isApplied ? undefined : bytes,
      })
      return undefined
    } catch (error) {
      if (error instanceof SyncError) throw error
      if (isOfLaterFormat(error)) throw tooNew()
      return { key, bytes, reason: messageOf(error) }
    }
  }

  /** Returns the records that were refused after they had waited. The document drops those without an error. */
  #reviewWaiting(): Unusable[] {
    const refused: Unusable[] = []
    for (const [key, known] of this.#records) {
      if (known.waiting === undefined || known.spans === undefined) continue
      if (this.#replica.has(known.spans)) {
        known.waiting = undefined
        continue
      }
      const failure = this.#load(key, known.waiting)
      if (failure === undefined) continue
      this.#records.delete(key)
      refused.push(failure)
    }
    if (refused.length > 0) this.#version = joinSpans(this.#spans())
    return refused
  }

  #spans(): Spans[] {
    return [...this.#records.values()].flatMap(({ spans }) => spans ?? [])
  }

  async #write(record: StoredRecord, replaces: readonly string[]): Promise<boolean> {
    const [name, epoch, parent] = [this.#name, this.#epoch, recordsKey(this.#name)]
    const [key, value, spans] = [newKey(epoch), encodeRecord(record), record.delta && spansOf(record.delta)]
    // Earlier epochs go only when this one's first content is written, which a tab may hear of later than of the epoch.
    const removed = new Set([
      ...replaces,
      ...(this.#replica.note.replaced === undefined ? [] : this.#outdated),
    ])
    const entry = this.#replica.describe(
      name,
      basisOf([...this.#records.keys(), ...this.#outdated, key].filter((it) => !removed.has(it))),
    )
    const changes: Change[] = [
      { key: [...parent, key], value },
      ...Array.from(removed, (old) => ({ key: [...parent, old] })),
    ]
    const [witness] = this.#records.keys()
    const isIntact = await this.#place.partition.write(changes, {
      witness: witness === undefined ? undefined : [...parent, witness],
    })
    for (const old of removed) this.#records.delete(old)
    this.#outdated = this.#outdated.filter((old) => !removed.has(old))
    if (epoch === this.#epoch) {
      this.#records.set(key, {
        spans,
        weight: value.length + RECORD_WEIGHT,
        collected: record.note?.collected,
      })
      this.#note = joinNotes(this.#note, record.note ?? {})
      if (spans !== undefined) this.#version = joinSpans([this.#version, spans])
    } else this.#outdated.push(key)
    this.#place.announce({ name, added: [key], removed: [...removed], entry }, this.#replica)
    return isIntact
  }
}
