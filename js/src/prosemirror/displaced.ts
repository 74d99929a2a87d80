// Handles a caret whose block another user has deleted. The keystrokes that were meant for it must not change another block.

import type { Node } from 'prosemirror-model'
import { Selection, type Transaction } from 'prosemirror-state'

import type { Cursor } from '../types.js'
import { changedRange } from './kept.js'

/** For this many milliseconds, the user is taken not to have seen the deletion. */
const REACTION_MS = 1500

export class DisplacedCaret {
  #last: { cursor: Cursor; time: number; selection: Selection } | undefined

  /** Takes note of where the caret was, and moves it out of a table, where any other place is another cell. */
  displace(tr: Transaction, cursor: Cursor): void {
    const { $head } = tr.selection
    const depths = Array.from({ length: $head.depth }, (_, index) => index + 1)
    const table = depths.find((depth) => $head.node(depth).type.spec.tableRole === 'table')
    const outside = table === undefined ? null : (Selection.findFrom(tr.doc.resolve($head.after(table)), 1, true) ?? Selection.findFrom(tr.doc.resolve($head.before(table)), -1, true))
    if (outside !== null) tr.setSelection(outside)
    this.#last = { cursor, time: Date.now(), selection: tr.selection }
  }

  /** Must be told of each change of the selection that the user has not made. */
  follow(before: Selection, after: Selection): void {
    if (this.#last?.selection === before) this.#last.selection = after
  }

  /** Where the caret was, if it was displaced just now and has not been moved from this selection. */
  take(selection: Selection | undefined): Cursor | undefined {
    const last = this.#last
    this.#last = undefined
    return last !== undefined && last.selection === selection && Date.now() - last.time <= REACTION_MS ? last.cursor : undefined
  }
}

/** The text that an edit has typed; undefined if it has done anything else. */
export function typedText(before: Node, after: Node): string | undefined {
  const range = changedRange(before, after)
  if (range === undefined || !before.resolve(range.from).sameParent(before.resolve(range.to))) return undefined
  const { content } = after.slice(range.from, range.to + after.content.size - before.content.size)
  const text = content.textBetween(0, content.size)
  return after.resolve(range.from).parent.isTextblock && text !== '' && text.length === content.size && !text.includes('\n') ? text : undefined
}
