import type { Presence, TextHandle } from '@sync-daemon/crdt'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { DragHandle } from '@tiptap/extension-drag-handle-react'
import { EditorContent, useEditor } from '@tiptap/react'

import { extensions } from './extensions.mjs'
import { Toolbar } from './Toolbar'

export function Notes({ text, presence }: { text: TextHandle; presence: Presence }) {
  const editor = useEditor({
    // With Collaboration, undo reverts only this user's edits.
    extensions: [...extensions, Collaboration.configure({ text, presence })],
    editorProps: { attributes: { role: 'textbox', 'aria-label': 'Notes', 'aria-multiline': 'true' } },
  })

  return (
    <section className="notes">
      <Toolbar editor={editor} />
      <EditorContent editor={editor} className="page" />
      <DragHandle editor={editor}>
        <span title="Drag to move" aria-hidden />
      </DragHandle>
    </section>
  )
}
