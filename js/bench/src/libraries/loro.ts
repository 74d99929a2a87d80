import { LoroDoc } from 'loro-crdt'

import type { Editor, Library, Replica } from '../library.js'

function replicaOf(doc: LoroDoc): Replica {
  const [text, list, map] = [doc.getText('text'), doc.getList('list'), doc.getMap('map')]
  const readers = {
    text: () => text.toString(),
    list: (): unknown => list.toJSON(),
    map: (): unknown => map.toJSON(),
  }
  const editor: Editor = {
    splice(index, length, inserted) {
      if (length > 0) text.delete(index, length)
      if (inserted !== '') text.insert(index, inserted)
    },
    insertItems(index, items) {
      for (const item of items) list.insert(index++, item)
    },
    put(key, value) {
      map.set(key, value)
    },
  }
  const sent: Uint8Array[] = []
  let isSubscribed = false
  return {
    edit(edits) {
      edits(editor)
      doc.commit()
    },
    send(edits) {
      if (!isSubscribed) doc.subscribeLocalUpdates((update) => sent.push(update))
      isSubscribed = true
      this.edit(edits)
      const update = sent.pop()
      if (update === undefined) throw new Error('Loro has emitted no update')
      return update
    },
    receive(updates) {
      if (updates.length > 1) doc.importBatch(updates)
      else for (const update of updates) doc.import(update)
    },
    save: () => doc.export({ mode: 'snapshot' }),
    read: (container) => readers[container](),
  }
}

export const library: Library = {
  create: () => replicaOf(new LoroDoc()),
  load: (bytes) => replicaOf(LoroDoc.fromSnapshot(bytes)),
}
