/// <reference lib="esnext.disposable" preserve="true" />
import { checkFunction, checkOptions, checkString, wrongType } from './check.js'
import { checkName } from './generated/bindings.js'
import { init } from './init.js'
import { Listeners } from './listeners.js'
import { SyncedDoc } from './open.js'
import { explain, isTolerable } from './storage/partition.js'
import { isSuperseded } from './storage/note.js'
import { deleteDocument, discardChanges, dropDeleted, forgetDocument, reuseName } from './sync/changes.js'
import { exclusionFrom } from './sync/coordinator.js'
import { LOAD_WIDTH } from './sync/copies.js'
import { countUnsent, problemOf, type DocState } from './sync/doc-state.js'
import type { StateChange } from './sync/doc-states.js'
import type { Hub } from './sync/hub.js'
import type { LocalData } from './sync/local-data.js'
import type { Report } from './sync/messages.js'
import { findStranded } from './sync/moves.js'
import type { Scope, Target } from './sync/scope.js'
import { checkSettings, moveOldCopies, signIn, SYNC_OPTIONS, type SyncOptions } from './sync/sign-in.js'
import { StatusSource, type Reading } from './sync/status-source.js'
import {
  DELETED,
  FORBIDDEN,
  isRefusal,
  lossError,
  named,
  NO_SERVER,
  SyncError,
  type Status,
  type StatusError,
  type Unsent,
} from './status.js'
import type { TokenSource } from './sync/token.js'
import { coalesce, forEach, Queues } from './tasks.js'
import type { Unsubscribe } from './types.js'
import { LateEdits } from './workspace/late-edits.js'
import { Query, type QueryOptions, type Table } from './workspace/query.js'
import { Rows, type IndexOptions } from './workspace/rows.js'

const MAX_NAME_BYTES = 640
const CLOSED: StatusError = { code: 'closed', message: 'the workspace is closed' }
const CLOSED_EARLY: StatusError = {
  code: 'closed',
  message: 'the document was closed during its update, so the later edits are neither stored nor synced',
}
const STRANDED: StatusError = {
  code: 'unsent-edits',
  message:
    'this directory of an earlier version has edits that are sent only when their document is opened by its name',
}

export interface WorkspaceOptions<Row> extends SyncOptions {
  /** What the names of its documents start with, such as `notes/ada/`. */
  prefix: string
  /** How a document becomes a row for queries. */
  index?: IndexOptions<Row> | undefined
}

/** A document that this device knows of. */
export interface Listed {
  readonly name: string
  /** Whether this device has ever had all that a daemon had of it. That is not so for a new or forgotten document. */
  readonly isDownloaded: boolean
  readonly unsynced: number
  /** Why it is not stored or not synced. It is `forbidden` if this user may no longer read it, so that the local copy is not current. */
  readonly error?: StatusError
}

/** All documents within a prefix, which are stored on this device and synced in the background. `openWorkspace` makes one. */
export class Workspace<Row = unknown> {
  readonly prefix: string
  readonly #hub: Hub
  readonly #rows: Rows<Row> | undefined
  readonly #status = new StatusSource(this.#read.bind(this))
  readonly #updates = new Queues()
  readonly #docs = new Set<SyncedDoc>()
  readonly #rowChanges = new Listeners<ReadonlySet<string>>()
  readonly #updateSoon = coalesce(this.#update.bind(this))
  readonly #subscriptions: Unsubscribe[] = []
  /** @internal */
  protected readonly lateEdits = new LateEdits({
    isOpen: () => this.#closing === undefined,
    update: this.update.bind(this),
    onChange: this.#updateSoon,
  })
  /** The deleted documents whose room can be freed. */
  readonly #untidy = new Set<string>()
  #stranded: string[] = []
  #scope: Scope | undefined
  #hasSynced = false
  /** The write that records the first sync. */
  #marking: Promise<unknown> | undefined
  #isTidying = false
  #revision = 0
  #wasComplete = false
  #hasNewRowErrors = false
  #endedBy: StatusError | undefined
  #closing: Promise<void> | undefined

