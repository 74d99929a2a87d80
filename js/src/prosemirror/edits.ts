// Remembers which transactions have led to an editor's document, because a plugin's view sees only states.

import type { Node } from 'prosemirror-model'
import type { Transaction } from 'prosemirror-state'

import type { StepMap } from './cells.js'

/** What one or more transactions have done. */
export interface Edit {
  maps: readonly StepMap[]
  isUndoable: boolean
}

export class EditLog {
  readonly #byResult = new WeakMap<Node, Edit & { before: Node }>()

  record(tr: Transaction): void {
    const root = (tr.getMeta('appendedTransaction') as Transaction | undefined) ?? tr
    if (tr.doc !== tr.before) this.#byResult.set(tr.doc, { before: tr.before, maps: tr.mapping.maps, isUndoable: root.getMeta('addToHistory') !== false })
  }

  /** Returns and forgets the edit from one document to another; undefined if no transactions connect them. */
  take(from: Node, to: Node): Edit | undefined {
    const edits: Edit[] = []
    for (let doc = to; doc !== from; ) {
      const edit = this.#byResult.get(doc)
      if (edit === undefined) return undefined
      this.#byResult.delete(doc)
      edits.unshift(edit)
      doc = edit.before
    }
    return { maps: edits.flatMap((edit) => edit.maps), isUndoable: edits.some((edit) => edit.isUndoable) }
  }
}
