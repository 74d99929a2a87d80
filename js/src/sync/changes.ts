// What an app can do with the local copy of a document besides editing it.

import { fromBase64, toBase64 } from '../base64.js'
import { checkName, withEvent } from '../generated/bindings.js'
import { idOf } from '../generations.js'
import { newReplicaId } from '../replica-id.js'
import { recordsKey } from '../storage/catalogue.js'
import {
  generationOf,
  hasUnsentReuse,
  isSuperseded,
  joinVersions,
  noteOfSuccessor,
  type Note,
} from '../storage/note.js'
import { decodeRecord, epochOf } from '../storage/record.js'
import { noSpans, type Replica, type Spans } from '../storage/replica.js'
import type { Copy } from './copy.js'
import type { LocalData } from './local-data.js'
import { addRecords } from './moves.js'
import { OTHER_DELETED, SyncError } from '../status.js'

/** About the size of the record that replaces a copy. */
const PROBE_BYTES = 512
const NOTICE_WITHIN_MS = 1000

/** Works on the copy that the app has open in this tab, or else on one that is loaded for the purpose. */
async function change<Result>(
  data: LocalData,
  name: string,
  work: (copy: Copy) => Promise<Result>,
): Promise<Result> {
  await data.whenLoaded()
  if (data.ended !== undefined) throw new SyncError(data.ended)
  // Another copy may hold an acknowledgement that the store does not have yet.
  await data.copies.settle()
  const opened = data.copies.opened(name)
  if (opened === undefined) return data.copies.use(name, work)
  await opened.refresh().catch(() => undefined)
  return work(opened)
}

/**
 * Rejects if the store takes no writes. Replacing a copy takes effect in all tabs before it is written, so a call would
 * otherwise report a failure, and have had its effect all the same.
 */
async function checkRoom({ partition }: LocalData): Promise<void> {
  const key = ['probe']
  await partition.write([{ key, value: ' '.repeat(PROBE_BYTES), isCache: true }, { key }])
}

export function collectGarbage(data: LocalData, name: string): Promise<void> {
  return change(data, name, (copy) => copy.collectGarbage())
}

function noteOfDeletion({ note, version, isEmpty }: Replica, isByName: boolean): Note {
  const { deletion, isDeletionSent, isDeletedByName } = note
  if (deletion !== undefined)
    return {
      deletion,
      ...(isDeletionSent && { isDeletionSent }),
      ...(isDeletedByName && { isDeletedByName }),
    }
  const tombstone = withEvent(version, newReplicaId())
  if (!isEmpty || note.isForgotten) return { deletion: toBase64(tombstone) }
  // A tombstone with one event deletes whatever the daemon has, which is not meant if the name is known to be unused.
  if (!isByName || note.isDownloaded || hasUnsentReuse(note))
    return { deletion: toBase64(withEvent(tombstone, newReplicaId())) }
  return { deletion: toBase64(tombstone), isDeletedByName: true }
}

/**
 * `isByName` says that an empty copy stands for whichever document a daemon has under the name. A user who has seen the
 * empty copy means that blank draft instead.
 */
export async function deleteDocument(
  data: LocalData,
  name: string,
  isByName = !data.copies.wasOpened(name),
): Promise<void> {
  await checkRoom(data)
  await change(data, name, (copy) => {
    const { note } = copy.replica
    if (isSuperseded(note))
      throw new Error(`${name} was deleted and its name was reused; close or discard the old document first`)
    return copy.replaceBy({ note: noteOfDeletion(copy.replica, isByName) })
  })
  await data.files.removeAll(name)
  data.states.noteDiscard(name)
}

/** Gives the name of a deleted document to a new one. Resolves to false if this device knows no document of that name. */
export async function reuseName(data: LocalData, name: string): Promise<boolean> {
  await checkRoom(data)
  return change(data, name, async (copy) => {
    const { note } = copy.replica
    const { exists, obstacle, refusal, hasDropped } = data.states.get(name)
    checkName(idOf(name, generationOf(note) + 1))
    if (note.deletion !== undefined) {
      // The app has to decide what becomes of the changes that came too late for the old document.
      if (obstacle !== undefined || hasDropped) throw unsentError(name)
      // Only the daemon knows which document such a deletion hits.
      if (note.isDeletedByName && !note.isDeletionSent && data.account.servers.length > 0)
        throw unsentError(name)
      await data.files.removeAll(name)
      await copy.replaceBy({ note: noteOfSuccessor(note, fromBase64(note.deletion), false) })
      return true
    }
    // The daemon's deletion is of another document, so the local one becomes the successor of that.
    // No other refusal has this code, and the error itself may be a copy from another tab.
    if (refusal?.error.code === OTHER_DELETED.code) {
      copy.addNote(noteOfSuccessor(note, noSpans(), false))
      await copy.flush()
      await untilRefusalEnds(data, name)
      return true
    }
    if (exists) throw new Error(`${name} exists; delete it before you reuse its name`)
    return false
  })
}

/** Waits briefly until the connection has noticed that its refusal is out of date, so that no wait rejects with it. */
async function untilRefusalEnds({ states }: LocalData, name: string): Promise<void> {
  // The connection may belong to a tab that the browser has frozen.
  const deadline = performance.now() + NOTICE_WITHIN_MS
  while (states.get(name).refusal?.isCurrent && performance.now() < deadline)
    await new Promise((resolve) => setTimeout(resolve, 10))
}

