import { toBase64 } from '../base64.js'
import { isEqual } from '../equal.js'
import { joinSpans, spansOf } from '../generated/bindings.js'
import type { Written } from '../storage/catalogue.js'
import type { Place } from '../storage/log.js'
import { hasUnsentReuse, type Note } from '../storage/note.js'
import { isTolerable } from '../storage/partition.js'
import { Persistence } from '../storage/persistence.js'
import { FIRST_EPOCH } from '../storage/record.js'
import { coalesce } from '../tasks.js'
import type { Edits } from './messages.js'
import { noSpans, type Replica, type Spans, type Successor } from '../storage/replica.js'
import type { StatusError } from '../status.js'

/** The other copies of a document, in this tab and in others. */
export interface Others extends Place {
  /** Whether the page may be about to end. */
  readonly isExiting: boolean
  /** Whether any tab has the document open, or holds edits of it. Otherwise the copies learn of each other through the store. */
  isShared(name: string): boolean
  share(edits: Edits, from: Copy): void
}

export interface CopyEvents {
  /** The content or the note may have changed, or a round of reading and writing has ended. It should only schedule work. */
  onChange(): void
  /** Edits have arrived from the store or from another copy. */
  onImport?(): void
  onEdit?(): void
}

/**
 * A document in memory, which keeps itself in step with the store and with its other copies. The app has one for each time that it
 * opens the document, and a connection has one of its own. A regular greeting compares versions, which repairs what a copy has missed.
 */
export class Copy {
  readonly name: string
  readonly replica: Replica
  readonly #others: Others
  readonly #persistence: Persistence
  readonly #events: CopyEvents
  readonly #shareSoon = coalesce(this.share.bind(this))
  readonly #saveBeforeExitSoon = coalesce(this.saveBeforeExit.bind(this))
  /** What has been sent to the other copies, or came from them. */
  #shared: { epoch: string; version: Spans; note: Note } | undefined
  #hasAskedForMissed = false
  #isClosed = false

