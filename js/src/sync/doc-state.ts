// The state of one document on this device, and its transitions. Nothing here does any I/O.

import { DELETED, DROPPED, isRefusal, lossError, type LossCode, type StatusError } from '../status.js'
import { contentOf, hasEditsOf, type Entry } from '../storage/catalogue.js'
import type { Progress } from './messages.js'

/** A copy of the document in the memory of this tab, or one that another tab is holding. */
export interface CopySummary {
  readonly entry: Entry
  /**
   * The app has an `open` copy in this tab. A `held` one has the edits of a closed document that the store has not
   * taken. Any other is in the `background`.
   */
  readonly role: 'open' | 'held' | 'background'
  /** Why its last write has failed. */
  readonly failure: StatusError | undefined
}

/** What the store, the copies and the connections say about a document at one moment. */
export interface Observation {
  readonly stored: Entry | undefined
  /** Whether the store has other records than those that `stored` describes. */
  readonly isStale: boolean
  /** Whether one of its records has been set aside as damaged. */
  readonly isDamaged: boolean
  /** Why the stored document cannot be loaded. */
  readonly unreadable: StatusError | undefined
  readonly copies: readonly CopySummary[]
  /** Whether the app has it open in any tab. */
  readonly isOpen: boolean
  readonly attachments: number
  readonly uploadError: StatusError | undefined
  /** What each connection reports, by the id of its session. */
  readonly reports: readonly (readonly [session: string, progress: Progress])[]
}

export type DocEvent =
  | { readonly type: 'observed'; readonly observation: Observation }
  /** The store was cleared while it had an attachment that was not uploaded yet. */
  | { readonly type: 'attachmentLost' }
  /** The app has given up the unsent changes, or they have moved to another account. */
  | { readonly type: 'discarded' }
  | { readonly type: 'access'; readonly isWithdrawn: boolean }
  /** Another tab, or an earlier run, has stored this. */
  | { readonly type: 'restored'; readonly lasting: Lasting }

/** The part of a state that no observation can bring back, and that is therefore stored. */
export type Lasting = Pick<DocState, 'isWithdrawn' | 'loss'>

/** Why a connection does not sync a document. */
export interface Refusal {
  readonly error: StatusError
  readonly session: string
  /** It is false once that connection has ended. The next one may have a better token. */
  readonly isCurrent: boolean
}

/** Unsent changes that have disappeared from the store, or with the tab that was holding them. */
export interface Loss {
  readonly code: LossCode
  /** What they were part of. The loss is over if a tab or a daemon turns out to have all of that. */
  readonly entries: readonly Entry[]
  readonly attachments: number
}

export interface DocState {
  readonly stored: Entry | undefined
  readonly isStale: boolean
  readonly isOpen: boolean
  /** The copies of the closed document that tabs are holding in memory, because the store has not taken them. */
  readonly held: readonly Entry[]
  /** The latest copy that the store has failed to take, until it does. The copy itself may be gone. */
  readonly unstored: CopySummary | undefined
  /** Whether anybody has edited it, and it is not deleted. */
  readonly exists: boolean
  readonly isDeleted: boolean
  readonly isDownloaded: boolean
  /** Whether a daemon has said that this user may not read it. */
  readonly isWithdrawn: boolean
  /** How many edits and attachments wait for a daemon's confirmation. */
  readonly edits: number
  readonly attachments: number
  /** Why the store does not take or return it. */
  readonly failure: StatusError | undefined
  readonly refusal: Refusal | undefined
  /** Why its changes cannot be sent, whatever a connection says about its edits. */
  readonly obstacle: StatusError | undefined
  readonly loss: Loss | undefined
  /** Whether a rebase has left edits out, and the app has not discarded them. Only the report has their content. */
  readonly hasDropped: boolean
}

/** The state of a document that this device knows nothing about. */
export const UNKNOWN: DocState = {
  stored: undefined,
  isStale: false,
  isOpen: false,
  held: [],
  unstored: undefined,
  exists: false,
  isDeleted: false,
  isDownloaded: false,
  isWithdrawn: false,
  edits: 0,
  attachments: 0,
  failure: undefined,
  refusal: undefined,
  obstacle: undefined,
  loss: undefined,
  hasDropped: false,
}

export function nextState(state: DocState, event: DocEvent): DocState {
  switch (event.type) {
    case 'observed':
      return observe(state, event.observation)
    case 'attachmentLost': {
      const { entries = [], attachments = 0 } = state.loss ?? {}
      return { ...state, loss: { code: 'storage-cleared', entries, attachments: attachments + 1 } }
    }
    case 'discarded':
      return { ...state, loss: undefined }
    case 'access':
      return { ...state, isWithdrawn: event.isWithdrawn }
    case 'restored':
      return { ...state, isWithdrawn: event.lasting.isWithdrawn, loss: state.loss ?? event.lasting.loss }
  }
}

/** The changes that no daemon has confirmed. Lost ones count until the app discards them. */
export function unsentIn({ edits, attachments, loss }: DocState): { edits: number; attachments: number } {
  let lostEdits = 0
  for (const entry of loss?.entries ?? []) lostEdits += entry.unsynced
  return { edits: edits + lostEdits, attachments: attachments + (loss?.attachments ?? 0) }
}

export function countUnsent(state: DocState): number {
  const { edits, attachments } = unsentIn(state)
  return edits + attachments
}

/** Why the document is not stored or not synced, with the gravest reason first. */
export function problemOf(state: DocState): StatusError | undefined {
  if (state.loss !== undefined) return lossError(state.loss.code)
  const dropped = state.hasDropped ? DROPPED : undefined
  return state.failure ?? state.refusal?.error ?? state.obstacle ?? dropped
}

