// The documents and edits of the editor workloads that change structure.

import type { Editor, JSONContent } from '@tiptap/core'

export const TABLE_ROWS = 150
export const TABLE_COLUMNS = 8
export const STRUCTURAL_EDITS = 2000

function paragraph(text: string): JSONContent {
  return { type: 'paragraph', content: [{ type: 'text', text }] }
}

function line(index: number): JSONContent {
  return paragraph(`Line ${String(index + 1)} of the plan`)
}

function repeated(count: number, node: (index: number) => JSONContent): JSONContent[] {
  return Array.from({ length: count }, (_, index) => node(index))
}

/** A large table with this many paragraphs on each side. */
export function pageWithTable(lines: number): JSONContent {
  const cell = (y: number, x: number) => ({
    type: 'tableCell',
    content: [paragraph(`${String(y)}:${String(x)}`)],
  })
  const row = (y: number) => ({ type: 'tableRow', content: repeated(TABLE_COLUMNS, (x) => cell(y, x)) })
  const table = { type: 'table', content: repeated(TABLE_ROWS, row) }
  return { type: 'doc', content: [...repeated(lines, line), table, ...repeated(lines, line)] }
}

/** Short lines are the hard case here, because Yjs sends the text of each block that it restructures. */
export function outlinePage(lines: number): JSONContent {
  return { type: 'doc', content: repeated(lines, line) }
}

/** Returns an integer below the bound. */
type Random = (bound: number) => number

/** Moves the node at the top level that holds the caret, as a drop does. */
function move({ state, view }: Editor, random: Random): void {
  const { $from } = state.selection
  const target = state.doc.resolve(0).posAtIndex(random(state.doc.childCount))
  const tr = state.tr.delete($from.before(1), $from.after(1))
  view.dispatch(tr.insert(tr.mapping.map(target), $from.node(1)))
}

const EDITS: ((editor: Editor, random: Random) => unknown)[] = [
  (editor) => editor.commands.splitListItem('listItem') || editor.commands.splitBlock(),
  (editor) => editor.chain().selectTextblockStart().joinBackward().run(),
  (editor) => editor.commands.toggleBulletList(),
  (editor) => editor.commands.toggleBlockquote(),
  (editor) => editor.commands.toggleHeading({ level: 2 }),
  (editor) => editor.commands.sinkListItem('listItem'),
  move,
]

/** Returns a function that makes one structural edit at a random place. Each such function makes the same edits. */
export function restructurer(editor: Editor): () => void {
  let seed = 1
  const random: Random = (bound) => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((seed / 2 ** 32) * bound)
  }
  return () => {
    const { doc } = editor.state
    // Some edits do not apply at some places.
    while (editor.state.doc.eq(doc)) {
      const position = random(doc.content.size)
      if (!doc.resolve(position).parent.isTextblock) continue
      editor.commands.setTextSelection(position)
      EDITS[random(EDITS.length)]?.(editor, random)
    }
  }
}
