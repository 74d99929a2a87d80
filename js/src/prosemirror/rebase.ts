// Makes the steps of an editor that lags behind the text again on the rendered document. An editor lags during a composition.

import { Fragment, Slice, type Node, type ResolvedPos } from 'prosemirror-model'
import { EditorState, TextSelection, type Selection, type Transaction } from 'prosemirror-state'

import type { Cursor } from '../types.js'
import type { Step } from './kept.js'
import type { Mirror } from './mirror.js'
import type { Rendering } from './rendering.js'
import { mappingBetween } from './steps.js'

type Mappable = Parameters<Step['map']>[0]
/** Undefined for a position in what a step has failed to insert. */
type Locate = (position: number) => number | undefined

/** How many characters on each side of the caret an input method may replace. */
const REACH = 32

/** Cursors for the positions around a caret. */
export type Surroundings = ReadonlyMap<number, Cursor | undefined>

export function saveSurroundings(
  $head: ResolvedPos,
  isComposing: boolean,
  mirror: Mirror,
  rendering: Rendering,
): Surroundings {
  const reach = isComposing ? REACH : 0
  const near = Array.from({ length: 2 * reach + 1 }, (_, index) => $head.pos - reach + index)
  const inBlock = near.filter(
    (position) => $head.parent.isTextblock && $head.start() <= position && position <= $head.end(),
  )
  return new Map(
    inBlock.map((position) => [position, mirror.exactCursor(rendering.offsetAt(position), 'previous')]),
  )
}

function locator(base: Node, around: Surroundings | undefined, mirror: Mirror, rendering: Rendering): Locate {
  const mapping = mappingBetween(base, rendering.doc)
  return (position) => {
    const cursor = around?.get(position)
    const offset = cursor === undefined ? undefined : mirror.position(cursor)
    return offset === undefined ? mapping.map(position, -1) : rendering.positionAt(offset)
  }
}

function rangesOf(step: Step): { start: number; end: number }[] {
  const ranges: { start: number; end: number }[] = []
  step.getMap().forEach((_oldStart, _oldEnd, start, end) => ranges.push({ start, end }))
  return ranges
}

/** Locates the positions after a step, given those before it and what the step has become. */
function locateAfter(locate: Locate, step: Step, rebased: Step | undefined): Locate {
  const [own, inverse] = [rangesOf(step), step.getMap().invert()]
  return (position) => {
    const index = own.findIndex(({ start, end }) => start <= position && position <= end)
    if (index >= 0) {
      const moved = rebased && rangesOf(rebased)[index]
      return moved && moved.start + position - (own[index]?.start ?? 0)
    }
    const before = locate(inverse.map(position))
    return before === undefined ? undefined : (rebased?.getMap().map(before, -1) ?? before)
  }
}

/** What others have typed inside a range of text that a step replaces. */
function foreignContent(doc: Node, from: number, to: number, locate: Locate): Fragment {
  let content = Fragment.empty
  for (let position = from; position < to; position++) {
    // Each position has stayed directly behind its character.
    const [start, end] = [locate(position), locate(position + 1)]
    if (start !== undefined && end !== undefined && start < end - 1)
      content = content.append(doc.slice(start, end - 1).content)
  }
  return content
}

function rebaseStep(tr: Transaction, step: Step, locate: Locate): Step | undefined {
  const map = (position: number) => locate(position) ?? position
  const mapResult = (position: number) => {
    const isGone = locate(position) === undefined
    return {
      pos: map(position),
      deleted: isGone,
      deletedBefore: isGone,
      deletedAfter: isGone,
      deletedAcross: isGone,
    }
  }
  const mapped = step.map({ map, mapResult } satisfies Mappable)
  if (mapped === null) return undefined
  const count = tr.steps.length
  const { from, to, slice, gapFrom } = step as Step & {
    from?: number
    to?: number
    slice?: Slice
    gapFrom?: number
  }
  if (
    from !== undefined &&
    to !== undefined &&
    slice?.openEnd === 0 &&
    gapFrom === undefined &&
    tr.doc.resolve(map(from)).parent.inlineContent
  ) {
    const isInOneBlock = tr.doc.resolve(map(from)).sameParent(tr.doc.resolve(map(to)))
    const foreign = isInOneBlock ? foreignContent(tr.doc, from, to, locate) : Fragment.empty
    tr.replace(
      map(from),
      Math.max(map(from), map(to)),
      new Slice(slice.content.append(foreign), slice.openStart, 0),
    )
  } else {
    tr.maybeStep(mapped)
  }
  return tr.steps[count]
}

/** The steps, which start from `base`, as a transaction on the rendered document. It has the selection that they have led to. */
export function rebase(
  base: Node,
  steps: readonly Step[],
  selection: Selection,
  around: Surroundings | undefined,
  mirror: Mirror,
  rendering: Rendering,
): Transaction {
  const { tr } = EditorState.create({ doc: rendering.doc })
  let locate = locator(base, around, mirror, rendering)
  for (const step of steps) locate = locateAfter(locate, step, rebaseStep(tr, step, locate))
  const resolve = (position: number) =>
    tr.doc.resolve(Math.min(locate(position) ?? position, tr.doc.content.size))
  return tr.setSelection(TextSelection.between(resolve(selection.anchor), resolve(selection.head)))
}
