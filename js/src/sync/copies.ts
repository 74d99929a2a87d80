import { Listeners } from '../listeners.js'
import { newReplicaId } from '../replica-id.js'
import { hasEditsOf, type Catalogue, type Written } from '../storage/catalogue.js'
import type { Partition } from '../storage/partition.js'
import { coalesce, forEach, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { Copy, type CopyEvents, type Others } from './copy.js'
import type { CopySummary } from './doc-state.js'
import type { AccountTabs, Edits } from './messages.js'
import { newReplica, type Replica } from '../storage/replica.js'
import { SyncError, type StatusError } from '../status.js'

/** How many documents are loaded at a time for work in the background. */
export const LOAD_WIDTH = 32
/** How long an entry of the catalogue may be stale while tabs write at the same time. */
const STALE_FOR_MS = 2000

/**
 * Whom a copy serves: the app, which has it `open`, or a connection or a vault in the `background`. A `temporary` one
 * serves a single call, which fails if the store does. A `held` one keeps the unsent edits of a closed copy.
 */
export type Role = 'open' | 'background' | 'temporary' | 'held'

interface Use {
  readonly role: Role
  /** It is set from when the copy is closed until its last write has ended. */
  closing?: Promise<unknown>
  isAbandoned?: boolean
}

/** The documents of an account that this tab has in memory. It passes messages between them and the other tabs. */
export class Copies implements Others {
  readonly partition: Partition
  readonly catalogue: Catalogue
  readonly #tabs: AccountTabs
  readonly #id = newReplicaId()
  readonly #byName = new Map<string, Map<Copy, Use>>()
  readonly #everOpened = new Set<string>()
  readonly #held = new Map<string, Copy>()
  readonly #changes = new Listeners<{ copy: Copy; isLeaving: boolean }>()
  readonly #summaryChanges = new Listeners<string>()
  readonly #unreadable = new Map<string, StatusError>()
  /** The closed copies that have been edited, each with the storing of its latest edit. */
  readonly #editedLate = new Map<Copy, Promise<void>>()
  readonly #saveLateEditsSoon = coalesce(this.#saveLateEdits.bind(this))
  /** It is set from `saveBeforeExit` until the page proves to be still running. */
  #exitTimer: Timer | undefined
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
    return this.#uses.filter(([, use]) => !use.isAbandoned).map(([copy]) => copy)
  }

  get isExiting(): boolean {
    return this.#exitTimer !== undefined
  }

  /** The stored documents that could not be loaded in the background. */
  get unreadable(): ReadonlyMap<string, StatusError> {
    return this.#unreadable
  }

  /** A loaded copy that the app has open in this tab. */
  opened(name: string): Copy | undefined {
    return this.#of(name).find((copy) => copy.isLoaded && this.#byName.get(name)?.get(copy)?.role === 'open')
  }

  /** Whether the app has had a document open in this tab, or has it open in another. */
  wasOpened(name: string): boolean {
    return this.#everOpened.has(name) || this.isOpen(name)
  }

  /** A loaded copy. One that is open is preferred, because it has the latest edits. */
  loaded(name: string): Copy | undefined {
    return this.opened(name) ?? this.#of(name).find((copy) => copy.isLoaded)
  }

  /** Whether this tab has any copy of a document, even one that is being loaded or closed. */
  has(name: string): boolean {
    return this.#byName.has(name)
  }

  /** Whether a copy has all that the store and the other copies in this tab have. A connection's copy may lag behind. */
  isUpToDate(copy: Copy): boolean {
    const { name } = copy
    const isStale = this.catalogue.stale.has(name)
    // Only an open copy hears of the edits that a stale entry does not describe.
    if (isStale && this.#byName.get(name)?.get(copy)?.role !== 'open') return false
    const stored = this.catalogue.entries.get(name)
    const others = stored === undefined || isStale ? [] : [stored]
    for (const [other, { isAbandoned }] of this.#byName.get(name) ?? []) {
      if (other !== copy && other.isLoaded && !isAbandoned) others.push(other.replica.describe(name, 0))
    }
    const own = copy.replica.describe(name, 0)
    return others.every(
      (other) => other.epoch < own.epoch || (other.epoch === own.epoch && hasEditsOf(own, other)),
    )
  }

  /** The listener is called when a copy may have changed, and for the last time just before it is closed. */
  onChange(listener: (change: { copy: Copy; isLeaving: boolean }) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** What the copies of a document in this tab have, and what other tabs are holding. */
  summaries(name: string): CopySummary[] {
    const found: CopySummary[] = []
    for (const [copy, { role, closing, isAbandoned }] of this.#byName.get(name) ?? []) {
      if (!copy.isLoaded || isAbandoned || role === 'held') continue
      const entry = copy.replica.describe(name, 0)
      const isOpen = role === 'open' && closing === undefined
      found.push({ entry, role: isOpen ? 'open' : 'background', failure: copy.failure })
    }
    for (const [, held] of this.#tabs.facts('held', name)) found.push({ ...held, role: 'held' })
    return found
  }

  /** The listener is called with the name of a document whose summaries or readability may have changed. */
  onSummaryChange(listener: (name: string) => void): Unsubscribe {
    return this.#summaryChanges.add(listener)
  }

  create(name: string, replica: Replica, role: Role, events: CopyEvents): Copy {
    if (role === 'open') this.#everOpened.add(name)
    let hasLoaded = false
    const onChange = () => {
      if (copy.isLoaded && !hasLoaded) {
        hasLoaded = true
        // Held edits count as stored ones, so the copy has them by the time that it has loaded.
        const held = this.#held.get(name)
        if (held !== undefined) copy.absorb(held)
      }
      events.onChange()
      this.#summaryChanges.emit(name)
      if (copy.isLoaded) this.#changes.emit({ copy, isLeaving: false })
    }
    const copy = new Copy(name, replica, this, { ...events, onChange })
    const copies = this.#byName.get(name) ?? new Map<Copy, Use>()
    copies.set(copy, { role })
    this.#byName.set(name, copies)
    return copy
  }

  /**
   * Closes a copy, and frees it unless it is the app's. It rejects if the last write fails. Unsent edits then stay in
   * memory, from where they are still sent, and stored as soon as that is possible.
   */
  close(copy: Copy, isAbandoned = false): Promise<void> {
    const use = this.#byName.get(copy.name)?.get(copy)
    if (use === undefined) return Promise.resolve()
    if (copy.isLoaded && !isAbandoned) this.#changes.emit({ copy, isLeaving: true })
    use.isAbandoned = isAbandoned || this.#isEnded
    const closing = this.#finishClosing(copy, use)
    use.closing = closing
    this.#summaryChanges.emit(copy.name)
    return closing
  }

  /** Loads a document for some work, and resolves when the result is stored. */
  async use<Result>(name: string, work: (copy: Copy) => Result | Promise<Result>): Promise<Result> {
    const copy = this.create(name, newReplica(), 'temporary', { onChange: () => undefined })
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
    const writes = []
    for (const [copy, { closing }] of this.#uses) {
      if (closing !== undefined) writes.push(closing)
      else if (copy.isLoaded) writes.push(copy.flush())
    }
    await Promise.allSettled(writes)
    await this.catalogue.save()
  }

  /** Starts to write before it returns. */
  saveBeforeExit(): void {
    this.#exitTimer ??= unref(setTimeout(() => (this.#exitTimer = undefined)))
    for (const copy of this.writing) copy.saveBeforeExit()
    this.#saveLateEdits()
  }

  /**
   * An edit of a closed copy is stored by opening the document again, for which a page that ends has no time. Until `storing`
   * has settled, the closed copy therefore writes the edit itself if the page may end.
   */
  protectLateEdit(closed: Copy, storing: Promise<void>): void {
    const release = () => {
      if (this.#editedLate.get(closed) === storing) this.#editedLate.delete(closed)
    }
    this.#editedLate.set(closed, storing)
    storing.then(release, release)
    // The app's own listeners for the end of the page may run after ours.
    if (this.isExiting) this.#saveLateEditsSoon()
  }

  /** Ends all work in the background. */
  end(): void {
    this.#isEnded = true
    clearTimeout(this.#refreshTimer)
    for (const copy of this.#held.values()) this.#stopHolding(copy)
  }

  /** Whether the app has a document open in any tab. */
  isOpen(name: string): boolean {
    return this.#tabs.facts('open', name).length > 0
  }

  isShared(name: string): boolean {
    return this.isOpen(name) || this.#tabs.facts('held', name).length > 0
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

  get #uses(): [Copy, Use][] {
    return [...this.#byName.values()].flatMap((copies) => [...copies])
  }

  /** The copies of a document that have not been closed. */
  #of(name: string): Copy[] {
    const found = []
    for (const [copy, { closing }] of this.#byName.get(name) ?? []) {
      if (closing === undefined) found.push(copy)
    }
    return found
  }

  #saveLateEdits(): void {
    for (const closed of this.#editedLate.keys()) closed.saveBeforeExit()
  }

  async #finishClosing(copy: Copy, { role, isAbandoned }: Use): Promise<void> {
    try {
      await copy.close(isAbandoned)
    } catch (error) {
      const isHoldable = role === 'open' || role === 'background'
      if (isHoldable && !this.#isEnded && !copy.isRestorable) this.#hold(copy)
      throw error
    } finally {
      const copies = this.#byName.get(copy.name)
      copies?.delete(copy)
      if (copies?.size === 0) this.#byName.delete(copy.name)
      if (role !== 'open') copy.replica.free()
      this.#summaryChanges.emit(copy.name)
    }
  }

  /** Keeps the content of a closed copy in a new one, which goes on trying to write it. */
  #hold(closed: Copy): void {
    const { name } = closed
    const review = () => {
      this.#reviewHeld(name)
    }
    const held = this.#held.get(name) ?? this.create(name, newReplica(), 'held', { onChange: review })
    // The edits must be safe before the store is read, which may fail as well.
    if (!held.isLoaded) held.loadEmpty()
    held.absorb(closed)
    held.refresh().catch(() => undefined)
    this.#held.set(name, held)
    this.#reviewHeld(name, closed.failure)
    // A connection's copy may have asked for the edits just after the closed one had stopped answering.
    held.greet()
  }

  /** Tells the tabs what a held copy has, until either the store or a daemon has all of it. */
  #reviewHeld(name: string, firstFailure?: StatusError): void {
    const copy = this.#held.get(name)
    if (copy === undefined) return
    const stated = this.#tabs.facts('held', name).find(([id]) => id === this.#id)
    const failure = copy.failure ?? firstFailure ?? stated?.[1].failure
    this.#tabs.state('held', name, this.#id, { entry: copy.replica.describe(name, 0), failure })
    const isStored = copy.isSettled && copy.failure === undefined
    if (isStored || copy.isRestorable) this.#stopHolding(copy)
  }

  #stopHolding(copy: Copy): void {
    const { name } = copy
    this.#held.delete(name)
    // The tabs have to see the last state first, or they would take the edits for lost.
    const withdraw = () => {
      if (!this.#held.has(name)) this.#tabs.state('held', name, this.#id, undefined)
    }
    unref(setTimeout(withdraw))
    // The copy may be in the middle of a call.
    queueMicrotask(() => void this.close(copy).catch(() => undefined))
  }

  #handleWritten(isOwn: boolean, written: Written, by?: Replica): void {
    if (this.#isEnded) return
    this.catalogue.record(written, isOwn)
    for (const copy of this.#of(written.name)) if (copy.replica !== by) copy.noticeWrite(written)
  }
}
