// What a connection does next with a document: sync it, or follow the life of its name. Nothing here does any I/O.

import { fromBase64, toBase64 } from '../base64.js'
import { covers, withReuse } from '../generated/bindings.js'
import { hasUnsentReuse, noteOfSuccessor, type Note } from '../storage/note.js'
import { noSpans, type Replica, type Spans } from '../storage/replica.js'

const MISSED_DELETION =
  'the deletion, because the name was reused without this device knowing; delete it again'

/** What this device has of a document. */
export interface Local {
  readonly replica: Pick<Replica, 'note' | 'isUnedited' | 'unsynced'>
  readonly isLoaded: boolean
  /** Whether the store has all that the copy has. */
  readonly isSettled: boolean
  /** Whether the copy has gone on to another document of its name. */
  readonly isOfOtherDocument: boolean
  readonly hasFiles: boolean
}

/** What the daemon has said about the document on this connection. */
export interface DaemonSays {
  readonly tombstone: Spans | undefined
  readonly isNameReused: boolean
  readonly acknowledged: Spans
  /** Whether the session has taken the document for empty, although the store has content. */
  readonly isMisjudged: boolean
}

export type Step =
  /** The store has to finish first. */
  | { readonly type: 'wait' }
  /** The session's idea of the document can no longer be corrected. */
  | { readonly type: 'reconnect' }
  /** Nothing is sent until the daemon has acknowledged the tombstone of this predecessor. */
  | { readonly type: 'awaitReuse'; readonly generation: number; readonly tombstone: Spans }
  /** The step depends on what the daemon says, once the session knows the copy. */
  | { readonly type: 'ask' }
  /** The copy becomes one of the document that has got the name. */
  | { readonly type: 'followName'; readonly note: Note; readonly keepsContent: boolean }
  | { readonly type: 'noteDeletion'; readonly note: Note }
  | { readonly type: 'send' }

/** Without `daemon`, it returns `ask` unless the copy alone decides the step. With it, it never does. */
export function nextStep(local: Local, daemon?: DaemonSays): Step {
  if (!local.isLoaded) return { type: 'wait' }
  // The next connection takes the id from the store, so it must not start before that is written.
  if (local.isOfOtherDocument) return { type: local.isSettled ? 'reconnect' : 'wait' }
  const { note } = local.replica
  // A daemon that refuses the reuse must get nothing of the new document, which the app may still discard.
  if (hasUnsentReuse(note)) return awaitReuse(note)
  if (daemon === undefined) return { type: 'ask' }

  const { tombstone } = daemon
  // Any tombstone deletes a document that seems empty, even an unrelated one. The next connection knows the version.
  if (tombstone !== undefined && daemon.isMisjudged) return { type: 'reconnect' }
  const following = daemon.isNameReused ? followName(local, tombstone) : undefined
  if (following !== undefined) return following
  return tombstone === undefined ? { type: 'send' } : noteDeletion(note, tombstone, daemon)
}

/** The reuses of a name are confirmed in their order. */
function awaitReuse({ predecessors = [], sentPredecessors: generation = 0 }: Note): Step {
  return { type: 'awaitReuse', generation, tombstone: fromBase64(predecessors[generation] ?? '') }
}

/** It returns nothing if the copy has anything of the deleted document, which only the app may give up. */
function followName({ replica, hasFiles }: Local, tombstone: Spans | undefined): Step | undefined {
  const { deletion, isDeletedByName, isDeletionSent, isDownloaded } = replica.note
  const note = noteOfSuccessor(replica.note, tombstone ?? noSpans(), true)
  // The user has never seen the document that has the name now, so the deletion must not hit that.
  if (isDeletedByName && !isDeletionSent)
    return { type: 'followName', note: { ...note, dropped: [MISSED_DELETION] }, keepsContent: false }
  if (deletion !== undefined) {
    const isBare = replica.isUnedited && replica.unsynced === 0 && !hasFiles
    return isBare ? { type: 'followName', note, keepsContent: false } : undefined
  }
  // What the app has written under the name before it ever met a daemon is meant for the document that has the name.
  const isNew = !isDownloaded
  const canStay = tombstone === undefined ? isNew : replica.isUnedited && (isNew || !hasFiles)
  return canStay ? { type: 'followName', note, keepsContent: true } : undefined
}

function noteDeletion(note: Note, tombstone: Spans, { acknowledged, isNameReused }: DaemonSays): Step {
  // The version of a tombstone includes edits that the daemon has never stored, so it acknowledges only the deletion.
  const own = note.isDeletionSent ? undefined : note.deletion
  const isSent = own === undefined || covers(acknowledged, fromBase64(own))
  const deletion = toBase64(isNameReused ? withReuse(tombstone) : tombstone)
  return { type: 'noteDeletion', note: { deletion, ...(isSent && { isDeletionSent: true }) } }
}
