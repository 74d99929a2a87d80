import { fromBase64, toBase64 } from '../base64.js'
import { joinSpans, withReuse } from '../generated/bindings.js'

/** What this device knows about a document besides its content. Facts are only added, so that notes merge in any order. */
export interface Note {
  /** It has caught up with a daemon at least once. */
  readonly isDownloaded?: true
  /** The version of its tombstone, in Base64. */
  readonly deletion?: string
  /** This device has deleted it without ever having had it. */
  readonly isDeletedByName?: true
  /** A daemon has the deletion. */
  readonly isDeletionSent?: true
  /** The tombstones of the documents that had its name before it, oldest first and in Base64. */
  readonly predecessors?: readonly string[]
  /** How many of them a daemon has. */
  readonly sentPredecessors?: number
  /** The version up to which deleted text is erased, in Base64. Other tabs would write that text again without it. */
  readonly collected?: string
  /** It is not downloaded again, unless it is also wanted. */
  readonly isForgotten?: true
  readonly isWanted?: true
  /** The events of earlier copies that this one has taken over, or that were given up knowingly, in Base64. */
  readonly replaced?: string
  /** A version with edits that came too late for this copy, in Base64. They are reported until `replaced` covers them. */
  readonly overtaken?: string
  /** Edits of the replaced copy which are not in this one, in words. They are reported until they are dismissed. */
  readonly dropped?: readonly string[]
  readonly isDismissed?: true
}

export function joinVersions(...versions: (string | undefined)[]): string {
  return toBase64(joinSpans(versions.filter((version) => version !== undefined).map(fromBase64)))
}

export function joinNotes(a: Note, b: Note): Note {
  const joined = { ...a, ...b }
  for (const field of ['deletion', 'collected', 'replaced', 'overtaken'] as const) {
    const [first, second] = [a[field], b[field]]
    if (first !== undefined && second !== undefined) joined[field] = joinVersions(first, second)
  }
  if (a.dropped !== undefined && b.dropped !== undefined)
    joined.dropped = [...new Set([...a.dropped, ...b.dropped])].sort()
  if (a.predecessors !== undefined && b.predecessors !== undefined) {
    const length = Math.max(generationOf(a), generationOf(b))
    joined.predecessors = Array.from({ length }, (_, at) =>
      joinVersions(a.predecessors?.[at], b.predecessors?.[at]),
    )
  }
  if (a.sentPredecessors !== undefined)
    joined.sentPredecessors = Math.max(a.sentPredecessors, b.sentPredecessors ?? 0)
  return joined
}

/** How many documents had the name before this one. */
export function generationOf(note: Pick<Note, 'predecessors'> | undefined): number {
  return note?.predecessors?.length ?? 0
}

/** Whether this device has reused the name, and no daemon has confirmed that. */
export function hasUnsentReuse(note: Pick<Note, 'predecessors' | 'sentPredecessors'> | undefined): boolean {
  return generationOf(note) > (note?.sentPredecessors ?? 0)
}

/** Whether the document is deleted, and another one has got its name. */
export function isSuperseded({ deletion }: Pick<Note, 'deletion'>): boolean {
  return deletion !== undefined && toBase64(withReuse(fromBase64(deletion))) === deletion
}

/** The note of the next document with the name. `isSent` says that a daemon knows of the reuse. */
export function noteOfSuccessor(note: Note, tombstone: Uint8Array, isSent: boolean): Note {
  const predecessors = [...(note.predecessors ?? []), toBase64(withReuse(tombstone))]
  return { predecessors, sentPredecessors: isSent ? predecessors.length : (note.sentPredecessors ?? 0) }
}
