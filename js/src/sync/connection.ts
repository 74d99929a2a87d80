import type { RawSession } from '../generated/bindings.js'
import { Backoff } from './backoff.js'
import { Link, type LinkEvents } from './link.js'
import { Lock } from './lock.js'
import { platform, type Timer } from './platform.js'
import type { Replica, Spans } from './replica.js'
import { diagnose, isLoopback, withToken } from './server.js'
import { messageOf, type StatusError, type SyncState } from './status.js'

/** A daemon on this machine costs nothing to try, and a developer who starts it wants to see the result. */
const LONGEST_LOOPBACK_PAUSE_MS = 1000
/** How long the token function may keep other tabs from connecting, and how long it may take at all. */
const TOKEN_PATIENCE_MS = 1000
const TOKEN_TIMEOUT_MS = 30_000

export type Token = string | (() => string | null | undefined | Promise<string | null | undefined>)

export interface Target {
  name: string
  server: URL
  token: Token | undefined
}

/** The state of a connection, as its tab tells it to the others. */
export interface Report {
  /** It is `synced` once the link has caught up, whatever has been edited since. */
  state: SyncState
  error: StatusError | undefined
  /** The presence values of other clients, by their ids. */
  presence: ReadonlyMap<string, string>
}

type ConnectionEvents = Omit<LinkEvents, 'onPresence'>

/** Connects to a daemon again and again. A tab holds the lock only for one attempt, so one that fails lets the next one try. */
export class Connection {
  readonly #target: Target
  readonly #replica: Replica
  readonly #events: ConnectionEvents
  readonly #lock: Lock
  readonly #backoff: Backoff
  /** How long a read-only link is kept while edits wait. The next token, or that of another tab, may allow them. */
  readonly #readOnlyBackoff = new Backoff()
  /** It outlasts its links, because the daemon ignores presence whose counter starts again. */
  #session: RawSession | undefined
  #link: Link | undefined
  #running: AbortController | undefined
  #readOnlyTimer: Timer | undefined
  #hasFailed = false
  #error: StatusError | undefined
  #presence = new Map<string, string>()
  #published: string | undefined

