import { fromBase64 } from '../base64.js'
import { sleep } from '../tasks.js'
import { messageOf, SyncError } from '../status.js'

/** How long the token function may delay `open` or keep other tabs from connecting, and how long it may take at all. */
export const TOKEN_PATIENCE_MS = 1000
const TOKEN_TIMEOUT_MS = 30_000
/** The claims that differ between the tokens that one user gets for one purpose. */
const VOLATILE_CLAIMS = ['exp', 'iat', 'nbf', 'jti']

export type Token = string | (() => string | null | undefined | Promise<string | null | undefined>)

/** The claims of a JSON Web Token. They are not verified, so they only serve to keep local data apart. */
function claimsOf(token: string): Record<string, unknown> | undefined {
  try {
    const [, payload = '', ...rest] = token.split('.')
    const claims: unknown = JSON.parse(
      new TextDecoder().decode(fromBase64(payload.replaceAll('-', '+').replaceAll('_', '/'))),
    )
    return rest.length === 1 && typeof claims === 'object' && claims !== null
      ? (claims as Record<string, unknown>)
      : undefined
  } catch {
    return undefined
  }
}

/** The user that a token names. It is empty if the token names none, and null if there is no token. */
export function subjectOf(token: string | null | undefined): string | null {
  if (!token?.trim()) return null
  const subject = claimsOf(token.trim())?.sub
  return typeof subject === 'string' || typeof subject === 'number' ? String(subject) : ''
}

/** Whether a token hides whose it is. A JSON Web Token without a subject says that it is nobody's. */
export function isOpaque(token: string): boolean {
  return token.trim() !== '' && claimsOf(token.trim()) === undefined
}

/** A text that is equal for tokens that allow the same. */
export function grantOf(token: string): string {
  const claims = claimsOf(token)
  return claims === undefined
    ? token
    : JSON.stringify(Object.entries(claims).filter(([claim]) => !VOLATILE_CLAIMS.includes(claim)))
}

/** The token of a document or a workspace. An empty one stands for none. */
export class TokenSource {
  /** The user, if that is known without a call. */
  readonly subject: string | null | undefined
  readonly #token: Token | undefined
  /** The call that `peekSubject` has made. The first connection uses its result. */
  #early: Promise<string> | undefined

  /** `subject` is the user of a function's tokens, if that is known. */
  constructor(token: Token | undefined, subject?: string | null) {
    this.#token = token
    this.subject = typeof token === 'function' ? subject : subjectOf(token)
  }

  /** The subject, unless the token function is slow, fails, or has no token. */
  async peekSubject(): Promise<string | null | undefined> {
    if (this.subject !== undefined) return this.subject
    this.#early = this.#call()
    let timer
    const patience = new Promise<undefined>((resolve) => (timer = setTimeout(resolve, TOKEN_PATIENCE_MS)))
    const token = await Promise.race([this.#early.catch(() => undefined), patience])
    clearTimeout(timer)
    return subjectOf(token) ?? undefined
  }

  /** Rejects with `token-failed`. */
  async get(signal: AbortSignal): Promise<string> {
    const [call, done] = [this.#early ?? this.#call(), new AbortController()]
    this.#early = undefined
    const finish = done.abort.bind(done, undefined)
    signal.addEventListener('abort', finish)
    const timeout = sleep(TOKEN_TIMEOUT_MS, done.signal).then(() => {
      throw new Error(`it has not answered within ${String(TOKEN_TIMEOUT_MS / 1000)} seconds`)
    })
    try {
      return await Promise.race([call, timeout])
    } catch (cause) {
      throw new SyncError(
        { code: 'token-failed', message: `the token function has failed: ${messageOf(cause)}` },
        { cause },
      )
    } finally {
      signal.removeEventListener('abort', finish)
      finish()
    }
  }

  async #call(): Promise<string> {
    const value: unknown = (typeof this.#token === 'function' ? await this.#token() : this.#token) ?? ''
    if (typeof value !== 'string') throw new TypeError('its result is not a string')
    return value.trim()
  }
}
