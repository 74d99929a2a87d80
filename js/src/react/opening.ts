// Keeps a document or a workspace open for as long as a component is mounted, and for the user that its token names.

import { useEffect, useInsertionEffect, useMemo, useRef, useSyncExternalStore } from 'react'

import type { SyncOptions } from '../sync/sign-in.js'
import { SyncError, type Status } from '../status.js'
import { grantOf, isOpaque, subjectOf, TokenSource, type Token } from '../sync/token.js'
import type { Unsubscribe } from '../types.js'
import { constant, type Store } from './store.js'

interface Openable {
  onStatus(listener: (status: Status) => void): Unsubscribe
  retry(): void
  close(): Promise<void>
  signOut(): Promise<void>
}

export interface Opening<Value> {
  value: Value | undefined
  error: Error | undefined
}

const LOADING = Object.freeze({ value: undefined, error: undefined })

interface Policy {
  /** Whether what was opened belongs to a user who is no longer signed in. */
  hasSignedOut(): boolean
  /** Whether to open again when a user has taken over the data of this guest. */
  followsUser: boolean
}

/** A store that keeps something open for as long as it has a subscriber. */
export class OpeningStore<Value extends Openable> implements Store<Opening<Value>> {
  readonly #open: () => Promise<Value>
  readonly #policy: Policy
  #opening: Opening<Value> = LOADING
  #onChange: () => void = () => undefined
  #stop: (() => void) | undefined

  constructor(
    open: () => Promise<Value>,
    policy: Policy = { hasSignedOut: () => false, followsUser: false },
  ) {
    this.#open = open
    this.#policy = policy
  }

  readonly get = (): Opening<Value> => this.#opening

  readonly subscribe = (onChange: () => void): Unsubscribe => {
    this.#onChange = onChange
    this.#start()
    return () => {
      this.#stop?.()
      this.#stop = undefined
    }
  }

  handleNewToken(allowsOther: boolean): void {
    if (this.#opening.error !== undefined) this.restart()
    else if (allowsOther) this.#opening.value?.retry()
  }

  /** Closes what is open, and opens it again. */
  restart(): void {
    if (this.#stop === undefined) return
    this.#stop()
    this.#start()
    this.#onChange()
  }

  #start(): void {
    let isWanted = true
    const settle = (opening: Opening<Value>) => {
      if (!isWanted) return
      this.#opening = opening
      this.#onChange()
    }
    const watch = ({ error }: Status) => {
      if (isWanted && error?.code === 'wrong-user' && this.#policy.followsUser) this.restart()
      else if (error?.code === 'logged-out' || error?.code === 'user-required')
        settle({ value: undefined, error: new SyncError(error) })
    }
    // StrictMode unsubscribes at once and subscribes again. After waiting for that, only the second subscription opens.
    const opening = Promise.resolve()
      .then(async () => {
        const value = isWanted ? await this.#open() : undefined
        settle({ value, error: undefined })
        value?.onStatus(watch)
        return value
      })
      .catch((error: unknown) => {
        settle({ value: undefined, error: error instanceof Error ? error : new Error(String(error)) })
      })
    this.#stop = () => {
      isWanted = false
      this.#opening = LOADING
      const hasSignedOut = this.#policy.hasSignedOut()
      void opening.then((value) => (hasSignedOut ? value?.signOut() : value?.close()))
    }
  }
}

export function useOpeningStore<Value extends Openable>(
  store: OpeningStore<Value> | undefined,
): Opening<Value> {
  const { subscribe, get } = useMemo(() => store ?? constant<Opening<Value>>(LOADING), [store])
  return useSyncExternalStore(subscribe, get, () => LOADING)
}

/** Opens again when an option other than the token changes, and when the token goes away or names another user. */
export function useOpening<Options extends SyncOptions, Value extends Openable>(
  options: Options | undefined,
  open: (options: Options, token: TokenSource) => Promise<Value>,
): Opening<Value> {
  const token = options?.token ?? undefined
  const latest = useRef<{ token: Token | undefined; user: string | undefined }>({ token, user: undefined })
  // A function is for the same user as the token before it, because the option `user` is the same.
  const subject =
    typeof token === 'function' ? undefined : subjectOf(typeof token === 'string' ? token : undefined)
  const user =
    subject === null
      ? undefined
      : (subject === undefined && latest.current.user) || JSON.stringify([subject, options?.user])
  // Without that option, a token that does not say whose it is must be refused, and not pass for the one before it.
  const isNameless =
    options?.user === undefined &&
    (typeof token === 'function' || (typeof token === 'string' && isOpaque(token)))
  const identity = options && JSON.stringify([user, options.user, isNameless])
  const signedInAs = useRef(identity)
  useInsertionEffect(() => {
    // Without options, what was open sends its last edits with the token that it had.
    if (options === undefined) return
    latest.current = { token, user }
    signedInAs.current = identity
  })

  const store = useMemo(() => {
    if (options === undefined) return undefined
    const hasSignedOut = () => signedInAs.current !== identity
    const ask = async () => {
      if (hasSignedOut()) throw new Error('the user has signed out')
      const { token } = latest.current
      return typeof token === 'function' ? token() : token
    }
    const source = () => new TokenSource(ask, subject)
    return new OpeningStore(() => open(options, source()), {
      hasSignedOut,
      followsUser: options.user === undefined,
    })
  }, [JSON.stringify(options && { ...options, token: identity })])

  const text = typeof token === 'string' ? token.trim() : undefined
  const used = useRef({ store, text })
  useEffect(() => {
    const before = used.current.text
    if (used.current.store === store && text !== undefined && text !== before)
      store?.handleNewToken(before === undefined || grantOf(before) !== grantOf(text))
    used.current = { store, text }
  }, [store, text])
  return useOpeningStore(store)
}
