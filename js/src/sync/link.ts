import { Permission, type RawSession } from '../generated/bindings.js'
import { platform, type Timer } from './platform.js'
import type { Replica, SessionEvent, Withholding } from './replica.js'
import type { StatusError } from './status.js'

const HANDSHAKE_TIMEOUT_MS = 20_000
/** The daemon sends a digest about every 30 seconds. A script cannot see its pings. */
const SILENCE_TIMEOUT_MS = 75_000
/** While the socket holds this much, edits wait in the document, where they merge into one delta. */
const MAX_BUFFERED_BYTES = 1 << 20
/** A socket has no event for an emptied buffer. */
const DRAIN_POLL_MS = 20
const GOING_AWAY = 1001

export interface LinkEvents {
  /** The outbox or the state of the link may have changed. */
  onChange(): void
  /** The daemon has sent edits. */
  onReceived(): void
  onPresence(from: string, value: Uint8Array | undefined): void
}

/** One socket to a daemon. It carries the messages of a session, and runs the session's timer. */
export class Link {
  /** Resolves when the socket has ended, for whatever reason. */
  readonly ended: Promise<void>
  readonly #socket: WebSocket
  readonly #session: RawSession
  readonly #replica: Replica
  readonly #events: LinkEvents
  #resolveEnded: (() => void) | undefined
  #wakeTimer: Timer | undefined
  #silenceTimer: Timer | undefined
  #hasOpened = false
  #hasCaughtUp = false
  #hasEnded = false
  #error: StatusError | undefined

  constructor(url: URL, session: RawSession, replica: Replica, events: LinkEvents) {
    this.#session = session
    this.#replica = replica
    this.#events = events
    const socket = (this.#socket = platform().createSocket(url.href))
    this.ended = new Promise((resolve) => (this.#resolveEnded = resolve))
    socket.binaryType = 'arraybuffer'
    socket.onopen = () => {
      this.#hasOpened = true
      this.#expectMessage(HANDSHAKE_TIMEOUT_MS)
      session.connect(performance.now())
      session.wake(performance.now())
      this.#advance()
    }
    socket.onmessage = ({ data }) => {
      if (!(data instanceof ArrayBuffer)) {
        this.close({ code: 'protocol', message: 'the server has sent text, so it is not a sync daemon' })
        return
      }
      this.#expectMessage(SILENCE_TIMEOUT_MS)
      session.receive(performance.now(), new Uint8Array(data))
      this.#advance()
    }
    socket.onerror = () => undefined // a close event follows
    socket.onclose = ({ code, reason }) => {
      // A working connection is closed for ordinary reasons, such as an expired token. The next attempt shows if one lasts.
      const isRefusal = reason !== '' && code !== GOING_AWAY && !this.#hasCaughtUp
      this.close(isRefusal ? { code: 'connection-refused', message: `the daemon has closed the connection: ${reason}` } : undefined)
    }
    this.#expectMessage(HANDSHAKE_TIMEOUT_MS)
  }

  get hasOpened(): boolean {
    return this.#hasOpened
  }

  /** Whether the daemon has agreed to sync the document, and the socket is still open. */
  get isEstablished(): boolean {
    return this.#isOpen && this.#session.permission() !== Permission.Unknown
  }

  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp
  }

  get error(): StatusError | undefined {
    if (this.#isOpen && this.#session.permission() === Permission.Read && this.#replica.unsynced > 0) {
      return { code: 'read-only', message: 'the daemon allows this client to read the document, but not to write it' }
    }
    const withholding = this.#isOpen ? (this.#session.withholding() as Withholding | undefined) : undefined
    if (withholding === undefined) return this.#error
    return { code: withholding.isClockSkew ? 'clock-skew' : 'edits-refused', message: withholding.reason }
  }

  get #isOpen(): boolean {
    return this.#hasOpened && !this.#hasEnded
  }

  /** Sends what the session has to say. It must follow each change of the document or of the session. */
  send(): void {
    if (!this.#isOpen || this.#socket.readyState !== this.#socket.OPEN) return
    const now = performance.now()
    const isFull = () => this.#socket.bufferedAmount >= MAX_BUFFERED_BYTES
    for (let message; !isFull() && (message = this.#session.transmit(now)) !== undefined; ) this.#socket.send(message)
    const deadline = isFull() ? now + DRAIN_POLL_MS : this.#session.deadline()
    clearTimeout(this.#wakeTimer)
    if (deadline === undefined) return
    this.#wakeTimer = setTimeout(() => {
      this.#session.wake(performance.now())
      this.#advance()
    }, Math.max(1, Math.ceil(deadline - now)))
  }

  close(error?: StatusError): void {
    if (this.#hasEnded) return
    this.#error = error ?? this.error
    this.#hasEnded = true
    clearTimeout(this.#wakeTimer)
    clearTimeout(this.#silenceTimer)
    this.#socket.onopen = this.#socket.onmessage = this.#socket.onclose = null
    this.#socket.close()
    this.#session.disconnect(performance.now())
    this.#resolveEnded?.()
  }

  #expectMessage(withinMs: number): void {
    clearTimeout(this.#silenceTimer)
    this.#silenceTimer = setTimeout(() => {
      this.close()
    }, withinMs)
  }

  #advance(): void {
    const events = this.#replica.takeEvents(this.#session, performance.now())
    for (const event of events) this.#handle(event)
    if (this.#session.permission() === Permission.None) {
      this.close({ code: 'forbidden', message: 'the token does not allow this document, or the daemon does not carry it' })
    }
    this.#hasCaughtUp ||= this.#session.isCaughtUp()
    this.send()
    this.#events.onChange()
    if (!events.some(({ type }) => type === 'changed')) return
    this.#replica.announce()
    this.#events.onReceived()
  }

  #handle(event: SessionEvent): void {
    switch (event.type) {
      case 'changed':
        break
      case 'presence':
        this.#events.onPresence(event.from, event.value)
        break
      case 'refused':
        this.#error = { code: 'edits-refused', message: event.reason }
        break
      case 'otherKind':
        this.close({ code: 'wrong-kind', message: event.reason })
        break
      case 'deleted':
        this.close({ code: 'deleted', message: 'the document was deleted; the local copy is kept, but is no longer synced' })
        break
      case 'close':
        this.close({ code: 'protocol', message: `the daemon has sent an invalid message: ${event.reason}` })
    }
  }
}
