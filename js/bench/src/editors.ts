// Times Tiptap in jsdom with our binding and with that of Yjs, and prints a Markdown table.

import './editors-dom.js'

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'

import { Editor, type AnyExtension, type JSONContent } from '@tiptap/core'
import { TableKit } from '@tiptap/extension-table'
import { StarterKit } from '@tiptap/starter-kit'

import { BINDINGS, type Binding, type Replica } from './editors-bindings.js'
import {
  outlinePage,
  pageWithTable,
  restructurer,
  STRUCTURAL_EDITS,
  TABLE_COLUMNS,
  TABLE_ROWS,
} from './editors-structure.js'
import { cpuTime } from './stopwatch.js'
import { comparison, header, row } from './table.js'

const KEYSTROKES = 50
const ENTERS = 10
const CODE_LINES = 3000
const RESTRUCTURED_PARAGRAPHS = 200
const LINES_BESIDE_TABLE = 50
const READS = 10
const WARM_UP_PARAGRAPHS = 200

const USAGE = `Usage: npm run editors -- [--paragraphs 5000] [--runs 3] [--only PART]

  --paragraphs  the length of the document
  --runs        how often each workload runs; the table has the fastest run
  --only        one part of the table: paste, edit, code, table or structure`

const ROWS = {
  type: 'Type a character',
  show: 'Show a character that a peer has typed',
  enter: 'Press Enter',
  open: 'Open the saved document',
  paste: 'Paste it into an empty document',
  undoPaste: 'Undo the paste',
  italic: 'Make all of it italic',
  undoItalic: 'Undo the italic',
  code: `Type a character in a code block of ${CODE_LINES.toLocaleString('en-US')} lines`,
  tableEnter: `Press Enter beside a table of ${String(TABLE_ROWS)} × ${String(TABLE_COLUMNS)} cells, among ${String(2 * LINES_BESIDE_TABLE)} paragraphs`,
  tableShow: 'Show that a peer has pressed Enter there',
  bareEnter: 'Press Enter beside that table, between two paragraphs',
  bareShow: 'Show that a peer has pressed Enter there',
  read: `Load and read ${String(RESTRUCTURED_PARAGRAPHS)} paragraphs after ${STRUCTURAL_EDITS.toLocaleString('en-US')} structural edits, without an editor`,
  sent: 'Kilobytes that those edits have sent',
}

type Row = keyof typeof ROWS

/** Times work that consists of `count` edits, and what it has deferred. */
type Time = <Result>(row: Row, work: () => Result, count?: number) => Promise<Result>

/** What one run of a part needs. */
interface Run {
  binding: Binding
  paragraphs: number
  time: Time
  /** Records a figure that is not a time. */
  note: (row: Row, figure: number) => void
}

function readArguments(): { paragraphs: number; runs: number; only: string | undefined } {
  try {
    const { values } = parseArgs({
      options: {
        paragraphs: { type: 'string', default: '5000' },
        runs: { type: 'string', default: '3' },
        only: { type: 'string' },
        help: { type: 'boolean' },
      },
    })
    if (values.help) {
      console.log(USAGE)
      process.exit(0)
    }
    for (const name of ['paragraphs', 'runs'] as const)
      if (!/^[1-9]\d*$/.test(values[name])) throw new Error(`--${name} needs a positive integer`)
    if (values.only !== undefined && !Object.hasOwn(PARTS, values.only))
      throw new Error(`there is no part ${values.only}`)
    return { paragraphs: Number(values.paragraphs), runs: Number(values.runs), only: values.only }
  } catch (error) {
    console.error(`${String(error)}\n\n${USAGE}`)
    process.exit(2)
  }
}

function prose(paragraphs: number): JSONContent {
  const paragraph = (index: number): JSONContent => ({
    type: 'paragraph',
    content: [
      { type: 'text', text: `Item ${String(index + 1)} of the minutes records ` },
      { type: 'text', text: 'what was decided', marks: [{ type: 'bold' }] },
      { type: 'text', text: ', and who will see to it.' },
    ],
  })
  return { type: 'doc', content: Array.from({ length: paragraphs }, (_, index) => paragraph(index)) }
}

