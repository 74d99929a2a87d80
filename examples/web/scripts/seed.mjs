// Writes the first notes.
import { openWorkspace } from '@sync-daemon/crdt'
import { initializeContent } from '@sync-daemon/crdt/tiptap'
import { getSchema } from '@tiptap/core'

import { extensions } from '../src/extensions.mjs'

const TASKS = ['Open a second window, and type in both.', 'Drag a block by the handle on its left.', 'Paste or drop a picture.', 'Stop the server, keep working, and reload.']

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

// The blocks of each note as ProseMirror JSON, which editor.getJSON() returns. The newest note is last.
const NOTES = {
  'Reading list': [block('paragraph', 'Papers on local-first software, for the long train ride.')],
  'Trip to Lisbon': [block('paragraph', 'Take the tram to the castle, and the ferry at sunset.')],
  'Launch plan': [
    block('paragraph', 'Everyone here edits the same notes, with or without a network.'),
    block('heading', 'Things to try', { level: 2 }),
    node('taskList', items('taskItem', TASKS)),
    block('heading', 'Schedule', { level: 2 }),
    node('table', ROWS.map((cells, index) => node('tableRow', items(index === 0 ? 'tableHeader' : 'tableCell', cells)))),
    block('paragraph', 'Click a cell to add or delete rows and columns.'),
  ],
}

/** @param {import('@sync-daemon/crdt').SyncOptions} options */
export async function seed(options) {
  const notes = await openWorkspace({ prefix: 'notes/', ...options })
  for (const [index, [title, blocks]] of Object.entries(NOTES).entries()) {
    const doc = await notes.open(`notes/${crypto.randomUUID()}`)
    doc.put('createdAt', Date.now() + index)
    initializeContent(doc.text('body'), getSchema(extensions), node('doc', [block('heading', title, { level: 1 }), ...blocks]))
  }
  await notes.whenSynced()
  await notes.close()
}
