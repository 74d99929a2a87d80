import { Doc } from '../../../dist/node.js'
import type { Replica } from './replica.js'
import type { Edit } from './visits.js'

function make(doc: Doc, edit: Edit): void {
  const cards = doc.list('cards')
  switch (edit.kind) {
    case 'add': {
      const card = cards.insertMap(edit.index)
      card.put('title', edit.title)
      card.text('notes').insert(0, edit.notes)
      break
    }
    case 'move':
      cards.move(edit.index, edit.to)
      break
    case 'assign':
      cards.map(edit.index).put('owner', edit.owner)
      break
    case 'reword':
      cards
        .map(edit.index)
        .text('notes')
        .splice(...edit.splice)
      break
    case 'delete':
      // The first write with a declared shape makes later deletions go to the trash.
      if (edit.isDeclared && !doc.map('about').has('name'))
        doc.map('about').reconcile({ name: 'Board' }, { declared: true })
      cards.delete(edit.index)
      break
    case 'type':
      doc.text('text').splice(...edit.splice)
  }
}

export function open(file?: Uint8Array): Replica {
  let doc = file === undefined ? new Doc() : Doc.load(file)
  return {
    visit(edits) {
      doc = doc.fork()
      for (const edit of edits) make(doc, edit)
    },
    send: (edit) =>
      doc.deltaOf(() => {
        make(doc, edit)
      }),
    read: () => ({ cards: doc.list('cards').toJSON(), text: doc.text('text').toString() }),
    save: () => doc.saveQuickly(),
  }
}
