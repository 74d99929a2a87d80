// The compiler must accept this file. It checks the published declarations, and never runs.
/* eslint-disable @typescript-eslint/no-unsafe-class-instance-assignment -- Some calls are wrong on purpose. */
import { Doc, schema as s } from '@sync-daemon/crdt'

const Card = s.movable(s.object({ id: s.number(), notes: s.text() }))
const Board = s.object({
  todo: s.list(Card),
  archive: s.record(Card),
  pinned: s.optional(Card),
  people: s.list(s.object({ name: s.string() })),
  numbers: s.list(s.number()),
  intro: s.text(),
})

const doc = new Doc()
const board = doc.as(Board)
const card = board.at('todo').at(0)

board.at('archive').moveHere('old', card).at('notes').insert(0, 'a')
board.moveHere('pinned', card)
board.moveHere('intro', card.at('notes'))
doc.list('any').moveHere(0, card).put('id', 1)
board.reconcile(board.toJSON())

// @ts-expect-error A card is not a person.
board.at('people').moveHere(0, card)
// @ts-expect-error A list of cards is not a list of people.
board.moveHere('people', board.at('todo'))
// @ts-expect-error A card is not a text.
board.moveHere('intro', card)
// @ts-expect-error A plain value cannot move.
board.at('numbers').moveHere(0, card.at('id'))
// @ts-expect-error A map without a schema needs `as`.
board.at('todo').moveHere(0, doc.map('any'))
// @ts-expect-error A counter cannot move.
doc.moveHere('any', doc.counter('votes'))
// @ts-expect-error A counter cannot move.
s.movable(s.counter())

for (const deleted of doc.trash.of(Board, Card).list()) {
  const notes: string = deleted.value.notes
  doc.trash.restore(deleted.id, board.at('archive'), notes)
  doc.trash.restore(deleted.id, board, 'pinned')
  doc.trash.restore(deleted.id, doc.map('any'), 'key')
  // @ts-expect-error The board has no such field.
  doc.trash.restore(deleted.id, board, 'top')
  // @ts-expect-error A map needs a key.
  doc.trash.restore(deleted.id, board.at('archive'))
}
