// What an opened document or a workspace reports about its local copy and its daemon.

/** `docs/apps/javascript/sync.md` describes these, and `docs/apps/vaults.md` those from `not-a-member` on. */
export type SyncErrorCode =
  | 'storage-full'
  | 'storage-unavailable'
  | 'storage-failed'
  | 'storage-cleared'
  | 'storage-damaged'
  | 'storage-too-new'
  | 'token-failed'
  | 'unauthorized'
  | 'connection-refused'
  | 'daemon-full'
  | 'forbidden'
  | 'read-only'
  | 'edits-refused'
  | 'deleted'
  | 'wrong-kind'
  | 'clock-skew'
  | 'protocol'
  | 'no-server'
  | 'closed'
  | 'crashed'
  | 'wrong-user'
  | 'user-required'
  | 'logged-out'
  | 'unsent-edits'
  | 'edits-dropped'
  | 'attachment-damaged'
  | 'outdated'
  | 'not-a-member'
  | 'incomplete'
  | 'skipped'
  | 'removed-author'
  | 'last-key'
  | 'bad-invitation'
  | 'bad-phrase'
  | 'already-member'
  | 'not-owner'
  | 'not-found'
  | 'vault-full'
  | 'in-use'
  | 'invalid-argument'

/** An error as plain data, which can be sent to other tabs. */
export interface StatusError {
  readonly code: SyncErrorCode
  readonly message: string
}

export type SyncState = 'offline' | 'connecting' | 'syncing' | 'synced'

export interface Status {
  /** It is `synced` while this copy has caught up with a daemon, and the daemon has every edit on its disk. */
  readonly state: SyncState
  /** How many edits and attachments, of all tabs, no daemon has on its disk yet. */
  readonly unsynced: number
  /** How many bytes the waiting attachments have, and how many of them are sent. It is missing while none waits. */
  readonly upload?: { readonly size: number; readonly sent: number }
  /** Being offline is not an error. */
  readonly error?: StatusError
  /**
   * Whether the user may write, as a daemon has last said, also before an offline start. It is undefined until one has. In the status
   * of a workspace it is about all documents, and undefined if they differ. It is not enumerable, so a copy of the status lacks it.
   */
  readonly canWrite?: boolean | undefined
}

/** A local document with changes that no daemon has. */
export interface Unsent {
  readonly name: string
  /** How many edits wait. A deletion counts as one. */
  readonly edits: number
  /** How many attachments wait to be uploaded or deleted. */
  readonly attachments: number
  /** Why they are not stored or sent. Being offline is not an error. */
  readonly error?: StatusError
}

/** The errors that waiting does not mend. */
const REFUSALS: readonly SyncErrorCode[] = [
  'unauthorized',
  'forbidden',
  'read-only',
  'edits-refused',
  'clock-skew',
  'deleted',
  'wrong-kind',
  'no-server',
  'closed',
  'crashed',
  'wrong-user',
  'user-required',
  'logged-out',
  'attachment-damaged',
  'unsent-edits',
  'not-a-member',
  'incomplete',
]

export function isRefusal(error: StatusError | undefined): error is StatusError {
  return error !== undefined && REFUSALS.includes(error.code)
}

export const OTHER_DELETED: StatusError = {
  code: 'deleted',
  message:
    'another document with this name has been deleted, so this one stays on this device; call reuseName to sync it',
}
export const DELETED: StatusError = {
  code: 'deleted',
  message: 'the document was deleted; the local copy is kept, but is no longer synced',
}

export const FORBIDDEN: StatusError = {
  code: 'forbidden',
  message: 'the token does not allow this document, or the daemon does not carry it',
}

export const READ_ONLY: StatusError = {
  code: 'read-only',
  message: 'the daemon allows this client to read the document, but not to write it',
}

export const WRONG_USER: StatusError = {
  code: 'wrong-user',
  message:
    'the local data belongs to another user than the token or cookie; open it again as the user who is signed in',
}

export function userRequired(reason: string): StatusError {
  const advice =
    'pass the id of the signed-in user as the option user, or any fixed name if the app has no users'
  return { code: 'user-required', message: `the local data needs an owner, and ${reason}; ${advice}` }
}

export const DROPPED: StatusError = {
  code: 'edits-dropped',
  message: 'edits or a deletion had no place in the copy that replaced the local one; open it to see them',
}

const CAUSES_OF_LOSS = {
  'storage-cleared': 'the local copy was evicted or deleted',
  'storage-damaged': 'the local copy was damaged',
  'storage-full': 'their tab has ended before the store could take them',
} as const

export type LossCode = keyof typeof CAUSES_OF_LOSS

export function lossError(code: LossCode): StatusError {
  const message = `unsent changes are lost, because ${CAUSES_OF_LOSS[code]}; tell the user, and then discard them`
  return { code, message }
}

/** Why an operation on local or synced data has failed. */
export class SyncError extends Error implements StatusError {
  override readonly name = 'SyncError'
  readonly code: SyncErrorCode

  constructor({ code, message }: StatusError, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** An error of one document, for a status that covers several. */
export function named(name: string, { code, message }: StatusError): StatusError {
  return { code, message: `${name}: ${message}` }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message || error.name : String(error)
}

export const NO_SERVER: StatusError = { code: 'no-server', message: 'it was opened without a server' }

export function droppedError(edits: readonly string[]): StatusError {
  return {
    code: 'edits-dropped',
    message: `the local copy was replaced, and these edits had no place in the new one: ${edits.join('; ')}`,
  }
}
