// Times Tiptap in jsdom with our binding and with that of Yjs, and prints a Markdown table.

import './editors-dom.js'

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'

import { Editor, type JSONContent } from '@tiptap/core'
import { StarterKit } from '@tiptap/starter-kit'

import { BINDINGS, type Binding, type Replica } from './editors-bindings.js'
import { cpuTime } from './stopwatch.js'
import { comparison, header, row } from './table.js'

const KEYSTROKES = 50
const ENTERS = 10
const CODE_LINES = 3000
const WARM_UP_PARAGRAPHS = 200

const USAGE = `Usage: npm run editors -- [--paragraphs 5000] [--runs 3]

  --paragraphs  the length of the document
  --runs        how often each workload runs; the table has the fastest run`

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
}

type Row = keyof typeof ROWS

/** Times work that consists of `count` edits, and what it has deferred. */
type Time = <Result>(row: Row, work: () => Result, count?: number) => Promise<Result>

function readArguments(): { paragraphs: number; runs: number } {
  try {
    const { values } = parseArgs({
      options: {
        paragraphs: { type: 'string', default: '5000' },
        runs: { type: 'string', default: '3' },
        help: { type: 'boolean' },
      },
    })
    if (values.help) {
      console.log(USAGE)
      process.exit(0)
    }
    for (const name of ['paragraphs', 'runs'] as const)
      if (!/^[1-9]\d*$/.test(values[name])) throw new Error(`--${name} needs a positive integer`)
    return { paragraphs: Number(values.paragraphs), runs: Number(values.runs) }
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

function open({ extension }: Replica): Editor {
  // Link would search the text for URLs, which costs both libraries the same.
  const extensions = [StarterKit.configure({ undoRedo: false, trailingNode: false, link: false }), extension]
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

/** Returns the saved document. */
async function timePasting(binding: Binding, paragraphs: number, time: Time): Promise<Uint8Array> {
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
  return saved
}

async function timeEditing(
  binding: Binding,
  saved: Uint8Array,
  paragraphs: number,
  time: Time,
): Promise<void> {
  const [replica, editor] = await time('open', () => {
    const loaded = binding(saved)
    return [loaded, open(loaded)] as const
  })
  const opened = editor.state.doc
  assert.equal(opened.childCount, paragraphs)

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

async function runAll(binding: Binding, paragraphs: number, fastest: Map<Row, number>): Promise<void> {
  const time: Time = async (row, work, count = 1) => {
    await setTimeout()
    const start = cpuTime()
    const result = work()
    await setTimeout()
    fastest.set(row, Math.min((cpuTime() - start) / count, fastest.get(row) ?? Infinity))
    return result
  }
  await timeEditing(binding, await timePasting(binding, paragraphs, time), paragraphs, time)

  const editor = open(binding())
  await setTimeout()
  editor.commands.setContent(code())
  await timeTyping('code', editor, time)
  editor.destroy()
}

const { paragraphs, runs } = readArguments()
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
  console.log(
    row([
      title,
      ...comparison(columns.map(({ fastest }) => ({ ms: fastest.get(key) ?? NaN, isStopped: false }))),
    ]),
  )
}
console.log(`\nNode ${process.version}, ${(cpuTime() / 1000).toFixed(0)} s of processor time`)
