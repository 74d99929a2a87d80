import { Uploader } from '../attachments/uploader.js'
import { coalesce, unref, type Timer } from '../tasks.js'
import { DiskWatch } from './disk-watch.js'
import type { LocalData } from './local-data.js'
import type { Interest } from './messages.js'
import { platform } from './platform.js'
import { probe, withCredentials, type Credentials, type Verdict } from './server.js'
import { Session } from './session.js'
import type { StatusError } from '../status.js'

/** The daemon sends a digest about every 30 seconds. A script cannot see its pings. */
const SILENCE_TIMEOUT_MS = 75_000
/** While the socket holds this much, edits wait in their documents, where they merge into one delta. */
const MAX_BUFFERED_BYTES = 1 << 20
/** A socket has no event for an emptied buffer. */
const DRAIN_POLL_MS = 20
/** How often the link looks whether messages have stopped. A timer for each message would be slow. */
const CHECK_MS = 100
const GOING_AWAY = 1001

/** One of those that share a link. */
export interface Member {
  /** A member without one only keeps the link open for its errands. */
  readonly interest: Interest | undefined
  /** The state of the link or of the member's documents may have changed. */
  notify(): void
}

export interface LinkOptions extends Credentials {
  server: URL
  handshakeTimeoutMs: number
  /** How long to wait before connecting again for the sake of refused edits. */
  retryPauseMs: () => number
}

/** How a link has ended. One that has ended `onPurpose` says nothing about the daemon. */
export interface Ending {
  error: StatusError | undefined
  isOnPurpose: boolean
  /** Whether the handshake has run out of time. */
  isLate?: true
}

/** One socket to a daemon. It carries the messages of a session, runs its timer, and ends when its last member leaves. */
export class Link {
  readonly server: URL
  readonly ended: Promise<Ending>
  readonly #data: LocalData
  readonly #options: LinkOptions
  readonly #url: URL
  readonly #socket: WebSocket
  readonly #members = new Map<Member, Interest | undefined>()
  readonly #advanceSoon = coalesce(this.#advance.bind(this))
  readonly #timers = new Map<'wake' | 'silence' | 'check' | 'retry', Timer>()
  #session: Session | undefined
  #uploader: Uploader | undefined
  #diskWatch: DiskWatch | undefined
  #resolveEnded: ((ending: Ending) => void) | undefined
  #diagnosis: Promise<Verdict> | undefined
  #wakeAt = 0
  /** Whether a message has arrived since the last check. */
  #hasHeard = false
  #hasEnded = false

