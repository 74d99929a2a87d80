import { fromBase64, toBase64 } from '../base64.js'
import { checkName, covers, versionOf } from '../generated/bindings.js'
import { RawPair } from '../generated/vault-bindings.js'
import { Listeners } from '../listeners.js'
import type { SyncedDoc } from '../open.js'
import { messageOf, SyncError, type StatusError } from '../status.js'
import { isSuperseded } from '../storage/note.js'
import { newReplica, noSpans, type Spans } from '../storage/replica.js'
import type { Copy } from '../sync/copy.js'
import { coalesce, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { perform, returnFiles, type Sides } from './actions.js'
import { changedKeys, entriesOf, entryOf, writeEntries } from './carrier.js'
import type { Fault } from './problems.js'
import { describeCarrier, describeDocument, explain, type Facts, type Rest, type Step } from './steps.js'

/** The pause after a store has failed. */
const RETRY_MS = 5000

/** What the catalogues say about a document and its carrier. If it is as it was when the two agreed, nothing is to be done. */
export function stampOf(
  carrier: string | undefined,
  isSent: boolean,
  isDownloaded: boolean,
  plain: string | undefined,
): string {
  return [carrier, isSent, isDownloaded, plain].join()
}

/** Has a copy of one document and of its carrier, and runs the state machine that keeps them in step. */
export class Pair {
  readonly id: string
  readonly machine: RawPair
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
  /** Loading the document, or a step that waits for a store. */
  #work: Promise<void> | undefined
  #failure: StatusError | undefined
  #timer: Timer | undefined
  #retryTimer: Timer | undefined
  #isEditedHere = false
  /** Whether the timer will seal this tab's edits soon, so that further ones need no update. */
  #isBatching = false
  #hasReturnedFiles = false
  #isDue = true
  #isClosed = false

  constructor(id: string, name: string | undefined, sides: Sides) {
    this.id = id
    this.#name = name
    this.#sides = sides
    this.machine = new RawPair(id)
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
    if (!this.#isClosed) this.machine.noteEdit()
  }

  /** Seals the edits in memory before it returns. */
  sealNow(): void {
    this.#update(true)
  }

  /** Passes on the stored changes at once. */
  async flush(): Promise<void> {
    await this.ready
    await this.#finishWork()
    if (this.#copy?.isLoaded && !this.#isClosed) await this.#copy.refresh().catch(() => undefined)
    this.#update(true)
    await this.#finishWork()
  }

  /** Removes deleted text, its marks and overwritten values from the carrier. */
  scrub(): Promise<void> {
    this.machine.scrub()
    return this.flush()
  }

  /** Makes a change during which nothing is translated. */
  async suspend(change: () => Promise<void>): Promise<void> {
    await this.ready
    while (this.#work !== undefined) await this.#work
    const changing = change()
    this.#run(changing.catch(() => undefined).then(() => this.#copy?.refresh()))
    await changing
  }

  /** Removes the entries with certain faults. Their authors write them again if they are genuine. */
  async clean(isRemoved: (fault: Fault) => boolean): Promise<void> {
    const carrier = await this.ready
    const keys = (this.machine.problems(this.version) as Fault[])
      .filter(isRemoved)
      .flatMap(([, , key]) => key ?? [])
    if (keys.length > 0) writeEntries(carrier, [], keys)
    this.#update(false)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    clearTimeout(this.#retryTimer)
    await Promise.allSettled([this.ready, this.#work])
    const closing = Promise.all([
      this.#carrier?.close(),
      this.#copy && this.#sides.plain.copies.close(this.#copy),
    ])
    await closing.finally(this.machine.free.bind(this.machine))
  }

  async #start(): Promise<SyncedDoc> {
    const { carriers } = this.#sides
    const carrier = await carriers.open(carriers.prefix + this.id)
    this.#carrier = carrier
    const readAll = () => {
      const entries = entriesOf(carrier)
      this.machine.replace([...entries.keys()], [...entries.values()])
    }
    readAll()
    carrier.onChange((change) => {
      if (this.#isClosed) return
      const keys = changedKeys(change)
      if (keys === undefined) readAll()
      for (const key of keys ?? []) this.machine.set(key, entryOf(carrier, key))
      this.#isDue = true
      this.updateSoon()
    })
    carrier.onStatus(this.updateSoon)
    this.#update(false)
    await this.#work
    return carrier
  }

  async #finishWork(): Promise<void> {
    while (this.#work !== undefined) await this.#work
  }

  /** Runs work that has to wait for the store, and updates afterwards. */
  #run(work: Promise<unknown>): void {
    const fail = (error: unknown) => {
      this.#failure = {
        code: error instanceof SyncError ? error.code : 'storage-failed',
        message: messageOf(error),
      }
      const retry = () => {
        this.#failure = undefined
        this.#update(false)
      }
      this.#retryTimer = unref(setTimeout(retry, RETRY_MS))
    }
    this.#work = work.catch(fail).then(() => {
      this.#work = undefined
      this.#update(false)
    })
  }

  #update(isUrgent: boolean): void {
    const carrier = this.#carrier
    if (this.#isClosed || carrier === undefined || this.#work !== undefined) return
    const { keyring } = this.#sides.membership
    const named = this.machine.read(keyring)
    this.#name ??= named
    clearTimeout(this.#timer)
    if (this.#failure !== undefined) {
      this.#isDue = false
      this.#report([this.#failure])
      return
    }

    let work = this.#prepare(carrier)
    const copy = this.#copy?.isLoaded ? this.#copy : undefined
    while (work === undefined) {
      const facts = this.#describe(copy, carrier, isUrgent)
      const step = this.machine.step(keyring, facts) as Step
      if (step[0] === 'rest') {
        if (copy !== undefined) this.#acknowledge(copy, carrier, facts, step)
        this.#rest(step)
        return
      }
      // Without a document, the machine only rests.
      if (copy === undefined) return
      work = perform(step, { sides: this.#sides, machine: this.machine, copy, carrier })
    }
    this.#run(work)
  }

  /** Starts what has to be done before the machine is asked, if there is anything. */
  #prepare(carrier: SyncedDoc): Promise<unknown> | undefined {
    if (this.#copy === undefined && this.#name !== undefined) return this.#load(this.#name)
    if (carrier.status.error?.code !== 'deleted') return this.#returnFiles(carrier)
    this.#hasReturnedFiles = false
    // The document has all that a deleted carrier holds back, so the carrier can go on to its tombstone or its successor.
    const entry = this.#sides.sealed.catalogue.entries.get(carrier.name)
    const hasLateEntries = entry?.version !== undefined && entry.unsynced > 0
    return hasLateEntries || isSuperseded(entry ?? {}) ? carrier.discard() : undefined
  }

  #returnFiles(carrier: SyncedDoc): Promise<unknown> | undefined {
    if (this.#hasReturnedFiles || this.#name === undefined) return undefined
    this.#hasReturnedFiles = true
    // Without room for a second copy, the document still has its files.
    return returnFiles(this.#sides, this.#name, carrier.name).catch(() => undefined)
  }

  async #load(name: string): Promise<void> {
    checkName(name)
    const onChange = () => {
      if (!this.#isBatching) this.updateSoon()
    }
    this.#copy = this.#sides.plain.copies.create(name, newReplica(), 'background', { onChange })
    await this.#copy.load()
  }

  #describe(copy: Copy | undefined, carrier: SyncedDoc, isUrgent: boolean): Facts {
    const { membership, plain, sealed } = this.#sides
    const state = describeCarrier(carrier, sealed.states.get(carrier.name).isDeleted)
    return {
      ...describeDocument(copy?.replica),
      nowMs: performance.now(),
      carrier: state,
      isKeyringBehind: state === 'deleted' && !membership.isSynced,
      isKeyringUnsaved: !membership.isSaved,
      hasOtherTabs: plain.tabs.hasOthers,
      isUrgent,
    }
  }

  /** Tells the document which of its changes have been passed on. */
  #acknowledge(copy: Copy, carrier: SyncedDoc, facts: Facts, [, findings, isWaiting]: Rest): void {
    if (facts.document !== 'present') {
      // From here on, the carriers count the deletion as unsent.
      if (findings.length === 0 && !isWaiting) copy.addNote({ isDeletionSent: true })
      return
    }
    if (facts.carrier === 'deleted') return
    if (carrier.isDownloaded) copy.addNote({ isDownloaded: true })
    const { replica } = copy
    const before = replica.unsynced
    if (before === 0 || carrier.status.unsynced > 0) return
    copy.acknowledge(this.machine.covered(replica.version))
    // Only the store remembers a closed document, so its acknowledgement is stored at once.
    if (replica.unsynced < before && !this.#sides.plain.copies.isOpen(copy.name))
      copy.flush().catch(() => undefined)
  }

  #rest([, findings, isWaiting, wakeMs]: Rest): void {
    this.#isDue = isWaiting
    this.#isEditedHere &&= isWaiting
    this.#isBatching = this.#isEditedHere && wakeMs !== undefined
    if (wakeMs !== undefined) {
      this.#timer = setTimeout(this.updateSoon, Math.ceil(wakeMs - performance.now()))
      if (!isWaiting) unref(this.#timer)
    }
    this.#report(findings.map(explain))
  }

  #report(errors: StatusError[]): void {
    this.#sides.problems.set(this.id, this.#name, errors)
    this.#changes.emit(undefined)
  }
}
