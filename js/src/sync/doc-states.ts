import { isPending, keyOf, type LocalFiles } from '../attachments/local.js'
import { isEqual } from '../equal.js'
import { isModuleLoaded } from '../init.js'
import { Listeners } from '../listeners.js'
import { toggle } from '../sets.js'
import { DROPPED, lossError, named, type Status, type StatusError, type Unsent } from '../status.js'
import { Cache } from '../storage/cache.js'
import { Tally } from '../tally.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import type { Copies } from './copies.js'
import {
  countUnsent,
  nextState,
  problemOf,
  UNKNOWN,
  unsentIn,
  type DocEvent,
  type DocState,
  type Lasting,
  type Observation,
} from './doc-state.js'
import type { AccountTabs } from './messages.js'

export interface StateChange {
  readonly name: string
  readonly before: DocState
  readonly after: DocState
}

/**
 * The state of each document of an account, whether or not it is open. Every status, list and connection reads it here.
 * A document is observed again in a microtask after anything about it has changed, or sooner if somebody asks.
 */
export class DocStates {
  readonly #copies: Copies
  readonly #files: LocalFiles
  readonly #tabs: AccountTabs
  readonly #states = new Map<string, DocState>()
  readonly #outdated = new Set<string>()
  readonly #unsent = new Tally()
  readonly #unsentInClosed = new Tally()
  readonly #stuck = new Set<string>()
  /** Without it, a withdrawn document would look current after an offline start, and a loss would be forgotten. */
  readonly #lasting: Cache<Lasting & { name: string }>
  readonly #changes = new Listeners<StateChange>()
  #unannounced: StateChange[] = []
  readonly #refreshSoon = coalesce(this.refresh.bind(this))
  readonly #saveSoon = coalesce(() => void this.save())
  #isEnded = false

  constructor(copies: Copies, files: LocalFiles, tabs: AccountTabs) {
    this.#copies = copies
    this.#files = files
    this.#tabs = tabs
    this.#lasting = new Cache(copies.partition, ['states'])

    const outdate = this.#outdate.bind(this)
    copies.catalogue.onChange(outdate)
    copies.onSummaryChange(outdate)
    files.onChange(outdate)
    tabs.onFact(({ kind, name }) => {
      if (kind !== 'lock') outdate(name)
    })
    tabs.onMessage('discarded', ({ name }) => {
      this.#handle(name, { type: 'discarded' })
    })
    tabs.onMessage('access', ({ name, isWithdrawn }) => {
      this.#handle(name, { type: 'access', isWithdrawn })
    })
  }

  get all(): ReadonlyMap<string, DocState> {
    this.refresh()
    return this.#states
  }

  /** How many edits and attachments no daemon has confirmed. */
  get unsentCount(): number {
    this.refresh()
    return this.#unsent.total
  }

  /** Like `unsentCount`, for the documents that no tab has open. */
  get unsentCountOfClosed(): number {
    this.refresh()
    return this.#unsentInClosed.total
  }

  /** The documents with such changes. */
  get unsentNames(): Iterable<string> {
    this.refresh()
    return this.#unsent.names
  }

  /** The documents that have a problem. */
  get stuckNames(): Iterable<string> {
    this.refresh()
    return this.#stuck
  }

  /** The error of a closed document whose unsent changes are lost, or are only in memory. */
  get dangerToClosed(): StatusError | undefined {
    for (const name of this.stuckNames) {
      const { isOpen, held, loss, failure } = this.get(name)
      if (isOpen) continue
      if (loss !== undefined) return named(name, lossError(loss.code))
      if (held.length > 0 && failure !== undefined) return named(name, failure)
    }
    return undefined
  }

