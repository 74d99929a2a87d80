// The address of a daemon, and why it does not accept a connection or confirm edits.

import type { StatusError } from '../status.js'

const DEFAULT_PORT = '7420'
const PROBE_TIMEOUT_MS = 5000
const MAX_REASON_LENGTH = 200
/** How a daemon's answer names a full disk. It is part of the protocol, as `DISK_FULL` of the embedded store. */
const DISK_FULL = 'the disk is full'

/** Returns the URL of a daemon's `/sync` route. It accepts what the daemon's `--to` does, and a path on the page's own server. */
export function parseServer(server: string): URL {
  const text = server.trim()
  const hasScheme = text.includes('://') || text.startsWith('/')
  let url
  try {
    url = new URL(hasScheme ? text : `ws://${text}`, text.startsWith('/') ? location.href : undefined)
  } catch {
    throw new TypeError(`server must be an address such as wss://sync.example, not ${JSON.stringify(server)}`)
  }
  if (!/^(ws|http)s?:$/.test(url.protocol))
    throw new TypeError(`server must start with ws://, wss://, http:// or https://, not ${url.protocol}//`)
  if (!hasScheme && !/^[^/]*:\d+(\/|$)/.test(text)) url.port = DEFAULT_PORT
  url.protocol = url.protocol.replace('http', 'ws')
  url.pathname = `${url.pathname.replace(/(\/sync)?\/*$/, '')}/sync`
  url.hash = ''
  return url
}

/** What tells a server from others on this device. It stays the same when the server gets TLS, or its URL another query. */
export function addressOf(server: URL): string {
  return server.host + server.pathname
}

export function isLoopback(server: URL): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(server.hostname)
}

/** What a client presents to a daemon. */
export interface Credentials {
  /** It is empty if there is none. */
  readonly token: string
  /** If the token names no user, a daemon refuses a client whom it takes for another user than this. It is empty for nobody. */
  readonly subject: string | undefined
}

export function withSubject(url: URL, subject: string | undefined): URL {
  // Setting a parameter would encode the app's own ones anew.
  if (subject !== undefined)
    url.search += `${url.search === '' ? '' : '&'}_sync_subject=${encodeURIComponent(subject)}`
  return url
}

export function withCredentials(server: URL, { token, subject }: Credentials): URL {
  const url = new URL(server)
  if (token) url.searchParams.set('access_token', token)
  return withSubject(url, subject)
}

function httpUrlOf(socketUrl: URL): URL {
  const url = new URL(socketUrl)
  url.protocol = url.protocol.replace('ws', 'http')
  return url
}

/** Whether anything answers at a daemon's address, even if the page may not read the answer. */
export function isReachable(server: URL, signal = AbortSignal.timeout(PROBE_TIMEOUT_MS)): Promise<boolean> {
  const options: RequestInit = { mode: 'no-cors', method: 'HEAD', cache: 'no-store', signal }
  return fetch(new URL('healthz', httpUrlOf(server)), options).then(
    () => true,
    () => false,
  )
}

/** Whether the reason that a daemon gives for a failure is its full disk. No status or code tells that from other failures. */
export function blamesFullDisk(reason: string): boolean {
  return reason.includes(DISK_FULL)
}

/** Asks the health check, which needs no token. If a proxy does not pass that on, the answer is no. */
export async function hasFullDisk(server: URL): Promise<boolean> {
  const url = new URL('readyz', httpUrlOf(server))
  try {
    const response = await fetch(url, { cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
    const reason = await response.text()
    return response.status === 503 && blamesFullDisk(reason)
  } catch {
    return false
  }
}

/** How a daemon answers a handshake. It has no error if the daemon is unreachable, or would accept it. */
export interface Verdict {
  /** The user whom the daemon has recognized, if the client has expected another. */
  readonly subject?: string
  readonly error?: StatusError
}

/** Makes a handshake's request with `fetch`, because a browser does not tell a script why that of a WebSocket has failed. */
export async function probe(socketUrl: URL): Promise<Verdict> {
  const url = httpUrlOf(socketUrl)
  if (!(await isReachable(socketUrl))) {
    const withoutTls = new URL(socketUrl.href.replace('wss:', 'ws:'))
    const lacksTls = url.protocol === 'https:' && isLoopback(url) && (await isReachable(withoutTls))
    return lacksTls ? refused(`${url.host} does not use TLS; write ws:// instead of wss://`) : {}
  }
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS)
  const request = (credentials: RequestCredentials) =>
    fetch(url, { credentials, signal, cache: 'no-store' }).catch(() => undefined)
  // A socket sends cookies, but a page that only `--origin *` allows cannot read the answer to a request with them.
  const response = (await request('include')) ?? (await request('omit'))
  if (response === undefined) {
    if (signal.aborted || typeof origin === 'undefined') return {}
    return refused(
      `${url.host} answers, but not to this page; check that the daemon is running, with --origin ${origin}`,
    )
  }
  const reason = (await response.text().catch(() => '')).trim().slice(0, MAX_REASON_LENGTH)
  const subject = response.headers.get('sync-subject')
  if (subject !== null) return { subject: decodeURIComponent(subject) }
  if (response.status === 401)
    return { error: { code: 'unauthorized', message: `the daemon has refused the connection: ${reason}` } }
  // The daemon checks the token before it notices that this request is no upgrade.
  if (response.status === 426 || response.status >= 500) return {}
  return refused(`${url.host}${url.pathname} answers with status ${String(response.status)}: ${reason}`)
}

function refused(message: string): Verdict {
  return { error: { code: 'connection-refused', message } }
}
