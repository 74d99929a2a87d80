// Hooks for React 18 and later. Each takes undefined for a document that is not open yet, because hooks cannot be skipped.

import { useInsertionEffect, useMemo, useRef, useSyncExternalStore } from 'react'

import { checkPresence, wrongType } from './check.js'
import { isEqual } from './equal.js'
import { Handle } from './handles/handle.js'
import { open, SyncedDoc, type OpenOptions, type Status } from './open.js'
import { Snapshot } from './snapshot/snapshot.js'
import type { Presence, PresenceState, Unsubscribe } from './types.js'

/** Both fields are undefined while the document is loading. */
export interface Opened {
  doc: SyncedDoc | undefined
  /** Why the document could not be opened. Errors of the connection are in its status. */
  error: Error | undefined
}

interface Store<Value> {
  subscribe: (onChange: () => void) => Unsubscribe
  get: () => Value
}

const LOADING: Opened = Object.freeze({ doc: undefined, error: undefined })
const NO_STATUS: Status = Object.freeze({ state: 'offline', unsynced: 0 })
const NO_PEERS: ReadonlyMap<string, never> = new Map<string, never>()

function constant<Value>(value: Value): Store<Value> {
  return { subscribe: () => () => undefined, get: () => value }
}

/** A store whose value keeps its identity while its content is the same. `listen` must call its listener at once. */
function storeOf<Value>(
  read: () => Value,
  listen: (listener: (value: Value) => void) => Unsubscribe,
  isSame: (a: Value, b: Value) => boolean = isEqual,
): Store<Value> {
  let value = read()
  let isListening = false
  const keep = (next: Value) => (isSame(value, next) ? value : (value = next))
  return {
    subscribe(onChange) {
      const unsubscribe = listen((next) => {
        keep(next)
        onChange()
      })
      isListening = true
      return () => {
        isListening = false
        unsubscribe()
      }
    },
    // React subscribes after it has rendered, and must see a change in between.
    get: () => (isListening ? value : keep(read())),
  }
}

function contentStore<Content>(handle: Handle<Content>): Store<Content> {
  const snapshot = new Snapshot<Content>(handle)
  return { subscribe: (onChange) => snapshot.follow(onChange), get: () => snapshot.get() }
}

/** A store that keeps a document open for as long as it has a subscriber. */
function openingStore(options: OpenOptions): Store<Opened> {
  let opened = LOADING
  return {
    subscribe(onChange) {
      let isWanted = true
      const settle = (result: Opened) => {
        if (!isWanted) return
        opened = result
        onChange()
      }
      // StrictMode unsubscribes at once and subscribes again. After waiting for that, only the second subscription opens.
      const opening = Promise.resolve()
        .then(async () => {
          const doc = isWanted ? await open(options) : undefined
          settle({ doc, error: undefined })
          return doc
        })
        .catch((error: unknown) => {
          settle({ doc: undefined, error: error instanceof Error ? error : new Error(String(error)) })
        })
      return () => {
        isWanted = false
        opened = LOADING
        void opening.then((doc) => doc?.close())
      }
    },
    get: () => opened,
  }
}

/**
 * Opens a document, and closes it when the component unmounts or the options change. A new token does not reopen the document;
 * the next connection uses it. Nothing is opened on a server, or while `options` is undefined.
 */
export function useOpen(options: OpenOptions | undefined): Opened {
  const token = useRef(options?.token)
  useInsertionEffect(() => {
    token.current = options?.token ?? token.current
  })
  const hasToken = options?.token !== undefined
  const store = useMemo(() => {
    if (options === undefined) return constant(LOADING)
    const latestToken = () => (typeof token.current === 'function' ? token.current() : (token.current ?? ''))
    return openingStore(hasToken ? { ...options, token: latestToken } : options)
  }, [JSON.stringify(options && { ...options, token: hasToken })])
  return useSyncExternalStore(store.subscribe, store.get, () => LOADING)
}

/**
 * The content of a container, or of a whole document. The component renders again only when that content changes, and the parts that
 * have not changed are the same objects as before.
 */
export function useValue<Content>(handle: Handle<Content>): Content
export function useValue<Content>(handle: Handle<Content> | undefined): Content | undefined
export function useValue<Content>(handle: Handle<Content> | undefined): Content | undefined {
  if (handle !== undefined && !(handle instanceof Handle)) throw wrongType('handle', 'a Doc or a handle, such as doc.list(key)', handle)
  // Each call of `doc.list(key)` returns a new handle, so the dependencies are what the handle refers to.
  const store = useMemo<Store<Content | undefined>>(
    () => (handle === undefined ? constant(undefined) : contentStore(handle)),
    [handle?.engine, handle?.location, handle?.constructor],
  )
  return useSyncExternalStore(store.subscribe, store.get, store.get)
}

/** The sync status. Without a document, and on a server, it is offline with no unsynced edits. */
export function useStatus(doc: SyncedDoc | undefined): Status {
  if (doc !== undefined && !(doc instanceof SyncedDoc)) throw wrongType('doc', 'an open document, such as that of useOpen', doc)
  const store = useMemo(() => (doc === undefined ? constant(NO_STATUS) : storeOf(() => doc.status, doc.onStatus.bind(doc))), [doc])
  return useSyncExternalStore(store.subscribe, store.get, () => NO_STATUS)
}

/** The presence states of the others by their ids. Without a presence, and on a server, there are none. */
export function usePeers<State extends object = PresenceState>(
  presence: Presence<State> | undefined,
): ReadonlyMap<string, Partial<State>> {
  checkPresence(presence)
  const store = useMemo<Store<ReadonlyMap<string, Partial<State>>>>(() => {
    if (presence === undefined) return constant(NO_PEERS)
    return storeOf(presence.peers.bind(presence), presence.subscribe.bind(presence), (a, b) => isEqual([...a], [...b]))
  }, [presence])
  return useSyncExternalStore(store.subscribe, store.get, () => NO_PEERS)
}
