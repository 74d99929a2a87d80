// Equal calls return the same handle, which nothing but the app keeps alive.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTask } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Doc, schema as s } from '@sync-daemon/crdt'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc')

const Card = s.object({ id: s.string(), notes: s.text() })
const Board = s.declared(s.object({ cards: s.list(Card), archive: s.record(Card), outline: s.tree(Card), block: s.union('type', { card: Card }) }))

function newDoc() {
  const doc = new Doc()
  doc.as(Board).reconcile({ cards: [{ id: 'a' }, { id: 'b' }], archive: { c: { id: 'c' } }, outline: [{ depth: 0, data: {} }], block: { type: 'card' } })
  return doc
}

/** A weak reference holds until the end of the task that has made or read it. */
async function collect() {
  for (let round = 0; round < 3; round++) {
    await nextTask()
    collectGarbage()
  }
}

test('equal calls give the same handle, also after the handles on the way were reclaimed', async () => {
  const doc = newDoc()
  const [node] = doc.tree('outline').children()
  const open = () => [
    doc.as(Board).at('cards').at(0),
    doc.as(Board).at('cards').at(1).at('notes'),
    doc.as(Board).at('archive').at('c'),
    doc.as(Board).at('outline').data(node),
    doc.as(Board).at('block').as('card'),
    doc.list('cards').map(0),
    doc.map('archive').map('c').text('notes'),
    doc.tree('outline').data(node),
    doc.trash.of(Board, Card),
  ]
  const handles = open()
  handles[1].insert(0, 'milk')
  await collect()
  for (const [index, handle] of open().entries()) assert.equal(handle, handles[index], `handle ${index}`)
})

test('a handle belongs to its record, its schema and its document', () => {
  const doc = newDoc()
  const board = doc.as(Board)
  const [first, archived] = [board.at('cards').at(0), board.at('archive').at('c')]
  assert.notEqual(doc.fork().as(Board).at('cards').at(0), first)
  assert.deepEqual(doc.as(s.object({ cards: s.list(s.object({ id: s.string() })) })).at('cards').at(0).toJSON(), { id: 'a' })
  board.at('cards').move(0, 1)
  assert.equal(board.at('cards').at(1), first)
  board.at('archive').put('c', { id: 'other' })
  assert.notEqual(board.at('archive').at('c'), archived)
  assert.equal(board.at('archive').at('c').get('id'), 'other')
})

test('dropped handles and documents are reclaimed', async () => {
  const doc = newDoc()
  const references = [doc.as(Board).at('cards').at(0), doc.list('cards').map(0), newDoc().as(Board).at('cards').engine].map(each => new WeakRef(each))
  await collect()
  assert.deepEqual(references.map(each => each.deref()), [undefined, undefined, undefined])
  assert.equal(doc.as(Board).at('cards').at(0).get('id'), 'a')
})
