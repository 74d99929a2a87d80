// The nodes and the mark that show what a schema does not know. Each carries the JSON of the stored one in its attribute `stored`, so
// that survives dragging, the clipboard, JSON and HTML. `blocks/placeholders.rs` in the Rust library turns them back.

import {
  Schema,
  type Attrs,
  type DOMOutputSpec,
  type MarkSpec,
  type Node,
  type NodeSpec,
  type TagParseRule,
} from 'prosemirror-model'

import { wrongType } from '../check.js'
import { isFields, parseNode, type StoredNode } from './format.js'

export const UNKNOWN = {
  /** A block without content, such as a video. */
  block: 'crdtUnknownBlock',
  textblock: 'crdtUnknownTextblock',
  container: 'crdtUnknownContainer',
  /** A container with known children that are no blocks by themselves, such as items. The commands for lists take it for one. */
  list: 'crdtUnknownList',
  inline: 'crdtUnknownInline',
} as const

export const UNKNOWN_MARK = 'crdtUnknownMark'

export type PlaceholderKind = keyof typeof UNKNOWN

const NAMES: readonly string[] = Object.values(UNKNOWN)

export function isPlaceholder(node: Node): boolean {
  return NAMES.includes(node.type.name)
}

/** A container, or if it is a placeholder that cannot hold a child, one that can. */
export function holding(container: Node | undefined, child: Node | undefined): Node | undefined {
  if (container?.type.name !== UNKNOWN.container || child === undefined) return container
  const { contentMatch, schema } = container.type
  return contentMatch.matchType(child.type) === null
    ? schema.nodes[UNKNOWN.list]?.create(container.attrs)
    : container
}

/** The DOM attributes that make a placeholder visible without a style sheet. */
export function lookOf(type: string): Record<string, string> {
  return {
    class: 'crdt-unknown',
    'data-crdt-type': type,
    style: 'outline: var(--crdt-unknown-outline, 1px dashed #888)',
  }
}

export function labelOf(type: string): string {
  return `[${type}]`
}

export function drawPlaceholder(kind: PlaceholderKind | 'mark', { stored }: Attrs): DOMOutputSpec {
  const data = { [`data-crdt-${kind}`]: String(stored) }
  if (kind === 'mark') return ['span', data, 0]
  const type = parseNode(stored)?.type ?? ''
  const content = kind === 'block' || kind === 'inline' ? labelOf(type) : 0
  return [kind === 'inline' ? 'span' : 'div', { ...data, ...lookOf(type) }, content]
}

export function parseRules(kind: PlaceholderKind | 'mark'): TagParseRule[] {
  const getAttrs = (element: HTMLElement) => {
    const stored = element.getAttribute(`data-crdt-${kind}`)
    // Any page can put such an element on the clipboard.
    const { type, attrs = {}, marks = [] }: StoredNode = parseNode(stored) ?? { type: '' }
    return /^[^$]/.test(type) && type !== 'text' && isFields(attrs) && Array.isArray(marks) && { stored }
  }
  // An unknown block may be code, in which all spaces count.
  const whitespace = kind === 'textblock' ? { preserveWhitespace: 'full' as const } : {}
  return [{ tag: `[data-crdt-${kind}]`, priority: 100, getAttrs, ...whitespace }]
}

/** What the placeholders have in common in all schemas. Users can edit inside one, but cannot split or join it by accident. */
export const BEHAVIOUR = {
  block: { group: 'block', atom: true, draggable: true },
  textblock: { group: 'block', defining: true, isolating: true },
  container: { group: 'block', defining: true, isolating: true },
  list: { group: 'block', defining: true, isolating: true },
  inline: { group: 'inline', inline: true, atom: true, draggable: true },
} satisfies Record<PlaceholderKind, NodeSpec>

export const MARK_BEHAVIOUR = { excludes: '', inclusive: false } satisfies MarkSpec

/** The content expression of a placeholder. `types` tells for each type below the top node whether it is inline. */
export function contentOf(kind: PlaceholderKind, types: ReadonlyMap<string, boolean>): string {
  const names = (isInline: boolean) => [...types.keys()].filter((name) => types.get(name) === isInline)
  if (kind === 'container') return 'block+'
  // The group comes first, because ProseMirror takes the first type for a new block.
  if (kind === 'list') return `(${['block', ...names(false)].join(' | ')})+`
  return kind === 'textblock' ? `(${[...names(true), UNKNOWN.inline].join(' | ')})*` : ''
}

export function checkSchema(schema: Schema): void {
  if (!isFields(schema) || !('topNodeType' in schema))
    throw wrongType('schema', 'a ProseMirror schema', schema)
}

/**
 * A schema like this one that also has placeholders, in the groups `block` and `inline`. An editor with it shows the nodes and marks
 * of a newer app, and its users can move, copy and delete them.
 */
export function withPlaceholders(schema: Schema): Schema {
  checkSchema(schema)
  if (UNKNOWN_MARK in schema.marks) return schema
  const below = Object.values(schema.nodes).filter((type) => type !== schema.topNodeType)
  const types = new Map(below.map((type) => [type.name, type.isInline]))
  // The attribute has no default, so that no command creates a placeholder.
  const specOf = (kind: PlaceholderKind | 'mark') => ({
    attrs: { stored: {} },
    parseDOM: parseRules(kind),
    toDOM: ({ attrs }: { attrs: Attrs }) => drawPlaceholder(kind, attrs),
  })
  let { nodes } = schema.spec
  for (const kind of Object.keys(UNKNOWN) as PlaceholderKind[])
    nodes = nodes.addToEnd(UNKNOWN[kind], {
      ...BEHAVIOUR[kind],
      ...specOf(kind),
      content: contentOf(kind, types),
    })
  const marks = schema.spec.marks.addToEnd(UNKNOWN_MARK, { ...MARK_BEHAVIOUR, ...specOf('mark') })
  return new Schema({ ...schema.spec, nodes, marks })
}
