// Real editors for each kind of document, which exchange their edits with a daemon only when a test says so.
import './environment.mjs'
import assert from 'node:assert/strict'
import * as Automerge from '@automerge/automerge'
import { init as bindAutomerge } from '@automerge/prosemirror'
import { Doc } from '@sync-daemon/crdt'
import { Collaboration } from '@sync-daemon/crdt/tiptap'
import { Editor, Extension, Mark } from '@tiptap/core'
import { Collaboration as YCollaboration } from '@tiptap/extension-collaboration'
import { StarterKit } from '@tiptap/starter-kit'
import { EditorState } from 'prosemirror-state'
import { EditorView } from 'prosemirror-view'
import * as Y from 'yjs'
import { defer } from '../support/index.mjs'
import { locate, nodesOf } from './documents.mjs'
import { replica, settle } from './replicas.mjs'

const Ids = Extension.create({
  name: 'ids',
  addGlobalAttributes: () => [{ types: ['paragraph', 'heading'], attributes: { id: { default: null, keepOnSplit: false } } }],
})

/** A mark of which a character can have several. Its attributes are not in alphabetical order. */
const overlapping = (name, ...attributes) => Mark.create({
  name,
  excludes: '',
  inclusive: false,
  addAttributes: () => Object.fromEntries(attributes.map(attribute => [attribute, { default: null }])),
  renderHTML: ({ HTMLAttributes }) => ['mark', HTMLAttributes, 0],
})

function tiptap(t, binding) {
  const starterKit = StarterKit.configure({ undoRedo: false, trailingNode: false })
  const extensions = [starterKit, Ids, overlapping('comment', 'thread'), overlapping('review', 'topic', 'author'), binding]
  const editor = new Editor({ element: document.createElement('div'), extensions })
  defer(t, () => editor.destroy())
  return editor.view
}

/** A document of a daemon, as a backend sees it. */
export class Remote {
  #url

  constructor(daemon, name) {
    this.#url = `http://127.0.0.1:${daemon.port}/v1/doc/${name}`
  }

  /** Returns the answer even if it is a refusal. */
  async request(method, query, json) {
    const body = json === undefined ? undefined : JSON.stringify(json)
    const headers = { 'content-type': 'application/json', accept: 'application/json' }
    const response = await fetch(`${this.#url}?${new URLSearchParams(query)}`, { method, headers, body })
    return { status: response.status, etag: response.headers.get('etag'), json: await response.json() }
  }

  async #succeed(...request) {
    const answer = await this.request(...request)
    assert.ok(answer.status < 300, JSON.stringify(answer.json))
    return answer
  }

  read(query = { view: 'rich' }) {
    return this.#succeed('GET', query)
  }

  put(json, query = { view: 'rich' }) {
    return this.#succeed('PUT', query, json)
  }

  patch(json, query = { view: 'rich' }) {
    return this.#succeed('PATCH', query, json)
  }

  async download() {
    return new Uint8Array(await (await fetch(`${this.#url}?format=native`)).arrayBuffer())
  }

  async upload(body) {
    const response = await fetch(this.#url, { method: 'POST', headers: { 'content-type': 'application/octet-stream' }, body })
    assert.ok(response.ok, await response.text())
  }
}

/** An app that has an editor on `body`, and a list of `cards` with a text in `notes`. */
class App {
  constructor(remote) {
    this.remote = remote
  }

  get lines() {
    return nodesOf(this.view.state.doc, node => node.isTextblock).map(({ node }) => node.textContent)
  }

  typeAfter(text, typed) {
    this.view.dispatch(this.view.state.tr.insertText(typed, locate(this.view.state.doc, text).to))
  }

  retype(text, typed) {
    const { from, to } = locate(this.view.state.doc, text)
    this.view.dispatch(this.view.state.tr.insertText(typed, from, to))
  }

  async push() {
    await this.remote.upload(this.save())
  }

  async pull() {
    this.merge(await this.remote.download())
    await settle()
  }

  async sync() {
    await this.push()
    await this.pull()
  }
}

export class DocApp extends App {
  static async open(t, remote, number = 1) {
    const app = new DocApp(remote)
    app.doc = replica(number)
    await app.pull()
    app.view = tiptap(t, Collaboration.configure({ text: app.doc.text('body') }))
    await settle()
    return app
  }

  get cards() {
    return this.doc.toJSON().cards
  }

  typeInCard(index, position, typed) {
    this.doc.list('cards').map(index).text('notes').insert(position, typed)
  }

  save() {
    return this.doc.save()
  }

  merge(bytes) {
    this.doc.merge(Doc.load(bytes))
  }
}

export class YjsApp extends App {
  static async open(t, remote, number = 1) {
    const app = new YjsApp(remote)
    app.doc = new Y.Doc()
    app.doc.clientID = number
    await app.pull()
    app.view = tiptap(t, YCollaboration.configure({ document: app.doc, field: 'body' }))
    await settle()
    return app
  }

  get cards() {
    return this.doc.getArray('cards').toJSON()
  }

  typeInCard(index, position, typed) {
    this.doc.getArray('cards').get(index).get('notes').insert(position, typed)
  }

  save() {
    return Y.encodeStateAsUpdate(this.doc)
  }

  merge(bytes) {
    Y.applyUpdate(this.doc, bytes, 'daemon')
  }
}

export class AutomergeApp extends App {
  static async open(t, remote, number = 1) {
    const app = new AutomergeApp(remote)
    app.doc = Automerge.load(await remote.download(), String(number).repeat(32))
    app.view = new EditorView(document.createElement('div'), { state: app.#newState() })
    defer(t, () => app.view.destroy())
    return app
  }

  #newState() {
    // This is the part of automerge-repo's `DocHandle` that the binding uses.
    const handle = { doc: () => this.doc, change: edit => this.change(edit), on() {}, off() {} }
    const { schema, pmDoc, plugin } = bindAutomerge(handle, ['body'])
    return EditorState.create({ schema, doc: pmDoc, plugins: [plugin] })
  }

  get cards() {
    return Automerge.toJS(this.doc).cards
  }

  change(edit) {
    this.doc = Automerge.change(this.doc, edit)
  }

  typeInCard(index, position, typed) {
    this.change(doc => Automerge.splice(doc, ['cards', index, 'notes'], position, 0, typed))
  }

  save() {
    return Automerge.save(this.doc)
  }

  merge(bytes) {
    this.doc = Automerge.merge(this.doc, Automerge.load(bytes))
    // The binding loses its place in patches that span blocks, so the editor is drawn anew.
    this.view.updateState(this.#newState())
  }
}
