// Release 0.3.0 takes a record with content of a later format for damaged, so a record that was set aside may be usable.

import { fromBase64 } from '../base64.js'
import { covers, spansOf } from '../generated/bindings.js'
import { recordsKey } from './catalogue.js'
import { hasRecord, loadWhatFits } from './divergence.js'
import { generationOf, joinNotes, joinVersions, type Note } from './note.js'
import type { Partition } from './partition.js'
import { decodeIfIntact, epochOf, hasEpoch, latestEpoch, type StoredRecord } from './record.js'
import { newReplica } from './replica.js'
import type { Key } from './store.js'

export const damagedKey = (name: string): Key => ['damaged', name]

interface Intact extends StoredRecord {
  readonly key: string
  readonly bytes: Uint8Array
}

/** The keys of a document's records that were set aside. Those of the first layout are left out. */
export async function listSetAside(partition: Partition, name: string): Promise<string[]> {
  const listed = await partition.read(damagedKey(name), () => true)
  return [...listed.keys()].filter(hasEpoch)
}

/** Moves the records back that belong to the present copy and apply to it, and returns their keys. */
export async function restoreSetAside(
  partition: Partition,
  name: string,
  setAside: readonly string[],
): Promise<string[]> {
  if (setAside.length === 0) return []
  const epoch = latestEpoch(setAside)
  const listed = await partition.read(recordsKey(name), () => true)
  if (listed.size > 0 && latestEpoch(listed.keys()) !== epoch) return []

  const candidates = await readIntact(partition, damagedKey(name), epoch)
  if (candidates.length === 0) return []
  const present = await readIntact(partition, recordsKey(name), epoch)
  const usable = selectUsable(candidates, present)
  if (usable.length === 0) return []

  const additions = usable.map(({ key, bytes }) => ({ key: [...recordsKey(name), key], value: bytes }))
  const removals = usable.map(({ key }) => ({ key: [...damagedKey(name), key] }))
  await partition.write([...additions, ...removals])
  return usable.map(({ key }) => key)
}

async function readIntact(partition: Partition, parent: Key, epoch: string): Promise<Intact[]> {
  const found = await partition.read(parent, (key) => epochOf(key) !== epoch)
  const intact: Intact[] = []
  for (const [key, bytes] of found) {
    if (bytes === undefined) continue
    const record = decodeIfIntact(bytes)
    if (record !== undefined) intact.push({ ...record, key, bytes })
  }
  return intact
}

function selectUsable(candidates: readonly Intact[], present: readonly Intact[]): Intact[] {
  const notes = [...present, ...candidates].map((record) => record.note ?? {})
  const note = notes.reduce<Note>(joinNotes, {})
  // A copy can learn of a deletion or a reuse within its epoch, and a record does not say which document it is of.
  if (note.deletion !== undefined || generationOf(note) > 0) return []

  // The app may have made the edits again that were reported as dropped.
  const dropped = fromBase64(joinVersions(note.overtaken))
  const wanted = candidates.filter(({ delta }) => delta === undefined || !covers(dropped, spansOf(delta)))
  if (wanted.length === 0) return []

  const trial = newReplica()
  try {
    loadWhatFits(trial, present)
    const loaded = loadWhatFits(trial, wanted)
    return loaded.filter((record) => hasRecord(trial, record))
  } finally {
    trial.free()
  }
}
