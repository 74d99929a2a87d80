// Makes nodes that are valid for a schema from a stored tree, which a merge or a newer app may have given any shape.
//
// The leaves keep their order, and no container is shown twice. A node that the schema requires is added only where the content
// fits in no other way.

import { Fragment, type ContentMatch, type Node, type NodeType } from 'prosemirror-model'

import { isPlaceholder } from './placeholders.js'
import { canUnwrap, fits, isBranch, Shapes, type Branch, type Item } from './shapes.js'

/** A leaf with the node that shows it. */
export interface Placed<Leaf> {
  leaf: Leaf
  node: Node
  /** Whether the whole item that it came with is shown as it is stored. */
  isExact: boolean
}

/** A node that can still get children. */
interface Frame {
  node: Node
  match: ContentMatch
  children: Node[]
  parent: Frame | undefined
}

export class Builder<Leaf extends { node: Node | undefined }> {
  readonly #top: Frame
  readonly #plainTypes: readonly NodeType[]
  readonly #retype: (leaf: Leaf, type: NodeType) => Node | undefined
  readonly #shapes: Shapes<Leaf>
  /** The frames that can still get children, starting with the top one. */
  readonly #open: Frame[]
  readonly #placed: Placed<Leaf>[] = []
  #hasRepaired = false
  #isRegular = true

  /** The items will follow `match` in `top`. `retype` shows the text of a leaf in one of the plain types. */
  constructor(
    top: Node,
    match: ContentMatch,
    plainTypes: readonly [NodeType, ...NodeType[]],
    retype: (leaf: Leaf, type: NodeType) => Node | undefined,
  ) {
    this.#top = { node: top, match, children: [], parent: undefined }
    this.#open = [this.#top]
    this.#plainTypes = plainTypes
    this.#retype = retype
    this.#shapes = new Shapes((leaf) => retype(leaf, plainTypes[0]))
  }

  get placed(): readonly Placed<Leaf>[] {
    return this.#placed
  }

  /** Whether each item has become one node, which does not depend on the items around it. */
  get isRegular(): boolean {
    return this.#isRegular
  }