/** The note that remains of a deleted document whose content is dropped. */
function noteAfterDeletion(note: Note, deletion: string): Note {
  return isSuperseded(note)
    ? noteOfSuccessor(note, fromBase64(deletion), true)
    : { deletion, isDeletionSent: true }
}

/**
 * Frees the room of a document that was deleted elsewhere, unless it is open or has changes that no daemon has got. If
 * its name was reused, the copy goes on to the new document. `opener` is the id of one who has it open and does not mind.
 */
export async function dropDeleted(data: LocalData, name: string, opener?: string): Promise<void> {
  const isInUse = () => data.tabs.facts('open', name).some(([id]) => id !== opener)
  const isDue = () => !isInUse() && data.states.isRemovable(name)
  if (!isDue()) return
  await change(data, name, async (copy) => {
    const isDroppable = () => isDue() && copy.replica.unsynced === 0
    if (copy.replica.note.deletion === undefined || !isDroppable()) return
    // The files go first, so that they never count as those of the next document.
    await data.files.removeAll(name)
    if (isDroppable()) await dropContent(copy)
  })
}

async function dropContent(copy: Copy): Promise<void> {
  const { note, isEmpty } = copy.replica
  if (note.deletion === undefined) return
  if (!isEmpty || isSuperseded(note)) await copy.replaceBy({ note: noteAfterDeletion(note, note.deletion) })
}

/** The note of a copy without its unsent changes, which may include its deletion and the reuse of its name. */
function noteAfterDiscard(note: Note): Note {
  const { deletion, isDeletionSent, predecessors = [], sentPredecessors = 0 } = note
  if (hasUnsentReuse(note)) return { predecessors: predecessors.slice(0, sentPredecessors) }
  return deletion !== undefined && isDeletionSent ? noteAfterDeletion(note, deletion) : {}
}

export async function discardChanges(data: LocalData, name: string): Promise<void> {
  await checkRoom(data)
  await change(data, name, async (copy) => {
    const { unsynced, note } = copy.replica
    // The files belong to the document that the copy is about to leave.
    if (isSuperseded(note) || hasUnsentReuse(note)) await data.files.removeAll(name)
    // The state also counts edits that another tab is holding, and those that a restored daemon refuses.
    if (unsynced > 0 || data.states.get(name).edits > 0 || isSuperseded(note))
      await copy.replaceBy({ note: noteAfterDiscard(note) })
    else if (copy.replica.dropped) copy.addNote({ isDismissed: true, replaced: joinVersions(note.overtaken) })
    await copy.flush()
  })
  for (const file of data.files.pending) {
    if (file.name === name)
      await (file.state === 'upload' ? data.files.put(file, 'deleted') : data.files.remove(file))
  }
  data.states.noteDiscard(name)
  await data.states.save()
}

/** Replaces a copy with a daemon's copy on which `replay` has made some of the unsent edits again. If that throws, nothing changes. */
export async function replayChanges(
  data: LocalData,
  name: string,
  replay: (replica: Replica) => { delta: Uint8Array; received: Spans },
): Promise<void> {
  await checkRoom(data)
  await change(data, name, (copy) => {
    const { delta, received } = replay(copy.replica)
    // The user has not reviewed what an earlier rebase has left out, so its report stays.
    const { dropped } = copy.replica
    return copy.replaceBy({ delta, received, note: { isDownloaded: true, ...(dropped && { dropped }) } })
  })
}

/** Replaces a copy or its tombstone with an empty copy, which takes the document again. */
export function resetCopy(data: LocalData, name: string): Promise<void> {
  return change(data, name, (copy) => copy.replaceBy({ note: {} }))
}

function unsentError(name: string): SyncError {
  return new SyncError({
    code: 'unsent-edits',
    message: `${name} has changes that no daemon has; wait until it is synced, or discard them`,
  })
}

async function readRecords({ partition }: LocalData, name: string): Promise<[string, Uint8Array][]> {
  return [...(await partition.read(recordsKey(name), () => false))] as [string, Uint8Array][]
}

export async function forgetDocument(data: LocalData, name: string): Promise<void> {
  await checkRoom(data)
  await change(data, name, async (copy) => {
    const records = await readRecords(data, name)
    if (copy.replica.unsynced > 0 || !data.states.isRemovable(name)) throw unsentError(name)
    if (data.copies.isOpen(name)) throw new Error(`${name} is open in this or another tab; close it first`)
    if (copy.replica.note.deletion !== undefined) return
    const { epoch } = copy.replica
    await copy.replaceBy({ note: { isForgotten: true } })

    // Another tab or process may have opened, edited and closed the document meanwhile. The write has removed only the
    // records that this copy knew, so any others are still there, and move into the new epoch with what they build on.
    const isOld = ([key]: [string, Uint8Array]) => epochOf(key) === epoch
    const missed = (await readRecords(data, name)).filter(isOld)
    if (!missed.some(([, bytes]) => decodeRecord(bytes).delta !== undefined)) return
    const restored = [...records.filter(isOld), ...missed]
    await addRecords(
      data,
      name,
      restored.map(([key, bytes]) => [key.slice(epoch.length + 1), bytes]),
    )
    throw unsentError(name)
  })
  await data.files.removeAll(name)
}
