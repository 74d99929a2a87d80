// What the tabs of an account tell each other.

import type { Account } from '../storage/accounts.js'
import type { Entry, Written } from '../storage/catalogue.js'
import type { Note } from '../storage/note.js'
import type { Spans } from '../storage/replica.js'
import type { StatusError, SyncState } from '../status.js'
import type { Tabs } from './tabs.js'

/** One document, or all that start with a prefix. */
export interface Interest {
  readonly name: string
  readonly isPrefix: boolean
}

export function includes({ name, isPrefix }: Interest, doc: string): boolean {
  return isPrefix ? doc.startsWith(name) : doc === name
}

/** The state of a connection. It is `synced` once it has caught up, whatever has been edited since. */
export interface Report {
  readonly state: SyncState
  readonly error: StatusError | undefined
  /** Why the daemon confirms no edits, although the connection works. It concerns only those who have unsent changes. */
  readonly delay?: StatusError | undefined
}

/** What a connection says about a document that is open in some tab, or that it cannot sync. */
export interface Progress {
  readonly isOpen: boolean
  /** The version that the document had when it had caught up with the daemon. */
  readonly caughtUpAt: Spans | undefined
  readonly error: StatusError | undefined
  /** Whether the daemon refuses edits that it lacks. After a restore or a failover, those may have been confirmed before. */
  readonly lacksEdits?: boolean
  /** The presence values of other clients, by their ids. */
  readonly presence: readonly [string, string][]
}

/** What a daemon has said about the right to write. */
export interface Right {
  /** It names an interest, or one document of it. */
  readonly name: string
  /** It is undefined if the documents of a prefix differ. */
  readonly canWrite: boolean | undefined
}

/** A file that is attached to a document, as this device knows it. */
export interface LocalFile {
  readonly name: string
  readonly hash: string
  readonly copy?: string | undefined
  readonly size: number
  readonly type: string
  /**
   * A `partial` file is being attached or downloaded. The daemon is yet to get an `upload`, and to hear of a `deletion`. Afterwards these are
   * `sent` and `deleted`, and are repeated for as long as a restore or a failover is likely to undo them.
   */
  readonly state: 'partial' | 'upload' | 'sent' | 'stored' | 'deletion' | 'deleted'
  /** Whether the second half of that period has begun. The halves are timed separately, so one jump of the clock cannot end the period. */
  readonly isInSecondHalf?: true
  /** When it got that state. */
  readonly since: number
}

export interface UploadProgress {
  readonly sent: number
  readonly error: StatusError | undefined
}

/** A document reduced by the `row` function of a workspace. */
export interface StoredRow {
  readonly name: string
  /** The id of the index. */
  readonly index: number | string
  /** It names the version of the document. */
  readonly stamp: number
  /** It is missing if the function has returned nothing. */
  readonly row?: unknown
}

export interface Edits {
  readonly name: string
  readonly epoch: string
  readonly delta?: Uint8Array | undefined
  /** Takes the place of `delta` for a first download. */
  readonly blocks?: Uint8Array | undefined
  readonly outbox?: Uint8Array | undefined
  readonly note?: Note | undefined
  /** The sender's version, if it asks for what it lacks. */
  readonly version?: Spans | undefined
  readonly isReply?: boolean
}

/** The name of a fact is that of a document, except for a `lock`. */
interface Facts {
  /** The app has the document open. Its presence state is in JSON. */
  open: { readonly presence: string | undefined; readonly hasServer: boolean }
  /** The document is closed, and a tab holds edits of it in memory that the store has not taken. */
  held: { readonly entry: Entry; readonly failure: StatusError | undefined }
  progress: Progress
  /** A tab holds the lock of this name, and so syncs this interest. */
  lock: Report & { readonly interest: Interest }
  /** The id is the key of the file. */
  upload: UploadProgress
  /** A call of `attach` is running. */
  attaching: true
}

interface Messages {
  edits: Edits
  written: Written
  file: Pick<LocalFile, 'name' | 'hash' | 'copy'> & { readonly file: LocalFile | undefined }
  rows: { readonly prefix: string; readonly rows: readonly StoredRow[] }
  /** The account has a new owner or address. */
  account: Account
  /** This document has got a server, and with it another account. */
  moved: { readonly name: string; readonly to: Account }
  /** The unsent changes of this document are gone on purpose. */
  discarded: { readonly name: string }
  access: { readonly name: string; readonly isWithdrawn: boolean }
  rights: readonly Right[]
  retry: null
  ended: StatusError
}

export type AccountTabs = Tabs<Facts, Messages>
