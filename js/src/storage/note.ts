import { fromBase64, toBase64 } from '../base64.js'
import { joinSpans } from '../generated/bindings.js'

/** What this device knows about a document besides its content. Facts are only added, so that notes merge in any order. */
export interface Note {
  /** It has caught up with a daemon at least once. */
  readonly isDownloaded?: true
  /** The version of its tombstone, in Base64. */
  readonly deletion?: string
  /** A daemon has the deletion. */
  readonly isDeletionSent?: true
  /** It is not downloaded again, unless it is also wanted. */
  readonly isForgotten?: true
  readonly isWanted?: true
  /** The version of the copy that this one has replaced, in Base64. */
  readonly replaced?: string
  /** Edits of that copy which are not in this one, in words. They are reported until they are dismissed. */
  readonly dropped?: readonly string[]
  readonly isDismissed?: true
}

export function joinNotes(a: Note, b: Note): Note {
  const joined = { ...a, ...b }
  if (a.deletion !== undefined && b.deletion !== undefined)
    joined.deletion = toBase64(joinSpans([a.deletion, b.deletion].map(fromBase64)))
  if (a.dropped !== undefined && b.dropped !== undefined)
    joined.dropped = [...new Set([...a.dropped, ...b.dropped])].sort()
  return joined
}
