import { LocalFiles } from '../attachments/local.js'
import { Backoff } from '../backoff.js'
import { fromBase64 } from '../base64.js'
import { isEqual } from '../equal.js'
import { isGone } from '../generated/bindings.js'
import { idOf } from '../generations.js'
import { init } from '../init.js'
import { Listeners } from '../listeners.js'
import { IdFamily, newReplicaId } from '../replica-id.js'
import {
  admitSubject,
  exclusively,
  findHolder,
  listAccounts,
  listEnded,
  type Account,
} from '../storage/accounts.js'
import { Catalogue, recordsKey } from '../storage/catalogue.js'
import { generationOf } from '../storage/note.js'
import { isTolerable, LOGGED_OUT, Partition } from '../storage/partition.js'
import type { Store } from '../storage/store.js'
import { sleep } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { Copies } from './copies.js'
import { DocStates } from './doc-states.js'
import type { AccountTabs } from './messages.js'
import { Rights } from './rights.js'
import type { Credentials } from './server.js'
import type { StatusError } from '../status.js'
import { Tabs } from './tabs.js'
import { subjectOf } from './token.js'

/** What a logout needs of a vault that is open in this tab. */
export interface OpenVault {
  readonly id: string
  readonly isClosing: boolean
  /** Whether the member is known to keep its access and its documents without this device. */
  isDeviceSpare(): Promise<boolean>
  /** Takes this device off the list of members, and resolves with whether a daemon has confirmed that. */
  leave(): Promise<boolean>
  close(): Promise<void>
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
  readonly states: DocStates
  readonly rights: Rights
  readonly vaults = new Set<OpenVault>()
  readonly #accountChanges = new Listeners<undefined>()
  readonly #clearings = new Listeners<undefined>()
  readonly #exits = new Listeners<undefined>()
  readonly #moves = new Listeners<{ name: string; to: Account }>()
  readonly #lifetime = new AbortController()
  readonly #stopListening: Unsubscribe
  #account: Account
  #loading: Promise<void> | undefined
  #ended: StatusError | undefined
  #unstoredCount = 0

