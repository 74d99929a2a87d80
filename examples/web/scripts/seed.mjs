// Writes the first content. One program does so, because two first visitors would each add their own copy.
import { open } from '@sync-daemon/crdt'

const COLUMNS = {
  'To do': ['Write the announcement', 'Record a short demo', 'Ask three teams for feedback'],
  Doing: ['Test on a long train ride', 'Polish the first screen'],
  Done: ['Choose a name'],
}

const BULLET = { type: 'paragraph', parents: [{ type: 'bulletList' }, { type: 'listItem', start: true }] }

/** @type {[block: object, content: string][]} */
const NOTES = [
  [{ type: 'heading', attrs: { level: 1 } }, 'Launch plan'],
  [{ type: 'paragraph' }, 'Everyone here edits the same notes and the same board, with or without a network.'],
  [{ type: 'heading', attrs: { level: 2 } }, 'Things to try'],
  [BULLET, 'Open a second window, and type in both.'],
  [BULLET, 'Drag a card, or move it with Space and the arrow keys.'],
  [BULLET, 'Stop the server, keep working, and reload the page.'],
]

/** @param {{ server: string, directory: string }} options */
export async function seed(options) {
  const doc = await open({ name: 'workspace', ...options })
  await doc.whenSynced()
  const [board, notes] = [doc.tree('board'), doc.text('notes')]
  if (board.children().length === 0) {
    doc.transact(() => {
      for (const [title, cards] of Object.entries(COLUMNS)) {
        const column = board.create()
        board.data(column).put('title', title)
        for (const card of cards) board.data(board.create(column)).put('title', card)
      }
      // In rich text, each block starts with a line feed that describes it.
      for (const [block, content] of NOTES) {
        notes.insert(notes.length, '\n', { $block: JSON.stringify(block) }, { $block: 'none' })
        notes.insert(notes.length, content, {})
      }
    })
    await doc.whenSynced()
  }
  await doc.close()
}
