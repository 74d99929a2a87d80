// The commands of the random test. Each gets a user whose caret is in a random place, and may return details for the log.
import { Selection } from '@tiptap/pm/state'
import { CellSelection, moveTableColumn, moveTableRow, selectedRect } from '@tiptap/pm/tables'
import { ancestorAt, isCell, nodesOf } from './documents.mjs'

const anywhere = () => true
const inside = (...names) => (doc, position) => ancestorAt(doc, position, node => names.includes(node.type.name)) !== undefined
const inTable = inside('table')
const outsideTables = (doc, position) => !inTable(doc, position)
const inMergedCell = (doc, position) => ancestorAt(doc, position, node => isCell(node) && node.attrs.colspan * node.attrs.rowspan > 1) !== undefined
const atEnd = (doc, position) => doc.resolve(position).end() === position
const atStart = (doc, position) => doc.resolve(position).parentOffset === 0

/** The positions in text blocks. */
export function caretPositions(doc) {
  return nodesOf(doc, node => node.isTextblock).flatMap(({ node, pos }) => Array.from({ length: node.content.size + 1 }, (_, offset) => pos + 1 + offset))
}

// An older app lacks some commands.
const stock = (name, ...parameters) => ({ editor }) => void editor.commands[name]?.(...parameters)

function type(user, { random, nextCharacter }) {
  const text = Array.from({ length: 1 + random(2) }, nextCharacter).join('')
  user.type(text)
  return text
}

function backspace(user, { intent }) {
  const { doc, selection } = user.state
  const previous = Selection.findFrom(doc.resolve(selection.$from.before()), -1, true)
  if (previous !== null) intent.joining(doc, previous.from, selection.from)
  user.press('Backspace')
}

/** Selects from the caret to one of the next positions in text. */
function selectRange({ editor, state }, { random, pick }) {
  const { from } = state.selection
  const to = pick(caretPositions(state.doc).filter(position => position > from).slice(0, 2 + random(10))) ?? from
  editor.commands.setTextSelection({ from, to })
  return `to ${to}`
}

function deleteRange(user, context) {
  const details = selectRange(user, context)
  const { doc, selection } = user.state
  if (!(selection instanceof CellSelection)) context.intent.joining(doc, selection.from, selection.to)
  user.editor.commands.deleteSelection()
  return details
}

const format = (name, ...parameters) => (user, context) => {
  const details = selectRange(user, context)
  user.editor.commands[name](...parameters)
  return details
}

/** One of the blocks around the caret that its parent can do without. */
function pickBlock({ state }, { pick }) {
  const { $from } = state.selection
  const depths = Array.from({ length: $from.depth }, (_, depth) => depth).filter(depth => {
    const [parent, index] = [$from.node(depth), $from.index(depth)]
    return !['table', 'row'].includes(parent.type.spec.tableRole) && parent.canReplace(index, index + 1)
  })
  const depth = pick(depths)
  return depth === undefined ? undefined : { node: $from.node(depth + 1), pos: $from.before(depth + 1) }
}

function deleteBlock(user, context) {
  const { node, pos } = pickBlock(user, context) ?? {}
  if (node === undefined) return
  user.edit(tr => tr.delete(pos, pos + node.nodeSize))
  return `${node.type.name} at ${pos}`
}

function moveBlock(user, context) {
  const { node, pos } = pickBlock(user, context) ?? {}
  if (node === undefined) return
  const { doc } = user.state
  const gaps = new Set(nodesOf(doc, other => other.isBlock).flatMap(other => [other.pos, other.pos + other.node.nodeSize]))
  const target = context.pick([...gaps].filter(gap => {
    const $gap = doc.resolve(gap)
    return (gap < pos || gap > pos + node.nodeSize) && $gap.parent.canReplaceWith($gap.index(), $gap.index(), node.type)
  }))
  if (target === undefined) return
  context.intent.moving(doc, pos, target)
  user.edit(tr => tr.delete(pos, pos + node.nodeSize).insert(tr.mapping.map(target), node))
  return `${node.type.name} from ${pos} to ${target}`
}

const insertBelow = content => ({ editor, state }) => {
  if (content.type in state.schema.nodes) editor.commands.insertContentAt(state.selection.$from.after(1), content)
}

const COLUMN = { type: 'column', content: [{ type: 'paragraph' }] }

function tick(user) {
  const { node, pos } = ancestorAt(user.state.doc, user.state.selection.from, node => node.type.name === 'taskItem')
  user.edit(tr => tr.setNodeMarkup(pos, undefined, { ...node.attrs, checked: !node.attrs.checked }))
}

const moveLine = (command, size) => ({ editor, state }, { random }) => {
  const { map } = selectedRect(state)
  const [from, to] = [random(map[size]), random(map[size])]
  command({ from, to })(state, editor.view.dispatch)
  return `from ${from} to ${to}`
}

