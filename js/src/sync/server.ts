// The address of a daemon, and why it does not accept a connection.

import type { StatusError } from '../status.js'

const DEFAULT_PORT = '7420'
const PROBE_TIMEOUT_MS = 5000
const MAX_REASON_LENGTH = 200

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

export function withToken(server: URL, token: string | undefined): URL {
  const url = new URL(server)
  if (token) url.searchParams.set('access_token', token)
  return url
}

/**
 * A browser does not tell a script why a WebSocket handshake has failed, so this repeats the request with `fetch`. It returns
 * nothing if the daemon is unreachable or would accept the connection now.
 */
export async function diagnose(socketUrl: URL): Promise<StatusError | undefined> {
  const url = new URL(socketUrl)
  url.protocol = url.protocol.replace('ws', 'http')
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS)
  const request = (target: URL, options: RequestInit) =>
    fetch(target, { ...options, signal, cache: 'no-store' }).catch(() => undefined)

  const answers = async (base: string) =>
    (await request(new URL('healthz', base), { mode: 'no-cors', method: 'HEAD' })) !== undefined
  if (!(await answers(url.href))) {
    const lacksTls =
      url.protocol === 'https:' && isLoopback(url) && (await answers(url.href.replace('https:', 'http:')))
    return lacksTls
      ? { code: 'connection-refused', message: `${url.host} does not use TLS; write ws:// instead of wss://` }
      : undefined
  }
  // A socket sends cookies, but a page that only `--origin *` allows cannot read the answer to a request with them.
  const response =
    (await request(url, { credentials: 'include' })) ?? (await request(url, { credentials: 'omit' }))
  if (response === undefined) {
    if (signal.aborted || typeof origin === 'undefined') return undefined
    const message = `${url.host} answers, but not to this page; check that the daemon is running, with --origin ${origin}`
    return { code: 'connection-refused', message }
  }
  const reason = (await response.text().catch(() => '')).trim().slice(0, MAX_REASON_LENGTH)
  if (response.status === 401)
    return { code: 'unauthorized', message: `the daemon has refused the connection: ${reason}` }
  if (response.status === 426 || response.status >= 500) return undefined
  return {
    code: 'connection-refused',
    message: `${url.host}${url.pathname} answers with status ${String(response.status)}: ${reason}`,
  }
}
