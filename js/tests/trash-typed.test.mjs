// The trash as a schema reads it, its subscribers, and restores to other places.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'

const Card = s.object({ id: s.string(), title: s.string(), summary: s.storedAs('notes', s.text()), due: s.nullable(s.date()) })
const Column = s.object({ id: s.string(), title: s.string(), cards: s.list(Card) })
const Board = s.declared(s.object({
  columns: s.list(Column),
  archive: s.record(Card),
  top: s.storedAs('pinned', s.optional(Card)),
  labels: s.list(s.object({ id: s.string(), title: s.string() })),
  count: s.number(),
}))
const DUE = new Date('2030-01-31')

function newBoard() {
  const doc = new Doc()
  const board = doc.as(Board)
  const cards = [{ id: 'a', title: 'Pack', summary: 'tent', due: DUE }, { id: 'b', title: 'Cook' }]
  board.put('columns', [{ id: 'todo', title: 'To do', cards }, { id: 'done', title: 'Done' }])
  return { doc, board, cards: board.at('columns').at(0).at('cards') }
}

const idsIn = entries => entries.map(({ value }) => value.id).sort()

test('a typed trash lists the records of its type as that type reads them', () => {
  const { doc, board, cards } = newBoard()
  cards.delete(0)
  const [entry] = doc.trash.list()
  assert.deepEqual(doc.trash.of(Board, Card).list(), [{ ...entry, value: { id: 'a', title: 'Pack', summary: 'tent', due: DUE } }])

  // These three store the same fields, so only their places tell their types.
  cards.delete(0)
  board.at('columns').delete(1)
  board.at('labels').push({ id: 'red', title: 'Red' })
  board.at('labels').delete(0)
  board.at('archive').put('c', { id: 'c' })
  board.at('archive').delete('c')
  assert.deepEqual(idsIn(doc.trash.of(Board, Card).list()), ['a', 'b', 'c'])
  assert.deepEqual(doc.trash.of(Board, Column).list().map(({ value }) => value), [{ id: 'done', title: 'Done', cards: [] }])
})

test('a record whose place is gone is recognized by its fields, also with one from a newer release', () => {
  const { doc, board, cards } = newBoard()
  cards.at(0).untyped.put('color', 'red')
  cards.delete(0)
  board.at('columns').delete(0)
  const [entry, ...others] = doc.trash.of(Board, Card).list()
  assert.deepEqual([entry.value.id, entry.from, others], ['a', undefined, []])
  assert.deepEqual(idsIn(doc.trash.of(Board, Column).list()), ['todo'])
  assert.throws(() => doc.trash.restore(entry.id, board.at('columns')), /does not fit/)
  doc.trash.restore(entry.id, board.at('columns').at(0).at('cards'))
  assert.equal(doc.findRecord('a').path, '/columns/0/cards/0')
})

test('a typed trash has the records of a recursive union, with their unknown variants', () => {
  const Block = s.union('type', { group: s.object({ id: s.string(), blocks: s.list(s.movable(s.lazy(() => Block))) }) })
  const Page = s.declared(s.object({ blocks: s.list(s.movable(Block)) }))
  const doc = new Doc()
  const inner = doc.as(Page).at('blocks').push({ type: 'group', id: 'a', blocks: [{ type: null, unknown: { type: 'video', id: 'b' } }] })
  inner.as('group').at('blocks').delete(0)
  assert.deepEqual(doc.trash.of(Page, Block).list().map(({ value }) => value), [{ type: null, unknown: { type: 'video', id: 'b' } }])
})

// A view that opened after a deletion showed an empty trash until the next one.
test('a subscriber gets the records at once, and then only the changes of its type', () => {
  const { doc, board, cards } = newBoard()
  const [early, all] = [[], []]
  const unsubscribe = doc.trash.of(Board, Card).subscribe(entries => early.push(idsIn(entries)))
  cards.delete(0)
  doc.trash.subscribe(entries => all.push(idsIn(entries.splice(0))))
  board.put('count', 1)
  board.at('columns').delete(1)
  unsubscribe()
  cards.delete(0)
  assert.deepEqual(early, [[], ['a']])
  assert.deepEqual(all, [['a'], ['a', 'done'], ['a', 'b', 'done']])
})

test('a subscriber that throws at once is not called again', () => {
  const { doc, cards } = newBoard()
  let calls = 0
  assert.throws(() => doc.trash.of(Board, Card).subscribe(() => assert.fail(`call ${++calls}`)), /call 1/)
  cards.delete(0)
  assert.equal(calls, 1)
})

const KEYS = {
  '/archive/a': board => [board.at('archive'), 'a'],
  '/pinned': board => [board, 'top'],
  '/other/any': board => [board.untyped.map('other'), 'any'],
}
for (const [path, destinationIn] of Object.entries(KEYS)) {
  test(`a record that is restored to ${path} has its concurrent edits`, () => {
    const { doc, board, cards } = newBoard()
    const bob = doc.fork()
    bob.findRecord('a').text('notes').insert(0, 'big ')
    cards.delete(0)
    const [{ id }] = doc.trash.list()
    doc.trash.restore(id, ...destinationIn(board))
    doc.merge(bob)
    assert.deepEqual([doc.findRecord('a').path, doc.findRecord('a').get('notes'), doc.trash.list()], [path, 'big tent', []])
    assert.throws(() => doc.trash.restore(id, board.at('archive'), 'again'))
  })
}

test('a wrong destination or schema is refused, and nothing is written', () => {
  const { doc, board } = newBoard()
  board.at('archive').put('taken', { id: 'c' })
  board.at('columns').delete(0)
  const { trash, version } = doc
  const [{ id }] = trash.list()
  for (const destination of [[board.at('columns').at(0).at('cards')], [board.at('archive'), 'x'], [board, 'top'], [board, 'count'], [board, 'columns']]) {
    assert.throws(() => trash.restore(id, ...destination), /does not fit the schema of the destination/)
  }
  assert.throws(() => trash.restore(id, board.at('archive').untyped, 'taken'), /"taken" has a value/)
  assert.throws(() => trash.restore(id, board.at('archive')), /key must be a string/)
  assert.throws(() => trash.restore(id, board, 'pinned'), /no field "pinned"/)
  assert.throws(() => trash.restore(id, doc.text('body')), /a list or a map/)
  assert.throws(() => trash.restore(id, new Doc(), 'x'), /within its document/)
  assert.throws(() => trash.of(Card), /record must be/)
  assert.throws(() => trash.of(Card, Board), /one of the schemas that root is made of/)
  assert.deepEqual(doc.version, version)
})
