// The app that runs in the browser: a Tiptap editor, connected as the query string says.
import { HocuspocusProvider } from '@hocuspocus/provider'
import { Editor } from '@tiptap/core'
import Collaboration from '@tiptap/extension-collaboration'
import Image from '@tiptap/extension-image'
import StarterKit from '@tiptap/starter-kit'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const query = new URLSearchParams(location.search)
const doc = new Y.Doc()
const editor = new Editor({
  element: document.querySelector('main'),
  extensions: [
    StarterKit.configure({ undoRedo: false, trailingNode: false }),
    Image.configure({ allowBase64: true }),
    Collaboration.configure({ document: doc }),
  ],
})
const provider = query.get('provider') === 'Hocuspocus'
  ? new HocuspocusProvider({ url: `${query.get('server')}/hocuspocus`, name: 'doc', document: doc })
  : new WebsocketProvider(`${query.get('server')}/yjs`, 'doc', doc, { disableBc: true })

window.app = { editor, provider, editsSent: 0, states: [] }
doc.on('update', (update, origin) => {
  if (origin !== provider) window.app.editsSent++
  window.app.states.push(doc.getXmlFragment('default').toString().replace(/base64,\w+/g, ''))
})
