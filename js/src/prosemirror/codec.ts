// Converts stored nodes and marks to those of one schema.

import {
  DOMSerializer,
  Fragment,
  Mark,
  type Attrs,
  type DOMOutputSpec,
  type MarkType,
  type Node,
  type NodeType,
  type Schema,
} from 'prosemirror-model'

import type { Attributes, Scalar, Span } from '../types.js'
import {
  isFields,
  isStoredNode,
  LINE_FEED,
  NODE,
  OBJECT,
  parseFields,
  parseNode,
  type Fields,
  type StoredNode,
} from './format.js'
import { UNKNOWN, UNKNOWN_MARK, type PlaceholderKind } from './placeholders.js'
import { plainTypesOf } from './schema.js'

/** Longer JSON, such as that of an embedded image, is decoded again instead of being kept in each of its versions. */
const MAX_CACHED_LENGTH = 500

/** Whether attributes have a URL that runs a script. Browsers ignore control characters and spaces before one, and tabs and line breaks in it. */
export function runsScript({ href, src }: Attrs): boolean {
  if (href === undefined && src === undefined) return false
  return [href, src].some((url) => /^(?:javascript|vbscript):/i.test(String(url).replace(/[^!-\uffff]/g, '')))
}

function cached<Result>(cache: Map<string, Result>, key: string, compute: () => Result): Result {
  if (key.length > MAX_CACHED_LENGTH) return compute()
  if (!cache.has(key)) cache.set(key, compute())
  return cache.get(key) as Result
}

function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}

function nodesIn(list: unknown): StoredNode[] {
  return Array.isArray(list) ? list.filter(isStoredNode) : []
}

function attrsOf({ attrs }: StoredNode): Fields {
  return isFields(attrs) ? attrs : {}
}

/** The stored attributes that a type lacks; undefined if there are none. */
export function unknownAttrs(stored: StoredNode, { spec }: NodeType | MarkType): Fields | undefined {
  const entries = Object.entries(attrsOf(stored))
  const unknown = entries.filter(([name, value]) => value !== null && !Object.hasOwn(spec.attrs ?? {}, name))
  return unknown.length === 0 ? undefined : Object.fromEntries(unknown)
}

function withMarks(set: readonly Mark[], added: readonly Mark[], parent?: NodeType): readonly Mark[] {
  for (const mark of added) {
    if (parent === undefined || parent.allowsMarkType(mark.type)) set = mark.addToSet(set)
  }
  return set
}

/**
 * Reads stored nodes and marks. Whatever the schema does not know, rejects or cannot draw reads as a placeholder, or as undefined if
 * the schema has none.
 */
export class Decoder {
  readonly schema: Schema
  /** The types that can show text whose own block cannot, the preferred one first. */
  readonly plainTypes: readonly [NodeType, ...NodeType[]]
  readonly #blocks = new Map<string, Node | undefined>()
  readonly #containers = new Map<string, Node | undefined>()
  readonly #inlines = new Map<string, Node | undefined>()
  readonly #marks = new Map<string, readonly Mark[]>()
  readonly #rejected = new Map<string, unknown>()
  #hasHiddenAttrs = false
  /** A document in which nothing loads or runs. */
  readonly #scratch =
    typeof document === 'undefined' ? undefined : document.implementation.createHTMLDocument()

  constructor(schema: Schema) {
    this.schema = schema
    this.plainTypes = plainTypesOf(schema)
  }

  /** The values that are shown as defaults, each as a type, an attribute and the value. An edit must not store those defaults. */
  get rejected(): unknown[] {
    return [...this.#rejected.values()]
  }

  /** Whether any node so far has had an attribute that the schema lacks. */
  get hasHiddenAttrs(): boolean {
    return this.#hasHiddenAttrs
  }

  /** A block without children, and without its content. */
  block(json: string): Node | undefined {
    return cached(this.#blocks, json, () => {
      const stored = parseNode(json)
      if (stored === undefined) return undefined
      const { atom, ...markup } = stored
      const node = this.#node(stored)
      return node?.isBlock === true ? node : this.#placeholder(atom === true ? 'block' : 'textblock', markup)
    })
  }

