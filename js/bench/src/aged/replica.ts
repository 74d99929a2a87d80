// What the aged workloads need from a library.

import type { Edit } from './visits.js'

export interface Replica {
  /** Makes edits as a new writer. */
  visit(edits: readonly Edit[]): void
  /** Makes an edit, and returns its message. */
  send(edit: Edit): Uint8Array | undefined
  read(): { cards: unknown; text: string }
  save(): Uint8Array
}
