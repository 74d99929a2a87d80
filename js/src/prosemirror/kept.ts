// What the steps of an edit have left in place. They say which of several equal characters was typed or deleted, which no comparison can.

import type { Node } from 'prosemirror-model'
import type { Transaction } from 'prosemirror-state'

export type Step = Transaction['steps'][number]

/** A range of the old document that no step has replaced, and how far it has moved. */
export interface Kept {
  from: number
  to: number
  shift: number
}

function keptByStep(step: Step): Kept[] {
  const kept: Kept[] = []
  let [from, shift] = [0, 0]
  step.getMap().forEach((oldStart, oldEnd, _newStart, newEnd) => {
    kept.push({ from, to: oldStart, shift })
    from = oldEnd
    shift = newEnd - oldEnd
  })
  return [...kept, { from, to: Infinity, shift }]
}

function compose(first: readonly Kept[], second: readonly Kept[]): Kept[] {
  const kept: Kept[] = []
  for (let [a, b] = [0, 0]; a < first.length && b < second.length;) {
    const [earlier, later] = [first[a] as Kept, second[b] as Kept]
    const [from, to] = [
      Math.max(earlier.from, later.from - earlier.shift),
      Math.min(earlier.to, later.to - earlier.shift),
    ]
    if (from < to) kept.push({ from, to, shift: earlier.shift + later.shift })
    if (earlier.to === to) a++
    else b++
  }
  return kept
}

/** The ranges in order. The last one has no end. */
export function keptBy(steps: readonly Step[]): Kept[] {
  if (steps.length <= 1)
    return steps[0] === undefined ? [{ from: 0, to: Infinity, shift: 0 }] : keptByStep(steps[0])
  return compose(keptBy(steps.slice(0, steps.length >> 1)), keptBy(steps.slice(steps.length >> 1)))
}

/** The range of the old document outside which the new one is the same, and no step has replaced anything. */
export function changedRange(
  before: Node,
  after: Node,
  kept: readonly Kept[] = [],
): { from: number; to: number } | undefined {
  let from = before.content.findDiffStart(after.content)
  if (from === null) return undefined
  let to = before.content.findDiffEnd(after.content)?.a ?? before.content.size
  const [head, tail] = [kept[0], kept.at(-1)]
  if (head !== undefined && tail !== undefined) {
    from = Math.min(from, head.from === 0 && head.shift === 0 ? head.to : 0)
    to = Math.max(to, tail.from)
  }
  return { from, to: Math.max(to, from, from + before.content.size - after.content.size) }
}
