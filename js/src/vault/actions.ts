// Carries out the steps of a pair that change a store.

import { toBase64 } from '../base64.js'
import { covers, eraseDeleted, removeDeadMarks, spansOf, withEvent } from '../generated/bindings.js'
import type { RawPair } from '../generated/vault-bindings.js'
import type { SyncedDoc } from '../open.js'
import { newReplicaId } from '../replica-id.js'
import { newReplica, noSpans, type Replica, type Spans } from '../storage/replica.js'
import { deleteDocument, resetCopy } from '../sync/changes.js'
import type { Copy } from '../sync/copy.js'
import type { LocalData } from '../sync/local-data.js'
import type { Workspace } from '../workspace.js'
import { writeEntries } from './carrier.js'
import { returnFile } from './files.js'
import type { Membership } from './membership.js'
import type { Problems } from './problems.js'
import type { Action } from './steps.js'

/** The two sides of a vault, and the keys for translating between them. */
export interface Sides {
  /** The decrypted documents, which have no server. */
  readonly plain: LocalData
  readonly sealed: LocalData
  readonly carriers: Workspace
  readonly membership: Membership
  readonly problems: Problems
}

/** A document and its carrier, once both are loaded. */
interface Loaded {
  readonly sides: Sides
  readonly machine: RawPair
  readonly copy: Copy
  readonly carrier: SyncedDoc
}

/** Returns a promise only if the action has to wait for a store. Sealing never does, so that it works while a page is left. */
export function perform(action: Action, loaded: Loaded): Promise<unknown> | undefined {
  const { sides, copy, carrier } = loaded
  const { replica } = copy
  switch (action[0]) {
    case 'apply':
      apply(loaded, action[1])
      return undefined
    case 'seal-edits':
      seal(loaded, action[1], replica.deltaAfter(action[1]))
      return undefined
    case 'remove-dead-marks':
      if (removeDeadMarks(replica.engine.raw) > 0) replica.engine.updated('local')
      return undefined
    case 'seal-snapshot':
      seal(loaded, noSpans(), scrubbedSnapshotOf(replica))
      return undefined
    case 'delete-document':
      // The copy keeps its content for as long as it has unsent edits.
      copy.addNote({ deletion: toBase64(withEvent(replica.version, newReplicaId())), isDeletionSent: true })
      return undefined
    case 'publish-deletion':
      return sides.membership.publishDeletion(action[1], action[2])
    case 'delete-carrier':
      return deleteDocument(sides.sealed, carrier.name, false)
    case 'restore-document':
      return resetCopy(sides.plain, copy.name).then(() => copy.refresh())
    case 'restore-carrier':
      return restoreCarrier(loaded)
  }
}

function apply({ machine, copy }: Loaded, deltas: [key: string, delta: Uint8Array][]): void {
  const { replica } = copy
  const before = replica.version
  for (const [key, delta] of deltas) {
    try {
      if (replica.load({ delta, note: {}, outbox: [] })) replica.markReceived(spansOf(delta))
    } catch {
      machine.reject(key)
    }
  }
  if (covers(before, replica.version)) return
  replica.announce()
  copy.save()
}

function seal({ sides, machine, copy, carrier }: Loaded, since: Spans, delta = noSpans()): void {
  const write = machine.seal(sides.membership.keyring, copy.name, since, copy.replica.version, delta) as
    [key: string, bytes: Uint8Array, removed: string[]] | undefined
  if (write === undefined) return
  const [key, bytes, removed] = write
  writeEntries(carrier, [[key, bytes]], removed)
}

/** The whole document without its deleted text. The document itself keeps that, for its history. */
function scrubbedSnapshotOf(replica: Replica): Uint8Array | undefined {
  const scratch = newReplica()
  try {
    scratch.load({ delta: replica.deltaAfter(noSpans()), note: {}, outbox: [] })
    eraseDeleted(scratch.engine.raw, replica.version)
    return scratch.deltaAfter(noSpans())
  } finally {
    scratch.free()
  }
}

async function restoreCarrier({ sides, carrier }: Loaded): Promise<void> {
  try {
    await carrier.reuseName()
  } catch (error) {
    // Another tab or device may have been faster.
    if (sides.sealed.states.get(carrier.name).isDeleted) throw error
  }
}

/** A restored carrier starts without files, and the device that has restored it may not have all of them. */
export async function returnFiles(
  { plain, sealed, membership }: Sides,
  name: string,
  carrier: string,
): Promise<void> {
  const isRestored = sealed.idOf(carrier) !== carrier
  // An upload counts as unsent. Any other file is offered only to a daemon that turns out to lack it.
  const state = isRestored && membership.writeRefusal === undefined ? 'upload' : 'stored'
  for (const file of plain.files.of(name)) await returnFile(file, plain.files, sealed.files, carrier, state)
}
