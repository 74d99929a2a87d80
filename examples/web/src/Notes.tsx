import type { Presence, TextHandle } from '@sync-daemon/crdt'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { EditorContent, useEditor, useEditorState } from '@tiptap/react'
import StarterKit from '@tiptap/starter-kit'

const FORMATS = [
  { type: 'bold', label: 'Bold', symbol: <b>B</b>, command: 'toggleBold' },
  { type: 'italic', label: 'Italic', symbol: <i>I</i>, command: 'toggleItalic' },
  { type: 'strike', label: 'Strikethrough', symbol: <s>S</s>, command: 'toggleStrike' },
  { type: 'heading', label: 'Heading', symbol: 'Heading', command: 'toggleHeading' },
  { type: 'bulletList', label: 'Bulleted list', symbol: '• List', command: 'toggleBulletList' },
  { type: 'orderedList', label: 'Numbered list', symbol: '1. List', command: 'toggleOrderedList' },
  { type: 'blockquote', label: 'Quote', symbol: 'Quote', command: 'toggleBlockquote' },
] as const

export function Notes({ text, presence }: { text: TextHandle; presence: Presence }) {
  const editor = useEditor({
    // With Collaboration, undo reverts only this user's edits.
    extensions: [StarterKit, Collaboration.configure({ text, presence })],
    editorProps: { attributes: { role: 'textbox', 'aria-label': 'Notes', 'aria-multiline': 'true' } },
  })
  const active = useEditorState({ editor, selector: () => FORMATS.map(({ type }) => editor.isActive(type)) })

  return (
    <section className="notes">
      <div className="formats" role="group" aria-label="Formatting">
        {FORMATS.map(({ label, symbol, command }, index) => (
          <button key={label} aria-label={label} aria-pressed={active[index]} onClick={() => editor.chain().focus()[command]({ level: 2 }).run()}>
            {symbol}
          </button>
        ))}
      </div>
      <EditorContent editor={editor} />
    </section>
  )
}
