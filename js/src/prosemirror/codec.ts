// Converts single nodes and marks of one schema to their stored form and back.

import { DOMSerializer, Mark, type Attrs, type AttributeSpec, type DOMOutputSpec, type Node, type NodeType, type Schema } from 'prosemirror-model'

import type { Attributes, Expand, Scalar } from '../types.js'
import { isFields, MARKER, OBJECT, parseBlock, parseFields, parseNode, type Fields, type StoredNode } from './format.js'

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

/** Browsers ignore control characters and spaces before a URL, and tabs and line breaks in it. */
function runsScript(url: unknown): boolean {
  return /^(?:javascript|vbscript):/i.test(String(url).replace(/[^!-\uffff]/g, ''))
}

/** The attributes that are worth storing: all but those that are null, and are so by default. */
function storedAttrs(attrs: Attrs, specs: Record<string, AttributeSpec> = {}): Fields | undefined {
  const entries = Object.entries(attrs).filter(([name, value]) => value !== undefined && (value !== null || specs[name]?.default !== null))
  return entries.length > 0 ? Object.fromEntries(entries) : undefined
}

function cached<Result>(cache: Map<string, Result>, key: string, compute: () => Result): Result {
  if (!cache.has(key)) cache.set(key, compute())
  return cache.get(key) as Result
}

/** The node without its children. */
export function describeNode(node: Node): StoredNode {
  const marks = node.isBlock && node.marks.length > 0 ? node.marks.map((mark): unknown => mark.toJSON()) : undefined
  const content: unknown = node.isInline && node.childCount > 0 ? node.content.toJSON() : undefined
  return { type: node.type.name, attrs: storedAttrs(node.attrs, node.type.spec.attrs), marks, content }
}

/** The character that stands for an inline node other than text. */
export function characterOf(node: Node): string {
  return node.type.spec.linebreakReplacement === true ? MARKER : OBJECT
}

export function describeMark(mark: Mark): { key: string; value: Scalar } {
  const { type } = mark
  const attrs = storedAttrs(mark.attrs, type.spec.attrs)
  if (attrs === undefined) return { key: type.name, value: true }
  // A character has one value for each key, so marks of one type that may overlap need a key each.
  return type.excludes(type) ? { key: type.name, value: JSON.stringify(attrs) } : { key: `${type.name}:${JSON.stringify(attrs)}`, value: true }
}

export function expandOf(mark: Mark): Expand {
  return mark.type.spec.inclusive === false ? 'none' : 'after'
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
  readonly #scratch = typeof document === 'undefined' ? undefined : document.implementation.createHTMLDocument()

  constructor(schema: Schema) {
    const { type: text } = schema.text(' ')
    const holdsAnyText = (type: NodeType) => type.isTextblock && type.contentMatch.validEnd && type.contentMatch.matchType(text)?.validEnd === true
    const types = Object.values(schema.nodes).filter((type) => holdsAnyText(type) && !type.hasRequiredAttrs())
    const [first, ...others] = types.sort((a, b) => Number(a.spec.code === true) - Number(b.spec.code === true))
    if (first === undefined || schema.topNodeType.inlineContent) {
      throw new TypeError('collaboration needs a schema whose document consists of blocks, with one such as a paragraph that can hold any text')
    }
    this.schema = schema
    this.plainTypes = [first, ...others]
  }

  block(json: Scalar | undefined): KnownBlock {
    return cached(this.#blocks, typeof json === 'string' ? json : '', () => {
      const stored = parseBlock(json)
      const leaf = stored.leaf && this.#node(stored.leaf)
      const parents = stored.parents.flatMap((parent) => {
        const node = this.#node(parent)
        return node?.isBlock === true && !node.isTextblock && !node.isLeaf ? [{ node, isStart: parent.start === true }] : []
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
    return cached(this.#marks, JSON.stringify([key, value]), () => {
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
    const parts = known.isInline ? { content } : { marks }
    const read = (json: Fields) => this.#attempt(() => this.#checkedNode(this.schema.nodeFromJSON({ type, ...json })))
    return read({ attrs: isFields(attrs) ? attrs : {}, ...parts }) ?? read({ attrs: {} })
  }

  #checkedNode(node: Node): Node {
    if (node.isInline) node.check()
    this.#checkDrawing(node.attrs, node.type.spec.toDOM?.(node))
    node.forEach((child) => this.#checkedNode(child))
    return node.mark(node.marks.reduce((set, mark) => this.#checkedMark(mark).addToSet(set), Mark.none))
  }

  #checkedMark(mark: Mark): Mark {
    this.#checkDrawing(mark.attrs, mark.type.spec.toDOM?.(mark, true))
    return mark
  }

  /** Few schemas validate their attributes, and one such as a heading's level can make the view throw. */
  #checkDrawing(attrs: Attrs, drawing: DOMOutputSpec | undefined): void {
    if (runsScript(attrs.href) || runsScript(attrs.src)) throw new RangeError('the URL runs a script')
    if (this.#scratch !== undefined && Array.isArray(drawing)) DOMSerializer.renderSpec(this.#scratch, drawing as DOMOutputSpec)
  }

  #attempt<Result>(read: () => Result): Result | undefined {
    try {
      return read()
    } catch {
      return undefined
    }
  }
}
