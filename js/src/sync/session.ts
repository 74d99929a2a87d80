import { fromBase64 } from '../base64.js'
import { isEqual } from '../equal.js'
import { covers, Permission, RawSession, Writable } from '../generated/bindings.js'
import { idOf, nameOf } from '../generations.js'
import { newReplicaId } from '../replica-id.js'
import { FORBIDDEN, isRefusal, OTHER_DELETED, READ_ONLY, type StatusError } from '../status.js'
import { contentOf, type Entry } from '../storage/catalogue.js'
import { generationOf, hasUnsentReuse } from '../storage/note.js'
import { noSpans, type Spans } from '../storage/replica.js'
import { unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { HostedDocs } from './hosted-docs.js'
import type { LocalData } from './local-data.js'
import { includes, type Interest, type Progress } from './messages.js'
import { platform } from './platform.js'
import { Subscriptions, type Reason } from './subscriptions.js'

/** While more documents wait for the store, the daemon is not asked for further ones. */
const MAX_UNSTORED = 1024
/** A daemon may announce new permissions in many small steps, and checking them takes a look at every document. */
const ACCESS_REVIEW_MS = 1000

/** What a session has told the daemon about a document. */
type Told =
  | { readonly type: 'nothing' | 'deleted' | 'forgotten' }
  /** The name is reused, and the daemon has confirmed the tombstones of this many predecessors, but not of all. */
  | { readonly type: 'reuse'; readonly sentPredecessors: number }
  /** The version of the local copy in this epoch. */
  | { readonly type: 'content'; readonly epoch: string }

const NOTHING: Told = { type: 'nothing' }

type SessionEvent =
  | { type: 'hello' }
  | { type: 'close'; reason: string }
  | { type: 'changed'; name: string; spans: Spans }
  | { type: 'load' | 'deleted' | 'acknowledged' | 'synced' | 'presence'; name: string }
  | { type: 'behind' | 'otherKind' | 'otherDeleted' | 'withheld' | 'refused'; name: string; reason: string }

export interface SessionEvents {
  /** `advance` is due. */
  onChange(): void
  /** The connection must end. Without an error, the next one may start at once. */
  onEnd(error?: StatusError): void
  /** A document whose edits were refused has new ones, which the daemon looks at only on another connection. */
  onRetry(): void
  /** The daemon has confirmed that edits are on its disk. */
  onConfirmation(): void
}

/** What one connection has exchanged about a document. Everything that outlasts it is in the document's `DocState`. */
interface Exchange {
  told: Told
  /** Which of the documents with that name it is about. */
  readonly generation: number
  /** The daemon's last refusal, and how many edits were unsent then. It has no error if the edits are only withheld. */
  refusal?: { error: StatusError | undefined; edits: number }
  /** What the session has reported to the tabs. */
  progress?: Progress | undefined
}

function toldOf(stored: Entry | undefined): Told {
  if (stored === undefined) return NOTHING
  if (hasUnsentReuse(stored)) return { type: 'reuse', sentPredecessors: stored.sentPredecessors ?? 0 }
  if (stored.deletion !== undefined) return { type: 'deleted' }
  return stored.isForgotten ? { type: 'forgotten' } : { type: 'content', epoch: stored.epoch }
}

/** A session cannot take back what it has told the daemon. A deletion only adds to that. */
function canFollow(before: Told, after: Told): boolean {
  return before.type === 'nothing' || after.type === 'deleted' || isEqual(before, after)
}

/**
 * Syncs documents over one connection: those within its interests, and as *errands* all closed ones with unsent edits.
 * It knows their versions from their states, and has in memory only those that are open or changing.
 */
export class Session {
  readonly id = newReplicaId()
  readonly raw: RawSession
  readonly #data: LocalData
  readonly #events: SessionEvents
  readonly #stopListening: Unsubscribe[]
  readonly #interests = new Set<Interest>()
  readonly #exchanges = new Map<string, Exchange>()
  readonly #subscriptions: Subscriptions
  readonly #hosted: HostedDocs
  /** The documents that the next `advance` has to look at. */
  #dirty = new Set<string>()
  #reviewTimer: Timer | undefined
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
    this.#subscriptions = new Subscriptions((name, isWanted) => {
      for (const id of this.#idsOf(name)) this.raw.subscribe(id, false, isWanted)
    })
    this.#hosted = new HostedDocs(this.raw, data, {
      onChange: this.#mark.bind(this),
      onConflict: events.onEnd.bind(events, undefined),
      idOf: this.#idOf.bind(this),
      isInUse: (name) => this.#dirty.has(name) || this.#needsMemory(name),
    })
    for (const interest of interests) this.add(interest)
    this.#stopListening = [
      data.states.onChange(({ name }) => {
        this.#learn(name)
      }),
      data.tabs.onFact(({ kind, name }) => {
        // A new presence state is no change of the document's state.
        if (kind === 'open') this.#learn(name)
        // The tab that has held this lock may have left edits behind.
        else if (kind === 'lock' && data.tabs.facts('lock', name).length === 0) this.#learnErrands()
      }),
    ]
    this.#learnErrands()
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
    // This brings the states up to date, which can add to the dirty documents.
    const unsent = this.#data.states.unsentNames
    if (this.#dirty.size > 0) return true
    for (const name of unsent) {
      if (this.#subscriptions.reasonOf(name) === 'errand' && !this.#isHopeless(name)) return true
    }
    return false
  }

  /** Whether the store is too far behind to ask the daemon for more. */
  get isBusy(): boolean {
    return this.#hosted.unstoredCount > MAX_UNSTORED
  }

  /** The end of the rebases that outlast this session, if there are any. */
  get rebases(): Promise<void> | undefined {
    return this.#hosted.rebases
  }

  /** Why documents within an interest are not synced over this connection. */
  problemsIn(interest: Interest): StatusError[] {
    const names = interest.isPrefix ? this.#data.states.stuckNames : [interest.name]
    const problems = []
    for (const name of names) {
      const error = this.#exchanges.get(name)?.progress?.error
      if (error !== undefined && includes(interest, name)) problems.push(error)
    }
    return problems
  }

  add(interest: Interest): void {
    this.#interests.add(interest)
    if (!interest.isPrefix) {
      this.#learn(interest.name)
      this.#subscriptions.set(interest.name, 'interest')
      return
    }
    this.raw.subscribe(interest.name, true, true)
    for (const name of this.#data.states.all.keys()) {
      if (includes(interest, name)) this.#learn(name)
    }
  }

  remove(interest: Interest): void {
    if (!this.#interests.delete(interest)) return
    if (!interest.isPrefix) {
      this.#mark(interest.name)
      return
    }
    const isStillWanted = [...this.#interests].some((other) => other.isPrefix && other.name === interest.name)
    if (!isStillWanted) this.raw.subscribe(interest.name, true, false)
    for (const name of this.#exchanges.keys()) {
      if (includes(interest, name) && this.#isActive(name)) this.#mark(name)
    }
  }

  /** Whether this connection should send a document's changes. Another one may have a better token for it. */
  isResponsibleFor(name: string): boolean {
    if (this.#wants(name)) return true
    const { tabs } = this.#data
    if (tabs.facts('open', name).some(([, { hasServer }]) => hasServer)) return false
    const isCoveredBy = (lock: string) =>
      tabs.facts('lock', lock).some(([, { interest }]) => includes(interest, name))
    return !tabs.names('lock').some(isCoveredBy)
  }

  /** Handles what has happened. Returns the documents whose state may have changed, or undefined if that of any may have. */
  advance(): ReadonlySet<string> | undefined {
    const events = this.raw.events() as SessionEvent[]
    for (const event of events) {
      if (!this.#isClosed) this.#route(event)
    }
    // Each lane has a greeting of its own, and new permissions count as one too.
    const hasGreeting = events.some(({ type }) => type === 'hello')
    if (hasGreeting && !this.#isClosed) this.#handleGreeting()

    const dirty = this.#dirty
    this.#dirty = new Set()
    for (const name of dirty) {
      if (!this.#isClosed) this.#update(name)
    }
    if (this.#isClosed) return dirty
    this.#checkCaughtUp()
    return hasGreeting ? undefined : dirty
  }

  /** The next message for the socket. */
  transmit(now: number): Uint8Array<ArrayBuffer> | undefined {
    const message = this.raw.transmit(now) as Uint8Array<ArrayBuffer> | undefined
    // Documents are loaded in order to be sent. If they were released any earlier, they would be loaded again without end.
    if (message === undefined) this.#hosted.trim()
    return message
  }

  /** Asks the daemon whether the first sync is done, if that may be so. Returns false if it is too early to ask. */
  compare(): boolean {
    if (!this.#awaitsPrefix || !this.#hasExchanged) return true
    if (this.#hosted.unstoredCount > 0) return false
    this.raw.compare()
    this.#hasExchanged = false
    return true
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#reviewTimer)
    for (const stop of this.#stopListening) stop()
    for (const [name, { progress }] of this.#exchanges) {
      if (progress !== undefined) this.#data.tabs.state('progress', name, this.id, undefined)
    }
    // A call of the session or of a copy may still be running.
    queueMicrotask(() => {
      this.#hosted.close()
      queueMicrotask(this.raw.free.bind(this.raw))
    })
  }

  get #awaitsPrefix(): boolean {
    return !this.#hasCaughtUp && [...this.#interests].some(({ isPrefix }) => isPrefix)
  }

  #wants(name: string): boolean {
    for (const interest of this.#interests) {
      if (includes(interest, name)) return true
    }
    return false
  }

  #isInPrefix(name: string): boolean {
    for (const interest of this.#interests) {
      if (interest.isPrefix && includes(interest, name)) return true
    }
    return false
  }

  #isOpen(name: string): boolean {
    const isForgotten = this.#exchanges.get(name)?.told.type === 'forgotten'
    return this.#data.states.get(name).isOpen && !isForgotten && this.#wants(name)
  }

  #isUnsent(name: string): boolean {
    return this.#data.states.get(name).edits > 0 && this.isResponsibleFor(name)
  }

  /** Whether a document gets edits that do not come through the store, and so needs a copy that receives them. */
  #needsMemory(name: string): boolean {
    return this.#isOpen(name) || (this.#data.states.get(name).held.length > 0 && this.isResponsibleFor(name))
  }

  /** Whether `#update` may have anything to do for a document. Most of a workspace's documents are at rest. */
  #isActive(name: string): boolean {
    const { isOpen, edits } = this.#data.states.get(name)
    if (isOpen || edits > 0 || this.#hosted.get(name) !== undefined) return true
    return (
      this.#exchanges.get(name)?.progress !== undefined || this.#subscriptions.reasonOf(name) !== undefined
    )
  }

  /** Whether waiting on this connection cannot get a document's edits to the daemon. */
  #isHopeless(name: string): boolean {
    const { isDeleted, obstacle } = this.#data.states.get(name)
    if (isDeleted && obstacle !== undefined) return true
    const error = this.#exchanges.get(name)?.progress?.error
    // A quota may have room again, and the time of an early edit comes.
    return isRefusal(error) && error.code !== 'edits-refused' && error.code !== 'clock-skew'
  }

  #exchangeOf(name: string): Exchange {
    let exchange = this.#exchanges.get(name)
    if (exchange === undefined) {
      exchange = { told: NOTHING, generation: generationOf(this.#data.catalogue.entries.get(name)) }
      this.#exchanges.set(name, exchange)
    }
    return exchange
  }

  /** The id by which the daemon knows the local document with this name. */
  #idOf(name: string): string {
    return idOf(name, this.#exchangeOf(name).generation)
  }

  /** The ids of that document and of its predecessors. */
  #idsOf(name: string): string[] {
    const length = this.#exchangeOf(name).generation + 1
    return Array.from({ length }, (_, generation) => idOf(name, generation))
  }

  #learnErrands(): void {
    for (const name of this.#data.states.unsentNames) {
      if (this.#subscriptions.reasonOf(name) !== 'errand' && !this.#wants(name)) this.#learn(name)
    }
  }

  /** Tells the session what the store has of a document, if that concerns this connection. */
  #learn(name: string): void {
    const { stored, isStale, edits } = this.#data.states.get(name)
    if (this.#isClosed) return
    if (!this.#exchanges.has(name) && !this.#wants(name) && !this.#isUnsent(name)) return

    const exchange = this.#exchangeOf(name)
    const told = toldOf(stored)
    if (!canFollow(exchange.told, told) || exchange.generation !== generationOf(stored)) {
      this.#events.onEnd()
      return
    }
    exchange.told = told

    // The daemon may not have heard of the reuse yet, or may have been restored from before it.
    // A daemon that refuses one deletion must get nothing of the later documents, which the app may still discard.
    const { predecessors = [], sentPredecessors = 0 } = stored ?? {}
    for (const [generation, tombstone] of predecessors.slice(0, sentPredecessors + 1).entries()) {
      this.raw.learn(performance.now(), idOf(name, generation), fromBase64(tombstone), true, edits > 0)
    }
    if (told.type === 'forgotten' || told.type === 'reuse') this.raw.ignore(this.#idOf(name))
    else {
      // The version in a stale entry may be too high. The session gets the right one when it loads the document.
      const content = stored === undefined || isStale ? undefined : contentOf(stored)
      const version = stored?.deletion ?? content
      const spans = version === undefined ? noSpans() : fromBase64(version)
      this.raw.learn(performance.now(), this.#idOf(name), spans, told.type === 'deleted', edits > 0)
    }
    if (this.#isActive(name)) this.#mark(name)
    else this.#events.onChange()
  }

  #mark(name: string): void {
    this.#dirty.add(name)
    this.#events.onChange()
  }

  /** The raw session's events give ids, of which only one for each name is that of the local document. */
  #route(event: SessionEvent): void {
    if (!('name' in event) || typeof event.name !== 'string') {
      this.#handle(event)
      return
    }
    const name = nameOf(event.name)
    // The daemon's answer to the reuse of a name is about a predecessor.
    const isAnswer = event.type === 'acknowledged' || event.type === 'withheld'
    const isRelevant = event.name === this.#idOf(name) || (isAnswer && this.#isUnsent(name))
    if (isRelevant) this.#handle({ ...event, name })
    else {
      this.#hasExchanged = true
      // The tombstone of a predecessor may have grown.
      if (this.#hosted.get(name) !== undefined) this.#mark(name)
    }
  }

  #handle(event: SessionEvent): void {
    switch (event.type) {
      case 'hello':
        return
      case 'close':
        this.#events.onEnd({
          code: 'protocol',
          message: `this app has closed the connection to the daemon: ${event.reason}`,
        })
        return
      case 'changed':
        this.#hasExchanged = true
        this.#hosted.host(event.name).receive(event.spans)
        return
      case 'acknowledged':
        this.#hasExchanged = true
        this.#hasWorked = true
        this.#events.onConfirmation()
        this.#hosted.host(event.name)
        return
      case 'deleted':
        this.#hasExchanged = true
        if (!this.#hasStoredTombstone(event.name)) this.#hosted.host(event.name)
        break
      case 'load':
        this.#hosted.host(event.name).request()
        return
      case 'behind':
        this.#hosted.rebase(event.name)
        return
      case 'otherKind':
        this.#recordRefusal(event.name, { code: 'wrong-kind', message: event.reason })
        return
      case 'otherDeleted':
        this.#hasExchanged = true
        this.#hosted.host(event.name)
        this.#recordRefusal(event.name, OTHER_DELETED)
        return
      case 'refused':
        this.#recordRefusal(event.name, { code: 'edits-refused', message: event.reason })
        return
      case 'withheld':
        // The session itself knows why and for how long edits are withheld.
        this.#recordRefusal(event.name, undefined)
        return
      case 'synced':
        this.#hasWorked = true
        break
      case 'presence':
        break
    }
    if (this.#hosted.get(event.name) !== undefined) this.#mark(event.name)
  }

  #handleGreeting(): void {
    this.#hasHello = true
    this.#noteRightsInPrefixes()
    const { states, tabs } = this.#data
    for (const name of [...tabs.names('open'), ...states.unsentNames]) {
      if (this.#exchanges.has(name)) this.#mark(name)
    }
    // Such a connection is given up before it can catch up.
    const isRefused = ({ name, isPrefix }: Interest) =>
      isPrefix && this.raw.permission(name, true) === Permission.None
    if ([...this.#interests].some(isRefused)) this.#reviewAccess()

    if (!this.#hasCaughtUp) return
    const review = () => {
      this.#reviewTimer = undefined
      if (!this.#isClosed) this.#reviewAccess()
    }
    this.#reviewTimer ??= unref(setTimeout(review, ACCESS_REVIEW_MS))
  }

  #hasStoredTombstone(name: string): boolean {
    const stored = this.#data.states.get(name).stored?.deletion
    return stored !== undefined && fromBase64(stored).join() === this.raw.tombstone(this.#idOf(name))?.join()
  }

  #recordRefusal(name: string, error: StatusError | undefined): void {
    // The refusal itself can make the count one, which is no new edit.
    const edits = Math.max(this.#data.states.get(name).edits, 1)
    this.#exchangeOf(name).refusal = { error, edits }
    this.#mark(name)
  }

  #update(name: string): void {
    // This comes first, because a name that has been asked for has no permission until the daemon has answered.
    this.#subscriptions.set(name, this.#reasonToSubscribe(name))
    const permission = this.raw.permission(this.#idOf(name), false)
    if (this.#needsMemory(name)) {
      if (this.#hosted.get(name) === undefined) this.#hosted.host(name)
      this.raw.request(this.#idOf(name))
    }
    this.#hosted.update(name, this.#hasCaughtUp && this.#isInPrefix(name))
    const hosted = this.#hosted.get(name)
    // What this connection knows is about a document that the app no longer has.
    if (this.#isClosed || hosted?.isOfOtherDocument === true) return

    const isOpen = this.#isOpen(name)
    const isInUse = isOpen || this.#isUnsent(name)
    this.#hasWorked ||= hosted?.caughtUpAt !== undefined
    if (isInUse && permission >= Permission.Read) this.raw.inquire(this.#idOf(name))
    this.#noteAccess(name, permission)

    // No other device may get a document whose name is deleted, even if a daemon once had all its edits.
    const isCutOff = this.#exchanges.get(name)?.refusal?.error === OTHER_DELETED
    const error = isInUse || isCutOff || hosted !== undefined ? this.#problemOf(name, permission) : undefined
    let progress: Progress | undefined
    if (isOpen && permission >= Permission.Read && hosted?.copy.isLoaded === true) {
      progress = { isOpen, caughtUpAt: hosted.caughtUpAt, error, presence: hosted.exchangePresence() }
    } else {
      hosted?.withdrawPresence()
      progress = error && { isOpen: false, caughtUpAt: undefined, error, presence: [] }
    }
    this.#report(name, progress && { ...progress, lacksEdits: this.#lacksEdits(name, error) })
  }

  #lacksEdits(name: string, error: StatusError | undefined): boolean {
    if (error?.code !== 'edits-refused') return false
    const { stored, isDeleted } = this.#data.states.get(name)
    const content = stored && contentOf(stored)
    if (content === undefined || isDeleted) return false
    return !covers(this.raw.acknowledged(this.#idOf(name)), fromBase64(content))
  }

  #report(name: string, progress: Progress | undefined): void {
    // Any look at a state can end the session, and nothing would withdraw a later report.
    if (this.#isClosed) return
    this.#exchangeOf(name).progress = progress
    this.#data.tabs.state('progress', name, this.id, progress)
  }

  #reasonToSubscribe(name: string): Reason | undefined {
    for (const interest of this.#interests) {
      if (!interest.isPrefix && interest.name === name) return 'interest'
    }
    const isUnsent = this.#isUnsent(name)
    if (!this.#wants(name)) return isUnsent ? 'errand' : undefined
    if (this.#subscriptions.reasonOf(name) === 'unlisted' && this.#subscriptions.has(name)) return 'unlisted'
    const isInUse = isUnsent || this.#isOpen(name)
    return isInUse && this.raw.mayGrantMore(this.#idOf(name)) ? 'request' : undefined
  }

  #problemOf(name: string, permission: Permission): StatusError | undefined {
    if (permission === Permission.None) return FORBIDDEN
    const { edits, isOpen, obstacle, isDeleted } = this.#data.states.get(name)
    // The edits of a deleted document are stuck whatever this connection may do.
    if (isDeleted && obstacle !== undefined) return undefined
    if (permission === Permission.Read && edits > 0) return READ_ONLY
    const failure = this.#hosted.get(name)?.storeProblem(isOpen)
    const refusal = this.#exchanges.get(name)?.refusal
    // A copy that is still loading may yet follow the name to its new document.
    const mayFollow = refusal?.error === OTHER_DELETED && this.#hosted.get(name)?.copy.isLoaded === false
    if (refusal === undefined || mayFollow) return failure

    const withholdings = this.#idsOf(name).map((id) => this.raw.withholding(id) as StatusError | undefined)
    const error = withholdings.find((found) => found !== undefined) ?? refusal.error
    if (error?.code === 'edits-refused' && edits > refusal.edits) this.#events.onRetry()
    return error ?? failure
  }

  #checkCaughtUp(): void {
    if (!this.#awaitsPrefix || this.#hosted.unstoredCount > 0 || !this.raw.hasCaughtUp()) return
    if (this.#reviewAccess()) return
    this.#hasCaughtUp = true
    this.#hasWorked = true
    for (const name of this.#hosted.names) this.#mark(name)
  }

  /**
   * Finds the local documents that the daemon no longer serves, and asks it for those that it may serve but has not
   * listed. Returns whether it has asked for any.
   */
  #reviewAccess(): boolean {
    let hasAsked = false
    for (const [name, { told }] of this.#exchanges) {
      if (told.type === 'deleted' || !this.#isInPrefix(name)) continue
      const permission = this.raw.permission(this.#idOf(name), false)
      this.#noteAccess(name, permission)

      const isUndecided = permission === Permission.Unknown && this.raw.mayGrantMore(this.#idOf(name))
      if (!isUndecided || told.type === 'forgotten' || this.#subscriptions.reasonOf(name) !== undefined)
        continue
      this.#subscriptions.set(name, 'unlisted')
      hasAsked ||= this.#subscriptions.has(name)
    }
    if (hasAsked) {
      this.#hasExchanged = true
      this.#events.onChange()
    }
    return hasAsked
  }

  #noteRightsInPrefixes(): void {
    for (const interest of this.#interests) {
      const writable = interest.isPrefix ? this.raw.writableIn(interest.name) : Writable.Unknown
      if (writable === Writable.Unknown) continue
      this.#data.rights.note(interest, writable === Writable.Part ? undefined : writable === Writable.All)
    }
  }

  /** An errand is within no interest, so the token of another document never decides on its right. */
  #noteRight(name: string): void {
    const { rights } = this.#data
    for (const interest of this.#interests) {
      // The daemon's limit may have arrived after its greeting, when the whole prefix seemed writable.
      const seemsWritable = interest.isPrefix && rights.canWrite(interest) === true
      if (seemsWritable && includes(interest, name) && this.raw.canWrite(this.#idOf(name)) === false)
        this.#noteRightsInPrefixes()
      // One answer for a whole prefix saves an entry for each of its documents.
      const isCovered = interest.isPrefix && rights.canWrite(interest) !== undefined
      if (isCovered || !includes(interest, name)) continue
      const canWrite = this.raw.canWrite(this.#idOf(name))
      if (canWrite !== undefined) rights.note(interest, canWrite, interest.isPrefix ? name : undefined)
    }
  }

  #noteAccess(name: string, permission: Permission): void {
    const { states } = this.#data
    this.#noteRight(name)
    if (permission >= Permission.Read) states.noteAccess(name, false)
    // The token of a single document says nothing about what the user may read in a workspace.
    else if (permission === Permission.None && this.#isInPrefix(name) && states.get(name).exists)
      states.noteAccess(name, true)
  }
}
