// Changes an editor's document to another with small steps, so that other plugins can map their decorations through them.

import type { Node } from 'prosemirror-model'
import { EditorState, type Transaction } from 'prosemirror-state'

import { edgePairs, refine, uniquePairs, type Pair } from './diff.js'

/** Each step takes time for all children of its node, so beyond this many changed ones a single step replaces them. */
const MAX_CHANGED_CHILDREN = 200

/** A run of spaces, a word in a script that has spaces, or any other character. */
const WORD = /\s+|[\p{sc=Latin}\p{sc=Greek}\p{sc=Cyrillic}\p{N}]+|./gsu

/** Text counts as one child for each word. */
function childrenOf(node: Node): Node[] {
  const children: Node[] = []
  node.forEach((child) => {
    if (child.text === undefined) children.push(child)
    for (const word of child.text?.match(WORD) ?? []) children.push(node.type.schema.text(word, child.marks))
  })
  return children
}

/** Pairs inline nodes such as footnotes in their order, so that the positions inside them are kept. */
function pairsWithContent(before: readonly Node[], after: readonly Node[]): Pair[] {
  const indexes = (nodes: readonly Node[]) => nodes.flatMap((node, index) => (node.isLeaf ? [] : [index]))
  const [old, wanted] = [indexes(before), indexes(after)]
  return old.length === wanted.length ? old.map((index, rank) => [index, wanted[rank] as number]) : []
}

function pairChildren(before: readonly Node[], after: readonly Node[]): Pair[] {
  const texts = (nodes: Node[]) => nodes.map((node) => node.textContent)
  const equal = edgePairs(before, after, (a, b) => a.eq(b))
  const similar = refine(before, after, equal, (a, b) => uniquePairs(texts(a), texts(b)))
  if (before[0]?.isInline === true) {
    // A word with other marks is replaced together with its changed neighbours.
    const same = similar.filter(([a, b]) => before[a]?.eq(after[b] as Node))
    const withContent = refine(before, after, same, pairsWithContent)
    return refine(before, after, withContent, (a, b) => edgePairs(a, b, (x, y) => x.eq(y)))
  }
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

/** Whether one insertion or deletion turns the content of a node into that of another, as after typing. */
function differsOnce(before: Node, after: Node): boolean {
  const [from, end] = [before.content.findDiffStart(after.content), before.content.findDiffEnd(after.content)]
  return from === null || end === null || Math.min(end.a, end.b) <= from
}

/** Goes from the end to the start, so that no step moves the positions of the next. */
function changeContent(tr: Transaction, start: number, before: Node, after: Node): void {
  if (before.inlineContent && differsOnce(before, after)) {
    replaceDifference(tr, start, before, after)
    return
  }
  const [oldChildren, newChildren] = [childrenOf(before), childrenOf(after)]
  const pairs = pairChildren(oldChildren, newChildren)
  const needsStep = ([a, b]: Pair, index: number) => {
    const [previousA, previousB] = pairs[index - 1] ?? [-1, -1]
    return a > previousA + 1 || b > previousB + 1 || oldChildren[a]?.eq(newChildren[b] as Node) !== true
  }
  if (pairs.filter(needsStep).length > MAX_CHANGED_CHILDREN) {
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
      const keepsContent = old.childCount > 0 && child.type.validContent(old.content)
      if (keepsContent) {
        tr.setNodeMarkup(position, child.type, child.attrs, child.marks)
        changeContent(tr, position + 1, old, child)
      } else {
        tr.replaceWith(position, position + old.nodeSize, child)
      }
    } else if (!old.eq(child)) {
      changeContent(tr, position + 1, old, child)
    }
    oldEnd = oldIndex
    newEnd = newIndex
  }
}

/** A transaction that gives the editor the content of `doc`. */
export function transactionTo(state: EditorState, doc: Node): Transaction {
  // An empty document has no positions to keep.
  if (Math.min(state.doc.content.size, doc.content.size) <= 2 && state.doc.childCount !== doc.childCount)
    return replaceAll(state, doc)
  try {
    const { tr } = state
    changeContent(tr, 0, state.doc, doc)
    if (tr.doc.content.eq(doc.content)) return tr
  } catch {
    // The schema does not allow a document between two of the steps.
  }
  return replaceAll(state, doc)
}

function replaceAll(state: EditorState, doc: Node): Transaction {
  return state.tr.replaceWith(0, state.doc.content.size, doc.content)
}

/** How the positions of one document correspond to those of another, as far as their content shows. */
export function mappingBetween(before: Node, after: Node): Transaction['mapping'] {
  return transactionTo(EditorState.create({ doc: before }), after).mapping
}
