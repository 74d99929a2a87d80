// The stored tree of blocks, and which of its parts a schema allows where.

import { Fragment, type ContentMatch, type Node, type NodeType } from 'prosemirror-model'

import { isPlaceholder } from './placeholders.js'

/** A stored container. It has no node if the schema cannot show it. */
export interface Branch<Leaf> {
  node: Node | undefined
  children: Item<Leaf>[]
}

export type Item<Leaf> = Branch<Leaf> | Leaf

export function isBranch<Leaf extends object>(item: Item<Leaf>): item is Branch<Leaf> {
  return 'children' in item
}

export function fits(match: ContentMatch, node: Node | undefined): boolean {
  return node !== undefined && match.matchType(node.type) !== null
}

/** Tables have rules of their own, and those of an unknown container are unknown too. */
function staysWhole(node: Node | undefined): boolean {
  return node !== undefined && (node.type.spec.tableRole !== undefined || isPlaceholder(node))
}

/** Whether the children of a container, or else theirs, can take its place. */
export function canUnwrap<Leaf extends { node: Node | undefined }>(
  { node, children }: Branch<Leaf>,
  match: ContentMatch,
): boolean {
  if (staysWhole(node)) return false
  return children.every((child) => fits(match, child.node) || (isBranch(child) && canUnwrap(child, match)))
}

export class Shapes<Leaf extends { node: Node | undefined }> {
  readonly #toParagraph: (leaf: Leaf) => Node | undefined

  constructor(toParagraph: (leaf: Leaf) => Node | undefined) {
    this.#toParagraph = toParagraph
  }

  /** Undefined for a leaf that is no text. */
  asParagraph(leaf: Leaf): Node | undefined {
    return leaf.node?.isTextblock === false ? undefined : this.#toParagraph(leaf)
  }

  /**
   * One user can delete the child with which a container must start, such as the text of an item, while another adds to the rest.
   * This puts such leftovers before their containers, and drops those that are then empty. An item without any stays the same object.
   */
  withoutLeftovers(item: Item<Leaf>): Item<Leaf>[] {
    if (!isBranch(item)) return [item]
    const { node } = item
    const children = item.children.some(isBranch)
      ? item.children.flatMap((child) => this.withoutLeftovers(child))
      : item.children
    const first =
      node === undefined || staysWhole(node)
        ? 0
        : children.findIndex((child) => this.#canCome(child, node.type.contentMatch))
    if (first < 0) return children
    if (first === 0 && children.every((child, index) => child === item.children[index])) return [item]
    return [...children.slice(0, first), { node, children: children.slice(first) }]
  }

  /** The type for an item of the wrong kind. One user may add a bullet to a list while another makes it a list of tasks. */
  substituteFor(
    { node, children: [first] }: Branch<Leaf>,
    { defaultType }: ContentMatch,
  ): NodeType | undefined {
    // A node that belongs to a group, such as a quote, is something by itself.
    if (defaultType === null || first === undefined || node?.type.spec.group !== undefined) return undefined
    return !defaultType.isTextblock && this.#canCome(first, defaultType.contentMatch)
      ? defaultType
      : undefined
  }

  /** Whether an item can be shown at a place without a new node before it. */
  #canCome(item: Item<Leaf>, match: ContentMatch): boolean {
    if (fits(match, item.node)) return true
    if (!isBranch(item)) {
      // What a newer app has put first is no sign of a deletion.
      const isUnknown = item.node !== undefined && isPlaceholder(item.node)
      return (isUnknown && match.edgeCount > 0) || fits(match, this.asParagraph(item))
    }
    if (item.node === undefined) return true
    // One that may come later, as a nested list may in an item, is not taken apart to come first.
    if (match.fillBefore(Fragment.from(item.node)) !== null) return false
    return canUnwrap(item, match) || this.substituteFor(item, match) !== undefined
  }
}
