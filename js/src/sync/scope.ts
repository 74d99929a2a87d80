import type { Access } from '../attachments/http.js'
import { Permission } from '../generated/bindings.js'
import { Listeners } from '../listeners.js'
import { newReplicaId } from '../replica-id.js'
import { sleep, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { Backoff } from '../backoff.js'
import type { Ending, Link, Member } from './link.js'
import type { Links } from './links.js'
import type { LocalData } from './local-data.js'
import { Lock } from './lock.js'
import type { Interest, Report } from './messages.js'
import { isWithoutNetwork } from './page.js'
import { isLoopback, isReachable, withCredentials, type Verdict } from './server.js'
import {
  FORBIDDEN,
  messageOf,
  OTHER_DELETED,
  SyncError,
  userRequired,
  WRONG_USER,
  type StatusError,
} from '../status.js'
import { MAX_SILENT_TICKS } from './tabs.js'
import { subjectOf, TOKEN_PATIENCE_MS, type TokenSource } from './token.js'

/** A daemon on this machine costs nothing to try, and a developer who starts it wants to see the result. */
const LONGEST_LOOPBACK_PAUSE_MS = 1000

export interface Target {
  readonly servers: readonly URL[]
  readonly token: TokenSource
  /** The `user` option. */
  readonly user: string | undefined
  /** It is set once a daemon has recognized a user of whom the app has said nothing. */
  missingUser?: StatusError
}

/**
 * Keeps a document or a prefix connected to a daemon. The tabs that have it open share a lock, whose holder joins a link. A tab holds
 * the lock only for one attempt, so one that fails lets the next one try.
 */
export class Scope implements Member {
  readonly target: Target
  readonly #id = newReplicaId()
  readonly #data: LocalData
  readonly #links: Links
  /** The interest with which it was opened, which outlasts `linger`. */
  readonly #openedFor: Interest
  readonly #lockName: string
  readonly #lock: Lock
  readonly #backoff: Backoff
  /** How long a read-only link is kept while edits wait. The next token, or that of another tab, may allow them. */
  readonly #readOnlyBackoff = new Backoff()
  readonly #listeners = new Listeners<undefined>()
  #interest: Interest | undefined
  #link: Link | undefined
  #leave: ((ending: Ending) => void) | undefined
  #running: AbortController | undefined
  #readOnlyTimer: Timer | undefined
  #ticksWithoutLeader = 0
  #hasFailed = false
  #wasReadOnly = false
  #error: StatusError | undefined
  #access: Promise<string> | undefined
  /** The subject of the token with which the link was joined, until the daemon has accepted that. */
  #unconfirmedSubject: string | null = null

  constructor(data: LocalData, links: Links, target: Target, interest: Interest) {
    this.target = target
    this.#data = data
    this.#links = links
    this.#interest = this.#openedFor = interest
    this.#backoff = new Backoff(target.servers.every(isLoopback) ? LONGEST_LOOPBACK_PAUSE_MS : undefined)
    this.#lockName = `${data.location} ${interest.isPrefix ? 'prefix' : 'name'} ${interest.name}`
    this.#lock = new Lock(this.#lockName, this.restart.bind(this))
  }

  /** It is undefined once the scope only sends the changes of closed documents. */
  get interest(): Interest | undefined {
    return this.#interest
  }

  /** Whether such changes may still need this scope. */
  get hasErrands(): boolean {
    if (this.#link?.hasEnded === false && this.#link.session?.hasHello) return this.#link.hasErrands
    const { states } = this.#data
    for (const name of states.unsentNames) {
      // Lost changes count as unsent too.
      const { edits, attachments } = states.get(name)
      if (edits + attachments > 0) return true
    }
    return false
  }

  /** The state of the connection that this tab relies on. */
  get report(): Report {
    const reports = this.#lock.isHeld
      ? []
      : this.#data.tabs.facts('lock', this.#lockName).map(([, report]) => report)
    // A tab that has just lost the lock may still claim it, so a connected one is preferred.
    return reports.find(({ state }) => state === 'synced' || state === 'syncing') ?? this.#ownReport()
  }

  /** What a daemon has last said about the right to write one of its documents, or all of them. */
  canWrite(doc?: string): boolean | undefined {
    return this.#data.rights.canWrite(this.#openedFor, doc)
  }

  /**
   * Whether to keep quiet about an error of the session with this id. A leader that may not write soon passes the lock on, and this
   * tab's token may be a better one.
   */
  isWaitingForTurn(session: string, error: StatusError | undefined): boolean {
    return error?.code === 'read-only' && session !== this.#link?.session?.id && !this.#wasReadOnly
  }

  /** The listener is called when the report may have changed. */
  onChange(listener: () => void): Unsubscribe {
    const stopFacts = this.#data.tabs.onFact(({ kind, name }) => {
      if (kind === 'lock' && name === this.#lockName) listener()
    })
    const stop = this.#listeners.add(listener)
    return () => {
      stopFacts()
      stop()
    }
  }

  /** Leaves the link, if there is one, and connects without a pause. */
  restart(): void {
    this.stop()
    this.#backoff.reset()
    this.#running = new AbortController()
    void this.#run(this.#running.signal)
  }

  /** Like `restart`, and forgets why the last attempt has failed. */
  retry(): void {
    this.#error = undefined
    this.#hasFailed = this.#wasReadOnly = false
    this.restart()
  }

  /** Ends the pause before the next attempt, or an attempt that may be stuck. */
  retryNow(): void {
    if (this.#running !== undefined && !this.#link?.session?.hasHello && !this.#lock.isWanted) this.restart()
  }

  stop(): void {
    this.#running?.abort()
    this.#running = undefined
    this.#dropLink()
  }

  /** Gives up the interest and the lock, and stays only to send the changes of closed documents. */
  linger(): void {
    this.#link?.flush()
    this.#interest = undefined
    this.#link?.add(this)
    if (this.#link === undefined) this.restart()
    this.#lock.release()
    this.#publish()
  }

  /** Must be called every few seconds. It takes the lock from a tab that does not respond. */
  tick(): void {
    const isLeaderless = this.#lock.isWanted && this.#data.tabs.facts('lock', this.#lockName).length === 0
    this.#ticksWithoutLeader = isLeaderless ? this.#ticksWithoutLeader + 1 : 0
    if (this.#ticksWithoutLeader >= MAX_SILENT_TICKS) this.#lock.steal()
  }

  /** The daemon and the token for a request. After a `failure`, it is another daemon, and the token function is asked again. */
  async access(signal: AbortSignal, failure?: Access): Promise<Access> {
    if (failure !== undefined) this.#access = undefined
    if (failure !== undefined && this.#link?.server.href !== failure.server.href)
      this.#links.markFailed(failure.server)
    const token = await (this.#access ??= this.authorize(signal)).catch((error: unknown) => {
      this.#access = undefined
      throw error
    })
    const { subject } = this.#data.credentialsWith(token)
    // Until the first connection has learnt the user's subject, there is none to expect. Only connections upload.
    const isUnknown = subject === '' && this.target.user !== undefined
    return {
      server: this.#links.choose(this.target.servers),
      token,
      subject: isUnknown ? undefined : subject,
      idOf: this.#data.idOf.bind(this.#data),
    }
  }

  /** Gets a token, and makes sure that it is not another user's. */
  async authorize(signal: AbortSignal): Promise<string> {
    const token = await this.target.token.get(signal)
    const subject = subjectOf(token)
    if (subject !== null && !(await this.#admit(subject))) throw new SyncError(WRONG_USER)
    return token
  }

  notify(): void {
    const [interest, session] = [
      this.#interest,
      this.#link?.hasEnded === false ? this.#link.session : undefined,
    ]
    if (session?.hasWorked) this.#confirmSubject()
    if (interest && session) {
      const permission = session.raw.permission(interest.name, interest.isPrefix)
      const problems = session.problemsIn(interest)
      // The error of a single document stays in its status while the next attempt is made.
      // A conflict about its name does not, because `reuseName` ends that and connects again.
      const lasting = problems.find((problem) => problem !== OTHER_DELETED)
      if (permission !== Permission.Unknown) this.#error = interest.isPrefix ? undefined : lasting
      // One lane can refuse an edit before the others have greeted, while the prefix has no permission yet.
      if (permission === Permission.None) this.#leave?.({ error: FORBIDDEN, isOnPurpose: false })
      else if (problems.some(({ code }) => code === 'read-only')) this.#leaveSoon()
    }
    this.#publish()
  }

  /** Binds the local data to the user of the token, now that a daemon has served it. An anonymous token may be valid too. */
  #confirmSubject(): void {
    const subject = this.#unconfirmedSubject
    if (subject === null) return
    this.#unconfirmedSubject = null
    void this.#data.admit(subject, true).then((isAdmitted) => {
      // Another tab's user has been quicker.
      if (!isAdmitted) this.#leave?.({ error: WRONG_USER, isOnPurpose: false })
    })
  }

  #leaveSoon(): void {
    this.#wasReadOnly = true
    const leave = () => {
      this.#backoff.reset()
      this.#leave?.({ error: undefined, isOnPurpose: false })
    }
    this.#readOnlyTimer ??= unref(setTimeout(leave, this.#readOnlyBackoff.next()))
  }

  #ownReport(): Report {
    const [interest, session] = [
      this.#interest,
      this.#link?.hasEnded === false ? this.#link.session : undefined,
    ]
    if (interest && session && session.raw.permission(interest.name, interest.isPrefix) >= Permission.Read) {
      return {
        state: session.hasCaughtUp && !this.#link?.isCheckingFiles ? 'synced' : 'syncing',
        error: undefined,
        delay: this.#link?.delay,
      }
    }
    // Retries count as offline, so that a badge does not flicker.
    return { state: this.#hasFailed ? 'offline' : 'connecting', error: this.#error }
  }

  #publish(): void {
    const interest = this.#lock.isHeld ? this.#interest : undefined
    this.#data.tabs.state('lock', this.#lockName, this.#id, interest && { ...this.#ownReport(), interest })
    this.#listeners.emit(undefined)
  }

  async #run(signal: AbortSignal): Promise<void> {
    const isStopped = () => signal.aborted
    while (!isStopped()) {
      const { error, isOnPurpose } = await this.#attempt(signal)
      if (isStopped()) return
      const link = this.#link
      const hasOpened = link === undefined || link.session !== undefined
      if (link?.session?.hasWorked && error === undefined) this.#backoff.reset()
      // A daemon that does not take this client's edits counts as failed, although its link may go on for others.
      if (link?.hasEnded === false) this.#links.markFailed(link.server)
      this.#hasFailed = !isOnPurpose
      this.#error = error ?? this.#error
      this.#dropLink()
      const pause = sleep(this.#backoff.next(), signal)
      // Nobody reads the status of a closed document, but its changes may need the subject.
      const lacksSubject = this.target.user !== undefined && !this.#data.account.subject
      if (!hasOpened && !isOnPurpose && (this.#interest !== undefined || lacksSubject)) {
        const verdict = await link.diagnose()
        if (isStopped()) return
        const diagnosis = await this.#judge(verdict)
        if (isStopped()) return
        this.#error = diagnosis
        this.#publish()
      }
      await pause
    }
  }

  async #admit(subject: string): Promise<boolean> {
    const { account } = this.#data
    // Once all is closed, the app no longer says that its user is present, and a cookie or a function may be the next one's.
    const isVouchedFor = this.#interest !== undefined || typeof this.target.token.subject === 'string'
    const isKnown = ['', account.user, account.subject].includes(subject)
    return (isVouchedFor || isKnown) && this.#data.admit(subject, false)
  }

  /** Why a daemon refuses the connection. If it has only named the user, the next attempt expects that one. */
  async #judge({ error, subject }: Verdict): Promise<StatusError | undefined> {
    if (subject === undefined) return error
    if (this.target.user !== undefined) return (await this.#admit(subject)) ? undefined : WRONG_USER
    // The next start could not tell this user from the next one.
    this.target.missingUser = userRequired('only the daemon can tell who is signed in')
    this.#data.reviewAccess()
    return this.target.missingUser
  }

  async #attempt(signal: AbortSignal): Promise<Ending> {
    const acquire = async () => {
      if (this.#interest !== undefined) await this.#lock.acquire(signal)
      signal.throwIfAborted()
      this.#publish()
    }
    const passOn = () => {
      this.#lock.release()
      this.#publish()
    }
    let token = ''
    try {
      await this.#data.whenLoaded()
      await acquire()
      const patience = unref(setTimeout(passOn, TOKEN_PATIENCE_MS))
      token = await this.authorize(signal).finally(clearTimeout.bind(undefined, patience))
      this.#access = Promise.resolve(token)
      await acquire()
      const { subject } = this.#data.credentialsWith(token)
      this.#unconfirmedSubject = subject === undefined || subject === '' ? subjectOf(token) : subject
      this.#link = this.#links.join(this, this.target.servers, token)
    } catch (error) {
      if (await this.#isDueToBeingOffline(error)) return { error: undefined, isOnPurpose: false }
      if (error instanceof SyncError)
        return { error: { code: error.code, message: error.message }, isOnPurpose: false }
      // A page with HTTPS may not use ws://, for example. The message can contain the URL.
      const server = this.#links.choose(this.target.servers)
      if (!signal.aborted) this.#links.markFailed(server)
      const url = withCredentials(server, this.#data.credentialsWith(token))
      return {
        error: {
          code: 'connection-refused',
          message: messageOf(error).replaceAll(url.href, server.href),
        },
        isOnPurpose: false,
      }
    }
    return Promise.race([this.#link.ended, new Promise<Ending>((resolve) => (this.#leave = resolve))])
  }

  /** A token function usually needs the network, and being offline is not an error. */
  async #isDueToBeingOffline(error: unknown): Promise<boolean> {
    if (!(error instanceof SyncError) || error.code !== 'token-failed') return false
    if (isWithoutNetwork()) return true
    // A browser believes that it is online in any network. `fetch` rejects with a TypeError if it gets no answer.
    return error.cause instanceof TypeError && !(await isReachable(this.#links.choose(this.target.servers)))
  }

  #dropLink(): void {
    this.#leave?.({ error: undefined, isOnPurpose: true })
    this.#link?.remove(this)
    this.#link = this.#leave = undefined
    clearTimeout(this.#readOnlyTimer)
    this.#readOnlyTimer = undefined
    this.#lock.release()
    this.#publish()
  }
}