function mergeCells(user, { random, intent }) {
  const { map, tableStart, top, left } = selectedRect(user.state)
  const [row, column] = [Math.min(top + random(2), map.height - 1), Math.min(left + random(2), map.width - 1)]
  const [anchorCell, headCell] = [top * map.width + left, row * map.width + column].map(index => tableStart + map.map[index])
  user.editor.commands.setCellSelection({ anchorCell, headCell })
  if (!user.editor.can().mergeCells()) return
  const cells = []
  user.state.selection.forEachCell(cell => cells.push(cell))
  intent.regrouped(cells)
  user.editor.commands.mergeCells()
  return `rows ${top} to ${row}, columns ${left} to ${column}`
}

function splitCell(user, { intent }) {
  const cells = () => nodesOf(user.state.doc, isCell).map(({ node }) => node)
  const before = new Set(cells())
  user.editor.commands.splitCell()
  intent.regrouped(cells().filter(cell => !before.has(cell)))
}

function resizeColumn(user, { random }) {
  const { map, table, tableStart, left } = selectedRect(user.state)
  const width = 100 + random(100)
  user.edit(tr => {
    for (const pos of new Set(map.map.filter((_, index) => index % map.width === left))) {
      const { attrs } = table.nodeAt(pos)
      const colwidth = (attrs.colwidth ?? Array(attrs.colspan).fill(0)).with(left - map.colCount(pos), width)
      tr.setNodeMarkup(tableStart + pos, undefined, { ...attrs, colwidth })
    }
  })
}

const inItem = inside('listItem', 'taskItem')
const onItem = name => ({ editor }) => void editor.commands[name](editor.isActive('taskItem') ? 'taskItem' : 'listItem')

/** Each command has a name, a weight, a test for the places of the caret, and an action. */
export const COMMANDS = [
  ['type', 22, anywhere, type],
  ['type', 8, inTable, type],
  ['Enter', 8, anywhere, user => void user.press('Enter')],
  ['Enter at the end', 5, atEnd, user => void user.press('Enter')],
  ['Backspace', 7, atStart, backspace],
  ['delete a range', 5, anywhere, deleteRange],
  ['delete a block', 2, anywhere, deleteBlock],
  ['move a block', 7, anywhere, moveBlock],
  ['undo', 8, anywhere, stock('undo')],
  ['redo', 4, anywhere, stock('redo')],
  ['bold', 1, anywhere, format('toggleBold')],
  ['link', 1, anywhere, format('setLink', { href: 'https://example.com' })],
  ['quote', 2, anywhere, format('toggleBlockquote')],
  ['bullet list', 2, anywhere, format('toggleBulletList')],
  ['ordered list', 1, anywhere, stock('toggleOrderedList')],
  ['task list', 1, anywhere, stock('toggleTaskList')],
  ['details', 1, anywhere, stock('setDetails')],
  ['lift', 2, inside('blockquote'), stock('lift', 'blockquote')],
  ['indent', 2, inItem, onItem('sinkListItem')],
  ['outdent', 2, inItem, onItem('liftListItem')],
  ['heading', 2, anywhere, stock('toggleHeading', { level: 2 })],
  ['code block', 1, anywhere, stock('toggleCodeBlock')],
  ['align', 1, anywhere, stock('setTextAlign', 'center')],
  ['tick', 2, inside('taskItem'), tick],
  ['insert a mention', 1, anywhere, stock('insertContent', { type: 'mention', attrs: { id: 'ada' } })],
  ['insert an image', 1, anywhere, insertBelow({ type: 'image', attrs: { src: 'tent.png' } })],
  ['insert columns', 1, anywhere, insertBelow({ type: 'columns', content: [COLUMN, COLUMN] })],
  ['insert a paragraph', 4, anywhere, insertBelow({ type: 'paragraph' })],
  ['insert a table', 1, outsideTables, stock('insertTable', { rows: 2, cols: 2 })],
  ...['addRowBefore', 'addRowAfter', 'addColumnBefore', 'addColumnAfter', 'toggleHeaderRow', 'toggleHeaderColumn', 'deleteTable'].map(name => [name, 1, inTable, stock(name)]),
  ...['deleteRow', 'deleteColumn'].map(name => [name, 2, inTable, stock(name)]),
  ['move a row', 2, inTable, moveLine(moveTableRow, 'height')],
  ['move a column', 2, inTable, moveLine(moveTableColumn, 'width')],
  ['merge cells', 3, inTable, mergeCells],
  ['split a cell', 2, inMergedCell, splitCell],
  ['resize a column', 1, inTable, resizeColumn],
].flatMap(([name, weight, isPlace, run]) => Array(weight).fill({ name, isPlace, run }))