  constructor(target: Target, location: string, replica: Replica, events: ConnectionEvents) {
    this.#target = target
    this.#replica = replica
    this.#events = events
    this.#backoff = new Backoff(isLoopback(target.server) ? LONGEST_LOOPBACK_PAUSE_MS : undefined)
    this.#lock = new Lock(`${location} ${target.server.href}`, () => {
      this.restart()
    })
  }

  get lock(): Lock {
    return this.#lock
  }

  get report(): Report {
    const link = this.#link
    if (link?.isEstablished) return { state: link.hasCaughtUp ? 'synced' : 'syncing', error: link.error, presence: this.#presence }
    // Retries count as offline, so that a badge does not flicker.
    return { state: this.#hasFailed ? 'offline' : 'connecting', error: this.#error, presence: new Map() }
  }

  /** Drops the socket, if there is one, and connects without a pause. */
  restart(): void {
    this.stop()
    if (this.#error?.code === 'deleted') return
    this.#backoff.reset()
    this.#running = new AbortController()
    void this.#run(this.#running.signal)
  }

  /** Ends the pause before the next attempt, or an attempt that may be stuck. */
  retryNow(): void {
    if (this.#running !== undefined && !this.#link?.isEstablished && !this.#lock.isWanted) this.restart()
  }

  /** Ends the link, which may be dead without knowing it. The attempts go on, because a nearby daemon may be reachable. */
  interrupt(): void {
    this.#link?.close()
  }

  stop(): void {
    this.#running?.abort()
    this.#running = undefined
    this.#dropLink()
    this.#events.onChange()
  }

  /** Frees the session. It must follow `stop`. */
  close(): void {
    this.#session?.free()
    this.#session = undefined
  }

  /** Sends the edits that the document has got, and this presence value. */
  send(presence: string | undefined): void {
    const [session, link] = [this.#session, this.#link]
    if (session === undefined || link === undefined) return
    if (presence !== this.#published) {
      this.#published = presence
      session.setPresence(performance.now(), presence === undefined ? undefined : new TextEncoder().encode(presence))
    }
    link.send()
    if (link.error?.code !== 'read-only') return
    this.#readOnlyTimer ??= setTimeout(() => {
      this.#backoff.reset()
      link.close()
    }, this.#readOnlyBackoff.next())
  }

  /** Lets the daemon know what the local store has. */
  acknowledge(version: Spans): void {
    if (this.#link?.isEstablished) this.#session?.stored(performance.now(), version)
  }

  async #run(signal: AbortSignal): Promise<void> {
    const isStopped = () => signal.aborted
    while (this.#error?.code !== 'deleted') {
      const outcome = await this.#attempt(signal)
      if (isStopped()) return
      this.#dropLink()
      this.#hasFailed = true
      if (!(outcome instanceof URL)) this.#error = outcome
      const pause = sleep(this.#backoff.next(), signal)
      this.#events.onChange()
      if (outcome instanceof URL) {
        const error = await diagnose(outcome)
        if (isStopped()) return
        this.#error = error
        this.#events.onChange()
      }
      await pause
      if (isStopped()) return
    }
  }

  /** Returns why the connection has ended, or the URL of a handshake that has failed for an unknown reason. */
  async #attempt(signal: AbortSignal): Promise<StatusError | URL | undefined> {
    const isStopped = () => signal.aborted
    await this.#lock.acquire(signal)
    if (isStopped()) return undefined
    this.#events.onChange()
    let url
    try {
      url = withToken(this.#target.server, await this.#getToken(signal))
    } catch (error) {
      return { code: 'token-failed', message: `the token function has failed: ${messageOf(error)}` }
    }
    await this.#lock.acquire(signal)
    if (isStopped()) return undefined
    let link
    try {
      link = this.#link = this.#openLink(url)
    } catch (error) {
      // A page with HTTPS may not use ws://, for example. The message can contain the URL.
      return { code: 'connection-refused', message: messageOf(error).replaceAll(url.href, this.#target.server.href) }
    }
    this.#events.onChange()
    await link.ended
    if (link.hasCaughtUp && link.error?.code !== 'protocol') this.#backoff.reset()
    return link.hasOpened ? link.error : url
  }

  async #getToken(signal: AbortSignal): Promise<string | undefined> {
    const { token } = this.#target
    if (typeof token !== 'function') return token?.trim()
    const done = new AbortController()
    const timeout = async () => {
      await sleep(TOKEN_PATIENCE_MS, done.signal)
      if (!done.signal.aborted && !signal.aborted) this.#lock.release()
      await sleep(TOKEN_TIMEOUT_MS - TOKEN_PATIENCE_MS, done.signal)
      throw new Error(`it has not answered within ${String(TOKEN_TIMEOUT_MS / 1000)} seconds`)
    }
    const finish = () => {
      done.abort()
    }
    signal.addEventListener('abort', finish)
    try {
      const value: unknown = (await Promise.race([token(), timeout()])) ?? ''
      if (typeof value !== 'string') throw new TypeError('its result is not a string')
      return value.trim()
    } finally {
      signal.removeEventListener('abort', finish)
      finish()
    }
  }

  #openLink(url: URL): Link {
    this.#session ??= this.#replica.createSession(this.#target.name, platform().client)
    return new Link(url, this.#session, this.#replica, {
      ...this.#events,
      onPresence: (from, value) => {
        this.#presence = new Map(this.#presence)
        if (value === undefined) this.#presence.delete(from)
        else this.#presence.set(from, new TextDecoder().decode(value))
      },
    })
  }

  #dropLink(): void {
    if (this.#link?.isEstablished) this.#error = undefined
    this.#link?.close()
    this.#link = undefined
    clearTimeout(this.#readOnlyTimer)
    this.#readOnlyTimer = undefined
    this.#lock.release()
  }
}

/** Resolves after the time, or as soon as the signal has aborted. */
function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', wake)
      resolve()
    }
    const timer = setTimeout(wake, signal.aborted ? 0 : ms)
    signal.addEventListener('abort', wake)
  })
}
