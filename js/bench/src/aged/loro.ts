import { LoroDoc, LoroMap, LoroText } from 'loro-crdt'

import type { Replica } from './replica.js'
import type { Edit } from './visits.js'

function make(doc: LoroDoc, edit: Edit): void {
  const cards = doc.getMovableList('cards')
  const cardAt = (index: number) => cards.get(index) as LoroMap<{ owner: string; notes: LoroText }>
  switch (edit.kind) {
    case 'add': {
      const card = cards.insertContainer(edit.index, new LoroMap())
      card.set('title', edit.title)
      card.setContainer('notes', new LoroText()).insert(0, edit.notes)
      break
    }
    case 'move':
      cards.move(edit.index, edit.to)
      break
    case 'assign':
      cardAt(edit.index).set('owner', edit.owner)
      break
    case 'reword':
      cardAt(edit.index)
        .get('notes')
        .splice(...edit.splice)
      break
    case 'delete':
      cards.delete(edit.index, 1)
      break
    case 'type':
      doc.getText('text').splice(...edit.splice)
  }
}

export function open(file?: Uint8Array): Replica {
  const doc = file === undefined ? new LoroDoc() : LoroDoc.fromSnapshot(file)
  return {
    visit(edits) {
      const [id = 0n] = crypto.getRandomValues(new BigUint64Array(1))
      doc.setPeerId(id)
      for (const edit of edits) make(doc, edit)
      doc.commit()
    },
    send(edit) {
      let message: Uint8Array | undefined
      const unsubscribe = doc.subscribeLocalUpdates((update) => {
        message = update
      })
      make(doc, edit)
      doc.commit()
      unsubscribe()
      return message
    },
    read: () => ({
      cards: doc.getMovableList('cards').toJSON() as unknown,
      text: doc.getText('text').toString(),
    }),
    save: () => doc.export({ mode: 'snapshot' }),
  }
}
