// Turns the patches of a document into the changes of one text.

import { ChangeSet } from '@codemirror/state'

import { Doc } from '../doc.js'
import type { Patch } from '../types.js'
import { changesOf } from './mirror.js'

/** Composes by halves, because composing a large merge one patch at a time would take quadratic time. */
function composeAll(steps: readonly ChangeSet[], length: number): ChangeSet {
  if (steps.length <= 1) return steps[0] ?? ChangeSet.empty(length)
  const first = composeAll(steps.slice(0, steps.length >> 1), length)
  return first.compose(composeAll(steps.slice(steps.length >> 1), first.newLength))
}

/**
 * What the patches do to the text that had this path and length before them. The result is undefined if they do not tell: when a
 * patch replaces the text or changes a container around it, the path may lead to another text afterwards.
 */
export function changesFromPatches(
  patches: readonly Patch[],
  path: string,
  length: number,
): ChangeSet | undefined {
  const steps: ChangeSet[] = []
  for (const patch of patches) {
    if (patch.type === 'mark' || !`${path}/`.startsWith(`${patch.path}/`)) continue
    if (patch.path !== path || (patch.type !== 'insert' && patch.type !== 'delete')) return undefined
    const [removed, insert] = patch.type === 'insert' ? [0, patch.text] : [patch.length, '']
    const current = steps.at(-1)?.newLength ?? length
    if (patch.index + removed > current) return undefined
    steps.push(changesOf({ from: patch.index, to: patch.index + removed, insert }, current))
  }
  return composeAll(steps, length)
}

/** Small changes that lead from one string to another, so that selections keep their places. `TextHandle.set` finds them. */
export function changesBetween(before: string, after: string): ChangeSet {
  if (before === after) return ChangeSet.empty(before.length)
  let changes: ChangeSet | undefined
  if (before !== '' && after !== '') {
    const scratch = new Doc()
    const text = scratch.text('text')
    text.insert(0, before)
    scratch.onChange(({ patches }) => {
      changes = changesFromPatches(patches, text.location, before.length)
    })
    text.set(after)
  }
  return changes ?? changesOf({ from: 0, to: before.length, insert: after }, before.length)
}
