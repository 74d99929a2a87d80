// Keeps the ids that an editor gives its blocks unique after a merge, in the same way on every replica and without a write.

import { Fragment, type Node, type Schema } from 'prosemirror-model'

export interface UniqueIds {
  /** The attribute that holds the id. */
  attribute: string
  /** The types of node that have one. */
  types: readonly string[]
  /** Whether the editor fails on a node without one. */
  isRequired?: boolean
}

/** BlockNote has no extension that could be asked, but its schema shows which nodes have ids. */
export function idsOfBlockNote(schema: Schema): UniqueIds | undefined {
  const types = Object.values(schema.nodes).filter(
    ({ spec }) => spec.attrs?.id !== undefined && spec.group?.split(' ').includes('bnBlock'),
  )
  return types.length === 0
    ? undefined
    : { attribute: 'id', types: types.map((type) => type.name), isRequired: true }
}

/** Of nodes with one id, the first keeps it and the others get a number after it. */
export function withUniqueIds(doc: Node, { attribute, types, isRequired = false }: UniqueIds): Node {
  const counts = new Map<unknown, number>()
  const unique = (id: unknown): unknown => {
    const count = (counts.get(id) ?? 0) + 1
    counts.set(id, count)
    return count === 1 ? id : unique(`${String(id)}-${String(count)}`)
  }
  const visit = (node: Node): Node => {
    const own: unknown = node.attrs[attribute]
    const wanted = own ?? (isRequired ? 'block' : undefined)
    const id = wanted !== undefined && types.includes(node.type.name) ? unique(wanted) : own
    const children: Node[] = []
    if (!node.inlineContent) node.forEach((child) => children.push(visit(child)))
    const content = children.every((child, index) => child === node.child(index))
      ? node.content
      : Fragment.fromArray(children)
    return id === own
      ? node.copy(content)
      : node.type.create({ ...node.attrs, [attribute]: id }, content, node.marks)
  }
  return visit(doc)
}
