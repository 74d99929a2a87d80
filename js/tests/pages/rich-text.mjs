// The page of the rich text tests.
import { Doc, init, open } from '@sync-daemon/crdt'
import { collaboration } from '@sync-daemon/crdt/prosemirror'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { Editor } from '@tiptap/core'
import Image from '@tiptap/extension-image'
import StarterKit from '@tiptap/starter-kit'
import { baseKeymap } from 'prosemirror-commands'
import { keymap } from 'prosemirror-keymap'
import { EditorState, Plugin, TextSelection } from 'prosemirror-state'
import { EditorView } from 'prosemirror-view'
import { randomCommand, schema, seeded } from './rich-text-edits.mjs'

const place = () => document.querySelector('main').appendChild(document.createElement('div'))

function prosemirror(text, presence) {
  const view = new EditorView(place(), {
    state: EditorState.create({ schema, plugins: [...collaboration(text, { presence }), keymap(baseKeymap)] }),
    attributes: { style: 'white-space: pre-wrap' },
    dispatchTransaction: tr => view.updateState(view.state.apply(tr)),
  })
  return { view }
}

function tiptap(text, presence, options) {
  const extensions = [StarterKit, Image.configure({ inline: true }), Collaboration.configure({ text, presence })]
  return new Editor({ element: place(), extensions, ...options })
}

/** Opens a document and an editor, as the globals `doc` and `view`. */
async function start(kind, server, name) {
  const doc = await open({ name: 'notes', server })
  doc.presence.update({ user: { name } })
  Object.assign(globalThis, { doc, view: { prosemirror, tiptap }[kind](doc.text('body'), doc.presence).view })
}

/** Puts the caret after the first occurrence of a string. */
function caretAfter(view, string) {
  let found
  view.state.doc.descendants((node, position) => {
    if (node.text?.includes(string)) found ??= position + node.text.indexOf(string) + string.length
  })
  view.dispatch(view.state.tr.setSelection(TextSelection.create(view.state.doc, found)))
  view.focus()
}

Object.assign(globalThis, { Doc, EditorPlugin: Plugin, caretAfter, randomCommand, seeded, start, tiptap, ready: init() })
