import { fromBase64, toBase64 } from '../base64.js'
import { Engine } from '../engine.js'
import {
  applyBlocks,
  covers,
  deltaAfter,
  eraseDeleted,
  inBlocks,
  joinSpans,
  ownVersionOf,
  RawDoc,
  RawOutbox,
  versionOf,
} from '../generated/bindings.js'
import { newReplicaId } from '../replica-id.js'
import type { Entry } from './catalogue.js'
import { generationOf, hasUnsentReuse, joinNotes, joinVersions, type Note } from './note.js'
import { FIRST_EPOCH, nextEpoch, nextSharedEpoch, type StoredRecord } from './record.js'

/** Ranges of events, in bytes that only `js/wasm/src/spans.rs` reads. A version is one range from the start for each replica. */
export type Spans = Uint8Array

let none: Spans | undefined

/** The version of an empty document. */
export function noSpans(): Spans {
  return (none ??= joinSpans([]))
}

/** A replica for work in the background. */
export function newReplica(raw = new RawDoc(newReplicaId())): Replica {
  return new Replica(new Engine(raw))
}

/** What follows a copy that is replaced. */
export interface Successor {
  note: Note
  delta?: Uint8Array
  /** The events in the delta that came from a daemon. */
  received?: Spans
}

export interface ReplicaEvents {
  /** The app has edited the document, or has applied a delta to it. */
  onEdit(): void
  /** Edits have arrived from the store, a tab or a daemon. */
  onImport(): void
}

/** The version at a revision of the engine. It has an entry for each writer that the document has ever had. */
interface KnownVersion {
  readonly revision: number
  readonly spans: Spans
  base64?: string
}

const OVERTAKEN = 'the last edits of a tab or process that had not yet heard of the new copy'

/** A document, its note and the count of its unsynced edits, as the store, the other tabs and the daemon see them. */
export class Replica {
  readonly engine: Engine
  #events: ReplicaEvents | undefined
  #newAuthor = newReplicaId
  #outbox = new RawOutbox()
  #epoch = FIRST_EPOCH
  #note: Note = {}
  /** The version after the latest delta that the app has applied itself. */
  #applied = noSpans()
  /** The events that the app added in an earlier epoch, until it is known whether the new one has taken them into account. */
  #earlierEdits: Spans | undefined
  /** It is asked for many times after each change. */
  #version: KnownVersion | undefined
  #isImporting = false
  #unsynced = 0

  constructor(engine: Engine) {
    this.engine = engine
    engine.onUpdate((source) => {
      const isEdit = source === 'local' ? this.#outbox.recordEdit(engine.raw) : !this.#isImporting
      this.#isImporting = false // further updates come from the app's listeners
      if (!isEdit) return
      if (source !== 'local') this.#applied = this.version
      this.#events?.onEdit()
    })
  }

  /** Writes under ids from this source from now on. */
  takeIdsFrom(newAuthor: () => string): void {
    this.#newAuthor = newAuthor
    this.engine.raw.setAuthor(newAuthor())
  }

  listen(events: ReplicaEvents): void {
    this.#events = events
  }

  get epoch(): string {
    return this.#epoch
  }

  get note(): Note {
    return this.#note
  }

  get version(): Spans {
    return this.#currentVersion().spans
  }

  /** The version to tell a daemon of. Initial content is sent only along with an edit. */
  get offered(): Spans {
    return this.#outbox.offered(this.engine.raw) ?? this.version
  }

  get isEmpty(): boolean {
    return this.version.length === noSpans().length
  }

  /** Whether it has no content other than initial content that waits for a first edit. */
  get isUnedited(): boolean {
    return this.offered.length === noSpans().length
  }

  /** A forgotten document that has received edits from another account is synced again, because those may be unsent. */
  get isForgotten(): boolean {
    return this.#note.isForgotten === true && !this.#note.isWanted && this.isEmpty
  }

