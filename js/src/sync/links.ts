import { Backoff } from '../backoff.js'
import { Link, type Member } from './link.js'
import type { LocalData } from './local-data.js'
import { grantOf } from './token.js'

/** With another daemon to try, one that does not answer is given up sooner. */
const HANDSHAKE_TIMEOUT_MS = 20_000
const FAILOVER_TIMEOUT_MS = 8000
/** A script cannot see a handshake advance. So after one has run out of time, the next gets twice as long, up to this. */
const LONGEST_HANDSHAKE_MS = 80_000
/** The protocol limits the number of names on a connection, and Chromium the number of sockets to a server. */
const MAX_MEMBERS = 2000
const MAX_LINKS = 200
/** After this long without a refusal, the pauses start short again. */
const CALM_MS = 60_000

/** The links of this tab for one account. Those who have the same daemon and equal tokens share one. */
export class Links {
  readonly #data: LocalData
  /** Each link with what its token allows. */
  readonly #links = new Map<Link, string>()
  /** When each daemon last failed, on a counter. */
  readonly #failures = new Map<string, number>()
  /** The daemons whose last handshake has run out of time, and how long it had. */
  readonly #timeouts = new Map<string, number>()
  readonly #retryBackoff = new Backoff()
  #failureCount = 0
  #retriedAt = 0

  constructor(data: LocalData) {
    this.#data = data
  }

  get all(): Link[] {
    return [...this.#links.keys()].filter((link) => !link.hasEnded)
  }

  /** The daemon to use: the first that has not failed, or else the one whose failure is longest ago. */
  choose(servers: readonly URL[]): URL {
    const failedAt = (server: URL) => this.#failures.get(server.href) ?? 0
    return servers.reduce((best, server) => (failedAt(server) < failedAt(best) ? server : best))
  }

  markFailed(server: URL): void {
    this.#failures.set(server.href, ++this.#failureCount)
  }

  /** Throws if no socket can be opened. */
  join(member: Member, servers: readonly URL[], token: string): Link {
    const [server, grant] = [this.choose(servers), grantOf(token)]
    // A prefix that is added to a running session makes it announce every document.
    const fits = (link: Link) =>
      link.server.href === server.href &&
      link.size < MAX_MEMBERS &&
      !(member.interest?.isPrefix && link.session)
    const candidates = this.all.filter(fits)
    const link =
      candidates.find((it) => this.#links.get(it) === grant) ??
      candidates[MAX_LINKS - 1] ??
      this.#create(server, token, servers.length > 1)
    if (!this.#links.has(link)) this.#links.set(link, grant)
    link.add(member)
    return link
  }

  #create(server: URL, token: string, hasOthers: boolean): Link {
    const handshakeTimeoutMs = this.#handshakeTimeout(server, hasOthers)
    const link = new Link(this.#data, {
      server,
      ...this.#data.credentialsWith(token),
      handshakeTimeoutMs,
      retryPauseMs: this.#retryPause.bind(this),
    })
    void link.ended.then(({ isOnPurpose, isLate }) => {
      this.#links.delete(link)
      if (!isOnPurpose) this.markFailed(server)
      if (isLate) this.#timeouts.set(server.href, handshakeTimeoutMs)
      // Once any daemon has answered, the line is not what keeps the others silent.
      else if (link.session?.hasWorked) this.#timeouts.clear()
    })
    return link
  }

  #handshakeTimeout(server: URL, hasOthers: boolean): number {
    const last = this.#timeouts.get(server.href)
    if (last !== undefined) return Math.min(2 * last, LONGEST_HANDSHAKE_MS)
    return hasOthers ? FAILOVER_TIMEOUT_MS : HANDSHAKE_TIMEOUT_MS
  }

  #retryPause(): number {
    if (performance.now() - this.#retriedAt > CALM_MS) this.#retryBackoff.reset()
    this.#retriedAt = performance.now()
    return this.#retryBackoff.next()
  }
}
