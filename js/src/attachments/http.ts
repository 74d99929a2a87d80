// The requests for attachments. `docs/reference/routes.md` describes the routes.

import { messageOf, SyncError, type SyncErrorCode } from '../status.js'
import { blamesFullDisk, isReachable, withSubject, type Credentials } from '../sync/server.js'
import { sleep } from '../tasks.js'
import type { FileId } from './local.js'

/** A request that has made no progress for this long is given up. */
const STALL_MS = 70_000
/** The pause between two questions whether the daemon is still there, during an upload. */
const ASK_EVERY_MS = 15_000
/** An upload that takes longer than this for each byte is lost, even if the daemon answers other requests. */
const SLOWEST_MS_PER_BYTE = 4

export interface Access extends Credentials {
  readonly server: URL
  /** The id by which the daemon knows the local document with a name. */
  readonly idOf: (name: string) => string
}

export type RequestOptions = Omit<RequestInit, 'headers'> & {
  method: string
  headers?: Record<string, string>
}

/** An answer that is no success. */
export class Refusal extends SyncError {
  readonly status: number

  constructor(status: number, code: SyncErrorCode, message: string) {
    super({ code, message })
    this.status = status
  }
}

async function refusalOf(response: Response, method: string): Promise<Refusal> {
  const { status } = response
  const text = await response.text().catch(() => '')
  let problem: { code?: string; detail?: string } = {}
  try {
    problem = { ...(JSON.parse(text) as object) }
  } catch {
    // A proxy has answered, or the request was a HEAD.
  }
  const detail = (problem.detail ?? text).trim().slice(0, 200)
  // Only its code tells the 404 of a daemon without these routes from that of a missing file.
  if (problem.code === 'no_route' || status === 405)
    return new Refusal(405, 'protocol', 'the daemon is too old for attachments')
  const isSetup = ['host_not_allowed', 'origin_not_allowed', 'remote_client'].includes(problem.code ?? '')
  const forbidden = isSetup
    ? 'connection-refused'
    : method === 'GET'
      ? 'forbidden'
      : problem.code === 'forbidden'
        ? 'read-only'
        : 'edits-refused'
  const codes: Record<number, SyncErrorCode> = {
    401: 'unauthorized',
    403: forbidden,
    410: 'deleted',
    413: 'edits-refused',
    422: 'attachment-damaged',
  }
  const isFull = status >= 500 && blamesFullDisk(detail)
  return new Refusal(
    status,
    codes[status] ?? (isFull ? 'daemon-full' : 'connection-refused'),
    `the daemon answers with status ${String(status)} for an attachment: ${detail}`,
  )
}

/** Aborts a request when another signal does, or when `prolong` has not been called for long. */
export class Watchdog {
  readonly #controller = new AbortController()
  readonly #outer: AbortSignal
  readonly #abort = this.#controller.abort.bind(this.#controller, new Error('the request has stalled'))
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(outer: AbortSignal) {
    this.#outer = outer
    outer.addEventListener('abort', this.#abort)
    if (outer.aborted) this.#abort()
    this.prolong()
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  prolong(): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#abort, STALL_MS)
  }

  /** A script cannot see an upload advance, so this prolongs one for as long as the daemon answers other requests. */
  async accompany(server: URL, bytes: number): Promise<void> {
    const deadline = performance.now() + bytes * SLOWEST_MS_PER_BYTE
    const isOver = () => this.signal.aborted || performance.now() > deadline
    await sleep(ASK_EVERY_MS, this.signal)
    while (!isOver()) {
      const hasAnswered = await isReachable(server, this.signal)
      if (hasAnswered && !isOver()) this.prolong()
      await sleep(ASK_EVERY_MS, this.signal)
    }
  }

  /** Ends the request, if it is still running. */
  end(): void {
    clearTimeout(this.#timer)
    this.#outer.removeEventListener('abort', this.#abort)
    this.#abort()
  }
}

/** Rejects with a `Refusal`, or with another `SyncError` if there is no answer. */
export async function request(
  { server, token, subject, idOf }: Access,
  { name, hash, copy }: FileId,
  options: RequestOptions,
): Promise<Response> {
  const url = new URL(
    `v1/attachment/${hash}/${encodeURIComponent(idOf(name))}`,
    server.href.replace(/^ws/, 'http'),
  )
  if (copy !== undefined) url.searchParams.set('copy', copy)
  withSubject(url, subject)
  const headers = {
    accept: 'application/problem+json, */*',
    ...options.headers,
    ...(token !== '' && { authorization: `Bearer ${token}` }),
  }
  const send = (credentials: RequestCredentials) =>
    fetch(url, { ...options, headers, credentials, cache: 'no-store' })
  let response
  try {
    // Without a token, a cookie may name the user. A page that only `--origin *` allows cannot send one.
    response = await (token === '' ? send('include').catch(() => send('omit')) : send('same-origin'))
  } catch (cause) {
    throw new SyncError(
      {
        code: 'connection-refused',
        message: `a request to ${url.origin} for an attachment has failed: ${messageOf(cause)}`,
      },
      { cause },
    )
  }
  if (!response.ok) throw await refusalOf(response, options.method)
  return response
}
