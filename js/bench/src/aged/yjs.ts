import * as Y from 'yjs'

import type { Splice } from '../inputs.js'
import type { Replica } from './replica.js'
import type { Edit } from './visits.js'

function type(target: Y.Text, [index, length, text]: Splice): void {
  target.delete(index, length)
  target.insert(index, text)
}

function make(doc: Y.Doc, edit: Edit): void {
  const cards = doc.getMap<Y.Map<unknown>>('cards')
  switch (edit.kind) {
    case 'add':
      cards.set(
        edit.key,
        new Y.Map(Object.entries({ rank: edit.rank, title: edit.title, notes: new Y.Text(edit.notes) })),
      )
      break
    case 'move':
      cards.get(edit.key)?.set('rank', edit.rank)
      break
    case 'assign':
      cards.get(edit.key)?.set('owner', edit.owner)
      break
    case 'reword':
      type(cards.get(edit.key)?.get('notes') as Y.Text, edit.splice)
      break
    case 'delete':
      cards.delete(edit.key)
      break
    case 'type':
      type(doc.getText('text'), edit.splice)
  }
}

export function open(file?: Uint8Array): Replica {
  const doc = new Y.Doc()
  if (file !== undefined) Y.applyUpdateV2(doc, file)
  return {
    visit(edits) {
      doc.clientID = new Y.Doc().clientID
      doc.transact(() => {
        for (const edit of edits) make(doc, edit)
      })
    },
    send(edit) {
      let message: Uint8Array | undefined
      doc.once('update', (update) => {
        message = update
      })
      doc.transact(() => {
        make(doc, edit)
      })
      return message
    },
    read() {
      const cards = Object.values(doc.getMap('cards').toJSON()) as { rank?: number }[]
      cards.sort((a, b) => Number(a.rank) - Number(b.rank))
      for (const card of cards) delete card.rank
      return { cards, text: doc.getText('text').toJSON() }
    },
    save: () => Y.encodeStateAsUpdateV2(doc),
  }
}
