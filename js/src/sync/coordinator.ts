import type { Engine } from '../engine.js'
import { newReplicaId } from '../replica-id.js'
import { isGuest, type Account } from '../storage/accounts.js'
import type { StoredRecord } from '../storage/record.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import type { Copy } from './copy.js'
import { Hub } from './hub.js'
import { WRONG_USER, type LocalData } from './local-data.js'
import type { Progress, Report } from './messages.js'
import { encodeTabs, TabPresence } from './presence.js'
import { Replica } from '../storage/replica.js'
import type { Scope, Target } from './scope.js'
import { StatusSource, type Reading } from './status-source.js'
import { DELETED, droppedError, isRefusal, NO_SERVER, SyncError, type StatusError } from '../status.js'

const CLOSED: StatusError = {
  code: 'closed',
  message: 'the document is closed, so its edits are no longer stored or synced',
}
const OFFLINE: Report = { state: 'offline', error: undefined }

/** Why the holder of a token, or of none, may no longer use an account. */
export function exclusionFrom(data: LocalData, target: Target | undefined): StatusError | undefined {
  // A user who signs in takes over the guest's data, which a tab without a token must then not write to.
  const isDisplacedGuest =
    target?.token.subject === null && data.account.user === undefined && !isGuest(data.account)
  return data.ended ?? (isDisplacedGuest || target?.token.isGuessWrong ? WRONG_USER : undefined)
}

