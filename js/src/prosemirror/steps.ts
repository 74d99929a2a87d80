// Changes an editor's document to another with small steps, so that other plugins can map their decorations through them.

import type { Node } from 'prosemirror-model'
import { EditorState, type Transaction } from 'prosemirror-state'

import { edgePairs, refine, uniquePairs, type Pair } from './diff.js'

/** Each step takes time for all children of its node, so beyond this many changed ones a single step replaces them. */
const MAX_CHANGED_CHILDREN = 200

function childrenOf(node: Node): Node[] {
  const children: Node[] = []
  node.forEach((child) => children.push(child))
  return children
}

function pairChildren(before: readonly Node[], after: readonly Node[]): Pair[] {
  const texts = (nodes: Node[]) => nodes.map((node) => node.textContent)
  const equal = edgePairs(before, after, (a, b) => a.eq(b))
  const similar = refine(before, after, equal, (a, b) => uniquePairs(texts(a), texts(b)))
  return refine(before, after, similar, (a, b) =>
    a.length === b.length ? a.map((_, index) => [index, index]) : [],
  )
}

/** Replaces the range in which the contents of two nodes differ. That of `before` is at `start`. */
function replaceDifference(tr: Transaction, start: number, before: Node, after: Node): void {
  const [from, end] = [before.content.findDiffStart(after.content), before.content.findDiffEnd(after.content)]
  if (from === null || end === null) return
  const overlap = Math.max(0, from - Math.min(end.a, end.b))
  const [a, b] = [before.resolve(from), before.resolve(end.a + overlap)]
  const slice = after.slice(from, end.b + overlap)
  if (a.depth - slice.openStart === b.depth - slice.openEnd) tr.replace(start + a.pos, start + b.pos, slice)
  else tr.replaceWith(start, start + before.content.size, after.content)
}

/** Goes from the end to the start, so that no step moves the positions of the next. */
function changeContent(tr: Transaction, start: number, before: Node, after: Node): void {
  if (before.inlineContent) {
    replaceDifference(tr, start, before, after)
    return
  }
  const [oldChildren, newChildren] = [childrenOf(before), childrenOf(after)]
  const pairs = pairChildren(oldChildren, newChildren)
  if (
    pairs.filter(([oldIndex, newIndex]) => !before.child(oldIndex).eq(after.child(newIndex))).length >
    MAX_CHANGED_CHILDREN
  ) {
    replaceDifference(tr, start, before, after)
    return
  }
  let [oldEnd, newEnd, position] = [oldChildren.length, newChildren.length, start + before.content.size]
  for (const [oldIndex, newIndex] of [[-1, -1] as const, ...pairs].reverse()) {
    if (oldIndex + 1 < oldEnd || newIndex + 1 < newEnd) {
      const removed = before.type.create(before.attrs, oldChildren.slice(oldIndex + 1, oldEnd))
      position -= removed.content.size
      replaceDifference(
        tr,
        position,
        removed,
        after.type.create(after.attrs, newChildren.slice(newIndex + 1, newEnd)),
      )
    }
    const [old, child] = [oldChildren[oldIndex], newChildren[newIndex]]
    if (old === undefined || child === undefined) break
    position -= old.nodeSize
    if (!old.sameMarkup(child)) {
      if (old.childCount > 0 && old.content.eq(child.content))
        tr.setNodeMarkup(position, child.type, child.attrs, child.marks)
      else tr.replaceWith(position, position + old.nodeSize, child)
    } else if (!old.eq(child)) {
      changeContent(tr, position + 1, old, child)
    }
    oldEnd = oldIndex
    newEnd = newIndex
  }
}

/** A transaction that gives the editor the content of `doc`. */
export function transactionTo(state: EditorState, doc: Node): Transaction {
  try {
    const { tr } = state
    changeContent(tr, 0, state.doc, doc)
    if (tr.doc.content.eq(doc.content)) return tr
  } catch {
    // The schema does not allow a document between two of the steps.
  }
  return state.tr.replaceWith(0, state.doc.content.size, doc.content)
}

/** How the positions of one document correspond to those of another, as far as their content shows. */
export function mappingBetween(before: Node, after: Node): Transaction['mapping'] {
  return transactionTo(EditorState.create({ doc: before }), after).mapping
}
