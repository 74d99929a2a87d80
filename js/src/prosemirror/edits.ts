// Remembers which transactions have led to an editor's document, because a plugin's view sees only states.

import type { Node } from 'prosemirror-model'
import type { Transaction } from 'prosemirror-state'

import type { Step } from './kept.js'

/** What one or more transactions have done. */
export interface Edit {
  steps: readonly Step[]
  isUndoable: boolean
  /** The number of the composition that they belong to. */
  composition: unknown
}

export class EditLog {
  readonly #byResult = new WeakMap<Node, Edit & { before: Node }>()

  record(tr: Transaction): void {
    if (tr.doc === tr.before) return
    const root = (tr.getMeta('appendedTransaction') as Transaction | undefined) ?? tr
    this.#byResult.set(tr.doc, {
      before: tr.before,
      steps: [...tr.steps],
      isUndoable: root.getMeta('addToHistory') !== false,
      composition: root.getMeta('composition'),
    })
  }

  /** Returns and forgets the edit from one document to another; undefined if no transactions connect them. */
  take(from: Node, to: Node): Edit | undefined {
    const edits: Edit[] = []
    for (let doc = to; doc !== from;) {
      const edit = this.#byResult.get(doc)
      if (edit === undefined) return undefined
      this.#byResult.delete(doc)
      edits.unshift(edit)
      doc = edit.before
    }
    return {
      steps: edits.flatMap((edit) => edit.steps),
      isUndoable: edits.some((edit) => edit.isUndoable),
      composition: edits[0]?.composition,
    }
  }
}
