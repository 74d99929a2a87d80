// Hooks for React 18 and later. Each takes undefined for a document that is not open yet, because hooks cannot be skipped.

import { useInsertionEffect, useMemo, useRef, useSyncExternalStore, type DependencyList } from 'react'

import type { Attachment } from './attachments/attachment.js'
import { checkPresence, wrongType } from './check.js'
import { isEqual } from './equal.js'
import { Handle } from './handles/handle.js'
import type { TextHandle } from './handles/text.js'
import type { InputOptions } from './input.js'
import { openWith, SyncedDoc, type OpenOptions } from './open.js'
import { attachmentStore, type LoadedAttachment } from './react/attachment.js'
import { DraftStore, NO_DRAFT, type Draft, type DraftHandle } from './react/draft.js'
import { useStableHandle } from './react/handle.js'
import { inputRef, type InputRef } from './react/input.js'
import { OpeningStore, useOpening, useOpeningStore } from './react/opening.js'
import { constant, storeOf, type Store } from './react/store.js'
import { trashStore } from './react/trash.js'
import { NO_UNDO, undoStore, type Undo } from './react/undo.js'
import { KeyedHandle, TypedListHandle } from './schema/handles.js'
import { Snapshot } from './snapshot/snapshot.js'
import type { Status } from './status.js'
import { TrashView, type Trashed } from './trash.js'
import type { Presence, PresenceState } from './types.js'
import type { UndoOptions } from './undo.js'
import { openWorkspaceWith, Workspace, type WorkspaceOptions } from './workspace.js'
import type { QueryOptions, QueryResult } from './workspace/query.js'

export type { Draft, DraftHandle, InputRef, LoadedAttachment, Undo }

/** Both fields are undefined while the document is loading. */
export interface Opened {
  doc: SyncedDoc | undefined
  /** Why the document could not be opened, or that the user has logged out. Errors of the connection are in its status. */
  error: Error | undefined
}

/** Both fields are undefined while the workspace is loading. */
export interface OpenedWorkspace<Row> {
  workspace: Workspace<Row> | undefined
  error: Error | undefined
}

const NO_STATUS: Status = Object.freeze({ state: 'offline', unsynced: 0 })
const NO_PEERS: ReadonlyMap<string, never> = new Map<string, never>()
const NO_KEYS: readonly string[] = Object.freeze([])
const NO_ROWS: QueryResult<never> = Object.freeze({
  rows: [],
  names: [],
  total: 0,
  isComplete: false,
  errors: [],
})
const NO_ATTACHMENT: LoadedAttachment = Object.freeze({})

function contentStore<Content>(handle: Handle<Content>): Store<Content> {
  const snapshot = new Snapshot<Content>(handle)
  return { subscribe: (onChange) => snapshot.follow(onChange), get: () => snapshot.get() }
}

/** `canWrite` is not enumerable, so a comparison of the keys misses it. */
function isSameStatus(a: Status, b: Status): boolean {
  return isEqual(a, b) && a.canWrite === b.canWrite
}

function checkWorkspace(workspace: unknown): void {
  if (workspace !== undefined && !(workspace instanceof Workspace))
    throw wrongType('workspace', 'a workspace, such as that of useWorkspace', workspace)
}

/**
 * Opens a document, and closes it when the component unmounts or the options change. A new token reopens the document only if it
 * names another user, or none. Nothing is opened on a server, or while `options` is undefined.
 */
export function useOpen(options: OpenOptions | undefined): Opened {
  const opening = useOpening(options, openWith)
  return useMemo(() => ({ doc: opening.value, error: opening.error }), [opening])
}

/** Like `useOpen`, for a workspace. A new `row` function takes effect with a new `version` of the index. */
export function useWorkspace<Row = unknown>(
  options: WorkspaceOptions<Row> | undefined,
): OpenedWorkspace<Row> {
  const opening = useOpening(options, openWorkspaceWith<Row>)
  return useMemo(() => ({ workspace: opening.value, error: opening.error }), [opening])
}

/** Opens a document of a workspace, and closes it when the component unmounts or the name changes. */
export function useDoc<Row>(workspace: Workspace<Row> | undefined, name: string | undefined): Opened {
  checkWorkspace(workspace)
  const store = useMemo(
    () => (workspace && name !== undefined ? new OpeningStore(() => workspace.open(name)) : undefined),
    [workspace, name],
  )
  const opening = useOpeningStore(store)
  return useMemo(() => ({ doc: opening.value, error: opening.error }), [opening])
}

/**
 * The live result of a query. With `dependencies`, which list what its functions use, they can be written inline without running
 * the query again in each render.
 */
export function useQuery<Row>(
  workspace: Workspace<Row> | undefined,
  options: QueryOptions<Row> = {},
  dependencies?: DependencyList,
): QueryResult<Row> {
  checkWorkspace(workspace)
  const store = useMemo<Store<QueryResult<Row>>>(() => {
    const query = workspace?.query(options)
    return query === undefined
      ? constant(NO_ROWS)
      : { subscribe: query.subscribe.bind(query), get: query.get.bind(query) }
  }, [workspace, JSON.stringify(options), ...(dependencies ?? [options.where, options.orderBy])])
  return useSyncExternalStore(store.subscribe, store.get, () => NO_ROWS)
}

/**
 * The content of a container, a whole document or a trash. The component renders again only when that content changes, and the parts that
 * have not changed are the same objects as before.
 */
