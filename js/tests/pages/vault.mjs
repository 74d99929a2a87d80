// The page of vault-browser.test.mjs.
import { openWorkspace } from '@sync-daemon/crdt'
import { useAttachment, useDoc, useQuery, useStatus, useValue } from '@sync-daemon/crdt/react'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { joinVault, openVault } from '@sync-daemon/crdt/vault'
import { Editor } from '@tiptap/core'
import StarterKit from '@tiptap/starter-kit'
import { createElement, StrictMode } from 'react'
import { createRoot } from 'react-dom/client'

const place = () => document.querySelector('main').appendChild(document.createElement('div'))
const index = { version: 1, row: doc => ({ title: doc.get('title') }) }
const openers = { joinVault, openVault, openWorkspace }

/** It leaves what the hooks have returned in the global `hooked`. */
function Notes({ notes, name }) {
  const { rows, isComplete } = useQuery(notes)
  const { doc } = useDoc(notes, name)
  const { url } = useAttachment(doc, useValue(doc)?.file)
  globalThis.hooked = { titles: rows.map(({ title }) => title), isComplete, statuses: [useStatus(notes), useStatus(doc)], url }
  return null
}

Object.assign(globalThis, {
  /** Opens a vault or a plain workspace as the global `notes`. */
  async start(opener, options) {
    globalThis.notes = await openers[opener]({ index, ...options })
  },
  /** Opens a document and an editor, as the globals `doc` and `editor`. */
  async edit(name, presence) {
    const doc = await globalThis.notes.open(name)
    doc.presence.update(presence)
    const extensions = [StarterKit, Collaboration.configure({ text: doc.text('body'), presence: doc.presence })]
    Object.assign(globalThis, { doc, editor: new Editor({ element: place(), extensions }) })
  },
  render(name) {
    createRoot(place()).render(createElement(StrictMode, null, createElement(Notes, { notes: globalThis.notes, name })))
  },
})
