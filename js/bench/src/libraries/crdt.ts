import { Doc } from '../../../dist/node.js'
import type { Editor, Library, Replica } from '../library.js'

function replicaOf(doc: Doc): Replica {
  const containers = { text: doc.text('text'), list: doc.list('list'), map: doc.map('map') }
  const { text, list, map } = containers
  const editor: Editor = {
    splice(index, length, inserted) {
      text.splice(index, length, inserted)
    },
    insertItems(index, items) {
      list.insertAll(index, items)
    },
    put(key, value) {
      map.put(key, value)
    },
  }
  return {
    edit(edits) {
      doc.transact(() => {
        edits(editor)
      })
    },
    send(edits) {
      return doc.deltaOf(() => {
        edits(editor)
      })
    },
    receive(updates) {
      for (const update of updates) doc.apply(update)
    },
    save: () => doc.saveQuickly(),
    read: (container) => containers[container].toJSON(),
  }
}

export const library: Library = {
  create: () => replicaOf(new Doc()),
  load: (bytes) => replicaOf(Doc.load(bytes)),
}
