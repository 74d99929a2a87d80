// A reference is valid only in its own note. So a picture that is pasted from another note is attached again, and then outlives that.

import type { Attachment, SyncedDoc } from '@sync-daemon/crdt'
import type { Slice } from '@tiptap/pm/model'
import { Plugin, TextSelection } from '@tiptap/pm/state'
import type { EditorView } from '@tiptap/pm/view'
import { Extension } from '@tiptap/react'

import type { Notes } from './model'

/** The files of each user's latest copy or cut, by their hashes. Their note may be deleted before they are pasted. */
const copiedFiles = new WeakMap<Notes, Map<string, Promise<Blob | undefined>>>()

export function pictureClipboard(notes: Notes, doc: SyncedDoc): Extension {
  function transformCopied(slice: Slice): Slice {
    const files = new Map<string, Promise<Blob | undefined>>()
    slice.content.descendants(({ type, attrs }) => {
      if (type.name !== 'picture') return
      const reference = attrs as Attachment
      // If this fails, the paste tries again and reports why.
      const file = readFile(doc, reference).catch(() => undefined)
      files.set(reference.hash, file)
    })
    if (files.size > 0) copiedFiles.set(notes, files)
    return slice
  }

  function handlePaste(view: EditorView, { clipboardData }: ClipboardEvent): boolean {
    const html = clipboardData?.getData('text/html') ?? ''
    const { body } = new DOMParser().parseFromString(html, 'text/html')
    const figures = [...body.querySelectorAll<HTMLElement>('figure[hash][data-note]')]
    const foreign = figures.filter(({ dataset }) => dataset.note !== doc.name)
    if (foreign.length === 0) return false
    // The paste follows later, and must not replace what the user has selected by then.
    view.dispatch(view.state.tr.deleteSelection())
    void adoptAll(foreign).then(() => {
      if (!view.isDestroyed) pasteAfterSelection(view, body.innerHTML)
    })
    return true
  }

  /** A figure that fails keeps the name of its old note, so the editor leaves it out and pastes the rest. */
  async function adoptAll(figures: HTMLElement[]): Promise<void> {
    const results = await Promise.allSettled(figures.map(adopt))
    const failure = results.find((result) => result.status === 'rejected')
    if (failure) alert(`A picture cannot be pasted: ${String(failure.reason)}`)
  }

  async function adopt(figure: HTMLElement): Promise<void> {
    const original = referenceOf(figure)
    const copied = await copiedFiles.get(notes)?.get(original.hash)
    const file = copied ?? (await readFromNote(notes, figure.dataset.note ?? '', original))
    const own = await doc.attach(file, { type: original.type })
    for (const [name, value] of Object.entries(own)) figure.setAttribute(name, String(value))
    figure.dataset.note = doc.name
  }

  return Extension.create({
    name: 'pictureClipboard',
    addProseMirrorPlugins: () => [new Plugin({ props: { transformCopied, handlePaste } })],
  })
}

function pasteAfterSelection(view: EditorView, html: string): void {
  const { selection, tr } = view.state
  if (!selection.empty) view.dispatch(tr.setSelection(TextSelection.between(selection.$to, selection.$to)))
  view.pasteHTML(html)
}

function referenceOf(figure: HTMLElement): Attachment {
  return {
    hash: figure.getAttribute('hash') ?? '',
    size: Number(figure.getAttribute('size')),
    type: figure.getAttribute('type') ?? '',
    copy: figure.getAttribute('copy') ?? undefined,
  }
}

/** For a picture that was copied in another tab, or before a reload. */
async function readFromNote(notes: Notes, name: string, reference: Attachment): Promise<Blob> {
  const note = await notes.open(name)
  try {
    return await readFile(note, reference)
  } finally {
    await note.close()
  }
}

/** Unlike `attachment`, this fails if neither this device nor a daemon can deliver the file now. */
function readFile(note: SyncedDoc, reference: Attachment): Promise<Blob> {
  const controller = new AbortController()
  return note.attachment(reference, {
    signal: controller.signal,
    onProgress: ({ isWaiting }) => {
      if (isWaiting) controller.abort(new Error('it has not arrived on this device'))
    },
  })
}