  constructor(name: string, replica: Replica, others: Others, events: CopyEvents) {
    this.name = name
    this.replica = replica
    this.#others = others
    this.#events = events
    this.#persistence = new Persistence(name, others, replica, () => {
      if (this.#isClosed) return
      if (this.#shared === undefined && this.#persistence.failure === undefined) this.#join()
      this.#shareSoon()
      events.onChange()
    })
    replica.listen({
      onEdit: () => {
        events.onEdit?.()
        this.#persistence.dismissLoss()
        this.save()
        // The app's own listeners for the end of the page may run after ours.
        if (others.isExiting && !this.#isClosed) this.#saveBeforeExitSoon()
      },
      onImport: () => {
        if (this.#isClosed) return
        events.onImport?.()
        events.onChange()
      },
    })
  }

  /** Whether it has the stored edits, or goes on without a store. */
  get isLoaded(): boolean {
    return this.#shared !== undefined
  }

  get isSettled(): boolean {
    return this.#persistence.isSettled
  }

  /** Whether the store still has the copy that this one has replaced, for example in a rebase. */
  get isReplacedOnlyInMemory(): boolean {
    const storedEpoch = this.#others.catalogue.entries.get(this.name)?.epoch ?? FIRST_EPOCH
    return !this.isSettled && storedEpoch < this.replica.epoch
  }

  /** Whether a daemon has everything that the store lacks. No daemon knows which edits a rebase has dropped. */
  get isRestorable(): boolean {
    return this.replica.unsynced === 0 && !this.isReplacedOnlyInMemory
  }

  get storedVersion(): Spans {
    return this.#persistence.version
  }

  get failure(): StatusError | undefined {
    const { failure } = this.#persistence
    if (failure === undefined || !this.#needsStoreToSync) return failure
    return { ...failure, message: `${failure.message}; this document does not sync until it is stored` }
  }

  get loss(): StatusError | undefined {
    return this.#persistence.loss
  }

  /** If it rejects, the copy tries again by itself until it is closed. */
  async load(): Promise<void> {
    try {
      await this.#persistence.flush()
    } catch (error) {
      if (!isTolerable(error)) throw error
      if (!this.#isClosed) this.#join()
    }
  }

  /** Takes the place of `load` for a document of which the store has nothing. */
  loadEmpty(): void {
    this.#persistence.assumeEmpty()
    this.#join()
  }

  /** Resolves when the store has everything that this copy has now. */
  flush(): Promise<void> {
    this.share()
    return this.#persistence.flush()
  }

  /** Like `flush`, and first reads what others have stored. */
  refresh(): Promise<void> {
    this.#persistence.markChanged()
    return this.flush()
  }

  /** Erases all deleted text, and resolves when the store has the result. */
  collectGarbage(): Promise<void> {
    this.addNote({ collected: toBase64(this.replica.version) })
    return this.#persistence.compact()
  }

  /** Must follow each change that was made directly to the replica. */
  save(): void {
    if (this.#isClosed) return
    this.#shareSoon()
    // The round starts in a later microtask, after the outbox has passed on its news.
    this.#persistence.save()
    this.#events.onChange()
  }

  addNote(note: Note): void {
    const before = this.replica.note
    this.replica.addNote(note)
    if (!isEqual(before, this.replica.note)) this.save()
  }

  /** Records that a daemon has this version on its disk, and tells the other copies. */
  acknowledge(version: Spans): void {
    const before = this.replica.unsynced
    this.replica.markAcknowledged(version)
    this.share()
    if (this.replica.unsynced !== before) this.#events.onChange()
  }

  /** Takes over all that another copy has. */
  absorb({ name, replica }: Copy): void {
    const { epoch, note } = replica
    this.receive({ name, epoch, note, delta: replica.deltaAfter(noSpans()), outbox: replica.saveOutbox() })
  }

  /** Replaces the document in this and all other copies, and resolves when the store has the result. */
  replaceBy(successor: Successor): Promise<void> {
    // Records that wait for a damaged one are given up too, although the replica lacks their edits.
    const replaced = toBase64(this.storedVersion)
    this.replica.replaceBy(successor)
    this.replica.addNote({ replaced })
    return this.flush()
  }

  /** Passes on what is new. */
  share(): void {
    const [replica, shared] = [this.replica, this.#shared]
    if (shared === undefined || this.#isClosed) return
    const outbox = replica.takeOutboxNews()
    if (outbox !== undefined) this.#persistence.addOutboxNews(outbox)
    const { epoch, version, note } = replica
    this.#shared = { epoch, version, note }
    if (!this.#others.isShared(this.name)) return
    const isSameEpoch = epoch === shared.epoch
    const since = isSameEpoch ? shared.version : noSpans()
    // A plain delta would make both copies decode the past of a download.
    const blocks = replica.unsynced === 0 ? replica.inBlocks(since) : undefined
    const delta = blocks === undefined ? replica.deltaAfter(since) : undefined
    const isSameNote = isSameEpoch && isEqual(note, shared.note)
    if ((blocks ?? delta ?? outbox) === undefined && isSameNote) return
    this.#send({
      delta,
      blocks,
      outbox: isSameEpoch ? outbox : replica.saveOutbox(),
      note: isSameNote ? undefined : note,
    })
  }

  /** Asks the other copies for what this one lacks. */
  greet(isReply = false): void {
    if (!this.isLoaded || this.#isClosed || !this.#others.isShared(this.name)) return
    this.#send({
      version: this.replica.version,
      outbox: this.replica.saveOutbox(),
      note: this.replica.note,
      isReply,
    })
  }

  /** Throws if the delta is invalid. */
  receive({ epoch, blocks, delta = blocks, outbox, note = {}, version, isReply }: Edits): void {
    const replica = this.replica
    if (this.#shared === undefined || this.#isClosed) return
    // The sender of an earlier epoch reads the store soon.
    if (epoch < replica.epoch) return
    const isNewEpoch = epoch > replica.epoch
    const before = isNewEpoch ? { epoch, version: noSpans(), note: {} } : this.#shared
    const wasShared = isNewEpoch || isEqual(before.note, replica.note)
    replica.enter(epoch)
    let isApplied: boolean
    try {
      isApplied = replica.load({
        delta,
        isInBlocks: blocks !== undefined,
        note,
        outbox: outbox ? [outbox] : [],
      })
    } catch (error) {
      this.#handleRefusal(error)
      return
    }
    this.#shared = {
      epoch,
      version: joinSpans([before.version, ...(delta ? [spansOf(delta)] : [])]),
      note: wasShared ? replica.note : before.note,
    }
    if (delta !== undefined || isNewEpoch) replica.announce()
    if (isNewEpoch) this.#persistence.markChanged()
    if (!this.isSettled || version === undefined) this.#persistence.checkLater()
    this.#events.onChange()

    const lacksSome = !isApplied || (version !== undefined && !isReply && !replica.has(version))
    const shouldAsk = lacksSome && (isApplied || !this.#hasAskedForMissed)
    this.#hasAskedForMissed = !isApplied
    if (shouldAsk) this.greet(true)
    const missed = version && replica.deltaAfter(version)
    if (missed !== undefined) this.#send({ delta: missed, outbox: replica.saveOutbox(), note: replica.note })
  }

  /** Handles a write of another copy. */
  noticeWrite({ added, removed, entry }: Written): void {
    if (added.length + removed.length === 0 || this.#isClosed) return
    this.#persistence.markChanged()
    // The store takes writes again, so a copy that has failed need not wait for its next attempt.
    if (this.failure !== undefined) void this.#persistence.flush()
    else if (entry !== undefined && this.replica.includes(entry)) this.#persistence.checkLater()
    else this.#persistence.save()
  }

  /** Soon reads the store, which may have changed unnoticed. */
  checkLater(): void {
    this.#persistence.checkLater()
  }

  /** Starts to write before it returns. */
  saveBeforeExit(): void {
    if (!this.isLoaded) return
    this.share()
    this.#persistence.saveBeforeExit()
  }

  /** Writes what is left, unless the copy is abandoned. The replica is no longer used once this has settled. */
  async close(isAbandoned = false): Promise<void> {
    this.share()
    // Another copy may have passed on an acknowledgement that it has not stored yet.
    const counted = this.#others.catalogue.entries.get(this.name)?.unsynced ?? 0
    if (this.isLoaded && counted > this.replica.unsynced)
      this.#persistence.addOutboxNews(this.replica.saveOutbox())
    this.#isClosed = true
    await (isAbandoned || !this.isLoaded ? this.#persistence.stop() : this.#persistence.close())
  }

  get #needsStoreToSync(): boolean {
    const stored = this.#others.catalogue.entries.get(this.name)
    if (stored === undefined) return false
    // A connection learns from the store that a daemon has confirmed the reuse of the name.
    if (hasUnsentReuse(stored)) return true
    // A restart would replay the stored edits again, so nothing is sent before the store has their replacement.
    return stored.unsynced > 0 && this.isReplacedOnlyInMemory
  }

  /**
   * If one copy accepts a garbage-collected snapshot while another one is being edited, neither can apply the other's delta.
   * The edited copy wins, because the connection can fetch the snapshot again, and then replays the edits on it.
   */
  #handleRefusal(error: unknown): void {
    const { code } = error as { code?: unknown }
    // This copy has the snapshot, which is on its way to the sender.
    if (code === 'late') return
    if (code !== 'behind') throw error
    this.replica.replaceOthers()
    this.save()
  }

  #join(): void {
    const { epoch, version, note } = this.replica
    this.#shared = { epoch, version, note }
    this.greet()
    this.#events.onChange()
  }

  #send(edits: Omit<Edits, 'name' | 'epoch'>): void {
    this.#others.share({ ...edits, name: this.name, epoch: this.replica.epoch }, this)
  }
}