  /** Adds an item at the top level. If the document is full, it returns the first leaf that has no place. */
  add(item: Item<Leaf>): Leaf | undefined {
    const [first, count] = [this.#placed.length, this.#topCount]
    const parts = this.#shapes.withoutLeftovers(item)
    this.#hasRepaired = parts[0] !== item
    this.#isRegular &&= parts.length === 1 && fits(this.#top.match, parts[0]?.node)
    const overflow = this.#addAll(parts, this.#top)
    this.#isRegular &&= this.#topCount === count + 1
    this.#noteRepairs(first)
    return overflow
  }

  /** The nodes for the items. With `isEnd`, they are followed by those that the top node requires. */
  finish(isEnd: boolean): Fragment {
    this.#closeTo(this.#top)
    if (!isEnd) return Fragment.fromArray(this.#top.children)
    this.#isRegular &&= this.#top.match.validEnd
    return this.#contentOf(this.#top)
  }

  get #topCount(): number {
    return this.#top.children.length + Number(this.#open.length > 1)
  }

  #noteRepairs(first: number): void {
    if (!this.#hasRepaired) return
    for (const placed of this.#placed.slice(first)) placed.isExact = false
  }

  #addAll(items: readonly Item<Leaf>[], parent: Frame): Leaf | undefined {
    for (const item of items) {
      // A leaf that has fitted only further out has closed its container. The rest of that follows it.
      while (!this.#open.includes(parent)) parent = parent.parent ?? this.#top
      if (isBranch(item)) {
        const overflow = this.#addAll(item.children, this.#frameFor(item, parent))
        if (overflow !== undefined) return overflow
      } else if (!this.#addLeaf(item, parent)) {
        return item
      }
    }
    return undefined
  }

  /** The frame that gets the children of a container. */
  #frameFor(branch: Branch<Leaf>, parent: Frame): Frame {
    const { node } = branch
    if (node !== undefined && fits(parent.match, node)) return this.#enter(node, parent)
    this.#hasRepaired = true
    if (node === undefined) return parent

    // The parent has room for one such node, and two users have made one each.
    const previous = this.#open[this.#open.indexOf(parent) + 1]
    if (previous?.node.type === node.type) return previous
    if (canUnwrap(branch, parent.match)) return parent
    // What is left of an item without its text goes to the item before it.
    if (previous !== undefined && fits(previous.match, node)) return this.#enter(node, previous)
    if (this.#fillBefore(node, parent)) return this.#enter(node, parent)
    const substitute = this.#shapes.substituteFor(branch, parent.match)
    return substitute === undefined ? parent : this.#enter(substitute.create(node.attrs), parent)
  }

  #addLeaf(leaf: Leaf, parent: Frame): boolean {
    const own = leaf.node
    if (own !== undefined && fits(parent.match, own)) return this.#place(leaf, own, parent)
    this.#hasRepaired = true

    // An item whose text has become a heading still shows that text first. A document keeps its empty title instead.
    const paragraph = parent === this.#top ? undefined : this.#shapes.asParagraph(leaf)
    if (paragraph !== undefined && fits(parent.match, paragraph)) return this.#place(leaf, paragraph, parent)
    const plain = this.#plainTypes.flatMap((type) => this.#retype(leaf, type) ?? [])
    const depth = this.#open.indexOf(parent)
    const [inside, outside] = [this.#open.slice(depth), this.#open.slice(0, depth).reverse()]
    // Only a block that would be lost as text leaves its container before it changes its type.
    const isObject = own !== undefined && !own.isTextblock && !isPlaceholder(own)
    const forms = own === undefined ? [plain] : isObject ? [[own], plain] : [[own, ...plain]]
    for (const nodes of forms) {
      const filled = nodes.find((node) => this.#fillBefore(node, parent))
      if (filled !== undefined) return this.#place(leaf, filled, parent)
      if (this.#wrap(leaf, nodes, inside, 0)) return true
      if ([1, Infinity].some((most) => this.#wrap(leaf, nodes, [...inside, ...outside], most))) return true
    }
    return false
  }

  /** Places a leaf in the first frame that can hold one of its forms, with at most so many new nodes around it. */
  #wrap(leaf: Leaf, forms: readonly Node[], frames: readonly Frame[], most: number): boolean {
    for (let frame of frames) {
      for (const node of forms) {
        const wrappers = frame.match.findWrapping(node.type)
        if (wrappers === null || wrappers.length > most) continue
        for (const type of wrappers) frame = this.#enter(type.create(), frame)
        return this.#place(leaf, node, frame)
      }
    }
    return false
  }

  /** Adds the empty nodes that must come before a node. Returns false if it cannot come at all. */
  #fillBefore(node: Node, frame: Frame): boolean {
    const fillers = frame.match.fillBefore(Fragment.from(node))
    fillers?.forEach((filler) => frame.children.push(this.#admit(filler, frame)))
    return fillers !== null
  }

  #place(leaf: Leaf, wanted: Node, frame: Frame): true {
    const node = this.#admit(wanted, frame)
    frame.children.push(node)
    this.#placed.push({ leaf, node, isExact: true })
    return true
  }

  #enter(node: Node, parent: Frame): Frame {
    const frame = { node: this.#admit(node, parent), match: node.type.contentMatch, children: [], parent }
    this.#open.push(frame)
    return frame
  }

  /** Makes room for the next child of a frame. Returns the child without the marks that are not allowed there. */
  #admit(node: Node, frame: Frame): Node {
    this.#closeTo(frame)
    frame.match = frame.match.matchType(node.type) ?? frame.match
    return node.mark(frame.node.type.allowedMarks(node.marks))
  }

  #closeTo(frame: Frame): void {
    while (this.#open.at(-1) !== frame) {
      const closed = this.#open.pop() as Frame
      closed.parent?.children.push(closed.node.copy(this.#contentOf(closed)))
    }
  }

  #contentOf({ match, children }: Frame): Fragment {
    const content = Fragment.fromArray(children)
    return match.validEnd ? content : content.append(match.fillBefore(Fragment.empty, true) ?? Fragment.empty)
  }
}
