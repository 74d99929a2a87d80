import { keyOf, LocalFiles } from '../attachments/local.js'
import { init } from '../init.js'
import { Listeners } from '../listeners.js'
import { IdFamily, newReplicaId } from '../replica-id.js'
import {
  admitSubject,
  exclusively,
  findAccount,
  findHolder,
  listAccounts,
  listEnded,
  type Account,
} from '../storage/accounts.js'
import { Catalogue } from '../storage/catalogue.js'
import { isTolerable, LOGGED_OUT, Partition } from '../storage/partition.js'
import type { Store } from '../storage/store.js'
import type { Unsubscribe } from '../types.js'
import { Copies } from './copies.js'
import type { AccountTabs } from './messages.js'
import { DELETED, SyncError, type Status, type StatusError, type Unsent } from '../status.js'
import { Tabs } from './tabs.js'

export const WRONG_USER: StatusError = {
  code: 'wrong-user',
  message: 'the local data belongs to another user than the token; open it again',
}

/** What this tab knows of the local data of one account. */
export class LocalData {
  /** The replica ids of this tab's connections and of the documents that they sync. */
  readonly ids = new IdFamily()
  readonly store: Store
  readonly partition: Partition
  readonly tabs: AccountTabs
  readonly catalogue: Catalogue
  readonly copies: Copies
  readonly files: LocalFiles
  readonly #accountChanges = new Listeners<undefined>()
  readonly #exits = new Listeners<undefined>()
  readonly #moves = new Listeners<{ name: string; to: Account }>()
  readonly #stopListening: Unsubscribe
  #account: Account
  #loading: Promise<void> | undefined
  #ended: StatusError | undefined
  #unstoredFiles = 0