export function useValue<Content>(handle: Handle<Content>): Content
export function useValue<Content>(trash: TrashView<Content>): Trashed<Content>[]
export function useValue<Content>(trash: TrashView<Content> | undefined): Trashed<Content>[] | undefined
export function useValue<Content>(handle: Handle<Content> | undefined): Content | undefined
export function useValue(source: Handle<unknown> | TrashView<unknown> | undefined): unknown {
  const [trash, handle] = source instanceof TrashView ? [source, undefined] : [undefined, source]
  if (handle !== undefined && !(handle instanceof Handle))
    throw wrongType('handle', 'a Doc or a handle, such as doc.list(key)', handle)
  const stable = useStableHandle(handle)
  const store = useMemo<Store<unknown>>(() => {
    if (trash !== undefined) return trashStore(trash)
    return stable === undefined ? constant(undefined) : contentStore(stable)
  }, [trash, stable])
  return useSyncExternalStore(store.subscribe, store.get, store.get)
}

/**
 * The draft of a form. It follows the document until the user changes it, and `save` then writes only those changes. The handle of
 * another container starts a new draft.
 */
export function useDraft<Content>(handle: DraftHandle<Content>): Draft<Content>
export function useDraft<Content>(
  handle: DraftHandle<Content> | undefined,
): Draft<Content, Content | undefined>
export function useDraft(handle: DraftHandle<unknown> | undefined): unknown {
  const isTyped = handle instanceof KeyedHandle || handle instanceof TypedListHandle
  if (handle !== undefined && !isTyped)
    throw wrongType('handle', 'the handle of an object, record or list with a schema', handle)
  // `findRecord` gives no handle while a colleague has cut or deleted the record, and the user's changes must outlast that.
  const latest = useRef<Store<unknown>>(undefined)
  const stable = useStableHandle(
    handle ?? (latest.current instanceof DraftStore ? latest.current.orphan : undefined),
  )
  const store = useMemo<Store<unknown>>(
    () => (stable === undefined ? constant(NO_DRAFT) : new DraftStore(stable)),
    [stable],
  )
  useInsertionEffect(() => {
    latest.current = store
  })
  return useSyncExternalStore(store.subscribe, store.get, store.get)
}

/** The sorted keys of a map or a record. The component does not render again when only their values change. */
export function useKeys(handle: (Handle<unknown> & { keys(): string[] }) | undefined): readonly string[] {
  if (handle !== undefined && !(handle instanceof Handle && 'keys' in handle))
    throw wrongType('handle', 'a Doc or the handle of a map', handle)
  const map = useStableHandle(handle)
  const store = useMemo<Store<readonly string[]>>(() => {
    if (map === undefined) return constant(NO_KEYS)
    return storeOf(map.keys.bind(map), (listener) => {
      listener(map.keys())
      return map.engine.onChange((change) => {
        if (map.mayBeAffectedBy(change)) listener(map.keys())
      })
    })
  }, [map])
  return useSyncExternalStore(store.subscribe, store.get, store.get)
}

/**
 * A ref that binds a `<textarea>` or an `<input>` to a text, as `bindInput` does. The element must have no `value` prop. It is empty
 * and read-only while there is no text.
 */
export function useInput(text: TextHandle | undefined, options: InputOptions = {}): InputRef {
  const latest = useRef(options)
  useInsertionEffect(() => {
    latest.current = options
  })
  const stable = useStableHandle(text)
  const hasOnError = options.onError !== undefined
  return useMemo(() => {
    const onError = (error: unknown) => latest.current.onError?.(error)
    return inputRef(stable, hasOnError ? { ...options, onError } : options)
  }, [stable, hasOnError])
}

/** Undo and redo for this tab's edits of a document, from when the component has mounted. The options are those of `UndoManager`. */
export function useUndo(doc: Handle<unknown> | undefined, options: UndoOptions = {}): Undo {
  if (doc !== undefined && !(doc instanceof Handle)) throw wrongType('doc', 'a Doc', doc)
  const store = useMemo(
    () => (doc === undefined ? constant(NO_UNDO) : undoStore(doc, options)),
    [doc?.engine, JSON.stringify(options)],
  )
  return useSyncExternalStore(store.subscribe, store.get, () => NO_UNDO)
}

/** Loads an attached file, from this device or from the daemon, for as long as the component shows it. */
export function useAttachment(
  doc: SyncedDoc | undefined,
  attachment: Attachment | undefined,
): LoadedAttachment {
  const store = useMemo(
    () => (doc && attachment ? attachmentStore(doc, attachment) : constant(NO_ATTACHMENT)),
    [doc, JSON.stringify(attachment)],
  )
  return useSyncExternalStore(store.subscribe, store.get, () => NO_ATTACHMENT)
}

/** The sync status of a document or a workspace. Without one, and on a server, it is offline with no unsynced edits. */
export function useStatus<Row>(source: SyncedDoc | Workspace<Row> | undefined): Status {
  if (source !== undefined && !(source instanceof SyncedDoc || source instanceof Workspace)) {
    throw wrongType('doc', 'an open document, such as that of useOpen, or a workspace', source)
  }
  const store = useMemo(
    () =>
      source === undefined
        ? constant(NO_STATUS)
        : storeOf(() => source.status, source.onStatus.bind(source), isSameStatus),
    [source],
  )
  return useSyncExternalStore(store.subscribe, store.get, () => NO_STATUS)
}

/** The presence states of the others by their ids. Without a presence, and on a server, there are none. */
export function usePeers<State extends object = PresenceState>(
  presence: Presence<State> | undefined,
): ReadonlyMap<string, Partial<State>> {
  checkPresence(presence)
  const store = useMemo<Store<ReadonlyMap<string, Partial<State>>>>(() => {
    if (presence === undefined) return constant(NO_PEERS)
    return storeOf(presence.peers.bind(presence), presence.subscribe.bind(presence), (a, b) =>
      isEqual([...a], [...b]),
    )
  }, [presence])
  return useSyncExternalStore(store.subscribe, store.get, () => NO_PEERS)
}
