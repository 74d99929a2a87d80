import type { Engine } from '../engine.js'
import { applyBlocks, covers, deltaAfter, inBlocks, RawOutbox, RawSession, versionOf } from '../generated/bindings.js'

/** Ranges of events, in bytes that only `js/wasm/src/spans.rs` reads. A version is one range from the start for each replica. */
export type Spans = Uint8Array

/** A document and the count of its unsynced edits, as the store, the other tabs and the daemon see them. */
export class Replica {
  readonly #engine: Engine
  readonly #outbox = new RawOutbox()
  #isImporting = false
  #unsynced = 0

  /** `onEdit` is called when the app has edited the document, or has applied a delta to it. */
  constructor(engine: Engine, onEdit: () => void) {
    this.#engine = engine
    engine.onUpdate((source) => {
      const isEdit = source === 'local' ? this.#outbox.recordEdit(engine.raw) : !this.#isImporting
      this.#isImporting = false // further updates come from the app's listeners
      if (isEdit) onEdit()
    })
  }

  get id(): string {
    return this.#engine.raw.author()
  }

  get version(): Spans {
    return versionOf(this.#engine.raw)
  }

  get unsynced(): number {
    // The status of a closed document must not load it again.
    if (!this.#engine.isUnloaded) this.#unsynced = this.#outbox.unsynced(this.#engine.raw)
    return this.#unsynced
  }

  close(): void {
    this.#unsynced = this.unsynced
    this.#engine.close()
  }

  has(spans: Spans): boolean {
    return covers(this.version, spans)
  }

  deltaAfter(version: Spans): Uint8Array | undefined {
    return deltaAfter(this.#engine.raw, version)
  }

  /** The whole document as a delta that loads lazily, if it is large. Only a store may hold it. */
  inBlocks(): Uint8Array | undefined {
    return inBlocks(this.#engine.raw)
  }

  /** Like `apply`, for the result of `inBlocks`. */
  applyBlocks(blocks: Uint8Array): void {
    applyBlocks(this.#engine.raw, blocks)
  }

  /** Returns false if the delta has to wait for earlier ones, and throws if it is invalid. `announce` must follow. */
  apply(delta: Uint8Array): boolean {
    return this.#engine.raw.apply(delta)
  }

  /** Tells the app's listeners of what has arrived. */
  announce(): void {
    this.#engine.raw.retry()
    this.#isImporting = true
    this.#engine.updated('remote')
  }

  /** What this tab has learned about unsynced edits since the last call. */
  takeOutboxNews(): Uint8Array | undefined {
    return this.#outbox.take()
  }

  saveOutbox(): Uint8Array {
    return this.#outbox.save()
  }

  mergeOutbox(bytes: Uint8Array): void {
    this.#outbox.merge(bytes)
  }

  createSession(name: string, client: string): RawSession {
    return new RawSession(this.#engine.raw, name, client, Math.random() * 2 ** 32)
  }

  /** Takes the events of a session, which also records what the daemon has acknowledged. */
  takeEvents(session: RawSession, now: number): SessionEvent[] {
    return session.events(now, this.#outbox) as SessionEvent[]
  }
}

export type SessionEvent =
  | { type: 'changed' | 'deleted' }
  | { type: 'presence'; from: string; value: Uint8Array | undefined }
  | { type: 'refused' | 'otherKind' | 'close'; reason: string }

/** Why a daemon does not accept edits. */
export interface Withholding {
  isClockSkew: boolean
  reason: string
}
