import type { SyncedDoc } from '@sync-daemon/crdt'
import { useStatus } from '@sync-daemon/crdt/react'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { DragHandle } from '@tiptap/extension-drag-handle-react'
import { Placeholder } from '@tiptap/extensions'
import { EditorContent, useEditor } from '@tiptap/react'
import { useEffect } from 'react'

import { pictureClipboard } from './clipboard'
import { Details } from './Details'
import { extensions } from './extensions.mjs'
import type { Notes } from './model'
import { People } from './People'
import { Picture, PictureButton } from './Picture'
import { Toolbar } from './Toolbar'

export function Note({ notes, doc, user }: { notes: Notes; doc: SyncedDoc; user: string }) {
  const { error, canWrite } = useStatus(doc)
  const isDeleted = error?.code === 'deleted'
  // `canWrite` is undefined until a daemon has answered once, and a new device may still write offline.
  const isReadOnly = canWrite === false
  const editor = useEditor({
    // With Collaboration, undo reverts only this user's edits.
    extensions: [
      ...extensions,
      Placeholder.configure({ placeholder: ({ pos }) => (pos === 0 ? 'Title' : 'Write something…') }),
      Picture.configure({ doc }),
      pictureClipboard(notes, doc),
      Collaboration.configure({ text: doc.text('body'), presence: doc.presence }),
    ],
    editable: !isReadOnly,
    editorProps: { attributes: { role: 'textbox', 'aria-label': 'Note', 'aria-multiline': 'true' } },
    onMount: ({ editor }) => editor.isEmpty && editor.commands.focus(),
  })

  // The right can change while the note is open.
  useEffect(() => editor.setEditable(!isReadOnly, false), [editor, isReadOnly])

  async function remove() {
    if (!confirm('Delete this note and its pictures for everyone?')) return
    await notes.delete(doc.name)
    location.hash = ''
  }

  return (
    <article>
      <div className="bar">
        <a href="#">‹ Notes</a>
        <People presence={doc.presence} user={user} />
        {!isReadOnly && <PictureButton editor={editor} doc={doc} />}
        <button hidden={isReadOnly} disabled={isDeleted} onClick={() => void remove()}>
          Delete note
        </button>
      </div>
      {isReadOnly ? (
        <p className="toolbar">You can read this note, but not change it.</p>
      ) : (
        <Toolbar editor={editor} />
      )}
      {isDeleted && <p role="alert">This note was deleted. Copy what you want to keep.</p>}
      <div className="page">
        <Details doc={doc} isReadOnly={isReadOnly} />
        <EditorContent editor={editor} />
        <DragHandle editor={editor}>
          <span title="Drag to move" aria-hidden />
        </DragHandle>
      </div>
    </article>
  )
}
