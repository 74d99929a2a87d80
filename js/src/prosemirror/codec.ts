// Converts stored nodes and marks to those of one schema.

import {
  DOMSerializer,
  Mark,
  type Attrs,
  type DOMOutputSpec,
  type Node,
  type NodeType,
  type Schema,
} from 'prosemirror-model'

import type { Attributes, Scalar } from '../types.js'
import {
  isFields,
  LINE_FEED,
  OBJECT,
  parseBlock,
  parseFields,
  parseNode,
  type Fields,
  type StoredNode,
} from './format.js'

/** An ancestor of a block. Its node has no content. */
export interface Parent {
  node: Node
  isStart: boolean
}

/** The parts of a block's description that the schema knows. */
export interface KnownBlock {
  leaf: Node | undefined
  parents: Parent[]
}

/** Whether attributes have a URL that runs a script. Browsers ignore control characters and spaces before one, and tabs and line breaks in it. */
export function runsScript({ href, src }: Attrs): boolean {
  return [href, src].some((url) => /^(?:javascript|vbscript):/i.test(String(url).replace(/[^!-\uffff]/g, '')))
}

function cached<Result>(cache: Map<string, Result>, key: string, compute: () => Result): Result {
  if (!cache.has(key)) cache.set(key, compute())
  return cache.get(key) as Result
}

/** The character that stands for an inline node other than text. */
export function characterOf(node: Node): string {
  return node.type.spec.linebreakReplacement === true ? LINE_FEED : OBJECT
}

/** Reads stored nodes and marks. Whatever the schema does not know, rejects or cannot draw reads as undefined. */
export class Decoder {
  readonly schema: Schema
  /** The types that can show text whose own block cannot, the preferred one first. */
  readonly plainTypes: readonly [NodeType, ...NodeType[]]
  readonly #blocks = new Map<string, KnownBlock>()
  readonly #inlines = new Map<string, Node | undefined>()
  readonly #marks = new Map<string, Mark | undefined>()
  /** A document in which nothing loads or runs. */
  readonly #scratch =
    typeof document === 'undefined' ? undefined : document.implementation.createHTMLDocument()

  constructor(schema: Schema) {
    const { type: text } = schema.text(' ')
    const holdsAnyText = (type: NodeType) =>
      type.isTextblock && type.contentMatch.validEnd && type.contentMatch.matchType(text)?.validEnd === true
    const types = Object.values(schema.nodes).filter((type) => holdsAnyText(type) && !type.hasRequiredAttrs())
    const [first, ...others] = types.sort(
      (a, b) => Number(a.spec.code === true) - Number(b.spec.code === true),
    )
    if (first === undefined || schema.topNodeType.inlineContent) {
      throw new TypeError(
        'collaboration needs a schema whose document consists of blocks, with one such as a paragraph that can hold any text',
      )
    }
    this.schema = schema
    this.plainTypes = [first, ...others]
  }

  /** What the Rust library needs to know of the schema, in JSON. */
  describeSchema(): string {
    const { nodes, marks, linebreakReplacement } = this.schema
    const each = <Item>(items: Readonly<Record<string, Item>>, describe: (item: Item) => unknown) =>
      Object.fromEntries(Object.entries(items).map(([name, item]) => [name, describe(item)]))
    // Only a simple default can be left out of what is stored. No value is equal to the marker for the others.
    const defaultOf = ({ default: value }: { default?: unknown }) =>
      value === null || ['string', 'number', 'boolean'].includes(typeof value) ? value : { $none: true }
    return JSON.stringify({
      nodes: each(nodes, (type) => each(type.spec.attrs ?? {}, defaultOf)),
      marks: each(marks, (type) => ({
        grows: type.spec.inclusive !== false,
        overlaps: !type.excludes(type),
      })),
      plain: this.plainTypes[0].name,
      lineBreak: linebreakReplacement?.name,
    })
  }