  constructor(store: Store, account: Account) {
    this.store = store
    this.#account = account
    this.partition = new Partition(store, () => this.#account, this.#end.bind(this, LOGGED_OUT))
    this.tabs = new Tabs(this.location, newReplicaId(), this.checkCopies.bind(this))
    this.catalogue = new Catalogue(this.partition)
    this.copies = new Copies(this.partition, this.catalogue, this.tabs)
    this.files = new LocalFiles(this.partition, this.tabs)
    this.states = new DocStates(this.copies, this.files, this.tabs)
    this.rights = new Rights(this.partition, this.tabs)
    this.tabs.onMessage('account', this.#setAccount.bind(this))
    this.tabs.onMessage('moved', this.#moves.emit.bind(this.#moves))
    this.tabs.onMessage('ended', this.#end.bind(this))
    this.#stopListening = store.onCleared((isDeliberate) => {
      if (isDeliberate) this.#end(LOGGED_OUT)
      else void this.#recoverFromClearing()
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
    if (this.#unstoredCount > 0 || this.store.hasWriteAtRisk === true) return true
    return this.copies.writing.some(({ failure, replica }) => failure !== undefined && replica.unsynced > 0)
  }

  /** The id by which a daemon knows the stored document with this name. */
  idOf(name: string): string {
    return idOf(name, generationOf(this.catalogue.entries.get(name)))
  }

  /** Counts a file as at risk until the promise of storing it has settled. */
  whileStoring<Result>(storing: Promise<Result>): Promise<Result> {
    this.#unstoredCount++
    return storing.finally(() => this.#unstoredCount--)
  }

  /** The listener is called when the account changes or ends. */
  onAccountChange(listener: () => void): Unsubscribe {
    return this.#accountChanges.add(listener)
  }

  /** The listener is called after the browser has removed the stored documents. */
  onCleared(listener: () => void): Unsubscribe {
    return this.#clearings.add(listener)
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
    const [ended] = await Promise.all([listEnded(this.store), this.whenLoaded(), this.rights.reload()])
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

  /** Resolves when the entries, the states and the rights are stored, or have failed to be. */
  async save(isUrgent = false): Promise<void> {
    await Promise.all([this.catalogue.save(isUrgent), this.states.save(isUrgent), this.rights.save(isUrgent)])
  }

  /** Starts to write before it returns. */
  saveBeforeExit(): void {
    this.copies.saveBeforeExit()
    this.#exits.emit(undefined)
    void this.save(true)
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

  /**
   * Whether a token with this subject may be used for the account, which may make a guest's account its own.
   * `isAccepted` says that a daemon has accepted the token, and binds the account to the subject for good.
   */
  async admit(subject: string, isAccepted: boolean): Promise<boolean> {
    const known = this.#account
    if (known.subject === subject && (known.isAccepted === true || !isAccepted)) return true
    const account = await exclusively(() => admitSubject(this.store, known, subject, isAccepted))
    if (account === undefined) return false
    if (!isEqual(account, this.#account)) this.update(account)
    return true
  }

  /** Only a daemon knows whom a cookie or an opaque token stands for, so it is told whose data this is. */
  credentialsWith(token: string): Credentials {
    return { token, subject: subjectOf(token) ? undefined : (this.#account.subject ?? '') }
  }

  /** Ends the account in all tabs. */
  end(reason: StatusError): void {
    this.tabs.send('ended', reason)
    this.tabs.flush()
    this.#end(reason)
  }

  close(): void {
    this.#lifetime.abort()
    this.copies.end()
    void this.save()
    this.#stopListening()
    this.tabs.leave()
  }

  async #load(): Promise<void> {
    try {
      await Promise.all([
        this.catalogue.load(),
        this.files.load(),
        this.states.load(),
        this.rights.whenLoaded(),
      ])
    } catch (error) {
      if (!isTolerable(error)) throw error
    }
    await init()
    await this.copies.refreshStale()
    // The next start tries again.
    await this.#removeGone().catch(() => undefined)
  }

  /**
   * Removes the tombstones that remain of deleted prefixes. That waits for a start, because a connection cannot take back what
   * it has told the daemon.
   */
  async #removeGone(): Promise<void> {
    const writes = []
    for (const [name, { deletion, version }] of this.catalogue.entries) {
      if (deletion === undefined || version !== undefined || !isGone(fromBase64(deletion))) continue
      const isNeeded =
        this.catalogue.stale.has(name) || this.copies.wasOpened(name) || !this.states.isRemovable(name)
      if (!isNeeded) writes.push({ name, added: [], removed: this.catalogue.keysOf(name) })
    }
    if (writes.length === 0) return
    const keys = writes.flatMap(({ name, removed }) => removed.map((key) => [...recordsKey(name), key]))
    await this.partition.write(keys.map((key) => ({ key })))
    for (const written of writes) this.copies.announce(written)
  }

  /** Writes the documents in memory again, and finds out what else was unsent. */
  async #recoverFromClearing(): Promise<void> {
    const uploads = new Set(this.files.pending.filter(({ state }) => state === 'upload'))
    // Each loss is noted as soon as its file is missed, so that no status says `synced` in between.
    const stopWatching = this.files.onChange((name) => {
      for (const file of uploads) {
        if (file.name !== name || this.files.get(file) !== undefined) continue
        uploads.delete(file)
        this.states.noteLostAttachment(name)
      }
    })
    for (const copy of this.copies.all) copy.refresh().catch(() => undefined)
    // The store cannot be opened until the browser has finished clearing it.
    const backoff = new Backoff()
    const { signal } = this.#lifetime
    while (!signal.aborted) {
      try {
        await this.reload()
        break
      } catch {
        await sleep(backoff.next(), signal)
      }
    }
    stopWatching()
    this.#clearings.emit(undefined)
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
    this.states.end()
    this.#accountChanges.emit(undefined)
    this.catalogue.clear()
    this.files.clear()
  }
}