function code(): JSONContent {
  const text = Array.from(
    { length: CODE_LINES },
    (_, index) => `totals[${String(index)}] = rows.reduce(add, 0)`,
  ).join('\n')
  return { type: 'doc', content: [{ type: 'codeBlock', content: [{ type: 'text', text }] }] }
}

function open({ extension }: Replica, ...others: AnyExtension[]): Editor {
  // Link would search the text for URLs, which costs both libraries the same.
  const extensions = [
    StarterKit.configure({ undoRedo: false, trailingNode: false, link: false }),
    ...others,
    extension,
  ]
  return new Editor({ element: document.createElement('div'), extensions })
}

function type(editor: Editor, count: number): void {
  for (let index = 0; index < count; index++) editor.view.dispatch(editor.state.tr.insertText('x'))
}

function placeCaretInMiddle(editor: Editor): void {
  const { doc } = editor.state
  const { node, offset } = doc.childAfter(Math.floor(doc.content.size / 2))
  editor.commands.setTextSelection(offset + Math.floor((node?.nodeSize ?? 0) / 2))
}

async function timePasting({ binding, paragraphs, time }: Run): Promise<void> {
  const replica = binding()
  const editor = open(replica)
  await setTimeout()
  const pasted = editor.schema.nodeFromJSON(prose(paragraphs))
  await time('paste', () => {
    editor.view.dispatch(editor.state.tr.replaceSelection(pasted.slice(0)).setMeta('uiEvent', 'paste'))
  })
  assert.ok(editor.state.doc.eq(pasted))
  const saved = replica.save()
  await time('undoPaste', () => editor.commands.undo())
  assert.equal(editor.state.doc.textContent, '')
  editor.destroy()

  const reopened = await time('open', () => open(binding(saved)))
  assert.equal(reopened.state.doc.childCount, paragraphs)
  reopened.destroy()
}

/** A saved document with this content. */
async function savedWith(binding: Binding, content: JSONContent): Promise<Uint8Array> {
  const replica = binding()
  const editor = open(replica, TableKit)
  await setTimeout()
  editor.commands.setContent(content)
  editor.destroy()
  return replica.save()
}

async function timeEditing({ binding, paragraphs, time }: Run): Promise<void> {
  const replica = binding(await savedWith(binding, prose(paragraphs)))
  const editor = open(replica)
  await setTimeout()
  const opened = editor.state.doc

  await time('italic', () => editor.chain().selectAll().setItalic().run())
  assert.ok(!editor.state.doc.eq(opened))
  await time('undoItalic', () => editor.commands.undo())
  assert.ok(editor.state.doc.eq(opened))

  const peerReplica = binding(replica.save())
  const peer = open(peerReplica)
  await setTimeout()
  placeCaretInMiddle(peer)
  const updates = Array.from({ length: KEYSTROKES }, () =>
    peerReplica.record(() => {
      type(peer, 1)
    }),
  )
  placeCaretInMiddle(editor)
  const show = () => {
    for (const update of updates) replica.apply(update)
  }
  await time('show', show, KEYSTROKES)
  assert.equal(editor.state.doc.textContent, peer.state.doc.textContent)
  peer.destroy()

  await timeTyping('type', editor, time)
  const pressEnter = () => {
    for (let index = 0; index < ENTERS; index++) editor.commands.splitBlock()
  }
  await time('enter', pressEnter, ENTERS)
  assert.equal(editor.state.doc.childCount, paragraphs + ENTERS)
  editor.destroy()
}

async function timeTyping(row: Row, editor: Editor, time: Time): Promise<void> {
  const { size } = editor.state.doc.content
  placeCaretInMiddle(editor)
  const work = () => {
    type(editor, KEYSTROKES)
  }
  await time(row, work, KEYSTROKES)
  assert.equal(editor.state.doc.content.size, size + KEYSTROKES)
}

async function timeCode({ binding, time }: Run): Promise<void> {
  const editor = open(binding())
  await setTimeout()
  editor.commands.setContent(code())
  await timeTyping('code', editor, time)
  editor.destroy()
}

