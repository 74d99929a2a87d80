import { fromBase64, toBase64 } from '../base64.js'
import { checkName, covers, spansOf, versionOf, withEvent } from '../generated/bindings.js'
import { RawLog } from '../generated/vault-bindings.js'
import { Listeners } from '../listeners.js'
import type { SyncedDoc } from '../open.js'
import { newReplicaId } from '../replica-id.js'
import { DELETED, messageOf, SyncError, type StatusError } from '../status.js'
import { noSpans, type Spans } from '../storage/replica.js'
import { deleteDocument } from '../sync/changes.js'
import { newReplica } from '../sync/copies.js'
import type { Copy } from '../sync/copy.js'
import type { LocalData } from '../sync/local-data.js'
import { coalesce, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import type { Workspace } from '../workspace.js'
import { changedKeys, entriesOf, entryOf, writeEntries } from './carrier.js'
import type { Membership } from './membership.js'
import { ERASED, errorOf, PATIENCE_MS, REMOVED_AUTHOR, type Fault, type Problems } from './problems.js'

/** How long edits are collected into one entry. A signature is larger than a keystroke. */
export const BATCH_MS = 500
/** How long the tab that has made an edit has to seal it, before the others do. */
const OTHER_TAB_MS = 2000
const QUIET_MS = 2000

/** The two sides of a vault, and the keys for translating between them. */
export interface Sides {
  /** The decrypted documents, which have no server. */
  readonly plain: LocalData
  readonly sealed: LocalData
  readonly carriers: Workspace
  readonly membership: Membership
  readonly problems: Problems
}

/** What the catalogues say about a document and its carrier. If it is as it was when the two agreed, nothing is to be done. */
export function stampOf(
  carrier: string | undefined,
  isSent: boolean,
  isDownloaded: boolean,
  plain: string | undefined,
): string {
  return [carrier, isSent, isDownloaded, plain].join()
}

/** Keeps one document and its carrier up to date with each other. It has a copy of each. */
export class Pair {
  readonly id: string
  readonly log: RawLog
  /** It resolves when the local entries have been read. */
  readonly ready: Promise<SyncedDoc>
  readonly #sides: Sides
  readonly #changes = new Listeners<undefined>()
  readonly updateSoon = coalesce(() => {
    this.#update(false)
  })
  #name: string | undefined
  #carrier: SyncedDoc | undefined
  #copy: Copy | undefined
  /** Loading the document, or passing on a deletion. */
  #work: Promise<void> | undefined
  #failure: StatusError | undefined
  #timer: Timer | undefined
  #sealedAt = -Infinity
  /** Events that the log lacks and that this tab leaves to others for a while. */
  #held: { version: Spans; since: number } | undefined
  #isEditedHere = false
  /** Whether the timer will seal this tab's edits soon, so that further ones need no update. */
  #isBatching = false
  /** Whether this tab has sealed an edit or met a refusal since it last looked at the size of a snapshot. */
  #mayShrink = false
  #isRefused = false
  #isDue = true
  #isClosed = false

  constructor(id: string, name: string | undefined, sides: Sides) {
    this.id = id
    this.#name = name
    this.#sides = sides
    this.log = new RawLog(id)
    this.ready = this.#start()
  }

  get name(): string | undefined {
    return this.#name
  }

  get carrier(): SyncedDoc | undefined {
    return this.#carrier
  }

  get version(): Spans {
    return this.#copy?.isLoaded ? this.#copy.replica.version : noSpans()
  }

  /** Whether all that either side has stored has been looked at, and nothing has been put off. */
  get isSettled(): boolean {
    const { sealed, plain } = this.#sides
    if (this.#carrier === undefined || this.#work !== undefined || this.#isDue) return false
    const has = (version: Spans, stored: string | undefined) =>
      stored === undefined || covers(version, fromBase64(stored))
    const hasCarrier = has(
      versionOf(this.#carrier.engine.raw),
      sealed.catalogue.entries.get(this.#carrier.name)?.version,
    )
    const hasDocument = has(this.version, plain.catalogue.entries.get(this.#name ?? '')?.version)
    return this.#failure !== undefined || (hasCarrier && hasDocument)
  }

  get stamp(): string {
    const encode = (version: Spans) => (version.length === noSpans().length ? undefined : toBase64(version))
    const carrier = this.#carrier
    const isSent = !this.#sides.sealed.states.hasUnsent(carrier?.name ?? '')
    return stampOf(
      carrier && encode(versionOf(carrier.engine.raw)),
      isSent,
      carrier?.isDownloaded === true,
      encode(this.version),
    )
  }

  /** The listener is called after each update. */
  onChange(listener: () => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** Supplies the name, which the carrier may not have told yet. */
  setName(name: string): void {
    this.#name ??= name
    this.updateSoon()
  }

  /** Says that the app has edited the document in this tab. */
  noteEdit(): void {
    this.#isEditedHere = true
  }

  /** Seals the stored edits at once. */
  async flush(): Promise<void> {
    await this.ready
    await this.#work
    if (this.#copy?.isLoaded && !this.#isClosed) await this.#copy.refresh().catch(() => undefined)
    this.#update(true)
    await this.#work
  }

  /** Makes a change during which nothing is translated. */
  async suspend(change: () => Promise<void>): Promise<void> {
    await this.ready
    while (this.#work !== undefined) await this.#work
    const changing = change()
    this.#run(changing.catch(() => undefined).then(() => this.#copy?.refresh()))
    await changing
  }

  /** Removes the entries that cannot be read. Their authors write them again if they are genuine. */
  async clean(): Promise<void> {
    const carrier = await this.ready
    const keys = (this.log.problems(this.version) as Fault[]).flatMap(([, , key]) => key ?? [])
    if (keys.length > 0) writeEntries(carrier, [], keys)
    this.#update(false)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    await Promise.allSettled([this.ready, this.#work])
    const closing = Promise.all([
      this.#carrier?.close(),
      this.#copy && this.#sides.plain.copies.close(this.#copy),
    ])
    await closing.finally(this.log.free.bind(this.log))
  }

  async #start(): Promise<SyncedDoc> {
    const { carriers } = this.#sides
    const carrier = await carriers.open(carriers.prefix + this.id)
    this.#carrier = carrier
    const readAll = () => {
      const entries = entriesOf(carrier)
      this.log.replace([...entries.keys()], [...entries.values()])
    }
    readAll()
    carrier.onChange((change) => {
      if (this.#isClosed) return
      const keys = changedKeys(change)
      if (keys === undefined) readAll()
      for (const key of keys ?? []) this.log.set(key, entryOf(carrier, key))
      this.#isDue = true
      this.updateSoon()
    })
    carrier.onStatus(this.updateSoon)
    this.#update(false)
    await this.#work
    return carrier
  }

  /** Runs work that has to wait for the store, and updates afterwards. */
  #run(work: Promise<unknown>): void {
    const fail = (error: unknown) => {
      this.#failure = {
        code: error instanceof SyncError ? error.code : 'storage-failed',
        message: messageOf(error),
      }
    }
    this.#work = work.catch(fail).then(() => {
      this.#work = undefined
      this.#update(false)
    })
  }

  #update(isUrgent: boolean): void {
    const [carrier, { membership, plain, problems }] = [this.#carrier, this.#sides]
    if (this.#isClosed || carrier === undefined || this.#work !== undefined) return
    const named = this.log.read(membership.keyring)
    this.#name ??= named
    if (this.#copy === undefined && this.#name !== undefined && this.#failure === undefined) {
      this.#run(this.#load(this.#name, plain))
      return
    }
    this.#isDue = this.#isBatching = false
    clearTimeout(this.#timer)
    const errors: StatusError[] = []
    const copy = this.#copy?.isLoaded ? this.#copy : undefined
    const isCarrierDeleted = carrier.status.error?.code === 'deleted'
    if (copy !== undefined && (isCarrierDeleted || copy.replica.note.deletion !== undefined)) {
      errors.push(...this.#followDeletion(copy, carrier))
    } else {
      if (copy !== undefined) errors.push(...this.#import(copy))
      const faults = this.log.problems(this.version) as Fault[]
      if (copy !== undefined)
        errors.push(
          ...this.#export(
            copy,
            carrier,
            isUrgent,
            faults.some(([isFinal]) => !isFinal),
          ),
        )
      if (!isCarrierDeleted) errors.push(...faults.map(errorOf))
    }
    problems.set(this.id, this.#name, this.#failure ? [this.#failure, ...errors] : errors)
    this.#changes.emit(undefined)
  }

  async #load(name: string, plain: LocalData): Promise<void> {
    checkName(name)
    const onChange = () => {
      if (!this.#isBatching) this.updateSoon()
    }
    this.#copy = plain.copies.create(name, newReplica(), 'background', { onChange })
    await this.#copy.load()
  }

  #followDeletion(copy: Copy, carrier: SyncedDoc): StatusError[] {
    const [{ membership, sealed }, { replica }] = [this.#sides, copy]
    const isProven = membership.provesDeletion(this.id)
    if (replica.note.deletion === undefined) {
      if (!isProven) return [ERASED]
      copy.addNote({ deletion: toBase64(withEvent(replica.version, newReplicaId())), isDeletionSent: true })
      // The document keeps its unsent edits for the app, so their entries are of no use.
      if (carrier.status.unsynced > 0) this.#run(carrier.discard())
    } else if (!replica.note.isDeletionSent && this.#failure === undefined) {
      const pass = async () => {
        if (!isProven) await membership.proveDeletion(this.id)
        await deleteDocument(sealed, carrier.name, replica.note.isDeletedByName === true)
        copy.addNote({ isDeletionSent: true })
      }
      this.#run(pass())
    }
    return replica.note.isDeletionSent && replica.unsynced > 0 ? [DELETED] : []
  }

  #import(copy: Copy): StatusError[] {
    const { replica } = copy
    const [before, wasEmpty] = [replica.version, replica.isEmpty]
    let hasRemovedAuthor = false
    // An entry that has replaced a lost one comes after those that build on it, which then need another round.
    for (let isRoundDue = true; isRoundDue;) {
      const tried = replica.version
      let hasGap = false
      for (const [key, delta, isPresent] of this.log.pending(this.#sides.membership.keyring, tried) as [
        string,
        Uint8Array,
        boolean,
      ][]) {
        try {
          if (replica.load({ delta, note: {}, outbox: [] })) {
            replica.markReceived(spansOf(delta))
            hasRemovedAuthor ||= !isPresent
          } else hasGap = true
        } catch {
          this.log.reject(key)
        }
      }
      isRoundDue = hasGap && !covers(tried, replica.version)
    }
    if (!covers(before, replica.version)) {
      replica.announce()
      copy.save()
    }
    // A device that downloads a document cannot tell when its edits were made.
    return hasRemovedAuthor && !wasEmpty ? [REMOVED_AUTHOR] : []
  }

  #export(copy: Copy, carrier: SyncedDoc, isUrgent: boolean, isIncomplete: boolean): StatusError[] {
    const [{ membership, plain }, { replica }] = [this.#sides, copy]
    const { keyring, writeRefusal } = membership
    if (carrier.isDownloaded) copy.addNote({ isDownloaded: true })
    if (carrier.status.unsynced === 0 && replica.unsynced > 0) {
      const before = replica.unsynced
      copy.acknowledge(this.log.covered(replica.version))
      // Only the store remembers a closed document, so its acknowledgement is stored at once.
      if (replica.unsynced < before && !plain.copies.isOpen(copy.name)) copy.flush().catch(() => undefined)
    }

    const since = this.log.due(keyring, replica.offered)
    if (since === undefined) {
      this.#held = undefined
      this.#shrink(copy, carrier, isUrgent)
      return []
    }
    const isOwn = this.log.lacksOwn(keyring, replica.version)
    if (writeRefusal !== undefined) return isOwn || replica.unsynced > 0 ? [writeRefusal] : []
    const delayMs =
      isUrgent && isOwn ? 0 : this.#startOfSealing(replica.version, isOwn, isIncomplete) - performance.now()
    if (delayMs > 0 || !membership.isSaved) {
      this.#isDue = true
      this.#isBatching = delayMs > 0 && this.#isEditedHere
      if (delayMs > 0) this.#timer = setTimeout(this.updateSoon, delayMs)
      return []
    }
    this.#sealedAt = performance.now()
    this.#isEditedHere = false
    this.#mayShrink = !covers(noSpans(), since)
    this.#seal(copy, carrier, since, Infinity)
    this.#shrink(copy, carrier, isUrgent)
    return []
  }

  /** After a pause in this tab's edits, seals a snapshot if that frees enough room. */
  #shrink(copy: Copy, carrier: SyncedDoc, isUrgent: boolean): void {
    const { membership } = this.#sides
    const isRefused = carrier.status.error?.code === 'edits-refused'
    this.#mayShrink ||= isRefused && !this.#isRefused
    this.#isRefused = isRefused
    const limit = this.#mayShrink ? this.log.shrinkLimit(copy.replica.version, isRefused) : undefined
    if (limit === undefined || membership.writeRefusal !== undefined || !membership.isSaved) return
    const delayMs = isUrgent ? 0 : this.#sealedAt + QUIET_MS - performance.now()
    this.#mayShrink = delayMs > 0
    if (delayMs > 0) this.#timer = unref(setTimeout(this.updateSoon, delayMs))
    else this.#seal(copy, carrier, noSpans(), limit)
  }

  /** Writes the delta since a version to the carrier, unless it has `limit` bytes. */
  #seal({ name, replica }: Copy, carrier: SyncedDoc, since: Spans, limit: number): void {
    const delta = replica.deltaAfter(since)
    if (delta === undefined || delta.length >= limit) return
    const [key, bytes, removed] = this.log.seal(
      this.#sides.membership.keyring,
      name,
      since,
      replica.version,
      delta,
    ) as [string, Uint8Array, string[]]
    writeEntries(carrier, [[key, bytes]], removed)
  }

  #startOfSealing(version: Spans, isOwn: boolean, isIncomplete: boolean): number {
    if (this.#isEditedHere) return this.#sealedAt + BATCH_MS
    // While another tab keeps typing, the log always lacks something, but never the same for long.
    if (this.#held === undefined || covers(this.log.covered(version), this.#held.version))
      this.#held = { version, since: performance.now() }
    // What seems to be missing may be in a snapshot whose key is about to arrive.
    const waitMs = isIncomplete && !isOwn ? PATIENCE_MS : this.#sides.plain.tabs.hasOthers ? OTHER_TAB_MS : 0
    return Math.max(this.#held.since + waitMs, this.#sealedAt + BATCH_MS)
  }
}
