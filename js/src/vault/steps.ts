// The facts that the state machine of a pair takes, and the steps that it answers with. `crdt/vault/src/bridge` explains them.

import { fromBase64 } from '../base64.js'
import { countEvents } from '../generated/vault-bindings.js'
import type { SyncedDoc } from '../open.js'
import { DELETED, type StatusError, type SyncErrorCode } from '../status.js'
import { noSpans, type Replica, type Spans } from '../storage/replica.js'
import { ERASED, errorOf, REMOVED_AUTHOR } from './problems.js'

interface DocumentFacts {
  document: 'unnamed' | 'present' | 'deleted' | 'deleted-by-name'
  version: Spans
  offered?: Spans
  hasUnsent: boolean
}

export interface Facts extends DocumentFacts {
  nowMs: number
  carrier: 'current' | 'behind' | 'refused' | 'deleted'
  isKeyringBehind: boolean
  isKeyringUnsaved: boolean
  hasOtherTabs: boolean
  isUrgent: boolean
}

export type Action =
  | ['apply', deltas: [key: string, delta: Uint8Array][]]
  | ['seal-edits', since: Spans]
  | ['remove-dead-marks']
  | ['seal-snapshot']
  | ['publish-deletion', key: string, bytes: Uint8Array]
  | ['delete-document']
  | ['delete-carrier']
  | ['restore-document']
  | ['restore-carrier']

export type Rest = ['rest', findings: Finding[], isWaiting: boolean, wakeMs: number | undefined]

export type Step = Action | Rest

type Finding =
  | ['unreadable', isFinal: boolean, reason: string]
  | ['removed-author']
  | ['erased']
  | ['deleted']
  | ['unsent', code: SyncErrorCode, message: string]

export function describeDocument(replica: Replica | undefined): DocumentFacts {
  if (replica === undefined) return { document: 'unnamed', version: noSpans(), hasUnsent: false }
  const { deletion, isDeletionSent = false } = replica.note
  const hasUnsent = replica.unsynced > 0
  if (deletion === undefined)
    return { document: 'present', version: replica.version, offered: replica.offered, hasUnsent }

  const version = fromBase64(deletion)
  if (isDeletionSent) return { document: 'deleted', version, hasUnsent }
  // The tombstone of a copy that was forgotten or never downloaded has only the event of the deletion itself.
  return { document: countEvents(version) === 1 ? 'deleted-by-name' : 'deleted', version, hasUnsent: false }
}

export function describeCarrier({ status }: SyncedDoc, hasTombstone: boolean): Facts['carrier'] {
  if (hasTombstone || status.error?.code === 'deleted') return 'deleted'
  if (status.error?.code === 'edits-refused') return 'refused'
  return status.state === 'synced' ? 'current' : 'behind'
}

export function explain(finding: Finding): StatusError {
  switch (finding[0]) {
    case 'unreadable':
      return errorOf([finding[1], finding[2]])
    case 'removed-author':
      return REMOVED_AUTHOR
    case 'erased':
      return ERASED
    case 'deleted':
      return DELETED
    case 'unsent':
      return { code: finding[1], message: finding[2] }
  }
}
