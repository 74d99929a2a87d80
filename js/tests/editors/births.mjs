// Numbers each block and container as a user makes it, and checks that a page has only such nodes, each of them once.
import assert from 'node:assert/strict'
import { Extension } from '@tiptap/core'
import { Plugin } from '@tiptap/pm/state'
import { isCell, nodesOf } from './documents.mjs'

const LISTS = ['bulletList', 'orderedList', 'taskList']
const TYPES = [
  ...LISTS, 'listItem', 'taskItem', 'blockquote', 'details', 'detailsSummary', 'detailsContent', 'columns', 'column', 'table',
  'paragraph', 'heading', 'codeBlock', 'image',
]

const numbered = doc => nodesOf(doc, node => TYPES.includes(node.type.name))

/** The extension for all users of one page. */
export function births() {
  let last = 0
  const appendTransaction = (transactions, before, { doc, tr }) => {
    if (!transactions.some(({ docChanged }) => docChanged)) return null
    const all = numbered(doc)
    const earlier = numbered(before.doc)
    for (const { node, pos } of all) {
      // A split copies the number, and a join leaves open whose number stays, so the nodes that come of those get new ones.
      const isCopy = all.some(other => other.pos !== pos && other.node.attrs.birth === node.attrs.birth)
      const former = earlier.find(other => other.node.attrs.birth === node.attrs.birth)
      const isJoined = all.length < earlier.length && former?.node.textContent !== node.textContent
      if (node.attrs.birth === null || isCopy || isJoined) tr.setNodeAttribute(pos, 'birth', ++last)
    }
    return tr.docChanged ? tr : null
  }
  return Extension.create({
    name: 'births',
    addGlobalAttributes: () => [{ types: TYPES, attributes: { birth: { default: null, rendered: false } } }],
    addProseMirrorPlugins: () => [new Plugin({ appendTransaction })],
  })
}

/** Whether a node completes what users have left of a table, of details or of columns. Those have a fixed number of parts. */
function isCompletion(doc, { node, pos }) {
  const { parent } = doc.resolve(pos)
  if (['details', 'columns'].includes(parent.type.name)) return parent.childCount === 2
  const isOnlyBlock = node.content.size === 0 && parent.childCount === 1
  return isOnlyBlock && (parent === doc || isCell(parent) || parent.attrs.birth === null)
}

/** Whether a node is a further part of a list. Lines that a user has left outside the list are then between the two. */
function isSplitList(doc, { node, pos }, earlier) {
  const isBeside = doc.resolve(pos).sameParent(doc.resolve(earlier.pos))
  return LISTS.includes(node.type.name) && isBeside && earlier.pos + earlier.node.nodeSize < pos
}

export function assertMadeByUsers(doc) {
  const seen = new Map()
  // What users type in a deleted block comes back in a copy of that. The judge of intent checks that text occurs once.
  for (const found of numbered(doc).filter(({ node }) => !node.isTextblock || node.childCount === 0)) {
    const { type, attrs: { birth } } = found.node
    if (birth === null) assert.ok(isCompletion(doc, found), `No user has made the ${type.name} at ${found.pos}.`)
    else if (seen.has(birth)) assert.ok(isSplitList(doc, found, seen.get(birth)), `The ${type.name} at ${found.pos} is shown twice.`)
    seen.set(birth, found)
  }
}