  constructor(store: Store, account: Account) {
    this.store = store
    this.#account = account
    this.partition = new Partition(store, () => this.#account, this.#end.bind(this, LOGGED_OUT))
    this.tabs = new Tabs(this.location, newReplicaId(), this.checkCopies.bind(this))
    this.catalogue = new Catalogue(this.partition)
    this.copies = new Copies(this.partition, this.catalogue, this.tabs)
    this.files = new LocalFiles(this.partition, this.tabs)
    this.tabs.onMessage('account', this.#setAccount.bind(this))
    this.tabs.onMessage('moved', this.#moves.emit.bind(this.#moves))
    this.tabs.onMessage('ended', this.#end.bind(this))
    this.#stopListening = store.onCleared((isDeliberate) => {
      if (isDeliberate) this.#end(LOGGED_OUT)
      else void Promise.allSettled([...this.copies.all.map((copy) => copy.refresh()), this.reload()])
    })
  }

  /** It names the account among all that this program can reach. */
  get location(): string {
    return `${this.store.location} ${this.#account.id}`
  }

  get account(): Account {
    return this.#account
  }

  /** Why the account can no longer be used. */
  get ended(): StatusError | undefined {
    return this.#ended
  }

  /** Whether edits or files would be lost if the page ended after `saveBeforeExit`. */
  get hasEditsAtRisk(): boolean {
    if (this.#ended !== undefined) return false
    if (this.#unstoredFiles > 0 || this.store.hasWriteAtRisk === true) return true
    return this.copies.writing.some(({ failure, replica }) => failure !== undefined && replica.unsynced > 0)
  }

  /** Counts a file as at risk until the promise of storing it has settled. */
  whileStoring<Result>(storing: Promise<Result>): Promise<Result> {
    this.#unstoredFiles++
    return storing.finally(() => this.#unstoredFiles--)
  }

  /** The listener is called when the account changes or ends. */
  onAccountChange(listener: () => void): Unsubscribe {
    return this.#accountChanges.add(listener)
  }

  /** The listener is called when a document without a server has got one. */
  onMove(listener: (move: { name: string; to: Account }) => void): Unsubscribe {
    return this.#moves.add(listener)
  }

  announceMove(name: string, to: Account): void {
    this.tabs.send('moved', { name, to })
    this.#moves.emit({ name, to })
  }

  /** Resolves when the catalogue is loaded, or it is clear that there is no store. After a failure, it tries again. */
  whenLoaded(): Promise<void> {
    return (this.#loading ??= this.#load().catch((error: unknown) => {
      this.#loading = undefined
      throw error
    }))
  }

  /** Reads again what other tabs may have changed unnoticed. */
  async reload(): Promise<void> {
    const { id, servers, user } = this.#account
    this.#loading = undefined
    this.checkCopies()
    const [ended] = await Promise.all([listEnded(this.store), this.whenLoaded()])
    if (ended.includes(id)) this.#end(LOGGED_OUT)
    for (const name of servers.length === 0 ? this.tabs.names('open') : []) {
      const holder = await findHolder(this.store, await listAccounts(this.store), user, name, false)
      if (holder !== undefined && holder.id !== id) this.#moves.emit({ name, to: holder })
    }
  }

  checkCopies(): void {
    for (const copy of this.copies.all) copy.checkLater()
  }

  /** The listener is called when the page may end without further notice. */
  onExit(listener: () => void): Unsubscribe {
    return this.#exits.add(listener)
  }

  /** Starts to write before it returns. */
  saveBeforeExit(): void {
    for (const copy of this.copies.writing) copy.saveBeforeExit()
    this.#exits.emit(undefined)
    void this.catalogue.save(true)
    this.tabs.flush()
  }

  /** Takes over a later state of the account, and tells the other tabs. */
  update(account: Account): void {
    this.tabs.send('account', account)
    this.#setAccount(account)
  }

  /** Makes the open documents and workspaces check again whether their user owns this account. */
  reviewAccess(): void {
    this.#accountChanges.emit(undefined)
  }

  /** Throws unless a token with this subject is the account's. The first one makes a guest's account its own. */
  async admit(subject: string): Promise<void> {
    if (this.#account.subject === subject) return
    const account = await exclusively(() => admitSubject(this.store, this.#account, subject))
    if (account === undefined) {
      // If the token is slow at the next start, the account that was used last must be that of its user.
      const owner = { servers: this.#account.servers, previous: [], user: undefined, subject }
      if (this.#account.user === undefined)
        await exclusively(() => findAccount(this.store, owner)).catch(() => undefined)
      throw new SyncError(WRONG_USER)
    }
    this.update(account)
  }

  /** Ends the account in all tabs. */
  end(reason: StatusError): void {
    this.tabs.send('ended', reason)
    this.tabs.flush()
    this.#end(reason)
  }

  close(): void {
    this.copies.end()
    void this.catalogue.save()
    this.#stopListening()
    this.tabs.leave()
  }

  /** The documents with changes that no daemon has, sorted by name. */
  unsent(): Unsent[] {
    const names = new Set([
      ...this.catalogue.unsent,
      ...this.tabs.names('open'),
      ...this.tabs.names('attaching'),
      ...this.files.pending.map(({ name }) => name),
    ])
    return [...names].sort().flatMap((name) => this.unsentOf(name) ?? [])
  }

  /** How many edits and attachments wait in all documents. */
  countUnsent(): number {
    let count = this.countFiles(() => true)
    for (const name of new Set([...this.catalogue.unsent, ...this.tabs.names('open')]))
      count += this.#editsOf(name)
    return count
  }

  /** How many attachments of these documents are being stored, or wait for a daemon. */
  countFiles(isIncluded: (name: string) => boolean): number {
    const running = this.tabs
      .names('attaching')
      .filter(isIncluded)
      .flatMap((name) => this.tabs.facts('attaching', name).map(([copy]) => copy))
    return (
      running.length +
      this.files.pending.filter(({ name, copy = '' }) => isIncluded(name) && !running.includes(copy)).length
    )
  }

  unsentOf(name: string): Unsent | undefined {
    const edits = this.#editsOf(name)
    const attachments = this.countFiles((other) => other === name)
    if (edits + attachments === 0) return undefined
    const error =
      this.tabs.facts('progress', name).find(([, progress]) => progress.error)?.[1].error ??
      this.uploadError(name)
    return { name, edits, attachments, ...(error && { error }) }
  }

  /** Why an attachment of a document is not sent. */
  uploadError(name: string): StatusError | undefined {
    if (this.files.pending.length === 0) return undefined
    const isDeleted =
      this.catalogue.entries.get(name)?.deletion !== undefined &&
      this.files.pending.some((file) => file.name === name)
    return isDeleted ? DELETED : this.tabs.facts('upload', name).find(([, { error }]) => error)?.[1].error
  }

  /** The progress of the uploads of these documents. */
  upload(isIncluded: (name: string) => boolean): Status['upload'] {
    const files = this.files.pending.filter(({ name, state }) => state === 'upload' && isIncluded(name))
    if (files.length === 0) return undefined
    const total = { size: 0, sent: 0 }
    for (const file of files) {
      total.size += file.size
      total.sent += this.tabs.facts('upload', file.name).find(([id]) => id === keyOf(file))?.[1].sent ?? 0
    }
    return total
  }

  #editsOf(name: string): number {
    const opened = this.copies.opened(name)
    if (opened !== undefined) return opened.replica.unsynced
    // The connection's copy hears of acknowledgements before the store does, but of the last edits of a closed document after it.
    const hosted = this.copies.loaded(name)?.replica
    const entry = this.catalogue.entries.get(name)
    const isAhead =
      hosted !== undefined && entry !== undefined && hosted.includes(entry) && !this.catalogue.stale.has(name)
    return Math.max(hosted?.unsynced ?? 0, isAhead ? 0 : (entry?.unsynced ?? 0))
  }

  async #load(): Promise<void> {
    try {
      await Promise.all([this.catalogue.load(), this.files.load()])
    } catch (error) {
      if (!isTolerable(error)) throw error
    }
    await init()
    await this.copies.refreshStale()
  }

  #setAccount(account: Account): void {
    this.#account = account
    this.#accountChanges.emit(undefined)
  }

  #end(reason: StatusError): void {
    if (this.#ended !== undefined) return
    this.#ended = reason
    this.partition.end()
    this.copies.end()
    this.#accountChanges.emit(undefined)
    this.catalogue.clear()
    this.files.clear()
  }
}
