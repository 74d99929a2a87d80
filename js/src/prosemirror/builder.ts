// Nests a sequence of blocks into a document that is valid for its schema.

import { Fragment, type ContentMatch, type Node } from 'prosemirror-model'

import type { Parent } from './codec.js'

/** A node that can still get children. */
interface Frame {
  node: Node
  match: ContentMatch
  children: Node[]
}

function frameOf(node: Node): Frame {
  return { node, match: node.type.contentMatch, children: [] }
}

/** The empty nodes that must come before a node, such as the paragraph at the start of a list item; null if it cannot come at all. */
function fillersBefore(match: ContentMatch, node: Node): Fragment | null {
  return match.matchType(node.type) === null ? match.fillBefore(Fragment.from(node)) : Fragment.empty
}

export class Builder {
  readonly #top: Frame
  /** The open nodes inside the top one, outermost first. */
  readonly #open: Frame[] = []
  #isExact = true

  constructor(top: Node) {
    this.#top = frameOf(top)
  }

  /** Whether each block so far has exactly the parents that it was given. */
  get isExact(): boolean {
    return this.#isExact
  }

  /** Adds a block inside as many of its parents as can hold it. Returns false if it has no place in the document. */
  add(leaf: Node, parents: readonly Parent[]): boolean {
    const path: Parent[] = []
    for (const parent of parents) {
      if (fillersBefore((path.at(-1) ?? this.#top).node.type.contentMatch, parent.node) !== null)
        path.push(parent)
    }
    for (; path.length > 0; path.pop()) {
      this.#isExact &&= path.length === parents.length
      if (this.#addInside(leaf, path)) return true
    }
    this.#isExact &&= parents.length === 0
    if (this.#addInside(leaf, [])) return true
    this.#isExact = false
    const wrappers = this.#top.match
      .findWrapping(leaf.type)
      ?.map((type) => ({ node: type.create(), isStart: true }))
    return wrappers !== undefined && this.#addInside(leaf, wrappers)
  }

  finish(): Node {
    this.#closeTo(0)
    return this.#complete(this.#top)
  }

  #addInside(leaf: Node, path: readonly Parent[]): boolean {
    const firstNew = path.findIndex(
      ({ node, isStart }, depth) => isStart || this.#open[depth]?.node.sameMarkup(node) !== true,
    )
    const nodes = [...path.map(({ node }) => node), leaf]
    // If an open parent is full, the block starts another one of the same kind.
    for (let depth = firstNew < 0 ? path.length : firstNew; depth >= 0; depth--) {
      const added = nodes.slice(depth)
      const { match } = this.#open[depth - 1] ?? this.#top
      if (
        added.some(
          (node, index) => fillersBefore(added[index - 1]?.type.contentMatch ?? match, node) === null,
        )
      ) {
        this.#isExact = false
        continue
      }
      this.#closeTo(depth)
      for (const node of added) {
        const frame = this.#innermost
        const fillers = fillersBefore(frame.match, node) ?? Fragment.empty
        fillers.forEach((filler) => frame.children.push(filler))
        frame.match = frame.match.matchFragment(fillers)?.matchType(node.type) ?? frame.match
        if (node === leaf) this.#append(node)
        else this.#open.push(frameOf(node))
      }
      return true
    }
    return false
  }

  get #innermost(): Frame {
    return this.#open.at(-1) ?? this.#top
  }

  #append(node: Node): void {
    const { node: parent, children } = this.#innermost
    children.push(node.mark(parent.type.allowedMarks(node.marks)))
  }

  #closeTo(depth: number): void {
    for (let frame; this.#open.length > depth && (frame = this.#open.pop());)
      this.#append(this.#complete(frame))
  }

  #complete({ node, match, children }: Frame): Node {
    return node.copy(Fragment.from(children).append(match.fillBefore(Fragment.empty, true) ?? Fragment.empty))
  }
}