  /** @internal */
  protected constructor(prefix: string, hub: Hub, index: IndexOptions<Row> | undefined) {
    this.prefix = prefix
    this.#hub = hub
    this.#rows = index && new Rows(hub.data, prefix, index)
  }

  /**
   * It takes over a hub that has been acquired for it.
   * @internal
   */
  static async start<Row>(
    prefix: string,
    hub: Hub,
    target: Target | undefined,
    index: IndexOptions<Row> | undefined,
  ): Promise<Workspace<Row>> {
    const workspace = new Workspace(prefix, hub, index)
    try {
      await workspace.load(target)
    } catch (cause) {
      await workspace.close()
      throw cause
    }
    return workspace
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Workspace'
  }

  /** It counts the unsent changes of all of this user's local documents, and stays the same object until something in it changes. */
  get status(): Status {
    return this.#status.status
  }

  /** Calls the listener with the status, at once and after each change. */
  onStatus(listener: (status: Status) => void): Unsubscribe {
    return this.#status.subscribe(listener)
  }

  /** Loads a document, which is empty if this device does not have it. Close it when it is no longer shown. */
  async open(name: string): Promise<SyncedDoc> {
    this.#check(name)
    const doc = await SyncedDoc.start(name, this.#hub.retain(), this.#scope, () =>
      this.createDoc(name, this.#hub),
    )
    this.#docs.add(doc)
    doc.passLateChangesTo(this.lateEdits.reopenerOf(doc))
    // The connection must not be given up before a document that is being closed has left its edits to it.
    const forget = () => this.#docs.delete(doc)
    doc.signal.addEventListener('abort', () => void doc.close().then(forget, forget))
    if (this.#stranded.length > 0) await this.#findStranded()
    if (this.#closing === undefined) return doc
    await doc.close()
    throw new SyncError(this.#endedBy ?? CLOSED)
  }

  /**
   * Opens a document, calls `edit` with it, and closes it again. It resolves with the result of `edit` once the changes
   * are stored, and does not wait for the daemon. The updates of one document run in the order of their calls.
   */
  async update<Result>(name: string, edit: (doc: SyncedDoc) => Result | Promise<Result>): Promise<Result> {
    checkFunction(edit, 'edit')
    this.#check(name)
    return this.#updates.run(name, () => this.#edit(name, edit))
  }

  /** The documents that this device knows of, sorted by name. Deleted ones and those that were never edited are left out. */
  list(): Listed[] {
    if (this.#isOthers) return []
    const listed: Listed[] = []
    for (const [name, state] of this.#data.states.all) {
      if (!state.exists || !name.startsWith(this.prefix)) continue
      // Such a document could never be downloaded again.
      if (state.isWithdrawn && state.stored?.isForgotten) continue
      const error = this.#problemOf(state) ?? (state.isWithdrawn ? FORBIDDEN : undefined)
      listed.push({
        name,
        isDownloaded: state.isDownloaded,
        unsynced: countUnsent(state),
        ...(error && { error }),
      })
    }
    return listed.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** All of this user's local documents with changes that no daemon has, sorted by name. */
  unsent(): Unsent[] {
    if (this.#isOthers) return []
    const stranded = this.#stranded.map((name) => ({ name, edits: 1, attachments: 0, error: STRANDED }))
    return [...this.#data.states.unsent(), ...stranded]
  }

  /** A live view of the rows of the index. */
  query(options: QueryOptions<Row> = {}): Query<Row> {
    return new Query(this.#table(), options)
  }

  /** Calls the listener with each row, at once and after each change. The row is undefined once its document has none. */
  onRow(listener: (name: string, row: Row | undefined) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    const { rows } = this.#table()
    const report = (names: Iterable<string>) => {
      for (const name of names) listener(name, rows.get(name))
    }
    report([...rows.keys()])
    return this.#rowChanges.add(report)
  }

  /** Deletes a document with its attachments, on all devices and for good. Its name stays taken until `reuseName`. */
  async delete(name: string): Promise<void> {
    await deleteDocument(this.#check(name), name)
  }

  /**
   * Frees the name of a deleted document on all devices, for a new and empty one. It resolves to false if this device
   * knows no document of that name, and rejects if the document exists or has unsent changes.
   */
  async reuseName(name: string): Promise<boolean> {
    const data = this.#check(name)
    return this.#updates.run(name, () => reuseName(data, name))
  }

  /** Removes a closed document from this device until it is opened again. It rejects while the document has unsent changes. */
  async forget(name: string): Promise<void> {
    const data = this.#check(name)
    await this.#updates.run(name, () => forgetDocument(data, name))
  }

  /** Drops the unsent changes of one of the documents that `unsent` lists, which returns to the daemon's copy. */
  async discard(name: string): Promise<void> {
    checkName(checkString(name, 'name'))
    await discardChanges(this.#check(this.prefix), name)
    this.lateEdits.dismiss(name)
  }

  /** Connects again at once, with a new token, so that the daemon looks at refused changes once more. */
  retry(): void {
    this.#check(this.prefix)
    this.#hub.retry()
  }

  /** Resolves when the rows show all edits that this tab has. */
  async whenIndexed(): Promise<void> {
    await this.#status.until(() =>
      this.#closing === undefined ? this.#rows?.isCurrent !== false : (this.#endedBy ?? CLOSED),
    )
  }

  /**
   * Resolves when all documents within the prefix have caught up and have their rows, and a daemon has their changes. It waits while
   * the daemon is unreachable, and rejects with a `SyncError` if it refuses any.
   */
  async whenSynced(): Promise<void> {
    await this.#status.until(this.#syncOutcome.bind(this))
    await this.whenIndexed()
    await Promise.all([this.#marking, this.#rows?.save(), this.#data.save()])
  }

  /**
   * Lets the running updates finish, closes its open documents, and stops syncing. What is unsent is sent in the
   * background, or after the next start.
   */
  close(): Promise<void> {
    return this.#updates.isIdle ? this.#close(true) : this.#updates.settle().then(() => this.#close(true))
  }

  /** Closes it at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Like `close`, but the token is not used again.
   * @internal
   */
  signOut(): Promise<void> {
    return this.#close(false)
  }

  /** Whether the local data is no longer, or has never been, that of the app's user. */
  get #isOthers(): boolean {
    return this.#endedBy?.code === 'logged-out' || this.#endedBy?.code === 'user-required'
  }

  get #data(): LocalData {
    return this.#hub.data
  }

  /** @internal */
  protected createDoc(name: string, hub: Hub): SyncedDoc {
    return new SyncedDoc(name, hub)
  }

  /**
   * Whether the first sync has finished.
   * @internal
   */
  protected get hasAllDocuments(): boolean {
    return this.#hasSynced
  }

  /** @internal */
  protected async load(target: Target | undefined): Promise<void> {
    const [data, interest] = [this.#data, { name: this.prefix, isPrefix: true }]
    const [synced] = await Promise.all([
      data.partition.texts(['synced', this.prefix]).catch(() => []),
      data.whenLoaded(),
      this.#rows?.load(),
    ])
    // A copy that finds no room now is moved when it is opened.
    await moveOldCopies(data, interest).catch((cause: unknown) => {
      if (!isTolerable(explain(cause))) throw explain(cause)
    })
    await data.copies.refreshStale()
    const exclusion = exclusionFrom(data, target)
    if (exclusion !== undefined) throw new SyncError(exclusion)

    this.#hasSynced = target === undefined || synced.length > 0
    if (synced.length > 0) await this.#findStranded()
    this.#scope = target && this.#hub.openScope(target, interest)
    this.#rows?.start()
    this.#subscriptions.push(
      data.states.onChange(this.#handleChange.bind(this)),
      // The sizes and the progress of uploads are not part of a document's state.
      data.files.onChange(this.#updateSoon),
      data.tabs.onFact(({ kind }) => {
        if (kind === 'upload') this.#updateSoon()
      }),
      data.rights.onChange(this.#updateSoon),
      data.onCleared(this.#restartFirstSync.bind(this)),
      data.onAccountChange(() => {
        this.#endedBy ??= exclusionFrom(data, target)
        if (this.#endedBy !== undefined) this.#close(false).catch(() => undefined)
      }),
      this.#scope?.onChange(this.#updateSoon) ?? (() => undefined),
    )
    this.#rows?.onChange(this.publishRows.bind(this))
    for (const [name, state] of data.states.all) this.#noteUntidy(name, state)
    this.#updateSoon()
  }

  async #edit<Result>(name: string, edit: (doc: SyncedDoc) => Result | Promise<Result>): Promise<Result> {
    const doc = await this.open(name)
    // An update reports the edits that follow an early close itself. Reopening the document would also wait for this very update.
    doc.passLateChangesTo(undefined)
    try {
      return await this.#editAndClose(doc, edit)
    } finally {
      doc.passLateChangesTo(this.lateEdits.reopenerOf(doc))
    }
  }

  async #editAndClose<Result>(
    doc: SyncedDoc,
    edit: (doc: SyncedDoc) => Result | Promise<Result>,
  ): Promise<Result> {
    const { name } = doc
    let result
    try {
      if (this.#data.states.get(name).isDeleted) throw new SyncError(named(name, DELETED))
      result = await edit(doc)
    } catch (error) {
      // If the store fails too, the status says so.
      await doc.close().catch(() => undefined)
      throw error
    }
    await doc.close()
    // A logout, or `edit` itself, may have closed the document before the last edit.
    if (doc.status.error?.code === 'closed' || this.#endedBy !== undefined)
      throw new SyncError(this.#endedBy ?? named(name, CLOSED_EARLY))
    return result
  }

  /** Checks that a name is within the prefix, and that the workspace is open. */
  #check(name: string): LocalData {
    if (this.#closing !== undefined) throw new SyncError(this.#endedBy ?? CLOSED)
    checkName(checkString(name, 'name'))
    if (!name.startsWith(this.prefix))
      throw new TypeError(
        `the name ${JSON.stringify(name)} does not start with the prefix ${JSON.stringify(this.prefix)}`,
      )
    return this.#data
  }

  #table(): Table<Row> {
    const rows = this.#rows
    if (rows === undefined)
      throw new TypeError('a workspace has rows only if it is opened with the option index')
    const [isComplete, revision] = [() => this.hasAllDocuments && rows.isComplete, () => this.#revision]
    const errors = () => this.#rowErrors(rows)
    return {
      rows: rows.all,
      get errors() {
        return errors()
      },
      get isComplete() {
        return isComplete()
      },
      get revision() {
        return revision()
      },
      onChange: (listener) => this.#rowChanges.add(listener),
    }
  }

  /** Why documents have no rows, or rows that are not current. */
  #rowErrors(rows: Rows<Row>): ReadonlyMap<string, string> {
    const errors = new Map(rows.errors)
    for (const name of this.#data.states.withdrawnNames) {
      if (rows.all.has(name)) errors.set(name, FORBIDDEN.message)
    }
    return errors
  }

  /** @internal */
  protected publishRows(names: ReadonlySet<string>): void {
    const isComplete = this.hasAllDocuments && this.#rows?.isComplete === true
    if (names.size > 0 || isComplete !== this.#wasComplete || this.#hasNewRowErrors) {
      this.#wasComplete = isComplete
      this.#hasNewRowErrors = false
      this.#revision++
      this.#rowChanges.emit(names)
    }
    this.#updateSoon()
  }

  #handleChange({ name, before, after }: StateChange): void {
    this.#updateSoon()
    this.#noteUntidy(name, after)
    if (before.isWithdrawn !== after.isWithdrawn) this.#hasNewRowErrors = true
  }

  #noteUntidy(name: string, state: DocState): void {
    if (!state.isDeleted || state.isOpen || countUnsent(state) > 0 || !name.startsWith(this.prefix)) return
    const hasContent = state.stored?.version !== undefined || this.#data.files.of(name).length > 0
    if (hasContent || isSuperseded(state.stored ?? {})) this.#untidy.add(name)
  }

  #update(): void {
    if (this.#closing === undefined) {
      if (!this.#hasSynced && this.#report().state === 'synced') this.#marking ??= this.#markSynced()
      if (this.#untidy.size > 0 && !this.#isTidying) void this.#tidy()
      if (this.#hasNewRowErrors) this.publishRows(new Set())
    }
    this.#status.emit()
  }

  /** Makes the queries incomplete until the documents have been downloaded again. */
  #restartFirstSync(): void {
    if (this.#scope === undefined) return
    this.#hasSynced = false
    this.#marking = undefined
    this.publishRows(new Set())
  }

  async #markSynced(): Promise<void> {
    const data = this.#data
    // In Node, the daemon has only now told the names that the old directories may belong to.
    await moveOldCopies(data, { name: this.prefix, isPrefix: true })
      .then(() => data.copies.refreshStale())
      .catch(() => undefined)
    await this.#findStranded()
    this.#hasSynced = true
    this.publishRows(new Set())
    await data.partition
      .write([{ key: ['synced', this.prefix, 'once'], value: 'true' }])
      .catch(() => undefined)
  }

  async #findStranded(): Promise<void> {
    this.#stranded = await findStranded(this.#data.store, this.prefix).catch(() => [])
    this.#updateSoon()
  }

  async #tidy(): Promise<void> {
    const due = [...this.#untidy]
    this.#isTidying = true
    // A document that cannot be dropped now is tried again when it next changes, or at the next start.
    this.#untidy.clear()
    await forEach(due, LOAD_WIDTH, (name) => dropDeleted(this.#data, name).catch(() => undefined))
    this.#isTidying = false
    this.#updateSoon()
  }

  #report(): Report {
    return this.#scope === undefined || this.#hub.isSuspended || this.#closing
      ? { state: 'offline', error: undefined }
      : this.#scope.report
  }

  #problemOf(state: DocState): StatusError | undefined {
    const { refusal } = state
    const isPremature = refusal !== undefined && this.#scope?.isWaitingForTurn(refusal.session, refusal.error)
    return problemOf(isPremature ? { ...state, refusal: undefined } : state)
  }

  /** The first problem that `select` finds in a stuck document. Its message names the document. */
  #findProblem(select: (name: string, state: DocState) => StatusError | undefined): StatusError | undefined {
    const { states } = this.#data
    for (const name of states.stuckNames) {
      const error = select(name, states.get(name))
      if (error !== undefined) return named(name, error)
    }
    const stranded = this.#stranded.at(0)
    return stranded === undefined ? undefined : named(stranded, STRANDED)
  }

  /** Whether everything is synced, or else why waiting is of no use. */
  #syncOutcome(): StatusError | boolean {
    if (this.#closing !== undefined) return this.#endedBy ?? CLOSED
    if (this.#scope === undefined) return NO_SERVER
    const { state, error } = this.#report()
    if (isRefusal(error)) return error

    const hasCaughtUp = state === 'synced' && this.#hasSynced
    const problem = this.#findProblem((name, { loss, ...rest }) => {
      if (!name.startsWith(this.prefix)) return undefined
      // Until the workspace has caught up, the daemon may still turn out to have what the store has lost.
      if (loss !== undefined && hasCaughtUp) return lossError(loss.code)
      // The refusal of an earlier connection does not count, and a daemon can take what the store has no room for.
      const refusal = rest.refusal?.isCurrent ? rest.refusal : undefined
      const found = this.#problemOf({ ...rest, refusal, loss: undefined, failure: undefined })
      return isRefusal(found) ? found : undefined
    })
    if (problem !== undefined) return problem

    if (this.lateEdits.count > 0) return false
    for (const name of this.#data.states.unsentNames) {
      if (name.startsWith(this.prefix)) return false
    }
    // A deleted document that is being dropped may turn out to have a successor.
    return hasCaughtUp && this.#untidy.size === 0 && !this.#isTidying
  }

  #read(): Reading {
    const { state, error, delay } = this.#report()
    const { states } = this.#data
    // The status counts the changes of all documents, so it also says why those outside the prefix are stuck.
    const select = (name: string, docState: DocState) =>
      name.startsWith(this.prefix) || countUnsent(docState) > 0 ? this.#problemOf(docState) : undefined
    return {
      state: state === 'synced' && !this.#hasSynced ? 'syncing' : state,
      unsynced: states.unsentCount + this.#stranded.length + this.lateEdits.count,
      upload: states.upload(() => true),
      canWrite: this.#scope?.canWrite(),
      error:
        this.#endedBy ??
        error ??
        this.#findProblem(select) ??
        this.lateEdits.error ??
        (states.unsentCount > 0 ? delay : undefined),
    }
  }

  #close(shouldLinger: boolean): Promise<void> {
    this.#closing ??= Promise.resolve().then(async () => {
      const [hub, scope] = [this.#hub, this.#scope]
      if (scope !== undefined && !shouldLinger) hub.closeScope(scope, false)
      const results = await Promise.allSettled(Array.from(this.#docs, (doc) => doc.close()))
      for (const unsubscribe of this.#subscriptions) unsubscribe()
      this.#rows?.close(this.#isOthers)
      if (scope !== undefined) hub.closeScope(scope, true)
      this.#status.emit()
      await Promise.all([
        this.#rows?.save(),
        this.#marking,
        hub.data.copies.settle(),
        hub.data.states.save(),
        hub.data.rights.save(),
      ])
      hub.release()
      for (const result of results) if (result.status === 'rejected') throw result.reason
    })
    return this.#closing
  }
}

/** @internal */
export function checkPrefix(prefix: string): void {
  // The empty prefix would include the pieces of all attachments.
  if (checkString(prefix, 'prefix') === '')
    throw new TypeError('prefix must not be empty; give the documents names such as notes/1')
  if (/\p{Cc}/u.test(prefix) || new TextEncoder().encode(prefix).length > MAX_NAME_BYTES) {
    throw new TypeError(`prefix must have at most ${String(MAX_NAME_BYTES)} bytes, and no control characters`)
  }
}

/** @internal */
export function checkIndex<Row>(index: IndexOptions<Row> | undefined): void {
  if (index === undefined) return
  const { version, row } = checkOptions(index, ['version', 'row'])
  if (typeof version !== 'string' && !Number.isFinite(version))
    throw wrongType('the version of the index', 'a number or a string', version)
  checkFunction(row, 'row')
}

/** Reads the list of a prefix's local documents and their rows, and starts to sync all of them. It does not wait for the daemon. */
export function openWorkspace<Row = unknown>(options: WorkspaceOptions<Row>): Promise<Workspace<Row>> {
  return openWorkspaceWith(options, undefined)
}

/**
 * Like `openWorkspace`, with a source of tokens in the place of the option.
 * @internal
 */
export async function openWorkspaceWith<Row>(
  options: WorkspaceOptions<Row>,
  token: TokenSource | undefined,
): Promise<Workspace<Row>> {
  const { prefix, index } = checkOptions(options, ['prefix', 'index', ...SYNC_OPTIONS])
  checkPrefix(prefix)
  checkIndex(index)
  const settings = checkSettings(options, token)
  // The module is compiled while the store is read. Whoever needs it asks again, and gets its error.
  init().catch(() => undefined)
  return Workspace.start(
    prefix,
    await signIn(settings, { name: prefix, isPrefix: true }),
    settings.target,
    index,
  )
}
