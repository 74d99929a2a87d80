// Compares a document with the daemon's copy, so that an app can show the edits that are refused, and keep some.

import { checkOptions, invalidArgument, wrongType } from './check.js'
import { initializeLike } from './creation.js'
import { Doc } from './doc.js'
import { isEqual } from './equal.js'
import { rebase, unsentEdits } from './generated/bindings.js'
import { MemoryStore } from './memory-store.js'
import { newReplicaId } from './replica-id.js'
import { DELETED, isRefusal, NO_SERVER, SyncError, type StatusError } from './status.js'
import { generationOf } from './storage/note.js'
import type { Replica, Spans } from './storage/replica.js'
import { replayChanges } from './sync/changes.js'
import { Coordinator } from './sync/coordinator.js'
import { checkSettings, signIn } from './sync/sign-in.js'
import { TokenSource } from './sync/token.js'
import type { Value } from './types.js'

const OUTDATED: StatusError = {
  code: 'outdated',
  message: 'the unsent edits have changed since they were reviewed; review them again',
}
const NOT_REFUSED: StatusError = {
  code: 'outdated',
  message: 'no daemon refuses these edits at present, so they may be on their way; wait for the status',
}

/** An edit that this device has and the daemon lacks. */
export interface UnsentEdit {
  /** The JSON pointer of the edited value, text, list or set. */
  readonly path: string
  readonly type: 'put' | 'insert' | 'remove' | 'move' | 'count' | 'mark' | 'other'
  /** What is written, inserted, removed or moved, the amount that is counted, or the text that is marked. */
  readonly value: Value
  /** It is false if others have removed the place of the edit. */
  readonly canKeep: boolean
}

export interface ReviewOptions {
  /** It ends the wait for the daemon. */
  signal?: AbortSignal | undefined
}

/** The difference between a document on this device and on the daemon. `reviewUnsent` makes one. */
export interface Review {
  /** A copy of the document as the daemon has it, with the app's initial content. It is neither stored nor synced. */
  readonly accepted: Doc
  readonly edits: readonly UnsentEdit[]
  /**
   * Returns the document to the daemon's copy, and makes only these of its `edits` again. It changes nothing and rejects
   * with `outdated` if the unsent edits have changed since the review, or are no longer refused.
   */
  keep(edits: readonly UnsentEdit[], options?: ReviewOptions): Promise<void>
}

/** The daemon's copy of a document, and which of the documents with its name that is. */
interface Download {
  readonly doc: Doc
  readonly snapshot: Uint8Array
  /** The events of the snapshot that came from the daemon. The others are initial content. */
  readonly received: Spans
  readonly generation: number
}

export async function review(own: Coordinator, name: string, options: ReviewOptions): Promise<Review> {
  const found = await download(own, name, options)
  const edits = compare(own.replica, found)

  async function keep(chosen: readonly UnsentEdit[], keepOptions: ReviewOptions = {}): Promise<void> {
    const indexes = indexesOf(chosen, edits)
    // The daemon may have accepted edits since the review, and replaying those would make them twice.
    const latest = await download(own, name, keepOptions)
    const { data } = own.hub
    await replayChanges(data, name, (replica) => {
      if (!isEqual(compare(replica, latest), edits)) throw new SyncError(OUTDATED)
      // So would replaying edits that are on their way.
      if (!isRefusal(data.states.get(name).refusal?.error)) throw new SyncError(NOT_REFUSED)
      const { delta } = rebase(replica.engine.raw, latest.snapshot, newReplicaId(), indexes) as {
        delta: Uint8Array
      }
      return { delta, received: latest.received }
    })
  }
  return Object.freeze({ accepted: found.doc, edits, keep })
}

/** Syncs the document into a store of its own, as a new device would. It thus needs no other route or right than syncing. */
async function download(own: Coordinator, name: string, options: ReviewOptions): Promise<Download> {
  const { signal: given } = checkOptions(options, ['signal'])
  const signal = AbortSignal.any([own.signal, ...(given ? [given] : [])])
  signal.throwIfAborted()
  const { scope } = own
  if (scope === undefined) throw new SyncError(NO_SERVER)
  const { servers, user, token } = scope.target
  const settings = checkSettings(
    { server: servers.map(({ href }) => href), user, store: new MemoryStore() },
    new TokenSource(() => scope.authorize(signal), token.subject),
  )

  const doc = new Doc()
  const fresh = new Coordinator(doc.engine, name, await signIn(settings, { name, isPrefix: false }))
  const close = () => fresh.close(false).catch(() => undefined)
  const stop = () => void close()
  await fresh.start(settings.target, [])
  signal.addEventListener('abort', stop)
  try {
    signal.throwIfAborted()
    await fresh.whenSynced()
    const { version: received, note } = fresh.replica
    const accepted = doc.fork()
    // Initial content that the daemon lacks would count as edits, and be there twice once another device has added it.
    initializeLike(accepted.engine, own.replica.engine)
    return { doc: accepted, snapshot: accepted.deltaSince(), received, generation: generationOf(note) }
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    signal.removeEventListener('abort', stop)
    await close()
  }
}

function compare({ note, engine }: Replica, { snapshot, generation }: Download): readonly UnsentEdit[] {
  // After a deletion, the daemon has nothing or an unrelated document under the name.
  if (note.deletion !== undefined || generationOf(note) !== generation) throw new SyncError(DELETED)
  return Object.freeze(unsentEdits(engine.raw, snapshot, newReplicaId()) as UnsentEdit[])
}

function indexesOf(chosen: readonly UnsentEdit[], edits: readonly UnsentEdit[]): Uint32Array {
  if (!Array.isArray(chosen)) throw wrongType('edits', 'an array', chosen)
  return Uint32Array.from(chosen, (edit: UnsentEdit) => {
    const index = edits.indexOf(edit)
    if (index < 0) throw invalidArgument('each edit must be one of the edits of this review')
    if (!edit.canKeep)
      throw invalidArgument(`the edit of ${edit.path} cannot be kept, because its place is gone`)
    return index
  })
}