  constructor(data: LocalData, options: LinkOptions) {
    this.server = options.server
    this.#data = data
    this.#options = options
    this.#url = withCredentials(options.server, options)
    const socket = (this.#socket = platform().createSocket(this.#url.href))
    this.ended = new Promise((resolve) => (this.#resolveEnded = resolve))
    socket.binaryType = 'arraybuffer'
    socket.onopen = this.#start.bind(this)
    socket.onmessage = ({ data: message }) => {
      if (typeof message === 'string') {
        this.fail({ code: 'protocol', message: 'the server has sent text, so it is not a sync daemon' })
        return
      }
      this.#hasHeard = true
      if (!this.#timers.has('check')) this.#after('check', CHECK_MS, this.#check.bind(this))
      this.#session?.raw.receive(performance.now(), new Uint8Array(message as ArrayBuffer))
      this.#advance()
    }
    socket.onerror = () => undefined // a close event follows
    socket.onclose = ({ code, reason }) => {
      // A working connection is closed for ordinary reasons, such as an expired token. The next attempt shows if one lasts.
      const isRefusal = reason !== '' && code !== GOING_AWAY && !this.#session?.hasWorked
      this.fail(
        isRefusal
          ? { code: 'connection-refused', message: `the daemon has closed the connection: ${reason}` }
          : undefined,
      )
    }
    this.#awaitHandshake()
  }

  /** It is there from when the socket has opened. Its `raw` must not be used once the link has ended. */
  get session(): Session | undefined {
    return this.#session
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  get size(): number {
    return this.#members.size
  }

  /** Whether changes of closed documents wait for this link. */
  get hasErrands(): boolean {
    return !this.#session?.hasHello || this.#session.hasErrands || this.#uploader?.hasWork === true
  }

  /** Whether the daemon is yet to confirm that it still has the recent uploads. */
  get isCheckingFiles(): boolean {
    return this.#uploader?.isChecking === true
  }

  /** Why the daemon confirms no edits, if that is known. */
  get delay(): StatusError | undefined {
    return this.#diskWatch?.error
  }

  /** Adds a member, or takes over its changed interest. */
  add(member: Member): void {
    const before = this.#members.get(member)
    this.#members.set(member, member.interest)
    if (this.#hasEnded) return
    if (before !== undefined) this.#session?.remove(before)
    if (member.interest !== undefined) this.#session?.add(member.interest)
    this.#uploader?.wake()
    this.#advanceSoon()
  }

  remove(member: Member): void {
    const interest = this.#members.get(member)
    if (!this.#members.delete(member) || this.#hasEnded) return
    if (interest !== undefined) this.#session?.remove(interest)
    if (this.#members.size === 0) this.close()
  }

  /** Sends now what would be sent in a microtask. */
  flush(): void {
    this.#advance()
  }

  /** Why the handshake has failed, if it has. */
  diagnose(): Promise<Verdict> {
    return (this.#diagnosis ??= probe(this.#url))
  }

  close(): void {
    this.#end({ error: undefined, isOnPurpose: true })
  }

  fail(error: StatusError | undefined): void {
    this.#end({ error, isOnPurpose: false })
  }

  #awaitHandshake(): void {
    this.#after('silence', this.#options.handshakeTimeoutMs, () => {
      this.#end({ error: undefined, isOnPurpose: false, isLate: true })
    })
  }

  #start(): void {
    const interests = [...this.#members.values()].flatMap((interest) => interest ?? [])
    const session = (this.#session = new Session(this.#data, interests, {
      onChange: this.#advanceSoon,
      onEnd: (error) => {
        this.#end({ error, isOnPurpose: error === undefined })
      },
      onRetry: () => {
        if (!this.#timers.has('retry'))
          this.#after('retry', this.#options.retryPauseMs(), this.close.bind(this))
      },
      onConfirmation: () => this.#diskWatch?.noteConfirmation(),
    }))
    this.#diskWatch = new DiskWatch(this.server, this.#data.states, this.#notifyAll.bind(this))
    this.#uploader = new Uploader(
      this.#data,
      { ...this.#options, idOf: this.#data.idOf.bind(this.#data) },
      session.isResponsibleFor.bind(session),
      this.#advanceSoon,
    )
    this.#awaitHandshake()
    session.raw.wake(performance.now())
    this.#advance()
  }

  #end(ending: Ending): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    for (const timer of this.#timers.values()) clearTimeout(timer)
    this.#socket.onopen = this.#socket.onmessage = this.#socket.onclose = null
    this.#socket.close()
    this.#uploader?.stop()
    this.#diskWatch?.stop()
    this.#session?.close()
    // Each of the remaining rebases would end the next connection too.
    const rebases = this.#session?.rebases
    if (rebases === undefined) this.#resolveEnded?.(ending)
    else void rebases.then(() => this.#resolveEnded?.(ending))
  }

  #after(purpose: 'wake' | 'silence' | 'check' | 'retry', ms: number, action: () => void): void {
    clearTimeout(this.#timers.get(purpose))
    const timer = setTimeout(() => {
      this.#timers.delete(purpose)
      // A timer cannot be cleared while a test of the app has replaced the timers, and the session is freed by then.
      if (!this.#hasEnded) action()
    }, ms)
    this.#timers.set(purpose, unref(timer))
  }

  #check(): void {
    if (!this.#session?.hasHello) return
    if (this.#hasHeard) this.#after('silence', SILENCE_TIMEOUT_MS, this.fail.bind(this, undefined))
    // A comparison in the middle of a sync would only make the daemon repeat itself.
    if (this.#hasHeard || !this.#session.compare()) this.#after('check', CHECK_MS, this.#check.bind(this))
    this.#hasHeard = false
    this.#advance()
  }

  #advance(): void {
    const session = this.#session
    const isOver = () => this.#hasEnded
    if (session === undefined || isOver()) return
    const changed = session.advance()
    if (!isOver()) this.#send(session)
    for (const [member, interest] of [...this.#members]) {
      if (!isOver() && (interest?.isPrefix !== false || changed?.has(interest.name) !== false))
        member.notify()
    }
  }

  #notifyAll(): void {
    for (const member of [...this.#members.keys()]) {
      if (!this.#hasEnded) member.notify()
    }
  }

  #send(session: Session): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return
    const now = performance.now()
    const isFull = () => this.#socket.bufferedAmount >= MAX_BUFFERED_BYTES || session.isBusy
    for (let message; !isFull() && (message = session.transmit(now)) !== undefined;)
      this.#socket.send(message)
    if (this.#hasEnded) return
    // Sending may have asked for documents.
    if (session.raw.hasEvents()) this.#advanceSoon()
    const deadline = isFull() ? now + DRAIN_POLL_MS : session.raw.deadline()
    if (deadline === undefined || (this.#timers.has('wake') && deadline >= this.#wakeAt)) return
    this.#wakeAt = deadline
    this.#after('wake', Math.max(1, Math.ceil(deadline - now)), () => {
      session.raw.wake(performance.now())
      this.#advance()
    })
  }
}
