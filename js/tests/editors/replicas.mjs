// Replicas with fixed ids, and the checks that hold for every editor.
import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { Doc } from '@sync-daemon/crdt'
import { outline, tableProblems } from './documents.mjs'

/** The numbers of two replicas in both orders, because their ids decide ties. */
export const ORDERS = [[1, 2], [2, 1]]

export const replicaId = number => `${String(number).padStart(8, '0')}-0000-4000-8000-000000000000`

export const replica = number => new Doc({ id: replicaId(number) })

/** Waits for the work that editors defer, such as Tiptap's `create` event. */
export const settle = () => setTimeout(0)

/** Gives each document the edits of the others, and checks that no editor writes in response. */
export async function exchange(docs) {
  const all = new Doc()
  for (const doc of docs) all.merge(doc)
  for (const doc of docs) doc.apply(all.deltaSince(doc.version))
  await settle()
  for (const doc of docs) assert.deepEqual(doc.version, all.version, 'Showing remote edits has written to the document.')
}

export function assertValid(doc) {
  doc.check()
  assert.deepEqual(tableProblems(doc), [], `A table is not a rectangle: ${outline(doc)}`)
}

/** Compares ProseMirror documents, which may belong to different editors and thus to different instances of a schema. */
export function assertSame(actual, expected, message) {
  if (outline(actual) !== outline(expected)) assert.fail(`${message}\n  actual:   ${outline(actual)}\n  expected: ${outline(expected)}`)
  const [first, second] = [actual, expected].map(doc => JSON.stringify(doc))
  if (first === second) return
  const at = Math.max(0, first.split('').findIndex((unit, index) => unit !== second[index]) - 80)
  assert.fail(`${message}\n  in:       ${outline(actual)}\n  actual:   …${first.slice(at, at + 160)}\n  expected: …${second.slice(at, at + 160)}`)
}
