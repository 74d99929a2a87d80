import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import { Listeners } from '../listeners.js'
import { Persistence } from '../storage/persistence.js'
import type { Store } from '../storage/store.js'
import type { Unsubscribe } from '../types.js'
import { Connection, type Report, type Target } from './connection.js'
import { watchPage } from './page.js'
import { unref, type Timer } from './platform.js'
import { encodeTabs, TabPresence } from './presence.js'
import { Replica, type Spans } from './replica.js'
import { SyncError, type Status, type StatusError } from './status.js'
import { MAX_SILENT_TICKS, Tabs, type Profile } from './tabs.js'

const TICK_MS = 4000
const NO_CONNECTION: Report = { state: 'offline', error: undefined, presence: new Map() }
const CLOSED: StatusError = { code: 'closed', message: 'the document is closed, so its edits are no longer stored or synced' }

function asValue(tab: [id: string, state: string]): [string, string] {
  return [tab[0], encodeTabs([tab]) ?? '']
}

/** Passes each change of an opened document on to the store, the other tabs and the daemon, and works out the status. */
export class Coordinator {
  readonly presence: TabPresence
  readonly #replica: Replica
  readonly #persistence: Persistence
  readonly #tabs: Tabs
  readonly #server: string | undefined
  readonly #connection: Connection | undefined
  readonly #listeners = new Listeners<Status>()
  readonly #lifetime = new AbortController()
  #status: Status = { state: 'offline', unsynced: 0 }
  /** The version that this tab had when its own link caught up. */
  #caughtUpAt: Spans | undefined
  /** It is set while the document is open and its page is not suspended. */
  #ticker: Timer | undefined
  #ticksWithoutLeader = 0
  #isScheduled = false
  #hasEditAfterClose = false
  #closing: Promise<void> | undefined