  get withdrawnNames(): Iterable<string> {
    const withdrawn = [...this.#lasting.values.values()].filter(({ isWithdrawn }) => isWithdrawn)
    return withdrawn.map(({ name }) => name)
  }

  get(name: string): DocState {
    this.refresh()
    return this.#states.get(name) ?? UNKNOWN
  }

  /** Observes the documents that may have changed. Reading a state does so by itself. */
  refresh(): void {
    // The store and other tabs can report documents before this tab is able to compare versions.
    if (!isModuleLoaded()) return
    for (const name of this.#outdated) {
      const state = this.#states.get(name) ?? UNKNOWN
      this.#set(name, nextState(state, { type: 'observed', observation: this.#observe(name) }))
    }
    this.#outdated.clear()
    this.#announce()
  }

  /** The listener may be called while somebody reads a state, so it should only schedule work. */
  onChange(listener: (change: StateChange) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** The documents with changes that no daemon has, sorted by name. */
  unsent(): Unsent[] {
    const names = [...this.unsentNames].sort()
    return names.map((name) => {
      const state = this.get(name)
      const error = problemOf(state)
      return { name, ...unsentIn(state), ...(error && { error }) }
    })
  }

  /** The documents that have no unsent changes, but edits that a rebase has left out. Those count as one edit. */
  dropped(): Unsent[] {
    const names = [...this.stuckNames].filter((name) => this.get(name).hasDropped && !this.hasUnsent(name))
    return names.sort().map((name) => ({ name, edits: 1, attachments: 0, error: DROPPED }))
  }

  /** Whether the local copy of a document can be removed without losing any of the user's changes. */
  isRemovable(name: string): boolean {
    return !this.hasUnsent(name) && !this.get(name).hasDropped
  }

  hasUnsent(name: string): boolean {
    return countUnsent(this.get(name)) > 0
  }

  /** The progress of the uploads of these documents. */
  upload(isIncluded: (name: string) => boolean): Status['upload'] {
    const files = this.#files.pending.filter(({ name, state }) => state === 'upload' && isIncluded(name))
    if (files.length === 0) return undefined
    const total = { size: 0, sent: 0 }
    for (const file of files) {
      const progress = this.#tabs.facts('upload', file.name).find(([id]) => id === keyOf(file))
      total.size += file.size
      total.sent += progress?.[1].sent ?? 0
    }
    return total
  }

  /** Records in all tabs that the unsent changes of a document are gone on purpose. */
  noteDiscard(name: string): void {
    this.#tabs.send('discarded', { name })
    this.#handle(name, { type: 'discarded' })
  }

  noteLostAttachment(name: string): void {
    this.#handle(name, { type: 'attachmentLost' })
  }

  /** Records in all tabs whether a daemon lets this user read a document. */
  noteAccess(name: string, isWithdrawn: boolean): void {
    if (this.get(name).isWithdrawn === isWithdrawn) return
    this.#tabs.send('access', { name, isWithdrawn })
    this.#handle(name, { type: 'access', isWithdrawn })
  }

  /** Reads what other tabs and earlier runs have found out. */
  async load(): Promise<void> {
    const stored = await this.#lasting.read().catch(() => [])
    for (const lasting of stored) {
      // What this tab has found out during the read is newer.
      if (this.#lasting.values.has(lasting.name)) continue
      this.#lasting.set(lasting.name, lasting, false)
      this.#handle(lasting.name, { type: 'restored', lasting })
      // The lost edits may have returned since.
      this.#outdate(lasting.name)
    }
    this.#lasting.markLoaded()
    // A loss may have been found meanwhile.
    this.#saveSoon()
  }

  save(isUrgent = false): Promise<void> {
    return this.#lasting.save(isUrgent)
  }

  /** Forgets all documents for good, because the account has ended. Their edits do not count as lost. */
  end(): void {
    this.#isEnded = true
    this.#outdated.clear()
    for (const name of this.#states.keys()) this.#set(name, UNKNOWN)
    this.#announce()
  }

  #handle(name: string, event: DocEvent): void {
    if (this.#isEnded) return
    this.#set(name, nextState(this.get(name), event))
    this.#announce()
  }

  #outdate(name: string): void {
    if (this.#isEnded) return
    this.#outdated.add(name)
    this.#refreshSoon()
  }

  #observe(name: string): Observation {
    const { catalogue } = this.#copies
    const failedUpload = this.#tabs.facts('upload', name).find(([, { error }]) => error)
    return {
      stored: catalogue.entries.get(name),
      isStale: catalogue.stale.has(name),
      isDamaged: catalogue.damaged.has(name),
      unreadable: this.#copies.unreadable.get(name),
      copies: this.#copies.summaries(name),
      isOpen: this.#copies.isOpen(name),
      attachments: this.#countAttachments(name),
      uploadError: failedUpload?.[1].error,
      reports: this.#tabs.facts('progress', name),
    }
  }

  #countAttachments(name: string): number {
    // A file waits for its upload a moment before its call of `attach` has ended, and must not count twice.
    const running = this.#tabs.facts('attaching', name).map(([copy]) => copy)
    const waiting = this.#files
      .of(name)
      .filter((file) => isPending(file) && !running.includes(file.copy ?? ''))
    return running.length + waiting.length
  }

  #set(name: string, after: DocState): void {
    const before = this.#states.get(name) ?? UNKNOWN
    if (isEqual(before, after)) return
    if (isEqual(after, UNKNOWN)) this.#states.delete(name)
    else this.#states.set(name, after)

    const unsent = countUnsent(after)
    this.#unsent.set(name, unsent)
    this.#unsentInClosed.set(name, after.isOpen ? 0 : unsent)
    toggle(this.#stuck, name, problemOf(after) !== undefined)
    this.#unannounced.push({ name, before, after })
    if (!this.#isEnded) this.#storeLasting(name, after)
  }

  #storeLasting(name: string, { isWithdrawn, loss }: DocState): void {
    const stored = this.#lasting.values.get(name)
    const isSameLoss = isEqual(stored?.loss, loss)
    if (isSameLoss && isWithdrawn === (stored?.isWithdrawn ?? false)) return
    const isNeeded = isWithdrawn || loss !== undefined
    this.#lasting.set(name, isNeeded ? { name, isWithdrawn, loss } : undefined, true)
    // A program in Node may end before the cache saves by itself.
    if (!isSameLoss) this.#saveSoon()
  }

  /** The listeners read states too. If any were still outdated, each would be observed one call deeper. */
  #announce(): void {
    if (this.#unannounced.length === 0) return
    const changes = this.#unannounced
    this.#unannounced = []
    for (const change of changes) this.#changes.emit(change)
  }
}