async function timeTables(run: Run): Promise<void> {
  await timeTable(run, LINES_BESIDE_TABLE, 'tableEnter', 'tableShow')
  await timeTable(run, 1, 'bareEnter', 'bareShow')
}

async function timeTable({ binding, time }: Run, lines: number, own: Row, shown: Row): Promise<void> {
  const saved = await savedWith(binding, pageWithTable(lines))
  const [replica, peerReplica] = [binding(saved), binding(saved)]
  const [editor, peer] = [open(replica, TableKit), open(peerReplica, TableKit)]
  await setTimeout()
  // Half of the edits are directly before the table, and half directly behind it.
  const pressEnter = (index: number) => {
    const { doc } = editor.state
    const { node, offset } = doc.childAfter(Math.floor(doc.content.size / 2))
    const position = index % 2 === 0 ? offset - 1 : offset + (node?.nodeSize ?? 0) + 1
    return replica.record(() => editor.chain().setTextSelection(position).splitBlock().run())
  }
  const pressAll = () => Array.from({ length: KEYSTROKES }, (_, index) => pressEnter(index))
  const updates = await time(own, pressAll, KEYSTROKES)
  const show = () => {
    for (const update of updates) peerReplica.apply(update)
  }
  await time(shown, show, KEYSTROKES)
  assert.equal(peer.state.doc.childCount, 1 + 2 * lines + KEYSTROKES)
  editor.destroy()
  peer.destroy()
}

async function timeRestructured({ binding, time, note }: Run): Promise<void> {
  const replica = binding(await savedWith(binding, outlinePage(RESTRUCTURED_PARAGRAPHS)))
  const editor = open(replica)
  await setTimeout()
  const restructure = restructurer(editor)
  let bytes = 0
  for (let edit = 0; edit < STRUCTURAL_EDITS; edit++) bytes += replica.record(restructure).length
  note('sent', bytes / 1000)

  const saved = replica.save()
  const readAll = () => Array.from({ length: READS }, () => binding(saved).read(editor.schema))
  const [content] = await time('read', readAll, READS)
  assert.deepEqual(content, editor.getJSON())
  editor.destroy()
}

const PARTS = {
  paste: timePasting,
  edit: timeEditing,
  code: timeCode,
  table: timeTables,
  structure: timeRestructured,
}

async function runAll(binding: Binding, paragraphs: number, fastest: Map<Row, number>): Promise<void> {
  const note = (row: Row, figure: number) => fastest.set(row, Math.min(figure, fastest.get(row) ?? Infinity))
  const time: Time = async (row, work, count = 1) => {
    await setTimeout()
    const start = cpuTime()
    const result = work()
    await setTimeout()
    note(row, (cpuTime() - start) / count)
    return result
  }
  for (const [name, part] of Object.entries(PARTS)) {
    if (only === undefined || only === name) await part({ binding, paragraphs, time, note })
  }
}

const { paragraphs, runs, only } = readArguments()
const columns = Object.entries(BINDINGS).map(([name, binding]) => ({
  name,
  binding,
  fastest: new Map<Row, number>(),
}))

// A small run first, so that no row pays for starting a library. The libraries then take turns.
for (const { binding } of columns) await runAll(binding, WARM_UP_PARAGRAPHS, new Map())
for (let run = 0; run < runs; run++)
  for (const { binding, fastest } of columns) await runAll(binding, paragraphs, fastest)

console.log(
  header([
    `Tiptap with ${paragraphs.toLocaleString('en-US')} paragraphs, processor time, ms`,
    ...columns.map(({ name }) => name),
    'Ratio',
  ]),
)
for (const [key, title] of Object.entries(ROWS) as [Row, string][]) {
  if (columns.some(({ fastest }) => !fastest.has(key))) continue
  console.log(
    row([
      title,
      ...comparison(columns.map(({ fastest }) => ({ ms: fastest.get(key) ?? NaN, isStopped: false }))),
    ]),
  )
}
console.log(`\nNode ${process.version}, ${(cpuTime() / 1000).toFixed(0)} s of processor time`)