/** Ties a document that the app has opened to the local data and to its connection, and works out its status. */
export class Coordinator {
  readonly status = new StatusSource(this.#read.bind(this))
  readonly #name: string
  readonly #replica: Replica
  readonly #lifetime = new AbortController()
  readonly #updateSoon = coalesce(this.#update.bind(this))
  #hub: Hub
  #copy: Copy
  #subscriptions: Unsubscribe[] = []
  #presence: TabPresence
  #scope: Scope | undefined
  /** Whether the scope is the document's own, and not a workspace's. */
  #ownsScope = false
  #hasServer = false
  #endedBy: StatusError | undefined
  #hasEditAfterClose = false
  #closing: Promise<void> | undefined

  /** It takes over a hub that has been acquired for it. */
  constructor(engine: Engine, name: string, hub: Hub) {
    this.#name = name
    this.#hub = hub
    this.#replica = new Replica(engine)
    this.#presence = new TabPresence(newReplicaId(), this.#updateSoon)
    this.#copy = this.#createCopy()
  }

  get presence(): TabPresence {
    return this.#presence
  }

  get scope(): Scope | undefined {
    return this.#scope
  }

  /** It aborts when the document is closed. */
  get signal(): AbortSignal {
    return this.#lifetime.signal
  }

  get isDownloaded(): boolean {
    return this.#replica.note.isDownloaded === true
  }

  /** Throws once the document is closed. */
  get hub(): Hub {
    if (this.#closing !== undefined) throw new SyncError(this.#endedBy ?? CLOSED)
    return this.#hub
  }

  /** Loads the local copy, and starts to sync: through the scope of a workspace, or with a target of its own. */
  async start(connection: Scope | Target | undefined, unstored: readonly StoredRecord[]): Promise<void> {
    const target = connection && 'target' in connection ? connection.target : connection
    try {
      await this.#copy.load()
      for (const record of unstored) this.#replica.load(record)
      if (unstored.length > 0) this.#copy.save()
      if (this.#replica.isForgotten) this.#copy.addNote({ isWanted: true })
      // Without a server, nothing else would find the attachments.
      if (connection === undefined) this.#hub.data.whenLoaded().catch(() => undefined)
      const exclusion = exclusionFrom(this.#hub.data, target)
      if (exclusion !== undefined) throw new SyncError(exclusion)
    } catch (error) {
      await this.close().catch(() => undefined)
      throw error
    }
    if (connection !== undefined) this.#replica.takeIdsFrom(() => this.#hub.data.ids.next(this.#name))
    this.#presence = new TabPresence(this.#replica.engine.raw.author(), this.#updateSoon)
    this.#hasServer = connection !== undefined
    this.#ownsScope = connection !== undefined && !('target' in connection)
    this.#scope =
      connection &&
      ('target' in connection
        ? connection
        : this.#hub.openScope(connection, { name: this.#name, isPrefix: false }))
    this.#attach()
  }

  async whenStored(): Promise<void> {
    if (this.#hasEditAfterClose) throw new SyncError(CLOSED)
    // The app may be inside a transaction.
    await (this.#closing ?? Promise.resolve().then(() => this.#closing ?? this.#copy.flush()))
    if (this.#closing && this.#copy.failure) throw new SyncError(this.#copy.failure)
  }

  whenSynced(): Promise<void> {
    return this.status.until(() => {
      if (this.#closing !== undefined) return this.#endedBy ?? CLOSED
      if (this.#scope === undefined) return NO_SERVER
      const { state, error } = this.#report()
      return isRefusal(error)
        ? error
        : state === 'synced' && this.#hub.data.unsentOf(this.#name) === undefined
    })
  }

  /** Unless it `shouldLinger`, the document's token is not used again, even if changes are unsent. */
  close(shouldLinger = true): Promise<void> {
    // It starts in a microtask, because the app may be inside a transaction.
    this.#closing ??= Promise.resolve().then(async () => {
      const [hub, scope] = [this.#hub, this.#ownsScope ? this.#scope : undefined]
      this.#lifetime.abort(new SyncError(this.#endedBy ?? CLOSED))
      if (scope !== undefined && !shouldLinger) hub.closeScope(scope, false)
      const closing = hub.data.copies.close(this.#copy)
      if (this.#endedBy?.code === 'logged-out') this.#empty()
      this.#updateSoon()
      try {
        await closing
      } catch (error) {
        if (this.#replica.unsynced > 0) throw error
      } finally {
        this.#detach()
        if (this.#endedBy === WRONG_USER && this.#scope?.target.token.isGuessWrong) this.#empty()
        if (scope !== undefined) hub.closeScope(scope, true)
        this.#replica.close()
        // A workspace saves the entries of many documents together.
        if (this.#ownsScope || this.#scope === undefined) await hub.data.catalogue.save()
        hub.release()
      }
    })
    return this.#closing
  }

  #empty(): void {
    this.#replica.clear()
    this.#replica.announce()
  }

  #createCopy(): Copy {
    const onEdit = () => {
      this.#hasEditAfterClose = this.#lifetime.signal.aborted
      this.#updateSoon()
    }
    return this.#hub.data.copies.create(this.#name, this.#replica, true, {
      onChange: this.#updateSoon,
      onEdit,
    })
  }

  #attach(): void {
    const { data } = this.#hub
    // A document of its own counts the changes of closed documents too.
    const concerns = (name: string) => name === this.#name || (this.#ownsScope && !data.copies.isOpen(name))
    const onChange = (name: string) => {
      if (concerns(name)) this.#updateSoon()
    }
    this.#subscriptions = [
      data.tabs.onFact(({ kind, name }) => {
        if (kind !== 'lock' && (name === this.#name || (kind !== 'progress' && this.#ownsScope)))
          this.#updateSoon()
      }),
      data.catalogue.onChange(onChange),
      data.files.onChange(onChange),
      data.onAccountChange(() => {
        this.#endedBy ??= exclusionFrom(data, this.#scope?.target)
        if (this.#endedBy !== undefined) this.close(false).catch(() => undefined)
      }),
      data.onMove(({ name, to }) => {
        if (name === this.#name && this.#closing === undefined) this.#follow(to)
      }),
      this.#scope?.onChange(this.#updateSoon) ?? (() => undefined),
    ]
    this.#update()
    this.#copy.greet()
  }

  #detach(): void {
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe()
    this.#hub.data.tabs.state('open', this.#name, this.#presence.id, undefined)
  }

  /** Goes on in the account that has taken the document over. */
  #follow(account: Account): void {
    const old = this.#hub
    this.#detach()
    void old.data.copies.close(this.#copy, true).finally(old.release.bind(old))
    this.#hub = Hub.acquire(old.data.store, account)
    this.#replica.leaveEpoch()
    this.#copy = this.#createCopy()
    this.#copy.load().catch(() => undefined)
    this.#attach()
  }

  /** What the connection that has this document says about it. Of several, one that can sync it is preferred. */
  #progress(): Progress | undefined {
    const scope = this.#scope
    if (scope === undefined || this.#hub.isSuspended || this.#lifetime.signal.aborted) return undefined
    const all = this.#hub.data.tabs.facts('progress', this.#name).map(([id, progress]) => {
      return scope.isWaitingForTurn(id, progress.error) ? { ...progress, error: undefined } : progress
    })
    const usable = all.filter(({ isOpen }) => isOpen)
    // A connection of the workspace reports a document that it may not read, although it does not have it open.
    return (
      usable.find(({ error }) => error === undefined) ?? usable[0] ?? (this.#ownsScope ? undefined : all[0])
    )
  }

  #report(): Report {
    const [scope, progress] = [this.#scope, this.#progress()]
    if (this.#replica.note.deletion !== undefined) return { state: 'offline', error: DELETED }
    if (scope === undefined || this.#hub.isSuspended || this.#lifetime.signal.aborted) return OFFLINE
    if (progress === undefined)
      return { ...scope.report, ...(scope.report.state === 'synced' && { state: 'syncing' }) }
    const hasCaughtUp = progress.caughtUpAt !== undefined && this.#replica.has(progress.caughtUpAt)
    return {
      state: hasCaughtUp ? 'synced' : 'syncing',
      error: progress.error ?? this.#hub.data.uploadError(this.#name),
    }
  }

  #read(): Reading {
    const [{ data }, { state, error }] = [this.#hub, this.#report()]
    const isClosed = this.#lifetime.signal.aborted
    const counts = (name: string) =>
      name === this.#name || (this.#ownsScope && !isClosed && !data.copies.isOpen(name))
    let unsynced = this.#replica.unsynced + data.countFiles(counts)
    for (const name of data.catalogue.unsent)
      if (name !== this.#name && counts(name)) unsynced += data.catalogue.entries.get(name)?.unsynced ?? 0
    const { dropped } = this.#replica
    const own = this.#endedBy ?? (this.#hasEditAfterClose ? CLOSED : this.#copy.failure)
    return {
      state,
      unsynced,
      upload: data.upload(counts),
      error: own ?? error ?? (dropped && droppedError(dropped)) ?? this.#copy.loss,
    }
  }

  #update(): void {
    const { tabs } = this.#hub.data
    const isOpen = this.#subscriptions.length > 0 && !this.#lifetime.signal.aborted
    if (isOpen)
      tabs.state('open', this.#name, this.#presence.id, {
        presence: this.#presence.json,
        hasServer: this.#hasServer,
      })
    const ofTabs = tabs.facts('open', this.#name).flatMap(([id, { presence }]): [string, string][] => {
      return isOpen && presence !== undefined ? [[id, encodeTabs([[id, presence]]) ?? '']] : []
    })
    this.#presence.setValues([...(this.#progress()?.presence ?? []), ...ofTabs])
    this.status.emit()
  }
}