  /** An ancestor of blocks, without its children. */
  container(json: string): Node | undefined {
    return cached(this.#containers, json, () => {
      const stored = parseNode(json)
      if (stored === undefined) return undefined
      const node = this.#node(stored)
      return node?.isBlock === true && !node.isTextblock && !node.isLeaf
        ? node
        : this.#placeholder('container', stored)
    })
  }

  /** A new block like `empty` with this content; undefined if that is not valid. An inline node that it cannot hold shows as its character. */
  fill(empty: Node, spans: readonly Span[]): Node | undefined {
    const { type } = empty
    const children: Node[] = []
    let match = type.contentMatch
    for (const { text, attributes } of spans) {
      const marks = this.#marksOf(attributes, type)
      const inline = this.#inline(attributes[NODE])
      for (const part of inline === undefined ? [text] : text) {
        const isNode =
          inline !== undefined &&
          (part === OBJECT || part === LINE_FEED) &&
          match.matchType(inline.type) !== null
        const child = isNode
          ? inline.mark(withMarks(marks, inline.marks, type))
          : this.schema.text(part, marks)
        children.push(child)
        match = match.matchType(child.type) ?? match
      }
    }
    const content = Fragment.fromArray(children)
    if (!type.validContent(content)) return undefined
    // Each block is an object of its own, by which the writer recognizes it after a move.
    return children.length === 0 ? type.create(empty.attrs, content, empty.marks) : empty.copy(content)
  }

  /** Whether a span has an inline node or a mark of which nothing is shown, not even a placeholder. */
  hides(attributes: Attributes): boolean {
    return Object.entries(attributes).some(([key, value]) => {
      if (key === NODE) return parseNode(value)?.type !== 'text' && this.#inline(value) === undefined
      return (value === true || typeof value === 'string') && this.#attribute(key, value).length === 0
    })
  }

  #inline(json: Scalar | undefined): Node | undefined {
    if (typeof json !== 'string') return undefined
    return cached(this.#inlines, json, () => {
      const stored = parseNode(json)
      if (stored === undefined || stored.type === 'text') return undefined
      const node = this.#whole(stored)
      return node?.isInline === true ? node : this.#placeholder('inline', stored)
    })
  }

  /** An inline node or a part of one, with all its content. Undefined if any of that would be missing. */
  #whole(stored: StoredNode): Node | undefined {
    const marks = nodesIn(stored.marks).map((mark) => this.#mark(mark, mark))
    if (marks.some((shown) => shown.length === 0)) return undefined
    const set = withMarks(Mark.none, marks.flat())
    if (stored.type === 'text')
      return attempt(() => this.schema.nodeFromJSON({ ...stored, marks: [] }).mark(set))
    const content = nodesIn(stored.content).map((child) => this.#whole(child))
    if (!content.every((child) => child !== undefined)) return undefined
    const node = this.#node({ ...stored, marks: [] }, content)
    if (node?.type.validContent(node.content) !== true) return undefined
    return node.mark(withMarks(set, node.isInline ? this.#extension(stored, node.type, {}) : []))
  }

  /** The marks of a span in a block of this type. Of marks that exclude each other, all replicas show the same one. */
  #marksOf(attributes: Attributes, parent: NodeType): readonly Mark[] {
    let marks = Mark.none
    for (const key of Object.keys(attributes).sort()) {
      if (key !== NODE) marks = withMarks(marks, this.#attribute(key, attributes[key] ?? null), parent)
    }
    return marks
  }

  #attribute(key: string, value: Scalar): readonly Mark[] {
    if (value !== true && typeof value !== 'string') return Mark.none
    return cached(this.#marks, value === true ? key : `${key}\0${value}`, () => {
      const colon = key.indexOf(':{')
      const [type, json] = colon < 0 ? [key, value] : [key.slice(0, colon), key.slice(colon + 1)]
      const attrs = json === true ? {} : parseFields(json)
      const carried = { type: key, stored: value }
      return attrs === undefined ? this.#carrier(carried) : this.#mark({ type, attrs }, carried)
    })
  }

  /** A mark with the placeholder for its unknown attributes, or else a placeholder with `carried`. */
  #mark(stored: StoredNode, carried: Fields): Mark[] {
    const mark = this.#knownMark(stored)
    if (mark === undefined) return this.#carrier(carried)
    // Marks that may overlap are told apart by their attributes.
    return [mark, ...this.#extension(stored, mark.type, mark.type.excludes(mark.type) ? {} : mark.attrs)]
  }

  #knownMark(stored: StoredNode): Mark | undefined {
    const mark = attempt(() => this.schema.markFromJSON({ type: stored.type, attrs: attrsOf(stored) }))
    if (mark === undefined || attempt(() => runsScript(mark.attrs)) !== false) return undefined
    return this.#canDraw(() => mark.type.spec.toDOM?.(mark, true)) ? mark : undefined
  }

  #extension(stored: StoredNode, type: NodeType | MarkType, known: Attrs): Mark[] {
    const attrs = unknownAttrs(stored, type)
    return attrs === undefined ? [] : this.#carrier({ type: stored.type, attrs, extends: known })
  }

  #carrier(stored: Fields): Mark[] {
    const mark = this.schema.marks[UNKNOWN_MARK]?.create({ stored: JSON.stringify(stored) })
    return mark === undefined ? [] : [mark]
  }

  #placeholder(kind: PlaceholderKind, stored: StoredNode): Node | undefined {
    return this.schema.nodes[UNKNOWN[kind]]?.create({ stored: JSON.stringify(stored) })
  }

  /** An attribute that is not valid gets its default, if it has one. */
  #node(stored: StoredNode, content: Node[] = []): Node | undefined {
    const type = this.schema.nodes[stored.type]
    if (type === undefined || type.isText || type === this.schema.topNodeType) return undefined
    this.#hasHiddenAttrs ||= unknownAttrs(stored, type) !== undefined
    const marks = withMarks(
      Mark.none,
      nodesIn(stored.marks).flatMap((mark) => this.#knownMark(mark) ?? []),
    )
    const create = (attrs: Fields) =>
      attempt(() => {
        const node = this.schema.nodeFromJSON({ type: stored.type, attrs })
        return runsScript(node.attrs) ? undefined : node.copy(Fragment.fromArray(content)).mark(marks)
      })

    // The first choice keeps all attributes, the next ones all but one, and the last one none.
    const attrs = attrsOf(stored)
    const names = Object.keys(type.spec.attrs ?? {}).filter((name) => Object.hasOwn(attrs, name))
    for (const dropped of [[], ...names.map((name) => [name]), names]) {
      const node = create(
        Object.fromEntries(Object.entries(attrs).filter(([name]) => !dropped.includes(name))),
      )
      if (node === undefined || !this.#canDraw(() => type.spec.toDOM?.(node))) continue
      for (const name of dropped) {
        const entry = [stored.type, name, attrs[name]]
        this.#rejected.set(JSON.stringify(entry), entry)
      }
      return node
    }
    // If the defaults fail too, the drawing needs content that the node does not have yet, as that of a table does.
    return type.isLeaf ? undefined : create(attrs)
  }

  /** Few schemas validate their attributes, and one such as a heading's level can make the view throw. */
  #canDraw(toDOM: () => DOMOutputSpec | undefined): boolean {
    // Without a DOM there is no view to protect, and `toDOM` may need one.
    if (this.#scratch === undefined) return true
    try {
      const drawing = toDOM()
      if (Array.isArray(drawing)) DOMSerializer.renderSpec(this.#scratch, drawing as DOMOutputSpec)
      return true
    } catch {
      return false
    }
  }
}
