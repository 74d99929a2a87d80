import { hashOf } from '../hash.js'
import { messageOf, SyncError } from '../status.js'
import { Cache } from '../storage/cache.js'
import type { Entry } from '../storage/catalogue.js'
import type { DocState } from '../sync/doc-state.js'
import { coalesce, forEach, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import type { Sides } from './actions.js'
import { Pair, stampOf } from './pair.js'

/** How many pairs are loaded or busy at a time for documents that are not open. */
const MAX_LOADING = 8
/** A pair that is not in use stays in memory for a while, because its entries would have to be checked again. */
const MAX_IDLE = 32
const IDLE_MS = 10_000

interface Slot {
  readonly pair: Pair
  users: number
  usedAt: number
}

/** With a full store, the latest edits are only in memory. */
function latestEntry({ stored, unstored }: DocState): Entry | undefined {
  return unstored?.entry ?? stored
}

/** Decides which documents have to be compared with their carriers, and keeps the pairs that do so. */
export class Bridge {
  readonly sides: Sides
  readonly #onChange: () => void
  readonly #slots = new Map<string, Slot>()
  /** The names of the local documents by their carriers, and the reverse. */
  readonly #names = new Map<string, string>()
  readonly #carriers = new Map<string, string>()
  /** The stamp at which each pair last agreed, so that a start loads only what has changed. */
  readonly #marks: Cache<{ name: string; stamp: number }>
  /** The same for those with a problem. They are tried again when keys or proofs arrive. */
  readonly #stuck = new Map<string, number>()
  /** The carriers whose signed deletions have been looked at since the start. The stamps do not cover those. */
  readonly #checked = new Set<string>()
  readonly #queue = new Set<string>()
  readonly #suspended = new Set<string>()
  readonly #closing = new Set<Promise<unknown>>()
  readonly #subscriptions: Unsubscribe[] = []
  readonly #advanceSoon = coalesce(this.#advance.bind(this))
  #sweepTimer: Timer | undefined
  #loading = 0
  #hasScanned = false
  #isClosed = false

  constructor(sides: Sides, onChange: () => void) {
    this.sides = sides
    this.#onChange = onChange
    this.#marks = new Cache(sides.plain.partition, ['marks'])
  }

  /** Whether all stored entries have been read, and all edits sealed. */
  get isSettled(): boolean {
    return (
      this.#hasScanned &&
      this.#queue.size === 0 &&
      this.#closing.size === 0 &&
      [...this.#slots.values()].every(({ pair }) => pair.isSettled)
    )
  }

  async start(): Promise<void> {
    const { plain, sealed, membership } = this.sides
    for (const mark of await this.#marks.read().catch(() => [])) this.#marks.set(mark.name, mark, false)
    this.#marks.markLoaded()
    this.#subscriptions.push(
      plain.states.onChange(({ name }) => {
        this.#reviewDocument(name)
      }),
      sealed.states.onChange(({ name }) => {
        this.#reviewCarrier(name)
      }),
      membership.onChange(this.#reviewKeys.bind(this)),
      membership.onDeletion((id) => {
        this.#checked.delete(id)
        if (this.#hasScanned) this.#review(id)
      }),
      // The carriers hear first that the page is left, and close their connection right afterwards.
      sealed.onExit(this.#sealBeforeExit.bind(this)),
    )
    this.#reviewKeys()
  }

  /** The carrier of a document. The device must have been admitted. */
  carrierOf(name: string): string {
    const id = this.#carriers.get(name) ?? this.sides.membership.keyring.carrier(name)
    if (id === undefined)
      throw new SyncError({ code: 'not-a-member', message: 'this device has not been admitted to the vault' })
    this.#carriers.set(name, id)
    this.#names.set(id, name)
    return id
  }

  nameOf(carrier: string): string | undefined {
    return this.#names.get(carrier)
  }

  /** The pair of a carrier, which stays until `release` is called. */
  acquire(id: string): Pair {
    const slot = this.#slots.get(id) ?? this.#open(id)
    const name = this.#names.get(id)
    if (name !== undefined) slot.pair.setName(name)
    slot.users++
    return slot.pair
  }

  release({ id }: Pair): void {
    const slot = this.#slots.get(id)
    if (slot !== undefined) slot.users--
    this.#advanceSoon()
  }

  async use(id: string, work: (pair: Pair) => Promise<unknown>): Promise<void> {
    const pair = this.acquire(id)
    await work(pair).finally(this.release.bind(this, pair))
  }

  /** Changes both sides of a document, without either being repaired from the other in between. */
  async suspend(id: string, change: () => Promise<void>): Promise<void> {
    this.#suspended.add(id)
    try {
      if (this.#slots.get(id)?.users === 0) this.#close(id)
      await Promise.all(this.#closing)
      await (this.#slots.get(id)?.pair.suspend(change) ?? change())
    } finally {
      this.#suspended.delete(id)
      this.sides.problems.set(id, undefined, [])
      this.#stuck.delete(id)
      this.#slots.get(id)?.pair.updateSoon()
      this.#review(id)
    }
  }

  /** Seals the edits that wait for their batch. */
  async flush(): Promise<void> {
    await this.sides.plain.copies.settle()
    const waiting = [...this.#slots.values()].filter(({ pair }) => !pair.isSettled)
    await Promise.allSettled(waiting.map(({ pair }) => pair.flush()))
  }

  /** Removes deleted text and overwritten values from all carriers, so that a new member cannot read them. */
  async scrub(): Promise<void> {
    const { entries } = this.sides.sealed.catalogue
    await forEach([...entries], MAX_LOADING, async ([name, { deletion }]) => {
      const id = this.#idOf(name)
      if (id === undefined || deletion !== undefined || this.#isClosed) return
      await this.use(id, (pair) => pair.scrub())
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#sweepTimer)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    for (const id of this.#slots.keys()) this.#close(id)
    await Promise.all(this.#closing)
    await this.#marks.save()
  }

  #sealBeforeExit(): void {
    const { plain, sealed, membership } = this.sides
    membership.saveBeforeExit()
    plain.saveBeforeExit()
    for (const { pair } of this.#slots.values()) pair.sealNow()
    sealed.copies.saveBeforeExit()
  }

  #reviewKeys(): void {
    const { plain, sealed, membership, problems } = this.sides
    problems.set('members', undefined, membership.errors)
    for (const { pair } of this.#slots.values()) pair.updateSoon()
    for (const id of this.#stuck.keys()) this.#queue.add(id)
    this.#stuck.clear()
    if (!this.#hasScanned && membership.hasKeys) {
      this.#hasScanned = true
      for (const name of [...plain.catalogue.entries.keys(), ...plain.catalogue.stale])
        this.#reviewDocument(name)
      for (const name of [...sealed.catalogue.entries.keys(), ...sealed.catalogue.stale])
        this.#reviewCarrier(name)
    }
    this.#advanceSoon()
  }

  #reviewDocument(name: string): void {
    if (this.#hasScanned) this.#review(this.carrierOf(name))
  }

  #reviewCarrier(name: string): void {
    const id = this.#idOf(name)
    if (this.#hasScanned && id !== undefined) this.#review(id)
  }

  /** The id in the name of a document's carrier. */
  #idOf(name: string): string | undefined {
    const { prefix } = this.sides.carriers
    const id = name.slice(prefix.length)
    return name.startsWith(prefix) && /^[0-9a-f]{32}$/.test(id) ? id : undefined
  }

  #review(id: string): void {
    const [pair, name] = [this.#slots.get(id)?.pair, this.#names.get(id)]
    if (pair === undefined) this.#queue.add(id)
    else if (name !== undefined && pair.name === undefined) pair.setName(name)
    // The status of a deleted carrier stays the same when its name is reused.
    else if (pair.carrier?.status.error?.code === 'deleted') pair.updateSoon()
    this.#advanceSoon()
  }

  #isDue(id: string): boolean {
    const { plain, sealed, carriers } = this.sides
    const [name, carrierName] = [this.#names.get(id) ?? '', carriers.prefix + id]
    const doc = latestEntry(plain.states.get(name))
    const carrier = latestEntry(sealed.states.get(carrierName))
    if (carrier?.deletion !== undefined)
      return doc !== undefined && (doc.deletion === undefined || doc.unsynced > 0) && !this.#stuck.has(id)
    const hasDeletion = doc?.deletion !== undefined || this.sides.membership.keyring.hasDeletions(id)
    if (hasDeletion && !this.#checked.has(id)) return true
    if (doc?.deletion !== undefined && doc.unsynced > 0) return !this.#stuck.has(id)
    if (plain.catalogue.stale.has(name) || sealed.catalogue.stale.has(carrierName)) return true
    if (carrier?.version === undefined && doc?.version === undefined) return false
    const stamp = hashOf(
      stampOf(
        carrier?.version,
        !sealed.states.hasUnsent(carrierName),
        carrier?.isDownloaded === true,
        doc?.version,
      ),
    )
    return stamp !== this.#marks.values.get(id)?.stamp && stamp !== this.#stuck.get(id)
  }

  #advance(): void {
    if (this.#isClosed) return
    // Every open carrier adds to the cost of the next one, and a long queue would push the idle ones out anyway.
    this.#closeIdle(0, this.#queue.size > MAX_IDLE ? 0 : MAX_IDLE)
    for (const id of this.#queue) {
      if (this.#loading >= MAX_LOADING) break
      this.#queue.delete(id)
      if (!this.#slots.has(id) && !this.#suspended.has(id) && this.#isDue(id)) this.#open(id)
    }
    if (this.#slots.size > 0) {
      this.#sweepTimer ??= unref(
        setTimeout(() => {
          this.#sweepTimer = undefined
          this.#closeIdle(IDLE_MS, 0)
          this.#advanceSoon()
        }, IDLE_MS),
      )
    }
    this.#onChange()
  }

  #open(id: string): Slot {
    const slot = { pair: new Pair(id, this.#names.get(id), this.sides), users: 0, usedAt: performance.now() }
    this.#slots.set(id, slot)
    slot.pair.onChange(() => {
      slot.usedAt = performance.now()
      this.#advanceSoon()
    })
    const fail = (error: unknown) => {
      this.sides.problems.set(id, slot.pair.name, [
        { code: error instanceof SyncError ? error.code : 'storage-failed', message: messageOf(error) },
      ])
      this.#close(id)
    }
    this.#loading++
    void slot.pair.ready.catch(fail).then(() => {
      this.#loading--
      this.#advanceSoon()
    })
    return slot
  }

  /** Closes the oldest pairs that have been idle for this long, until only `kept` are left. */
  #closeIdle(idleMs: number, kept: number): void {
    for (const [id, { pair, users, usedAt }] of this.#slots) {
      if (this.#slots.size <= kept) return
      if (users === 0 && performance.now() - usedAt >= idleMs && pair.isSettled) this.#close(id)
    }
  }

  #close(id: string): void {
    const pair = this.#slots.get(id)?.pair
    if (pair === undefined) return
    this.#slots.delete(id)
    this.#checked.add(id)
    if (this.sides.problems.carriers.includes(id)) this.#stuck.set(id, hashOf(pair.stamp))
    else if (pair.isSettled) this.#marks.set(id, { name: id, stamp: hashOf(pair.stamp) }, true)
    // The status of each side reports what its store has failed to write.
    const closing: Promise<unknown> = pair
      .close()
      .catch(() => undefined)
      .finally(() => {
        this.#closing.delete(closing)
        this.#advanceSoon()
      })
    this.#closing.add(closing)
  }
}
