// Tabs write without a lock, so the store can have intact records that no single document can apply.

import { fromBase64 } from '../base64.js'
import { RawOutbox, spansOf } from '../generated/bindings.js'
import type { StoredRecord } from './record.js'
import { newReplica, noSpans, type Replica, type Spans } from './replica.js'

/**
 * One tab may store a garbage-collected snapshot while another one stores edits that the snapshot lacks. This begins a new epoch
 * with the side that has unsent edits, because the connection can fetch the snapshot again, and then replays the edits on it.
 *
 * The replica must have read all of these records.
 * Returns false, and keeps the content, if a record fits neither side or both sides have unsent edits.
 */
export function keepEditedSide(
  replica: Replica,
  refused: readonly StoredRecord[],
  accepted: readonly StoredRecord[],
): boolean {
  const other = newReplica()
  try {
    // The refused records come first this time, so that they apply before the records that conflict with them.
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

/** Makes the replica report the unsent edits in records of earlier epochs, unless its own epoch has taken them into account. */
export function reportOvertaken(replica: Replica, outdated: readonly StoredRecord[]): void {
  const outbox = new RawOutbox()
  try {
    for (const part of outdated.flatMap((record) => record.outbox)) outbox.merge(part)
    const edits: Spans[] = []
    for (const { delta, note } of outdated) {
      if (delta !== undefined) edits.push(outbox.unsentIn(spansOf(delta)))
      if (note?.overtaken !== undefined) edits.push(fromBase64(note.overtaken))
    }
    replica.noteOvertaken(edits)
  } finally {
    outbox.free()
  }
}

/** Returns the records that were not refused at once. */
export function loadWhatFits<Item extends StoredRecord>(replica: Replica, records: readonly Item[]): Item[] {
  const loaded: Item[] = []
  for (const record of records) {
    try {
      replica.load(record)
    } catch {
      // The caller decides what becomes of this record.
      continue
    }
    // This applies the records that have waited for this one.
    replica.announce()
    loaded.push(record)
  }
  return loaded
}

export function hasRecord(replica: Replica, { delta }: StoredRecord): boolean {
  return delta === undefined || replica.has(spansOf(delta))
}
