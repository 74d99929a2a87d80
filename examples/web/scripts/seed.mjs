// Writes the first content. One program does so, because two first visitors would each add their own columns to the board.
import { open } from '@sync-daemon/crdt'
import { initializeContent } from '@sync-daemon/crdt/tiptap'
import { getSchema } from '@tiptap/core'

import { extensions } from '../src/extensions.mjs'

const COLUMNS = {
  'To do': ['Write the announcement', 'Record a short demo', 'Ask three teams for feedback'],
  Doing: ['Test on a long train ride', 'Polish the first screen'],
  Done: ['Choose a name'],
}

const TASKS = ['Open a second window, and type in both.', 'Drag a block by the handle on its left.', 'Stop the server, keep working, and reload.']

const ROWS = [
  ['Step', 'Owner', 'Day'],
  ['Demo', 'Ada', 'Tuesday'],
  ['Launch', 'Bo', 'Friday'],
]

/** @type {(type: string, content: object[], attrs?: object) => object} */
const node = (type, content, attrs) => ({ type, attrs, content })
/** @type {(type: string, text: string, attrs?: object) => object} */
const block = (type, text, attrs) => node(type, [{ type: 'text', text }], attrs)
/** @type {(type: string, texts: string[]) => object[]} */
const items = (type, texts) => texts.map((text) => node(type, [block('paragraph', text)]))

// ProseMirror JSON, as editor.getJSON() returns it.
const NOTES = node('doc', [
  block('heading', 'Launch plan', { level: 1 }),
  block('paragraph', 'Everyone here edits the same notes and the same board, with or without a network.'),
  block('heading', 'Things to try', { level: 2 }),
  node('taskList', items('taskItem', TASKS)),
  block('heading', 'Schedule', { level: 2 }),
  node('table', ROWS.map((cells, index) => node('tableRow', items(index === 0 ? 'tableHeader' : 'tableCell', cells)))),
  block('paragraph', 'Click a cell to add or delete rows and columns.'),
])

/** @param {{ server: string, directory: string }} options */
export async function seed(options) {
  const doc = await open({ name: 'workspace', ...options })
  await doc.whenSynced()
  initializeContent(doc.text('notes'), getSchema(extensions), NOTES)
  const board = doc.tree('board')
  if (board.children().length === 0) {
    doc.transact(() => {
      for (const [title, cards] of Object.entries(COLUMNS)) {
        const column = board.create()
        board.data(column).put('title', title)
        for (const card of cards) board.data(board.create(column)).put('title', card)
      }
    })
  }
  await doc.whenSynced()
  await doc.close()
}
