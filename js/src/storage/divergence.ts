// One tab may store a garbage-collected snapshot while another one stores edits that the snapshot lacks. Those records are
// intact, but no document can apply them all. The side with unsent edits wins, because the connection can fetch the snapshot
// again, and then replays the edits on it.

import { spansOf } from '../generated/bindings.js'
import type { StoredRecord } from './record.js'
import { newReplica, noSpans, type Replica } from './replica.js'

/**
 * Begins a new epoch with the side that has unsent edits. The replica must have read all of these records.
 * Returns false, and keeps the content, if a record fits neither side or both sides have unsent edits.
 */
export function keepEditedSide(
  replica: Replica,
  refused: readonly StoredRecord[],
  accepted: readonly StoredRecord[],
): boolean {
  const other = newReplica()
  try {
    // The refused records come first this time, so they apply as soon as they can and keep their rivals out.
    loadWhatFits(other, [...refused, ...accepted])
    if (!refused.every((record) => hasRecord(other, record))) return false
    if (!accepted.every((record) => hasRecord(replica, record) || hasRecord(other, record))) return false

    // Notes and acknowledgements hold for both sides, whichever of them has stored them.
    other.load({ delta: undefined, note: replica.note, outbox: [replica.saveOutbox()] })
    replica.load({ delta: undefined, note: other.note, outbox: [other.saveOutbox()] })

    if (other.unsynced > 0) {
      if (replica.unsynced > 0) return false
      replica.clear()
      replica.load({ delta: other.deltaAfter(noSpans()), note: other.note, outbox: [other.saveOutbox()] })
    }
    replica.replaceOthers()
    return true
  } finally {
    other.free()
  }
}

function loadWhatFits(replica: Replica, records: readonly StoredRecord[]): void {
  for (const record of records) {
    try {
      replica.load(record)
    } catch {
      // The caller checks that the other side has this record.
      continue
    }
    // This applies the records that have waited for this one.
    replica.announce()
  }
}

function hasRecord(replica: Replica, { delta }: StoredRecord): boolean {
  return delta === undefined || replica.has(spansOf(delta))
}
