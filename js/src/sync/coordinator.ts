import type { Engine } from '../engine.js'
import { newReplicaId } from '../replica-id.js'
import { isGuest, isPersonal, type Account } from '../storage/accounts.js'
import type { StoredRecord } from '../storage/record.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { generationOf, isSuperseded } from '../storage/note.js'
import { dropDeleted } from './changes.js'
import type { Copy } from './copy.js'
import { countUnsent } from './doc-state.js'
import { Hub } from './hub.js'
import type { LocalData } from './local-data.js'
import type { Progress, Report } from './messages.js'
import { encodeTabs, TabPresence } from './presence.js'
import { Replica } from '../storage/replica.js'
import type { Scope, Target } from './scope.js'
import { StatusSource, type Reading } from './status-source.js'
import {
  DELETED,
  droppedError,
  FORBIDDEN,
  isRefusal,
  lossError,
  NO_SERVER,
  SyncError,
  WRONG_USER,
  type StatusError,
} from '../status.js'

const CLOSED: StatusError = {
  code: 'closed',
  message: 'the document is closed, so its edits are no longer stored or synced',
}
const OFFLINE: Report = { state: 'offline', error: undefined }

/** Stores the edits of a closed document. It returns nothing if it is too late for that. */
export type LateSaver = () => Promise<void> | undefined

