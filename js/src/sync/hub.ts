import { onCrash } from '../crash.js'
import type { Account } from '../storage/accounts.js'
import type { Store } from '../storage/store.js'
import { coalesce, unref, type Timer } from '../tasks.js'
import { Links } from './links.js'
import { LocalData } from './local-data.js'
import type { Interest } from './messages.js'
import { watchPage } from './page.js'
import { Scope, type Target } from './scope.js'

const TICK_MS = 4000
/** How many scopes stay behind for closed documents. Each can send all of them, unless its token is for fewer. */
const MAX_LINGERING = 8

const hubs = new Map<string, Hub>()

/** All that this tab does for one account. It runs for as long as anything has acquired it, or changes wait to be stored or sent. */
export class Hub {
  readonly data: LocalData
  readonly #links: Links
  readonly #scopes = new Set<Scope>()
  readonly #lingering = new Set<Scope>()
  readonly #lifetime = new AbortController()
  readonly #reviewSoon = coalesce(this.#review.bind(this))
  /** It is set while the page is not suspended. */
  #ticker: Timer | undefined
  #users = 0

  /** `release` must follow. */
  static acquire(store: Store, account: Account): Hub {
    const known = hubs.get(`${store.location} ${account.id}`)
    const hub = known ?? new Hub(store, account)
    hubs.set(hub.data.location, hub)
    return hub.retain()
  }

  /** The accounts of a store that this tab uses. */
  static accountsIn(store: Store): Account[] {
    return [...hubs.values()].flatMap(({ data }) =>
      data.store.location === store.location ? [data.account] : [],
    )
  }

  private constructor(store: Store, account: Account) {
    const data = (this.data = new LocalData(store, account))
    this.#links = new Links(data)
    data.tabs.onMessage('retry', this.#retry.bind(this))
    data.states.onChange(this.#reviewSoon)
    data.onAccountChange(() => {
      if (data.ended !== undefined) this.#close()
    })
    const stopWatchingModule = onCrash(this.#closeAfterCrash.bind(this))
    this.#lifetime.signal.addEventListener('abort', stopWatchingModule)
    watchPage(
      {
        onHide: data.saveBeforeExit.bind(data),
        mayLeave: () => {
          data.saveBeforeExit()
          return !data.hasEditsAtRisk
        },
        onSuspend: this.#suspend.bind(this),
        onResume: () => {
          if (this.#resume()) data.reload().catch(() => undefined)
        },
        onWake: () => {
          for (const scope of this.#allScopes) scope.retryNow()
        },
        // A link may be dead without knowing it. The attempts go on, because a nearby daemon may be reachable.
        onOffline: () => {
          for (const link of this.#links.all) link.fail(undefined)
        },
      },
      this.#lifetime.signal,
    )
    this.#resume()
  }

  get isSuspended(): boolean {
    return this.#ticker === undefined
  }

  retain(): this {
    this.#users++
    return this
  }

  release(): void {
    this.#users--
    this.#reviewSoon()
  }

  openScope(target: Target, interest: Interest): Scope {
    const scope = new Scope(this.data, this.#links, target, interest)
    if (this.#lifetime.signal.aborted) return scope
    this.#scopes.add(scope)
    if (!this.isSuspended) scope.restart()
    this.#review()
    return scope
  }

  /** With `shouldLinger`, the scope's token goes on sending what is unsent. */
  closeScope(scope: Scope, shouldLinger: boolean): void {
    if (!this.#scopes.delete(scope)) return
    if (shouldLinger && !this.isSuspended) {
      scope.linger()
      scope.onChange(this.#reviewSoon)
      this.#lingering.add(scope)
    } else scope.stop()
    this.#reviewSoon()
  }

  /** Connects again in all tabs, with new tokens, so that the daemon looks at refused changes once more. */
  retry(): void {
    this.data.tabs.send('retry', null)
    this.#retry()
  }

  get #allScopes(): Scope[] {
    return [...this.#scopes, ...this.#lingering]
  }

  #retry(): void {
    for (const scope of this.#allScopes) scope.stop()
    if (!this.isSuspended) for (const scope of this.#allScopes) scope.retry()
  }

  #review(): void {
    for (const scope of this.#lingering) {
      if (this.#lingering.size <= MAX_LINGERING && scope.hasErrands) continue
      this.#lingering.delete(scope)
      scope.stop()
    }
    // Edits that are not in the store, and the knowledge of lost ones, would end with the hub.
    const isIdle = this.#users === 0 && this.#lingering.size === 0
    if (isIdle && this.data.states.dangerToClosed === undefined) this.#close()
    // In Node, this timer keeps the process running while anything is open with a server.
    const ticker = this.#ticker as { ref?: () => void } | undefined
    if (this.#scopes.size > 0) ticker?.ref?.()
    else if (ticker !== undefined) unref(ticker)
  }

  #close(): void {
    if (this.#lifetime.signal.aborted) return
    this.#lifetime.abort()
    if (hubs.get(this.data.location) === this) hubs.delete(this.data.location)
    this.#stop()
    this.#scopes.clear()
    this.#lingering.clear()
    this.data.close()
  }

  /** Gives up the locks, so that another tab takes over the connections. */
  #closeAfterCrash(): void {
    // A scope that leaves an open link would call the module.
    for (const link of [...this.#links.all]) link.close()
    this.#close()
  }

  #resume(): boolean {
    if (this.#ticker !== undefined) return false
    this.#ticker = unref(setInterval(this.#tick.bind(this), TICK_MS))
    this.data.tabs.join()
    for (const copy of this.data.copies.all) copy.greet()
    for (const scope of this.#allScopes) scope.restart()
    return true
  }

  #suspend(): void {
    if (this.#ticker === undefined) return
    this.data.saveBeforeExit()
    this.#stop()
    this.data.tabs.leave()
  }

  #stop(): void {
    clearInterval(this.#ticker)
    this.#ticker = undefined
    for (const scope of this.#allScopes) scope.stop()
  }

  #tick(): void {
    const { tabs, copies } = this.data
    tabs.tick()
    if (tabs.hasOthers) for (const name of tabs.names('open')) copies.opened(name)?.greet()
    for (const scope of this.#scopes) scope.tick()
  }
}
