// Builds, searches and prints ProseMirror documents.
import { TableMap } from '@tiptap/pm/tables'

const SHORT_NAMES = { paragraph: 'p', heading: 'h', blockquote: 'quote', bulletList: 'ul', orderedList: 'ol', listItem: 'li', taskList: 'tasks', taskItem: 'task', codeBlock: 'code' }

export const isCell = node => ['cell', 'header_cell'].includes(node.type.spec.tableRole)

/** The nodes that pass a test or have a type name, each with the position before it. */
export function nodesOf(doc, wanted) {
  const found = []
  doc.descendants((node, pos) => {
    if (typeof wanted === 'string' ? node.type.name === wanted : wanted(node)) found.push({ node, pos })
  })
  return found
}

/** The range of the first occurrence of a text. */
export function locate(doc, text) {
  for (const { node, pos } of nodesOf(doc, node => node.isTextblock)) {
    const index = node.textBetween(0, node.content.size, '', () => '\ufffc').indexOf(text)
    if (index >= 0) return { from: pos + 1 + index, to: pos + 1 + index + text.length }
  }
  throw new Error(`There is no "${text}" in ${outline(doc)}`)
}

/** The innermost node around a position that passes a test, with the position before it. */
export function ancestorAt(doc, position, test) {
  const $pos = doc.resolve(position)
  for (let depth = $pos.depth; depth > 0; depth--) if (test($pos.node(depth))) return { node: $pos.node(depth), pos: $pos.before(depth) }
}

export const tableProblems = doc => nodesOf(doc, 'table').flatMap(({ node }) => TableMap.get(node).problems ?? [])

export function duplicateIds(doc) {
  const ids = nodesOf(doc, node => node.isBlock && node.attrs.id).map(({ node }) => node.attrs.id)
  return ids.filter((id, index) => ids.indexOf(id) !== index)
}

/** A document in one line, such as `h{level=2}(Trip) ul(li(p(bold<map>))) table(a|b / c+d|_)`. It leaves out ids and default attributes. */
export function outline(node) {
  if (node.isText) return node.marks.reduce((text, mark) => `${mark.type.name}<${text}>`, node.text.replaceAll('\n', '\\n'))
  const { name, spec, schema } = node.type
  if (node.attrs.stored !== undefined) return `?${JSON.parse(node.attrs.stored).type}${node.isLeaf ? '' : `(${node.children.map(outline).join(' ')})`}`
  const changed = Object.entries(node.attrs).filter(([key, value]) => !['id', 'birth'].includes(key) && value !== spec.attrs[key].default)
  const attrs = changed.length === 0 ? '' : `{${changed.map(([key, value]) => `${key}=${value}`).join(' ')}}`
  if (isCell(node)) {
    const lines = node.children.map(child => outline(child).replace(/^(?:p|tableParagraph)\((.*)\)$/, '$1') || '_')
    return `${spec.tableRole === 'cell' ? '' : '#'}${attrs}${lines.join('+')}`
  }
  const content = node.children.map(outline).join(node.isTextblock ? '' : ({ table: ' / ', row: '|' }[spec.tableRole] ?? ' '))
  if (node.type === schema.topNodeType || spec.tableRole === 'row') return content
  return `${SHORT_NAMES[name] ?? name}${attrs}${node.isLeaf ? '' : `(${content})`}`
}

const wrapped = (tag, contents, attrs = '') => contents.map(content => `<${tag}${attrs}>${content}</${tag}>`).join('')
const blocks = content => (content.startsWith('<') ? content : `<p>${content}</p>`)

/** These build HTML. An item is a text or HTML, and a row has its cells between bars. */
export const p = (...texts) => wrapped('p', texts)
export const bullets = (...items) => `<ul>${wrapped('li', items.map(blocks))}</ul>`
export const tasks = (...items) => `<ul data-type="taskList">${wrapped('li', items.map(blocks), ' data-type="taskItem"')}</ul>`
export const details = (summary, content) => `<details><summary>${summary}</summary><div data-type="detailsContent">${blocks(content)}</div></details>`
export const table = (...rows) => `<table>${wrapped('tr', rows.map(row => wrapped('td', row.split('|').map(blocks))))}</table>`
