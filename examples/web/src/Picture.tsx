// A picture is an attachment of its note. The text holds only the reference.

import type { Attachment, SyncedDoc } from '@sync-daemon/crdt'
import { useAttachment } from '@sync-daemon/crdt/react'
import { NodeSelection, Plugin } from '@tiptap/pm/state'
import { Node, NodeViewWrapper, ReactNodeViewRenderer, type Command, type Editor } from '@tiptap/react'

const TYPES = ['image/png', 'image/jpeg', 'image/gif', 'image/webp', 'image/avif']

/** Tiptap would otherwise parse an attribute that has only digits as a number. */
const asText = (name: string) => ({ parseHTML: (element: HTMLElement) => element.getAttribute(name) })

/** A new picture is selected, so the next keystroke would replace it. This moves the caret into a paragraph below it. */
const continueBelow: Command = ({ tr, commands }) => {
  if (!(tr.selection instanceof NodeSelection)) return true
  const { $to } = tr.selection
  if ($to.nodeAfter?.type.name !== 'paragraph') commands.insertContentAt($to.pos, { type: 'paragraph' })
  return commands.setTextSelection($to.pos + 1)
}

/** Stores the pictures among the files, and inserts them at the caret. Returns whether there are any. */
function insertPictures(
  editor: Editor,
  doc: SyncedDoc | undefined,
  files: FileList | null | undefined,
): boolean {
  const pictures = [...(files ?? [])].filter(({ type }) => TYPES.includes(type))
  if (!doc || pictures.length === 0) return false
  Promise.all(pictures.map(async (file) => ({ type: 'picture', attrs: await doc.attach(file) })))
    .then((nodes) => {
      if (editor.isDestroyed) return
      editor.chain().focus().insertContentAt(editor.state.selection.to, nodes).command(continueBelow).run()
    })
    .catch((error: unknown) => alert(`The picture cannot be added: ${String(error)}`))
  return true
}

export const Picture = Node.create<{ doc?: SyncedDoc }>({
  name: 'picture',
  group: 'block',
  draggable: true,
  addAttributes: () => ({ hash: asText('hash'), copy: asText('copy'), size: {}, type: {} }),
  // A reference is valid only in its own note, so `clipboard.ts` renews a pasted one before it is parsed.
  parseHTML() {
    return [
      { tag: 'figure[hash]', getAttrs: ({ dataset }) => dataset.note === this.options.doc?.name && null },
    ]
  },
  renderHTML({ HTMLAttributes }) {
    return ['figure', { ...HTMLAttributes, 'data-note': this.options.doc?.name }]
  },
  addNodeView() {
    return ReactNodeViewRenderer(({ node }) => (
      <Figure doc={this.options.doc} file={node.attrs as Attachment} />
    ))
  },
  addProseMirrorPlugins() {
    const { editor, options } = this
    const handlePaste = (_: unknown, event: ClipboardEvent) =>
      insertPictures(editor, options.doc, event.clipboardData?.files)
    const handleDrop = (_: unknown, { clientX: left, clientY: top, dataTransfer }: DragEvent) =>
      !editor.view.dragging &&
      insertPictures(editor, options.doc, dataTransfer?.files) &&
      editor.commands.setTextSelection(editor.view.posAtCoords({ left, top })?.pos ?? editor.state.selection)
    return [new Plugin({ props: { handlePaste, handleDrop } })]
  },
})

function Figure({ doc, file }: { doc: SyncedDoc | undefined; file: Attachment }) {
  const { url, progress, error } = useAttachment(doc, file)
  const bar = <progress aria-label="Download" max={progress?.size} value={progress?.received ?? 0} />
  return (
    <NodeViewWrapper as="figure" data-drag-handle>
      {url ? (
        <img src={url} alt="Picture" />
      ) : (
        <p className="hint">{error?.message ?? (progress?.isWaiting ? 'Waiting for this picture' : bar)}</p>
      )}
    </NodeViewWrapper>
  )
}

export function PictureButton({ editor, doc }: { editor: Editor; doc: SyncedDoc }) {
  function choose() {
    const input = Object.assign(document.createElement('input'), {
      type: 'file',
      accept: TYPES.join(),
      multiple: true,
    })
    input.onchange = () => insertPictures(editor, doc, input.files)
    input.click()
  }
  return <button onClick={choose}>Add picture</button>
}