  constructor(engine: Engine, store: Store, target: Target | undefined) {
    const schedule = this.#schedule.bind(this)
    this.#replica = new Replica(engine, this.#handleEdit.bind(this))
    this.presence = new TabPresence(this.#replica.id, schedule)
    this.#persistence = new Persistence(store, this.#replica, () => {
      this.#connection?.acknowledge(this.#persistence.version)
      schedule()
    })
    this.#tabs = new Tabs(store.location, this.#replica, {
      onChange: schedule,
      onStoreSuspect: () => {
        this.#persistence.checkLater()
      },
    })
    this.#server = target?.server.href
    this.#connection =
      target &&
      new Connection(target, store.location, this.#replica, {
        onChange: schedule,
        onReceived: () => {
          schedule()
          this.#persistence.save()
        },
      })
  }

  get isClosed(): boolean {
    return this.#lifetime.signal.aborted
  }

  /** It stays the same object until something in it changes. */
  get status(): Status {
    const report = this.#report()
    const unsynced = this.#replica.unsynced
    const state = report.state === 'synced' && unsynced > 0 ? 'syncing' : report.state
    const error = this.#hasEditAfterClose ? CLOSED : (this.#persistence.failure ?? report.error ?? this.#persistence.loss)
    const status: Status = { state, unsynced, ...(error && { error: Object.freeze({ ...error }) }) }
    if (!isEqual(status, this.#status)) this.#status = status
    return Object.freeze(this.#status)
  }

  /** Why the daemon does not sync the document, even if the status shows an error of the store instead. */
  get syncError(): StatusError | undefined {
    if (this.isClosed) return CLOSED
    return this.#connection ? this.#report().error : { code: 'no-server', message: 'the document was opened without a server' }
  }

  /** Calls the listener after anything that may have changed the status. */
  onProgress(listener: (status: Status) => void): Unsubscribe {
    return this.#listeners.add(listener)
  }

  /** Loads the local copy, and starts to sync. */
  async start(): Promise<void> {
    try {
      await this.#persistence.flush()
    } catch (error) {
      // With these, the app can still work online. With the others, it would show a document without the stored edits.
      const isUsable = error instanceof SyncError && (error.code === 'storage-full' || error.code === 'storage-unavailable')
      if (!isUsable) {
        await this.close().catch(() => undefined)
        throw error
      }
    }
    watchPage(
      {
        onHide: this.#saveBeforeExit.bind(this),
        onSuspend: () => {
          if (this.#ticker !== undefined) this.#saveBeforeExit()
          this.#suspend()
        },
        onResume: this.#resume.bind(this),
        onWake: () => this.#connection?.retryNow(),
        onOffline: () => this.#connection?.interrupt(),
      },
      this.#lifetime.signal,
    )
    this.#resume()
  }

  async whenStored(): Promise<void> {
    if (this.#hasEditAfterClose) throw new SyncError(CLOSED)
    await (this.#closing ?? this.#persistence.flush())
    if (this.#closing && this.#persistence.failure) throw new SyncError(this.#persistence.failure)
  }

  close(): Promise<void> {
    // It starts in a microtask, because the app may be inside a transaction.
    this.#closing ??= Promise.resolve().then(async () => {
      this.#suspend()
      this.#lifetime.abort()
      this.#schedule()
      this.#connection?.close()
      try {
        await this.#persistence.close()
      } catch (error) {
        if (this.#replica.unsynced > 0) throw error
      } finally {
        this.#replica.close()
      }
    })
    return this.#closing
  }

  #handleEdit(): void {
    this.#hasEditAfterClose = this.isClosed
    this.#persistence.dismissLoss()
    this.#schedule()
    this.#persistence.save()
  }

  #resume(): void {
    if (this.#ticker !== undefined) return
    this.#ticker = unref(setInterval(this.#tick.bind(this), TICK_MS))
    this.#tabs.join()
    this.#persistence.checkLater()
    this.#connection?.restart()
  }

  #suspend(): void {
    if (this.#ticker === undefined) return
    this.#distribute()
    clearInterval(this.#ticker)
    this.#ticker = undefined
    this.#connection?.stop()
    this.#tabs.leave()
  }

  #saveBeforeExit(): void {
    this.#distribute()
    this.#persistence.saveBeforeExit()
  }

  #tick(): void {
    this.#tabs.tick()
    const lock = this.#connection?.lock
    this.#ticksWithoutLeader = lock?.isWanted && this.#leader() === undefined ? this.#ticksWithoutLeader + 1 : 0
    if (this.#ticksWithoutLeader >= MAX_SILENT_TICKS) lock?.steal()
  }

  /** The other tab that holds the lock. One that has just lost it may still claim it, so a connected one is preferred. */
  #leader(): Profile['leading'] {
    const claims = this.#tabs.others.flatMap(([, { leading }]) => (leading && leading.server === this.#server ? [leading] : []))
    return claims.find(({ state }) => state === 'synced' || state === 'syncing') ?? claims[0]
  }

  /** The state of the connection that this tab relies on. */
  #report(): Report {
    if (this.#connection === undefined || this.#ticker === undefined) return NO_CONNECTION
    const leader = this.#connection.lock.isHeld ? undefined : this.#leader()
    if (leader?.state !== 'synced' && leader?.state !== 'syncing') return this.#connection.report
    const hasCaughtUp = leader.caughtUpAt !== undefined && this.#replica.has(leader.caughtUpAt)
    // A leader that may not write soon passes the lock on, and this tab's token may be a better one.
    const isWaitingForTurn = leader.error?.code === 'read-only' && this.#connection.report.error?.code !== 'read-only'
    return { state: hasCaughtUp ? 'synced' : 'syncing', error: isWaitingForTurn ? undefined : leader.error, presence: leader.presence }
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      if (this.#ticker !== undefined) this.#distribute()
      this.presence.setValues([...this.#report().presence, ...this.#presenceOfOtherTabs().map(asValue)])
      this.#listeners.emit(this.status)
    })
  }

  #distribute(): void {
    const news = this.#replica.takeOutboxNews()
    if (news !== undefined) this.#persistence.addOutboxNews(news)
    const presence = this.presence.json
    this.#tabs.share(news, { presence, leading: this.#leading() })
    if (!this.#connection?.lock.isHeld) return
    const own: [string, string][] = presence === undefined ? [] : [[this.presence.id, presence]]
    this.#connection.send(encodeTabs(this.#connection.lock.isShared ? [...own, ...this.#presenceOfOtherTabs()] : own))
  }

  #leading(): Profile['leading'] {
    const report = this.#connection?.lock.isHeld && this.#connection.lock.isShared ? this.#connection.report : undefined
    this.#caughtUpAt = report?.state === 'synced' ? (this.#caughtUpAt ?? this.#replica.version) : undefined
    return report && this.#server !== undefined ? { ...report, server: this.#server, caughtUpAt: this.#caughtUpAt } : undefined
  }

  #presenceOfOtherTabs(): [string, string][] {
    return this.#tabs.others.flatMap(([id, { presence }]) => (presence === undefined ? [] : [[id, presence]]))
  }
}