function observe(state: DocState, observation: Observation): DocState {
  const { stored, isStale, copies, isOpen, attachments } = observation
  const entries = latestEntries(observation)
  const isDeleted = entries.some(({ deletion }) => deletion !== undefined)
  const hasContent = entries.some((entry) => contentOf(entry) !== undefined)
  const edits = countEdits(observation, entries)
  const unstored = nextUnstored(state.unstored, observation, entries)
  // Without the copy that had them, the document is shown without edits that this device has seen.
  const hasGoneBack = unstored !== undefined && !entries.some((entry) => hasEditsOf(entry, unstored.entry))
  // A deletion that waits has no content, because it has replaced the local copy.
  const hasStrandedChanges = isDeleted && ((edits > 0 && hasContent) || attachments > 0)
  return {
    stored,
    isStale,
    isOpen,
    held: copies.filter(({ role }) => role === 'held').map(({ entry }) => entry),
    unstored,
    exists: !isDeleted && (hasContent || entries.some(({ isForgotten }) => isForgotten)),
    isDeleted,
    isDownloaded: entries.some(({ isDownloaded }) => isDownloaded),
    isWithdrawn: state.isWithdrawn,
    edits,
    attachments,
    failure: failureOf(observation) ?? (hasGoneBack ? unstored.failure : undefined),
    refusal: nextRefusal(state.refusal, observation, edits),
    obstacle: hasStrandedChanges ? DELETED : observation.uploadError,
    loss: nextLoss(state, observation, entries),
    hasDropped: hasDropped(observation),
  }
}

function hasDropped({ stored, copies }: Observation): boolean {
  if (stored?.hasDropped) return true
  // While the store is full, the report exists only in memory.
  return copies.some(({ entry, failure }) => failure !== undefined && entry.hasDropped)
}

/** The entries of the store and of the copies. Those of a copy that has been replaced no longer count. */
function latestEntries({ stored, copies }: Observation): Entry[] {
  const all = copies.map(({ entry }) => entry)
  if (stored !== undefined) all.push(stored)
  return all.filter(({ epoch }) => all.every((other) => other.epoch <= epoch))
}

function countEdits({ stored, isStale, copies, reports }: Observation, entries: readonly Entry[]): number {
  // An open copy hears of every write, and so has the edits that a stale entry does not describe.
  const mayHideEdits = isStale && !copies.some(({ role }) => role === 'open')

  // A connection's copy hears of a confirmation before the store does, but of a closed document's last edits after it.
  // So a lower count replaces a higher one only if it is about the same edits.
  let count = Number(reports.some(([, { lacksEdits }]) => lacksEdits))
  for (const entry of entries) {
    const isCertain = entry !== stored || !mayHideEdits
    const knowsBetter = (other: Entry) => other.unsynced < entry.unsynced && hasEditsOf(other, entry)
    if (!isCertain || !entries.some(knowsBetter)) count = Math.max(count, entry.unsynced)
  }
  return count
}

function nextUnstored(
  last: CopySummary | undefined,
  { stored, copies }: Observation,
  entries: readonly Entry[],
): CopySummary | undefined {
  let latest: CopySummary | undefined
  for (const copy of last === undefined ? copies : [last, ...copies]) {
    const { entry, failure } = copy
    const isReplaced = entries.some(({ epoch }) => epoch > entry.epoch)
    if (failure === undefined || isReplaced || contentOf(entry) === undefined) continue
    if (stored !== undefined && hasEditsOf(stored, entry)) continue
    if (latest === undefined || !hasEditsOf(latest.entry, entry)) latest = copy
  }
  return latest
}

function failureOf({ copies, unreadable }: Observation): StatusError | undefined {
  // A connection reports the failures of its own copies, so that every tab hears of them.
  const failed = copies.find(({ role, failure }) => role !== 'background' && failure !== undefined)
  return failed?.failure ?? unreadable
}

function nextRefusal(
  last: Refusal | undefined,
  { reports }: Observation,
  edits: number,
): Refusal | undefined {
  for (const [session, { error }] of reports) {
    if (error !== undefined) return { error, session, isCurrent: true }
  }
  const isServed = reports.some(([, progress]) => progress.isOpen)
  if (last === undefined || isServed || edits === 0 || !isRefusal(last.error)) return undefined
  // The edits are still stuck while the client reconnects or is offline.
  return { ...last, isCurrent: false }
}

function nextLoss(state: DocState, observation: Observation, entries: readonly Entry[]): Loss | undefined {
  const isMissing = (lost: Entry) => !entries.some((entry) => hasEditsOf(entry, lost))
  const missing = state.loss?.entries.filter(isMissing) ?? []
  const attachments = state.loss?.attachments ?? 0
  let code = state.loss?.code

  // A stale entry does not tell what the store has.
  const mayHaveLost = state.edits > 0 && !observation.isStale
  for (const before of mayHaveLost ? [state.stored, ...state.held] : []) {
    if (before === undefined || before.unsynced === 0 || !isMissing(before)) continue
    // A later epoch means that the copy was replaced on purpose.
    if (entries.some(({ epoch }) => epoch > before.epoch)) continue
    missing.push(before)
    if (before !== state.stored) code = 'storage-full'
    else code = observation.isDamaged ? 'storage-damaged' : 'storage-cleared'
  }
  if (code === undefined || missing.length + attachments === 0) return undefined
  return { code, entries: missing, attachments }
}