  /** The edits that a rebase has left out or that came too late for it, until the app dismisses them. */
  get dropped(): readonly string[] | undefined {
    const { isDismissed, overtaken, deletion } = this.#note
    const dropped = isDismissed ? undefined : this.#note.dropped
    if (overtaken === undefined || deletion !== undefined || this.#accountsFor(overtaken)) return dropped
    return [...(dropped ?? []), OVERTAKEN]
  }

  /** A deletion or the reuse of the name counts as an edit. */
  get unsynced(): number {
    // The status of a closed document must not load it again.
    if (!this.engine.isUnloaded) this.#unsynced = this.#outbox.unsynced(this.engine.raw)
    const hasUnsentDeletion = this.#note.deletion !== undefined && !this.#note.isDeletionSent
    return this.#unsynced + Number(hasUnsentDeletion || hasUnsentReuse(this.#note))
  }

  describe(name: string, basis: number): Entry {
    const { deletion, predecessors, sentPredecessors = 0, isDownloaded } = this.#note
    const offered = this.#outbox.offered(this.engine.raw)
    return {
      name,
      basis,
      epoch: this.#epoch,
      unsynced: this.unsynced,
      format: 2,
      ...(!this.isEmpty && { version: this.#versionInBase64() }),
      ...(offered && { offered: offered.length === noSpans().length ? '' : toBase64(offered) }),
      ...(deletion !== undefined && { deletion }),
      ...(predecessors && { predecessors, sentPredecessors }),
      ...(isDownloaded && { isDownloaded }),
      ...(this.isForgotten && { isForgotten: true }),
      ...(this.dropped && { hasDropped: true }),
    }
  }

  /** Shrinks a document that the app may still use. */
  close(): void {
    this.#unsynced = this.#outbox.unsynced(this.engine.raw)
    this.engine.close()
  }

  /** Frees a document that the app has never had. */
  free(): void {
    this.engine.raw.free()
    this.#outbox.free()
  }

  /** Whether this replica has all the edits of the stored document that an entry describes. */
  includes(entry: Entry): boolean {
    const { epoch, deletion, version } = entry
    return (
      epoch === this.#epoch &&
      deletion === this.note.deletion &&
      generationOf(entry) === generationOf(this.note) &&
      (version === undefined || this.has(fromBase64(version)))
    )
  }

  has(spans: Spans): boolean {
    return covers(this.version, spans)
  }

  deltaAfter(version: Spans): Uint8Array | undefined {
    return deltaAfter(this.engine.raw, version)
  }

  /** Erases the deleted text that the app has collected, in this tab or another. */
  eraseCollected(): void {
    const { collected } = this.#note
    if (collected !== undefined) eraseDeleted(this.engine.raw, fromBase64(collected))
  }

  /** The whole document as a delta that loads lazily, if it is large and all new to `version`. No daemon takes it. */
  inBlocks(version = noSpans()): Uint8Array | undefined {
    return inBlocks(this.engine.raw, version)
  }

  /** Returns false if the delta has to wait for earlier ones, and throws if it is invalid. `announce` must follow. */
  load({ delta, isInBlocks, note, outbox }: StoredRecord): boolean {
    this.#version = undefined
    if (delta !== undefined && isInBlocks) applyBlocks(this.engine.raw, delta)
    const isApplied = delta === undefined || isInBlocks === true || this.engine.raw.apply(delta)
    for (const part of outbox) this.#outbox.merge(part)
    this.addNote(note ?? (this.#outbox.hasMetDaemon() ? { isDownloaded: true } : {}))
    return isApplied
  }

  addNote(note: Note): void {
    this.#note = joinNotes(this.#note, note)
    const earlierEdits = this.#earlierEdits
    if (earlierEdits === undefined || this.#note.replaced === undefined) return
    this.#earlierEdits = undefined
    this.noteOvertaken([earlierEdits])
  }

  /** Reports these edits as dropped if the document lacks them, unless they were known when it was replaced. */
  noteOvertaken(edits: readonly Spans[]): void {
    // Spans count only if they continue a version without a gap.
    const replaced = fromBase64(joinVersions(this.#note.replaced))
    const overtaken = toBase64(joinSpans([replaced, ...edits]))
    if (!this.#accountsFor(overtaken)) this.addNote({ overtaken })
  }

  /** Empties the document if the epoch is a later one. `announce` must follow. */
  enter(epoch: string): void {
    if (epoch <= this.#epoch) return
    this.#earlierEdits = this.unsynced > 0 ? this.#addedByApp() : undefined
    this.#epoch = epoch
    this.clear()
  }

  /** Keeps the content for another store, whose epochs have nothing to do with those so far. */
  leaveEpoch(): void {
    this.#epoch = FIRST_EPOCH
  }

  /** Empties the document. Its listeners hear of that with the next `announce`. */
  clear(): void {
    this.#note = {}
    this.#applied = noSpans()
    this.#version = undefined
    this.#outbox.free()
    this.#outbox = new RawOutbox()
    // The daemon may have some edits of the old id, whose numbers must not be used again.
    this.engine.reset(this.#newAuthor())
  }

  /** Begins a new epoch. */
  replaceBy({ note, delta, received }: Successor): void {
    const replaced = joinVersions(this.#versionInBase64(), this.#note.replaced, this.#note.overtaken)
    // Unless the new note says otherwise, the copy is still one of the same document.
    const { predecessors, sentPredecessors = 0 } = this.#note
    const lineage = predecessors && { predecessors, sentPredecessors }
    this.enter(nextEpoch(this.#epoch))
    this.load({ delta, note: { ...lineage, ...note, replaced }, outbox: [] })
    if (received !== undefined) this.#outbox.markReceived(received)
    this.announce()
  }

  /** Begins a new epoch with the present content, which replaces that of the other copies unless they do the same. */
  replaceOthers(): void {
    this.#epoch = nextSharedEpoch(this.#epoch)
    this.addNote({ replaced: this.#versionInBase64() })
    this.announce()
  }

  /** Tells the app's listeners of what has arrived. */
  announce(): void {
    this.engine.raw.retry()
    this.#version = undefined
    this.#events?.onImport()
    this.#isImporting = true
    this.engine.updated('remote')
  }

  /** Records that these events came from a daemon. */
  markReceived(events: Spans): void {
    this.#outbox.markReceived(events)
  }

  /** Records that a daemon has this version on its disk. */
  markAcknowledged(version: Spans): void {
    this.#outbox.markAcknowledged(version)
  }

  /** What this replica has learned about unsynced edits since the last call. */
  takeOutboxNews(): Uint8Array | undefined {
    return this.#outbox.take()
  }

  saveOutbox(): Uint8Array {
    return this.#outbox.save()
  }

  #currentVersion(): KnownVersion {
    if (this.#version?.revision !== this.engine.revision)
      this.#version = { revision: this.engine.revision, spans: versionOf(this.engine.raw) }
    return this.#version
  }

  #versionInBase64(): string {
    const version = this.#currentVersion()
    return (version.base64 ??= toBase64(version.spans))
  }

  /** Whether each event of this version is in the document, or was known when the document was replaced. */
  #accountsFor(version: string): boolean {
    const known = joinVersions(this.#note.replaced, this.#versionInBase64())
    return covers(fromBase64(known), fromBase64(version))
  }

  /** The events that the app has written or applied here. No daemon could send them again. */
  #addedByApp(): Spans {
    return joinSpans([ownVersionOf(this.engine.raw), this.#applied])
  }
}
