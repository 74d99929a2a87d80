// The page of workspace-browser.test.mjs.
import { EditorView } from '@codemirror/view'
import * as crdt from '@sync-daemon/crdt'
import { collaboration } from '@sync-daemon/crdt/codemirror'
import * as hooks from '@sync-daemon/crdt/react'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { Editor } from '@tiptap/core'
import StarterKit from '@tiptap/starter-kit'
import { createElement, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'

const main = document.querySelector('main')
const place = () => main.appendChild(document.createElement('div'))
const index = { version: 1, row: doc => (globalThis.rowCalls++, { title: doc.get('title') }) }
let root

globalThis.WebSocket = class extends WebSocket {
  constructor(url) {
    super(url)
    globalThis.sockets.push(this)
  }
}

/** Each mounts an editor, and returns a function that reads its text. */
const editors = {
  codemirror(text) {
    const view = new EditorView({ parent: place(), extensions: [EditorView.exceptionSink.of(error => reportError(error)), collaboration(text)] })
    return () => view.state.doc.toString()
  },
  tiptap(text) {
    const editor = new Editor({ element: place(), extensions: [StarterKit, Collaboration.configure({ text })] })
    return () => editor.getText()
  },
}

function Note({ workspace, name }) {
  const { doc } = hooks.useDoc(workspace, name)
  const [keys, undo] = [hooks.useKeys(doc), hooks.useUndo(doc)]
  Object.assign(globalThis, { doc, undo, noteRenders: globalThis.noteRenders + 1 })
  return createElement('p', null, doc ? `${keys}|${undo.canUndo ? 'undo' : ''}|${undo.canRedo ? 'redo' : ''}` : 'loading')
}

function List({ workspace, contains }) {
  const { rows, total, isComplete } = hooks.useQuery(workspace, { where: row => row.title.includes(contains), orderBy: 'title', limit: 2 }, [contains])
  globalThis.listRenders++
  return createElement('h1', null, `${rows.map(({ title }) => title)} of ${total}${isComplete ? '' : ' so far'}`)
}

/** The components of the React tests. They leave what they have opened in globals. */
const components = {
  Notes({ options, contains = '', name }) {
    const { workspace, error } = hooks.useWorkspace({ prefix: 'notes/', index: { ...index }, ...options })
    globalThis.notes = workspace
    return error?.code ?? [createElement(List, { key: 'list', workspace, contains }), name && createElement(Note, { key: 'note', workspace, name })]
  },
  Content({ options }) {
    const { doc, error } = hooks.useOpen({ name: 'notes/a', ...options })
    const [keys, status] = [hooks.useKeys(doc), hooks.useStatus(doc)]
    globalThis.doc = doc
    return error?.code ?? (doc ? `${keys}|${status.error?.code ?? status.state}` : 'loading')
  },
  Attachment({ options }) {
    const { doc } = hooks.useOpen({ name: 'notes/a', ...options })
    const { url, progress, error } = hooks.useAttachment(doc, hooks.useValue(doc)?.file)
    return error?.code ?? url ?? (progress?.isWaiting ? 'waiting' : 'nothing')
  },
}

Object.assign(globalThis, {
  crdt, editors, sockets: [], rowCalls: 0, listRenders: 0, noteRenders: 0,
  async start(options) {
    globalThis.notes = await crdt.openWorkspace({ prefix: 'notes/', index, ...options })
    globalThis.notes.query().subscribe(result => (globalThis.result = result))
  },
  async setTitle(name, title) {
    const doc = await globalThis.notes.open(name)
    doc.put('title', title)
    await doc.close()
  },
  /** Renders a component under StrictMode, or nothing without one. */
  render(name, props) {
    root ??= createRoot(main)
    flushSync(() => root.render(name && createElement(StrictMode, null, createElement(components[name], props))))
    return main.textContent
  },
  /** Bytes that cannot be compressed. */
  noise(length) {
    const bytes = new Uint8Array(length)
    for (let at = 0; at < length; at += 65536) crypto.getRandomValues(bytes.subarray(at, at + 65536))
    return bytes
  },
})