/** Why the holder of a token, or of none, may no longer use an account. */
export function exclusionFrom(data: LocalData, target: Target | undefined): StatusError | undefined {
  if (data.ended !== undefined || target === undefined || target.user !== undefined) return data.ended
  // A user who signs in takes over the guest's data, which a tab that names no user must then neither show nor write to.
  const { subject } = target.token
  const isDisplaced = subject === null ? !isGuest(data.account) : subject === '' && isPersonal(data.account)
  return target.missingUser ?? (isDisplaced ? WRONG_USER : undefined)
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
  #saveLate: LateSaver | undefined
  /** The storing of the latest edit after the document was closed, and why that has failed. */
  #lateSaving: Promise<void> | undefined
  #lateFailure: StatusError | undefined
  /** Whether the app has opened a name whose document was deleted already, and so means the next one. */
  #awaitsSuccessor = false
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

  get replica(): Replica {
    return this.#replica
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

  get isClosed(): boolean {
    return this.#closing !== undefined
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
      // The first status already says whether the user may write.
      await Promise.all([this.#copy.load(), this.#hub.data.rights.whenLoaded()])
      this.#awaitsSuccessor = this.#replica.note.deletion !== undefined
      if (this.#awaitsSuccessor) await this.#followName()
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

  saveLateEditsWith(save: LateSaver | undefined): void {
    this.#saveLate = save
  }

  /** Whether this copy can take the edits of a closed one. After a deletion or `discard`, they would bring back what was removed. */
  continues(closed: Coordinator): boolean {
    const [now, then] = [this.#replica, closed.#replica]
    if (now.epoch === then.epoch) return true
    // A forgotten document has only left this device.
    return now.note.isForgotten === true && generationOf(now.note) === generationOf(then.note)
  }

  async whenStored(): Promise<void> {
    if (this.#lateFailure !== undefined) throw new SyncError(this.#lateFailure)
    // The app may be inside a transaction.
    await (this.#closing ?? Promise.resolve().then(() => this.#closing ?? this.#copy.flush()))
    if (this.#lateSaving !== undefined) await this.#lateSaving
    else if (this.#closing && this.#copy.failure) throw new SyncError(this.#copy.failure)
  }

  whenSynced(): Promise<void> {
    return this.status.until(() => {
      if (this.#closing !== undefined) return this.#endedBy ?? CLOSED
      if (this.#scope === undefined) return NO_SERVER
      const { state, error } = this.#report()
      if (isRefusal(error)) return error
      if (state !== 'synced') return false
      // Until the document has caught up, the daemon may still turn out to have what the store has lost.
      const docState = this.#hub.data.states.get(this.#name)
      return docState.loss ? lossError(docState.loss.code) : countUnsent(docState) === 0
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
        if (this.#endedBy?.code === 'user-required') this.#empty()
        if (scope !== undefined) hub.closeScope(scope, true)
        this.#replica.close()
        // A workspace saves the entries of many documents together.
        if (this.#ownsScope || this.#scope === undefined) await hub.data.save()
        hub.release()
      }
    })
    return this.#closing
  }

  /** Goes on to the document that has got the name, if there is one by now. */
  async #followName(): Promise<void> {
    const { note } = this.#replica
    if (note.deletion !== undefined && !isSuperseded(note)) return
    this.#awaitsSuccessor = false
    // If that fails, the status still says that the document is deleted.
    if (isSuperseded(note))
      await dropDeleted(this.#hub.data, this.#name, this.#presence.id).catch(() => undefined)
  }

  #empty(): void {
    this.#replica.clear()
    this.#replica.announce()
  }

  #createCopy(): Copy {
    const onEdit = () => {
      if (this.#lifetime.signal.aborted) this.#handleLateEdit()
      this.#updateSoon()
    }
    return this.#hub.data.copies.create(this.#name, this.#replica, 'open', {
      onChange: this.#updateSoon,
      onEdit,
    })
  }

  #handleLateEdit(): void {
    const saving = this.#saveLate?.()
    if (saving !== undefined) this.#hub.data.copies.protectLateEdit(this.#copy, saving)
    if (saving !== undefined && saving === this.#lateSaving) return
    // The component that showed the status has usually gone with the document, so nobody would see the error there.
    if (saving === undefined && this.#lateFailure !== CLOSED) console.warn(`${this.#name}: ${CLOSED.message}`)
    this.#lateSaving = saving
    this.#lateFailure = saving === undefined ? CLOSED : undefined
    saving?.catch((error: unknown) => {
      if (saving !== this.#lateSaving) return
      this.#lateFailure = error instanceof SyncError ? error : CLOSED
      this.#updateSoon()
    })
  }

  #attach(): void {
    const { data } = this.#hub
    this.#subscriptions = [
      // Presence, and the progress of a download or an upload, are not part of a document's state.
      data.files.onChange((name) => {
        if (name === this.#name || this.#ownsScope) this.#updateSoon()
      }),
      data.tabs.onFact(({ kind, name }) => {
        if (name === this.#name || (kind === 'upload' && this.#ownsScope)) this.#updateSoon()
      }),
      data.states.onChange(({ name, before, after }) => {
        const isCounted = this.#ownsScope && !(before.isOpen && after.isOpen)
        if (name === this.#name || isCounted) this.#updateSoon()
      }),
      data.rights.onChange(this.#updateSoon),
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
      error: progress.error ?? this.#hub.data.states.get(this.#name).obstacle,
    }
  }

  #read(): Reading {
    const { states } = this.#hub.data
    const docState = states.get(this.#name)
    const { state, error } = this.#report()
    // Outside a workspace, the document's connection also sends the changes of closed documents.
    const countsClosed = this.#ownsScope && !this.#lifetime.signal.aborted
    const isCounted = (name: string) => name === this.#name || (countsClosed && !states.get(name).isOpen)

    // The app's copy may have edits that were made after it was closed.
    const edits = Math.max(this.#replica.unsynced, Number(this.#progress()?.lacksEdits === true))
    let unsynced = countUnsent({ ...docState, edits })
    if (countsClosed) unsynced += states.unsentCountOfClosed - (docState.isOpen ? 0 : countUnsent(docState))
    const gravest = this.#error(error) ?? (countsClosed ? states.dangerToClosed : undefined)
    const delay = unsynced > 0 && state !== 'offline' ? this.#scope?.report.delay : undefined
    const canWrite = this.#scope?.canWrite(this.#name)
    return { state, unsynced, upload: states.upload(isCounted), error: gravest ?? delay, canWrite }
  }

  /** The gravest of the document's errors. `reported` is that of its connection. */
  #error(reported: StatusError | undefined): StatusError | undefined {
    if (this.#endedBy !== undefined) return this.#endedBy
    if (this.#lateFailure !== undefined) return this.#lateFailure
    const { loss, failure, refusal, isWithdrawn } = this.#hub.data.states.get(this.#name)
    const { dropped } = this.#replica
    const current = this.#copy.failure ?? reported
    if (current !== undefined) {
      if (dropped === undefined) return current
      // An error such as a deletion never ends, and would hide the content of the dropped edits for good.
      return { ...current, message: `${current.message}; ${droppedError(dropped).message}` }
    }
    if (loss !== undefined) return lossError(loss.code)
    if (failure !== undefined) return failure
    if (dropped !== undefined) return droppedError(dropped)
    if (this.#copy.loss !== undefined) return this.#copy.loss

    // What a daemon has said about a workspace's document still holds while none is connected.
    if (this.#ownsScope || this.#scope === undefined || this.#progress() !== undefined) return undefined
    if (refusal?.isCurrent === false) return refusal.error
    return isWithdrawn ? FORBIDDEN : undefined
  }

  #update(): void {
    const { tabs } = this.#hub.data
    const isOpen = this.#subscriptions.length > 0 && !this.#lifetime.signal.aborted
    if (isOpen)
      tabs.state('open', this.#name, this.#presence.id, {
        presence: this.#presence.json,
        hasServer: this.#hasServer,
      })
    if (isOpen && this.#awaitsSuccessor) void this.#followName()
    const ofTabs = tabs.facts('open', this.#name).flatMap(([id, { presence }]): [string, string][] => {
      return isOpen && presence !== undefined ? [[id, encodeTabs([[id, presence]]) ?? '']] : []
    })
    this.#presence.setValues([...(this.#progress()?.presence ?? []), ...ofTabs])
    this.status.emit()
  }
}
