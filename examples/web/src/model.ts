// Each note is a document with the fields `body`, `createdAt` and `details`. All users share the notes within one prefix.

import { schema as s, type Doc, type Workspace } from '@sync-daemon/crdt'
import { getContent, initializeContent } from '@sync-daemon/crdt/tiptap'
import { getSchema } from '@tiptap/core'

import { extensions } from './extensions.mjs'
import { Picture } from './Picture'

export const PREFIX = 'notes/'
/** How much of a note can be searched. All rows are in memory. */
const MAX_ROW_CHARACTERS = 10_000

const schema = getSchema([...extensions, Picture])

export const STAGES = ['draft', 'in review', 'final'] as const

/** The fields that the form edits. The summary is a text, so the changes of two users merge. */
export const NoteFields = s.object({
  details: s.object({ owner: s.string(), stage: s.oneOf(STAGES), summary: s.text() }),
})

export type Notes = Workspace<ReturnType<typeof row>>

function row(doc: Doc) {
  const body = schema.nodeFromJSON(getContent(doc.text('body'), schema))
  const [title, ...lines] = body
    .textBetween(0, body.content.size, '\n')
    .trim()
    .slice(0, MAX_ROW_CHARACTERS)
    .split('\n')
  return { title: title || 'Untitled', text: lines.join(' '), createdAt: Number(doc.get('createdAt')) || 0 }
}

/** Rows are stored on the device, so the version must change whenever `row` does. */
export const index = { version: 1, row }

export function titleOf(notes: Notes, name: string): string {
  return notes.query({ where: (_, other) => other === name }).get().rows[0]?.title ?? 'A deleted note'
}

export async function createNote(notes: Notes): Promise<string> {
  const doc = await notes.open(PREFIX + crypto.randomUUID())
  doc.put('createdAt', Date.now())
  initializeContent(doc.text('body'), schema, {
    type: 'doc',
    content: [{ type: 'heading', attrs: { level: 1 } }],
  })
  await doc.close()
  return doc.name
}
