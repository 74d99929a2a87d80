import assert from 'node:assert/strict'

import * as Y from 'yjs'

import type { Editor, Library, Replica } from '../library.js'

function replicaOf(doc: Y.Doc): Replica {
  const containers = { text: doc.getText('text'), list: doc.getArray('list'), map: doc.getMap('map') }
  const { text, list, map } = containers
  const editor: Editor = {
    splice(index, length, inserted) {
      if (length > 0) text.delete(index, length)
      if (inserted !== '') text.insert(index, inserted)
    },
    insertItems(index, items) {
      list.insert(index, items)
    },
    put(key, value) {
      map.set(key, value)
    },
  }
  return {
    edit(edits) {
      doc.transact(() => {
        edits(editor)
      })
    },
    // Yjs encodes an update only while someone listens, so a replica that only receives does not pay for it.
    send(edits) {
      let sent: Uint8Array | undefined
      const listener = doc.on('update', (update) => (sent = update))
      this.edit(edits)
      doc.off('update', listener)
      return sent ?? assert.fail('Yjs has emitted no update')
    },
    receive(updates) {
      doc.transact(() => {
        for (const update of updates) Y.applyUpdate(doc, update)
      })
    },
    save: () => Y.encodeStateAsUpdateV2(doc),
    read: (container) => containers[container].toJSON(),
  }
}

export const library: Library = {
  create: () => replicaOf(new Y.Doc()),
  load(bytes) {
    const doc = new Y.Doc()
    Y.applyUpdateV2(doc, bytes)
    return replicaOf(doc)
  },
}
