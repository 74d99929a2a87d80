// What the binding and the Rust library need to know of a schema.

import type { AttributeSpec, ContentMatch, NodeType, Schema } from 'prosemirror-model'

import { UNKNOWN } from './placeholders.js'

/** The types that can show text whose own block cannot, the preferred one first. */
export function plainTypesOf(schema: Schema): [NodeType, ...NodeType[]] {
  const { type: text } = schema.text(' ')
  const holdsAnyText = (type: NodeType) =>
    type.isTextblock && type.contentMatch.validEnd && type.contentMatch.matchType(text)?.validEnd === true
  const types = Object.values(schema.nodes).filter((type) => holdsAnyText(type) && !type.hasRequiredAttrs())
  const [first, ...others] = types.sort((a, b) => Number(a.spec.code === true) - Number(b.spec.code === true))
  if (first === undefined || schema.topNodeType.inlineContent) {
    throw new TypeError(
      'collaboration needs a schema whose document consists of blocks, with one such as a paragraph that can hold any text',
    )
  }
  return [first, ...others]
}

/** Whether a node can have a placeholder among its children. */
function isHost({ contentMatch }: NodeType): boolean {
  const states = new Set<ContentMatch>([contentMatch])
  for (const state of states) {
    for (let index = 0; index < state.edgeCount; index++) {
      const { type, next } = state.edge(index)
      if (type.name === UNKNOWN.container) return true
      states.add(next)
    }
  }
  return false
}

function each<Item>(items: Readonly<Record<string, Item>>, describe: (item: Item) => unknown): object {
  return Object.fromEntries(Object.entries(items).map(([name, item]) => [name, describe(item)]))
}

/** Only a simple default can be left out of what is stored. No value is equal to the marker for the others. */
function defaultOf({ default: value }: AttributeSpec): unknown {
  return value === null || ['string', 'number', 'boolean'].includes(typeof value) ? value : { $none: true }
}

/** The JSON that `blocks/schema.rs` in the Rust library describes. */
export function describeSchema(schema: Schema): string {
  const { nodes, marks, linebreakReplacement, topNodeType } = schema
  return JSON.stringify({
    nodes: each(nodes, (type) => each(type.spec.attrs ?? {}, defaultOf)),
    marks: each(marks, (type) => ({
      grows: type.spec.inclusive !== false,
      overlaps: !type.excludes(type),
      attrs: each(type.spec.attrs ?? {}, defaultOf),
    })),
    hosts: { ...each(nodes, isHost), '': isHost(topNodeType) },
    plain: plainTypesOf(schema)[0].name,
    lineBreak: linebreakReplacement?.name,
  })
}
