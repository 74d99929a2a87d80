// What an opened document reports about its local copy and its daemon.

/** `docs/javascript-sync.md` describes each of these. */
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
  | 'forbidden'
  | 'read-only'
  | 'edits-refused'
  | 'deleted'
  | 'wrong-kind'
  | 'clock-skew'
  | 'protocol'
  | 'no-server'
  | 'closed'

/** An error as plain data, which can be sent to other tabs. */
export interface StatusError {
  readonly code: SyncErrorCode
  readonly message: string
}

export type SyncState = 'offline' | 'connecting' | 'syncing' | 'synced'

export interface Status {
  /** It is `synced` while this copy has caught up with a daemon, and the daemon has every edit on its disk. */
  readonly state: SyncState
  /** How many edits, of all tabs, no daemon has on its disk yet. */
  readonly unsynced: number
  /** Being offline is not an error. */
  readonly error?: StatusError
}

/** Why `open`, `whenSynced`, `whenStored` or `close` has failed. */
export class SyncError extends Error implements StatusError {
  override readonly name = 'SyncError'
  readonly code: SyncErrorCode

  constructor({ code, message }: StatusError, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message || error.name : String(error)
}
