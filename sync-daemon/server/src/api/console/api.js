// Requests to the daemon, and the access token that they carry. All URLs are relative, so that a proxy may add a path prefix.
import { sentence } from './format.js'

/**
 * The parts of the daemon's answers that the console reads. The OpenAPI document describes them.
 *
 * @typedef {object} Report
 * @property {number} age_ms
 * @property {number} uptime_ms
 * @property {string} version
 * @property {string | null} problem
 * @property {boolean} in_fleet
 * @property {boolean} standby
 * @property {boolean} read_only
 * @property {number} documents
 * @property {number} clients
 * @property {number} events_in
 * @property {number} bytes_in
 * @property {number} bytes_out
 *
 * @typedef {{ id: string, name: string, address: string, reachable: boolean, report: Report | null }} Daemon
 *
 * @typedef {object} Link
 * @property {string} from
 * @property {string} to
 * @property {'up' | 'down' | 'unknown'} state
 * @property {string | null} error
 * @property {number} from_behind
 * @property {number} to_behind
 * @property {number} lag_ms
 *
 * @typedef {object} Member
 * @property {string} id
 * @property {string} name
 * @property {string} replica
 * @property {string} address
 * @property {'connected' | 'missing'} state
 * @property {string} release
 * @property {number} last_seen_ms
 *
 * @typedef {{ id: string, daemons: Daemon[], links: Link[], members?: Member[], mesh_problems?: string[] }} Network
 *
 * @typedef {object} Client
 * @property {number} id
 * @property {string} protocol
 * @property {string} address
 * @property {string | null} subject
 * @property {string | null} name
 * @property {number} since_ms
 * @property {number} bytes_in
 * @property {number} bytes_out
 *
 * @typedef {{ name: string, kind: string, events: number, digest: string, bytes: number | null }} DocInfo
 */

/** How long the daemon may take to start its answer. */
const TIMEOUT_MS = 15_000

/** Several daemons may share an origin behind a proxy, each under its own path. */
const STORAGE_KEY = `sync-daemon token ${location.pathname}`

/** The daemon has answered with an error. */
export class Refused extends Error {
  /**
   * @param {number} status
   * @param {string} reason
   */
  constructor(status, reason) {
    super(sentence(reason.trim().slice(0, 500) || `status ${status}`))
    this.status = status
  }
}

/** The daemon has not answered. */
export class Unreachable extends Error {}

let token = ''
try {
  token = sessionStorage.getItem(STORAGE_KEY) ?? ''
} catch {
  // The browser blocks storage, so a token lasts only until the page is reloaded.
}

/**
 * The paths that this token may not read. Asking again each second would fill the daemon's log with refusals.
 * @type {Map<string, Refused>}
 */
const forbidden = new Map()

export const hasToken = () => token !== ''

/**
 * Sets the token, as it was pasted. An empty text signs out.
 * @param {string} text
 */
export function setToken(text) {
  forbidden.clear()
  token = text.trim().replace(/^bearer\s+/i, '').replace(/["'\s]/g, '')
  try {
    if (token) sessionStorage.setItem(STORAGE_KEY, token)
    else sessionStorage.removeItem(STORAGE_KEY)
  } catch {
    // As above.
  }
}

/**
 * Fetches a text. Returns `undefined`, without downloading it, if it has more than `limit` bytes.
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {number} [limit]
 * @throws {Refused | Unreachable}
 */
export async function getText(path, signal, limit = Infinity) {
  if (forbidden.has(path)) throw forbidden.get(path)
  try {
    return await send(path, { signal }, limit)
  } catch (error) {
    if (error instanceof Refused && (error.status === 403 || error.status === 421)) forbidden.set(path, error)
    throw error
  }
}

/**
 * Posts JSON, or nothing, and returns the answer.
 * @template T
 * @param {string} path
 * @param {object} [json]
 * @param {'POST' | 'PATCH'} [method]
 * @returns {Promise<T>}
 * @throws {Refused | Unreachable}
 */
export async function post(path, json, method = 'POST') {
  const content = json && { headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(json) }
  return JSON.parse(await send(path, { method, ...content }) ?? '')
}

/**
 * @param {string} path
 * @throws {Refused | Unreachable}
 */
export async function remove(path) {
  await send(path, { method: 'DELETE' })
}

/**
 * @param {string} path
 * @param {RequestInit} options
 * @param {number} [limit]
 */
async function send(path, { signal, ...options }, limit = Infinity) {
  if (/[^!-~]/.test(token)) throw new Refused(401, 'this is not an access token')
  const request = new AbortController()
  const timer = setTimeout(() => request.abort(), TIMEOUT_MS)
  try {
    const headers = new Headers(options.headers)
    if (token) headers.set('Authorization', `Bearer ${token}`)
    const either = signal ? AbortSignal.any([signal, request.signal]) : request.signal
    const response = await fetch(path, { ...options, headers, cache: 'no-store', signal: either })
    clearTimeout(timer)
    if (response.ok) return Number(response.headers.get('Content-Length')) > limit ? undefined : await response.text()
    const reason = await reasonOf(response)
    if (response.status >= 500 && reason === undefined) throw new Unreachable()
    throw new Refused(response.status, reason ?? response.statusText)
  } catch (error) {
    signal?.throwIfAborted()
    throw error instanceof Refused ? error : new Unreachable()
  } finally {
    clearTimeout(timer)
    request.abort()
  }
}

/**
 * The daemon explains its errors in problem details. Anything else is the error page of a proxy.
 * @param {Response} response
 */
async function reasonOf(response) {
  const type = response.headers.get('Content-Type') ?? ''
  return type.startsWith('application/problem+json') ? String((await response.json()).detail ?? '') : undefined
}

/**
 * @template T
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
export async function getJson(path, signal) {
  return JSON.parse(await getText(path, signal) ?? '')
}

/**
 * Returns the message of a refusal that concerns only one part of the page, and throws any other error again.
 * @param {unknown} error
 */
export function explain(error) {
  if (error instanceof Refused && error.status !== 401) return error.message
  throw error
}
