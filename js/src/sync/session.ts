import { fromBase64 } from '../base64.js'
import { Permission, RawSession } from '../generated/bindings.js'
import { newReplicaId } from '../replica-id.js'
import { toggle } from '../sets.js'
import { unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { FORBIDDEN, Hosted, READ_ONLY } from './hosted.js'
import type { LocalData } from './local-data.js'
import { includes, type Interest } from './messages.js'
import { platform } from './platform.js'
import { noSpans, type Spans } from '../storage/replica.js'
import { DELETED, type StatusError } from '../status.js'

/** A document that is not open leaves memory after this long, and at once if more than this many are there. */
const IDLE_MS = 2000
const MAX_IDLE_DOCUMENTS = 64
/** While more documents wait for the store, the daemon is not asked for further ones. */
const MAX_UNSTORED = 1024
/** How many closed documents are subscribed to at a time. The protocol limits the number of names. */
const MAX_ERRANDS = 500
/** How many documents are subscribed to by name because the daemon does not list them. A connection has room for about 8,000 names. */
const MAX_UNLISTED = 4000

type SessionEvent =
  | { type: 'hello' }
  | { type: 'close'; reason: string }
  | { type: 'changed'; name: string; spans: Spans }
  | { type: 'load' | 'deleted' | 'acknowledged' | 'synced' | 'presence'; name: string }
  | { type: 'behind' | 'otherKind' | 'withheld' | 'refused'; name: string; reason: string }

export interface SessionEvents {
  /** `advance` is due. */
  onChange(): void
  /** The connection must end. Without an error, the next one may start at once. */
  onEnd(error?: StatusError): void
  /** A document whose edits were refused has new ones, which the daemon looks at only on another connection. */
  onRetry(): void
}

/**
 * Syncs documents over one connection: those within its interests, and as *errands* all closed ones with unsent edits. It knows their
 * versions from the catalogue, and has in memory only those that are open or changing.
 */
export class Session {
  readonly id = newReplicaId()
  readonly raw: RawSession
  readonly #data: LocalData
  readonly #events: SessionEvents
  readonly #subscriptions: Unsubscribe[]
  readonly #interests = new Set<Interest>()
  readonly #errands = new Set<string>()
  readonly #subscribed = new Set<string>()
  readonly #hosted = new Map<string, Hosted>()
  readonly #unstored = new Set<string>()
  /** The state in which the session has got each document from the catalogue. */
  readonly #learned = new Map<string, string>()
  readonly #refusals = new Map<string, { error: StatusError | undefined; unsynced: number }>()
  readonly #problems = new Map<string, StatusError>()
  readonly #reported = new Set<string>()
  readonly #uninquired = new Set<string>()
  #dirty = new Set<string>()
  /** The documents within a prefix that are also subscribed to by name, since the daemon decides on each when it is asked. */
  readonly #requested = new Set<string>()
  /** The local documents that the daemon has not listed. They are subscribed to by name, so that they stay current. */
  readonly #unlisted = new Set<string>()
  #sweepTimer: Timer | undefined
  #hasHello = false
  #hasCaughtUp = false
  #hasExchanged = false
  #hasWorked = false
  #isClosed = false

  constructor(data: LocalData, interests: Iterable<Interest>, events: SessionEvents) {
    this.raw = new RawSession(
      performance.now(),
      data.ids.wildcard,
      platform().client,
      Math.random() * 2 ** 32,
    )
    this.#data = data
    this.#events = events
    for (const interest of interests) this.add(interest)
    this.#subscriptions = [
      data.catalogue.onChange((name) => {
        if (this.#learned.has(name) || this.isResponsibleFor(name)) this.#learn(name)
      }),
      data.tabs.onFact(({ kind, name }) => {
        if (kind === 'open') this.#learn(name)
        else if (kind === 'lock' && data.tabs.facts('lock', name).length === 0) this.#learnUnsent()
      }),
    ]
    this.#learnUnsent()
    this.raw.connect(performance.now())
  }

  /** Whether the daemon has greeted. */
  get hasHello(): boolean {
    return this.#hasHello
  }

  /** Whether all documents within the prefixes have been exchanged and stored once. */
  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp
  }

  /** Whether anything has been synced, so that the daemon is known to serve this client. */
  get hasWorked(): boolean {
    return this.#hasWorked
  }

  /** Whether edits of closed documents wait for this connection. */
  get hasErrands(): boolean {
    const isWaiting = (name: string) =>
      [undefined, 'edits-refused', 'clock-skew'].includes(this.#problems.get(name)?.code)
    return this.#dirty.size > 0 || [...this.#errands].some(isWaiting)
  }

  /** Whether the store is too far behind to ask the daemon for more. */
  get isBusy(): boolean {
    return this.#unstored.size > MAX_UNSTORED
  }

  /** Why documents are not synced. */
  get problems(): ReadonlyMap<string, StatusError> {
    return this.#problems
  }

  add(interest: Interest): void {
    this.#interests.add(interest)
    if (interest.isPrefix) this.raw.subscribe(interest.name, true, true)
    for (const name of this.#namesIn(interest)) this.#learn(name)
    if (!interest.isPrefix) this.#subscribe(interest.name)
  }

  remove(interest: Interest): void {
    if (!this.#interests.delete(interest)) return
    const isStillWanted = [...this.#interests].some(
      ({ name, isPrefix }) => isPrefix && name === interest.name,
    )
    if (interest.isPrefix && !isStillWanted) this.raw.subscribe(interest.name, true, false)
    for (const name of [...this.#reported, ...this.#data.catalogue.unsent, ...this.#subscribed])
      if (includes(interest, name)) this.#mark(name)
  }

  /** Whether this connection should send a document's changes. Another one may have a better token for it. */
  isResponsibleFor(name: string): boolean {
    if (this.#wants(name)) return true
    const { tabs } = this.#data
    const isTaken = (lock: string) =>
      tabs.facts('lock', lock).some(([, { interest }]) => includes(interest, name))
    return (
      !tabs.facts('open', name).some(([, { hasServer }]) => hasServer) && !tabs.names('lock').some(isTaken)
    )
  }

  /** Handles what has happened. Returns the documents whose state may have changed, or undefined if that of any may have. */
  advance(): ReadonlySet<string> | undefined {
    const events = this.raw.events() as SessionEvent[]
    for (const event of events) if (!this.#isClosed) this.#handle(event)
    const dirty = this.#dirty
    this.#dirty = new Set()
    for (const name of dirty) if (!this.#isClosed) this.#update(name)
    if (this.#isClosed) return dirty
    if (this.#hosted.size > MAX_IDLE_DOCUMENTS) for (const name of dirty) this.#release(name)
    if (this.#hosted.size > 0) this.#sweepTimer ??= unref(setTimeout(this.#sweep.bind(this), IDLE_MS))
    if (
      this.#awaitsPrefix &&
      this.#unstored.size === 0 &&
      this.raw.hasCaughtUp() &&
      !this.#requestUnlisted()
    ) {
      this.#hasCaughtUp = this.#hasWorked = true
      for (const name of this.#hosted.keys()) this.#mark(name)
    }
    return events.some(({ type }) => type === 'hello') ? undefined : dirty
  }

  /** Asks the daemon whether the first sync is done, if that may be so. Returns false if it is too early to ask. */
  compare(): boolean {
    if (!this.#awaitsPrefix || !this.#hasExchanged) return true
    if (this.#unstored.size > 0) return false
    this.raw.compare()
    this.#hasExchanged = false
    return true
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#sweepTimer)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    for (const name of this.#reported) this.#data.tabs.state('progress', name, this.id, undefined)
    // A call of the session or of a copy may still be running.
    queueMicrotask(() => {
      for (const { copy } of this.#hosted.values()) this.#data.copies.close(copy).catch(() => undefined)
      queueMicrotask(this.raw.free.bind(this.raw))
    })
  }

  get #awaitsPrefix(): boolean {
    return !this.#hasCaughtUp && [...this.#interests].some(({ isPrefix }) => isPrefix)
  }

  #wants(name: string): boolean {
    for (const interest of this.#interests) if (includes(interest, name)) return true
    return false
  }

  #namesIn(interest: Interest): Iterable<string> {
    const { catalogue, tabs } = this.#data
    if (!interest.isPrefix) return [interest.name]
    return new Set(
      [...catalogue.entries.keys(), ...catalogue.stale, ...tabs.names('open')].filter((name) =>
        includes(interest, name),
      ),
    )
  }

  #learnUnsent(): void {
    for (const name of this.#data.catalogue.unsent)
      if (!this.#errands.has(name) && !this.#wants(name)) this.#learn(name)
  }

  /** Tells the session what the catalogue says about a document, if that concerns this connection. */
  #learn(name: string): void {
    const { catalogue, copies } = this.#data
    const entry = catalogue.entries.get(name)
    const [isOpen, isUnsent, before] = [
      copies.isOpen(name),
      catalogue.unsent.has(name),
      this.#learned.get(name),
    ]
    if (
      this.#isClosed ||
      !(before !== undefined || this.#wants(name) || (isUnsent && this.isResponsibleFor(name)))
    )
      return
    const state =
      entry === undefined
        ? (before ?? '')
        : entry.deletion !== undefined
          ? 'deleted'
          : entry.isForgotten
            ? 'forgotten'
            : entry.epoch
    // A session cannot take back what it has told the daemon. A deletion only adds to that.
    if (before && before !== state && state !== 'deleted') {
      this.#events.onEnd()
      return
    }
    this.#learned.set(name, state)

    // The version in a stale entry may be too high. The session gets the right one when it loads the document.
    const version = entry?.deletion ?? (catalogue.stale.has(name) ? undefined : entry?.version)
    if (state === 'forgotten') this.raw.ignore(name)
    else
      this.raw.learn(
        performance.now(),
        name,
        version ? fromBase64(version) : noSpans(),
        entry?.deletion !== undefined,
        isUnsent,
      )
    if (isOpen || isUnsent || this.#hosted.has(name) || this.#reported.has(name) || this.#errands.has(name))
      this.#mark(name)
    else this.#events.onChange()
  }

  #mark(name: string): void {
    this.#dirty.add(name)
    this.#events.onChange()
  }

  #host(name: string): Hosted {
    let hosted = this.#hosted.get(name)
    if (hosted === undefined) {
      const events = {
        onChange: this.#mark.bind(this, name),
        onConflict: this.#events.onEnd.bind(this.#events, undefined),
      }
      this.#hosted.set(name, (hosted = new Hosted(name, this.raw.doc(name), this.raw, this.#data, events)))
    }
    this.#mark(name)
    return hosted
  }

  #handle(event: SessionEvent): void {
    if (event.type === 'close') {
      this.#events.onEnd({
        code: 'protocol',
        message: `the daemon has sent an invalid message: ${event.reason}`,
      })
      return
    }
    if (event.type === 'hello') {
      // Each lane has a greeting of its own.
      this.#hasHello = true
      for (const name of [...this.#uninquired, ...this.#requested]) this.#mark(name)
      return
    }
    const { type, name } = event
    this.#hasExchanged ||= type === 'changed' || type === 'deleted' || type === 'acknowledged'
    this.#hasWorked ||= type === 'synced' || type === 'acknowledged'
    if (type === 'changed') this.#host(name).receive(event.spans)
    else if (type === 'load') this.#host(name).request()
    else if (type === 'behind') this.#host(name).rebase()
    else if (type === 'acknowledged') this.#host(name)
    else if (type === 'deleted') {
      const entry = this.#data.catalogue.entries.get(name)
      const [known, tombstone] = [entry?.deletion && fromBase64(entry.deletion), this.raw.tombstone(name)]
      if (this.#hosted.has(name) || !known || known.join() !== tombstone?.join()) this.#host(name)
    } else if (type === 'otherKind' || type === 'withheld' || type === 'refused') {
      // The session itself knows for how long edits are withheld.
      const error =
        type === 'withheld'
          ? undefined
          : ({ code: type === 'otherKind' ? 'wrong-kind' : 'edits-refused', message: event.reason } as const)
      this.#refusals.set(name, { error, unsynced: this.#unsyncedOf(name) })
      this.#mark(name)
    } else if (this.#hosted.has(name)) this.#mark(name)
  }

  #unsyncedOf(name: string): number {
    const copy = this.#hosted.get(name)?.copy
    return copy?.isLoaded ? copy.replica.unsynced : (this.#data.catalogue.entries.get(name)?.unsynced ?? 0)
  }

  #update(name: string): void {
    const { catalogue, copies, tabs } = this.#data
    const isWanted = this.#wants(name)
    const isOpen = isWanted && copies.isOpen(name) && this.#learned.get(name) !== 'forgotten'
    // This comes first, because a name that has been asked for has no permission until the daemon has answered.
    const isInUse = isOpen || (isWanted && this.#unsyncedOf(name) > 0)
    if (toggle(this.#requested, name, isInUse && this.raw.mayGrantMore(name) && this.#hasRoomToRequest(name)))
      this.#subscribe(name)
    const permission = this.raw.permission(name, false)
    // Only the loaded document can tell whether its one edit is initial content, which a reader need not send.
    const mayBeInitial =
      permission === Permission.Read && this.#unsyncedOf(name) === 1 && !this.#problems.has(name)
    if ((isOpen || mayBeInitial) && !this.#hosted.has(name)) this.#host(name)
    if (isOpen) this.raw.request(name)
    const hosted = this.#hosted.get(name)
    hosted?.update(this.#hasCaughtUp && [...this.#interests].some((it) => it.isPrefix && includes(it, name)))
    if (this.#isClosed) return
    toggle(
      this.#unstored,
      name,
      hosted !== undefined && !hosted.copy.isSettled && hosted.copy.failure === undefined,
    )
    this.#hasWorked ||= hosted?.caughtUpAt !== undefined

    const isUnsent = this.#unsyncedOf(name) > 0 && this.isResponsibleFor(name)
    if (toggle(this.#errands, name, isUnsent && !isWanted) && !isUnsent) this.#takeNextErrand()
    this.#subscribe(name)
    toggle(this.#uninquired, name, permission === Permission.Unknown && (isOpen || isUnsent))
    if (permission >= Permission.Read && (isOpen || isUnsent)) this.raw.inquire(name)

    let error = isOpen || isUnsent || hosted ? this.#problemOf(name, permission, isUnsent) : undefined
    if (
      isUnsent &&
      !hosted &&
      catalogue.entries.get(name)?.deletion !== undefined &&
      catalogue.entries.get(name)?.version
    )
      error = DELETED
    if (error === undefined) this.#problems.delete(name)
    else this.#problems.set(name, error)

    const isServed = isOpen && permission >= Permission.Read && hosted?.copy.isLoaded === true
    if (!isServed) hosted?.withdrawPresence()
    const progress = {
      isOpen: isServed,
      caughtUpAt: isServed ? hosted.caughtUpAt : undefined,
      error,
      presence: isServed ? hosted.exchangePresence() : [],
    }
    toggle(this.#reported, name, isServed || error !== undefined)
    tabs.state('progress', name, this.id, this.#reported.has(name) ? progress : undefined)
  }

  #problemOf(name: string, permission: Permission, isUnsent: boolean): StatusError | undefined {
    if (permission === Permission.None) return FORBIDDEN
    const hosted = this.#hosted.get(name)
    const local = hosted
      ? hosted.problem()
      : permission === Permission.Read && isUnsent
        ? READ_ONLY
        : undefined
    const refusal = this.#refusals.get(name)
    if (local !== undefined || refusal === undefined) return local
    const error = (this.raw.withholding(name) as StatusError | undefined) ?? refusal.error
    if (error?.code === 'edits-refused' && this.#unsyncedOf(name) > refusal.unsynced) this.#events.onRetry()
    return error
  }

  /** A closed document is subscribed to while it is sent, because only then does the daemon say if it is too old or of another kind. */
  #subscribe(name: string): void {
    const interests = [...this.#interests].filter((interest) => includes(interest, name))
    const isErrand =
      this.#errands.has(name) &&
      (this.#subscribed.has(name) || this.#subscribed.size < this.#interests.size + MAX_ERRANDS)
    const isWanted =
      isErrand ||
      this.#requested.has(name) ||
      this.#unlisted.has(name) ||
      interests.some(({ isPrefix }) => !isPrefix)
    if (toggle(this.#subscribed, name, isWanted)) this.raw.subscribe(name, false, isWanted)
  }

  /** Subscribes to the local documents that the daemon has not listed but may grant by name. Returns whether there were any. */
  #requestUnlisted(): boolean {
    const before = this.#unlisted.size
    for (const [name, state] of this.#learned) {
      if (this.#unlisted.size >= MAX_UNLISTED) break
      const isKept =
        state !== 'forgotten' && state !== 'deleted' && !this.#subscribed.has(name) && this.#wants(name)
      if (!isKept || !this.raw.mayGrantMore(name) || this.raw.permission(name, false) !== Permission.Unknown)
        continue
      this.#unlisted.add(name)
      this.#subscribe(name)
    }
    if (this.#unlisted.size === before) return false
    this.#hasExchanged = true
    this.#events.onChange()
    return true
  }

  #hasRoomToRequest(name: string): boolean {
    return this.#requested.has(name) || this.#requested.size < MAX_ERRANDS
  }

  #takeNextErrand(): void {
    if (this.#errands.size < MAX_ERRANDS) return
    const next = [...this.#errands].find((name) => !this.#subscribed.has(name) && !this.#dirty.has(name))
    if (next !== undefined) this.#mark(next)
  }

  #release(name: string): void {
    const hosted = this.#hosted.get(name)
    const isOpen = this.#data.copies.isOpen(name) && this.#wants(name)
    if (
      !hosted?.copy.isLoaded ||
      !hosted.copy.isSettled ||
      isOpen ||
      this.#dirty.has(name) ||
      !this.raw.evict(name)
    )
      return
    this.#hosted.delete(name)
    this.#data.copies.close(hosted.copy).catch(() => undefined)
  }

  #sweep(): void {
    for (const [name, hosted] of this.#hosted) if (hosted.idleMs >= IDLE_MS) this.#release(name)
    this.#sweepTimer =
      this.#hosted.size === 0 ? undefined : unref(setTimeout(this.#sweep.bind(this), IDLE_MS))
  }
}
