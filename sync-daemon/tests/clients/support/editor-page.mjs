// The app that runs in the browser: a Tiptap or Quill editor, connected as the query string says.
import { HocuspocusProvider } from '@hocuspocus/provider'
import { Editor, Mark } from '@tiptap/core'
import Collaboration from '@tiptap/extension-collaboration'
import Image from '@tiptap/extension-image'
import { TableKit } from '@tiptap/extension-table'
import StarterKit from '@tiptap/starter-kit'
import Quill from 'quill'
import { QuillBinding } from 'y-quill'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

/** A mark of which a character can have several. */
const Comment = Mark.create({
  name: 'comment',
  excludes: '',
  addAttributes: () => ({ id: { default: null } }),
  parseHTML: () => [{ tag: 'mark' }],
  renderHTML: ({ HTMLAttributes }) => ['mark', HTMLAttributes, 0],
})

const tiptap = (element, doc) => new Editor({
  element,
  extensions: [
    StarterKit.configure({ undoRedo: false, trailingNode: false }),
    Image.configure({ allowBase64: true }),
    TableKit,
    Comment,
    Collaboration.configure({ document: doc }),
  ],
})

const quill = (element, doc) => new QuillBinding(doc.getText('quill'), new Quill(element)).quill

const query = new URLSearchParams(location.search)
const doc = new Y.Doc()
const editor = (query.get('editor') === 'Quill' ? quill : tiptap)(document.querySelector('main'), doc)
const provider = query.get('provider') === 'Hocuspocus'
  ? new HocuspocusProvider({ url: `${query.get('server')}/hocuspocus`, name: 'doc', document: doc })
  : new WebsocketProvider(`${query.get('server')}/yjs`, 'doc', doc, { disableBc: true })

window.app = { doc, editor, provider, editsSent: 0, states: [] }
doc.on('update', (update, origin) => {
  if (origin !== provider) window.app.editsSent++
  window.app.states.push(doc.getXmlFragment('default').toString().replace(/base64,\w+/g, ''))
})