  block(json: string | undefined): KnownBlock {
    return cached(this.#blocks, json ?? '', () => {
      const stored = parseBlock(json)
      const leaf = stored.leaf && this.#node(stored.leaf)
      const parents = stored.parents.flatMap((parent) => {
        const node = this.#node(parent)
        return node?.isBlock === true && !node.isTextblock && !node.isLeaf
          ? [{ node, isStart: parent.start === true }]
          : []
      })
      return { leaf: leaf?.isBlock === true ? leaf : undefined, parents }
    })
  }

  inline(json: Scalar | undefined): Node | undefined {
    if (typeof json !== 'string') return undefined
    return cached(this.#inlines, json, () => {
      const stored = parseNode(json)
      const node = stored && this.#node(stored)
      return node?.isInline === true ? node : undefined
    })
  }

  mark(key: string, value: Scalar): Mark | undefined {
    if (value !== true && typeof value !== 'string') return undefined
    return cached(this.#marks, value === true ? key : `${key}\0${value}`, () => {
      const colon = key.indexOf(':{')
      const [type, json] = colon < 0 ? [key, value] : [key.slice(0, colon), key.slice(colon + 1)]
      const attrs = json === true ? {} : parseFields(json)
      return attrs && this.#attempt(() => this.#checkedMark(this.schema.markFromJSON({ type, attrs })))
    })
  }

  /** The marks of a span in a block of this type. Of marks that exclude each other, all replicas show the same one. */
  marks(attributes: Attributes, parent: NodeType): readonly Mark[] {
    let marks = Mark.none
    for (const key of Object.keys(attributes).sort()) {
      const mark = this.mark(key, attributes[key] ?? null)
      if (mark !== undefined && parent.allowsMarkType(mark.type)) marks = mark.addToSet(marks)
    }
    return marks
  }

  /** A node with attributes that are not valid gets the defaults, if it has any. */
  #node({ type, attrs, marks, content }: StoredNode): Node | undefined {
    const known = this.schema.nodes[type]
    if (known === undefined || known.isText || known === this.schema.topNodeType) return undefined
    const read = (json: Fields) =>
      this.#attempt(() => this.#checkedNode(this.schema.nodeFromJSON({ type, ...json })))
    const stored = read({
      attrs: isFields(attrs) ? attrs : {},
      ...(known.isInline ? { content } : { marks }),
    })
    if (stored !== undefined && this.#canDraw(stored)) return stored
    const standard = read({ attrs: {} })
    // If the defaults fail too, the drawing needs content that the node does not have yet, as that of a table does.
    return standard !== undefined && this.#canDraw(standard) ? standard : known.isLeaf ? undefined : stored
  }

  #checkedNode(node: Node): Node {
    if (node.isInline) node.check()
    if (runsScript(node.attrs)) throw new RangeError('the URL runs a script')
    node.forEach((child) => this.#checkedNode(child))
    return node.mark(node.marks.reduce((set, mark) => this.#checkedMark(mark).addToSet(set), Mark.none))
  }

  #checkedMark(mark: Mark): Mark {
    if (runsScript(mark.attrs)) throw new RangeError('the URL runs a script')
    if (this.#scratch !== undefined) this.#draw(mark.type.spec.toDOM?.(mark, true))
    return mark
  }

  /** Few schemas validate their attributes, and one such as a heading's level can make the view throw. */
  #canDraw(node: Node): boolean {
    const draw = (part: Node): true => {
      this.#draw(part.type.spec.toDOM?.(part))
      part.forEach(draw)
      return true
    }
    // Without a DOM there is no view to protect, and `toDOM` may need one.
    return this.#scratch === undefined || this.#attempt(() => draw(node)) === true
  }

  #draw(drawing: DOMOutputSpec | undefined): void {
    if (this.#scratch !== undefined && Array.isArray(drawing))
      DOMSerializer.renderSpec(this.#scratch, drawing as DOMOutputSpec)
  }

  #attempt<Result>(read: () => Result): Result | undefined {
    try {
      return read()
    } catch {
      return undefined
    }
  }
}
