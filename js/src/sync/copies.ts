import { Engine } from '../engine.js'
import { RawDoc } from '../generated/bindings.js'
import { Listeners } from '../listeners.js'
import { newReplicaId } from '../replica-id.js'
import type { Catalogue, Written } from '../storage/catalogue.js'
import type { Partition } from '../storage/partition.js'
import { forEach, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { Copy, type CopyEvents, type Others } from './copy.js'
import type { AccountTabs, Edits } from './messages.js'
import { Replica } from '../storage/replica.js'
import { SyncError, type StatusError } from '../status.js'

/** How many documents are loaded at a time for work in the background. */
export const LOAD_WIDTH = 32
/** How long an entry of the catalogue may be stale while tabs write at the same time. */
const STALE_FOR_MS = 2000

/** A replica for work in the background. */
export function newReplica(raw = new RawDoc(newReplicaId())): Replica {
  return new Replica(new Engine(raw))
}

/** The documents of an account that this tab has in memory. It passes messages between them and the other tabs. */
export class Copies implements Others {
  readonly partition: Partition
  readonly catalogue: Catalogue
  readonly #tabs: AccountTabs
  /** For each name, its copies and whether the app has them open. */
  readonly #byName = new Map<string, Map<Copy, boolean>>()
  readonly #changes = new Listeners<{ copy: Copy; isLeaving: boolean }>()
  readonly #unreadable = new Map<string, StatusError>()
  /** The copies that are being closed, unless they are abandoned. */
  readonly #closing = new Map<Promise<unknown>, Copy | undefined>()
  #refreshTimer: Timer | undefined
  #isEnded = false

  constructor(partition: Partition, catalogue: Catalogue, tabs: AccountTabs) {
    this.partition = partition
    this.catalogue = catalogue
    this.#tabs = tabs
    tabs.onMessage('written', this.#handleWritten.bind(this, false))
    tabs.onMessage('edits', (edits) => {
      for (const copy of this.#of(edits.name)) copy.receive(edits)
    })
    catalogue.onChange((name) => {
      if (catalogue.stale.has(name) && !this.#isEnded)
        this.#refreshTimer ??= unref(setTimeout(() => void this.refreshStale(), STALE_FOR_MS))
    })
  }

  get all(): Copy[] {
    return [...this.#byName.keys()].flatMap((name) => this.#of(name))
  }

  /** The copies that may still write, including those that are being closed. */
  get writing(): Copy[] {
    return [...this.all, ...[...this.#closing.values()].flatMap((copy) => copy ?? [])]
  }

  /** The stored documents that could not be loaded in the background. */
  get unreadable(): ReadonlyMap<string, StatusError> {
    return this.#unreadable
  }

  /** A loaded copy that the app has open in this tab. */
  opened(name: string): Copy | undefined {
    return this.#of(name).find((copy) => copy.isLoaded && this.#byName.get(name)?.get(copy))
  }

  /** A loaded copy. One that is open is preferred, because it has the latest edits. */
  loaded(name: string): Copy | undefined {
    return this.opened(name) ?? this.#of(name).find((copy) => copy.isLoaded)
  }

  /** The listener is called when a copy may have changed, and for the last time just before it is closed. */
  onChange(listener: (change: { copy: Copy; isLeaving: boolean }) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  create(name: string, replica: Replica, isOpen: boolean, events: CopyEvents): Copy {
    const onChange = () => {
      events.onChange()
      if (copy.isLoaded) this.#changes.emit({ copy, isLeaving: false })
    }
    const copy = new Copy(name, replica, this, { ...events, onChange })
    this.#byName.set(name, (this.#byName.get(name) ?? new Map<Copy, boolean>()).set(copy, isOpen))
    return copy
  }

  /** Closes a copy, and frees it unless it is the app's. */
  close(copy: Copy, isAbandoned = false): Promise<void> {
    const copies = this.#byName.get(copy.name)
    const isOpen = copies?.get(copy)
    if (copy.isLoaded && !isAbandoned) this.#changes.emit({ copy, isLeaving: true })
    const closing = copy.close(isAbandoned || this.#isEnded).finally(() => {
      this.#closing.delete(closing)
      if (isOpen === false) copy.replica.free()
    })
    this.#closing.set(closing, isAbandoned || this.#isEnded ? undefined : copy)
    copies?.delete(copy)
    if (copies?.size === 0) this.#byName.delete(copy.name)
    return closing
  }

  /** Loads a document for some work, and resolves when the result is stored. */
  async use<Result>(name: string, work: (copy: Copy) => Result | Promise<Result>): Promise<Result> {
    const copy = this.create(name, newReplica(), false, { onChange: () => undefined })
    try {
      await copy.load().catch((error: unknown) => {
        if (error instanceof SyncError)
          this.#unreadable.set(name, { code: error.code, message: error.message })
        throw error
      })
      this.#unreadable.delete(name)
      return await work(copy)
    } finally {
      await this.close(copy).catch(() => undefined)
    }
  }

  /** Loads the documents whose entries are stale, which corrects these. */
  async refreshStale(): Promise<void> {
    clearTimeout(this.#refreshTimer)
    this.#refreshTimer = undefined
    await forEach(this.catalogue.stale, LOAD_WIDTH, async (name) => {
      if (this.#isEnded || this.#unreadable.has(name) || !this.catalogue.stale.has(name)) return
      await (this.loaded(name)?.refresh() ?? this.use(name, () => undefined)).catch(() => undefined)
    })
  }

  /** Resolves when no copy is being closed, and the open ones have stored their edits or have failed to. */
  async settle(): Promise<void> {
    await Promise.allSettled([
      ...this.#closing.keys(),
      ...this.all.map((copy) => (copy.isLoaded ? copy.flush() : undefined)),
    ])
    await this.catalogue.save()
  }

  /** Ends all work in the background. */
  end(): void {
    this.#isEnded = true
    clearTimeout(this.#refreshTimer)
  }

  isOpen(name: string): boolean {
    return this.#tabs.facts('open', name).length > 0
  }

  share(edits: Edits, from: Copy): void {
    this.#tabs.send('edits', edits)
    // A listener of the app may be in the middle of a transaction on another copy.
    queueMicrotask(() => {
      for (const copy of this.#of(edits.name)) if (copy !== from) copy.receive(edits)
    })
  }

  announce(written: Written, by?: Replica): void {
    this.#tabs.send('written', written)
    this.#handleWritten(true, written, by)
  }

  #of(name: string): Copy[] {
    return [...(this.#byName.get(name)?.keys() ?? [])]
  }

  #handleWritten(isOwn: boolean, written: Written, by?: Replica): void {
    if (this.#isEnded) return
    this.catalogue.record(written, isOwn)
    for (const copy of this.#of(written.name)) if (copy.replica !== by) copy.noticeWrite(written)
  }
}
