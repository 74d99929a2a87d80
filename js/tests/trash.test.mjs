// Declared documents: their trash, what they do not guess, and copies of records.
import assert from 'node:assert/strict'
import { Doc, schema as s, UndoManager } from '@sync-daemon/crdt'
import { idOf, Random } from './doc/random.mjs'
import { openDoc, test } from './support/devices.mjs'

/** Set SEEDS to search for longer. */
const SEEDS = Number(process.env.SEEDS ?? 10)
const Card = s.object({ id: s.string(), owner: s.string(), notes: s.text(), votes: s.counter(), events: s.log(s.string()) })
const boardOf = card => s.declared(s.object({
  todo: s.list(card),
  done: s.list(card),
  archive: s.record(card),
  columns: s.list(s.object({ cards: s.list(card) })),
  links: s.list(s.object({ id: s.string() })),
}))
const Board = boardOf(s.movable(Card))
const BOLD_MILK = [{ text: 'milk', attributes: { bold: true } }]

/** Two replicas of a board with one card, which has a mark, a log and a key that the schema does not know. */
function boards(schema = Board) {
  const bob = new Doc()
  const card = bob.as(schema).at('todo').push({ id: 'a', notes: 'milk', events: ['made'] })
  card.at('notes').mark(0, 4, 'bold', true, 'none')
  card.untyped.put('color', 'red')
  const ada = bob.fork()
  return { ada, bob, board: ada.as(schema) }
}

function sync(ada, bob) {
  ada.merge(bob)
  bob.merge(ada)
  assert.deepEqual(ada.toJSON(), bob.toJSON())
}

const REMOVALS = {
  delete: board => board.at('todo').delete(0),
  put: board => board.put('todo', []),
  reconcile: board => board.at('todo').reconcile([]),
  'deleting its list': board => board.delete('todo'),
  'an untyped handle': board => board.untyped.list('todo').delete(0),
}
const WRITES = {
  push: (board, card) => board.at('done').push(card),
  put: (board, card) => board.put('done', [card]),
  'put under its id': (board, card) => board.at('archive').put('a', card),
  'a new column': (board, card) => board.at('columns').push({ cards: [card] }),
}

/** Lets Bob edit the card without having seen Ada's edits, and checks that nothing of it is lost. */
function assertSameCard(ada, bob) {
  const theirs = bob.findRecord('a')
  theirs.text('notes').insert(4, '!')
  theirs.log('events').append('seen')
  sync(ada, bob)
  const card = ada.findRecord('a')
  assert.deepEqual(card.text('notes').spans(), [...BOLD_MILK, { text: '!', attributes: {} }])
  assert.deepEqual(card.log('events').toJSON(), ['made', 'seen'])
  assert.equal(card.get('color'), 'red')
}

for (const [records, schema] of Object.entries({ movable: Board, default: boardOf(Card) })) {
  for (const [name, remove] of Object.entries(REMOVALS)) {
    test(`a ${records} record that is removed by ${name} comes back with an undo`, () => {
      const { ada, bob, board } = boards(schema)
      const undo = new UndoManager(ada)
      remove(board)
      assert.deepEqual(board.get('todo'), [])
      assert.equal(ada.trash.list().length, 1)
      undo.undo()
      assertSameCard(ada, bob)
    })
  }
  for (const [name, write] of Object.entries(WRITES)) {
    for (const order of ['before', 'after']) {
      test(`a ${records} record stays the same if it is removed ${order} it is written by ${name}`, () => {
        const { ada, bob, board } = boards(schema)
        const [card] = board.get('todo')
        if (order === 'before') board.put('todo', [])
        write(board, card)
        if (order === 'after') board.put('todo', [])
        assert.deepEqual(ada.trash.list(), [])
        assertSameCard(ada, bob)
      })
    }
  }
}

test('a drag does not write the defaults that the app has only read', () => {
  const { ada, board } = boards()
  const cards = board.get('todo')
  board.put('todo', [])
  board.put('done', cards)
  assert.equal(ada.findRecord('a').has('owner'), false)
})

test('a schema with movable records deletes its other maps for good', () => {
  const { ada, board } = boards()
  board.at('links').push({ id: 'x' })
  board.at('links').delete(0)
  assert.deepEqual(ada.trash.list(), [])
})

test('a record goes to the trash if another is put or moved in its place', () => {
  const { ada, board } = boards()
  board.at('archive').put('top', { id: 'b' })
  board.at('archive').put('top', { id: 'c' })
  board.at('archive').moveHere('top', board.at('todo').at(0))
  assert.deepEqual(ada.trash.list().map(({ value }) => value.id).sort(), ['b', 'c'])
})

test('handles, cursors and subscriptions work again after a restore to another list', () => {
  const { ada, board } = boards()
  const notes = board.at('todo').at(0).at('notes')
  const cursor = notes.cursor(2)
  const seen = []
  notes.subscribe(text => seen.push(text))
  notes.insert(4, 's')
  board.at('todo').delete(0)
  assert.throws(() => notes.insert(0, 'x'), /removed/)
  ada.trash.restore(ada.trash.list()[0].id, board.at('done'))
  notes.insert(0, 'oat ')
  assert.equal(notes.path, '/done/0/notes')
  assert.equal(notes.position(cursor), 6)
  assert.deepEqual(seen, ['milk', 'milks', '', 'milks', 'oat milks'])
})

test('the trash of a declared shape is listed, restored from and emptied after a restart', () => {
  const first = Doc.from({ todo: [{ id: 1 }, { id: 2 }, { id: 3 }, { id: 4 }] }, { declared: true })
  first.list('todo').delete(0, 3)
  const doc = Doc.load(first.save())
  const find = id => doc.trash.list().find(({ value }) => value.id === id)
  assert.equal(find(1).from, '/todo')
  assert.equal(find(1).deletedBy, first.id)
  doc.trash.restore(find(1).id)
  doc.trash.delete(find(2).id)
  assert.throws(() => doc.trash.restore('unknown'))
  assert.equal(doc.trash.empty({ olderThanMs: 3_600_000 }), 0)
  assert.equal(doc.trash.empty(), 1)
  assert.deepEqual(doc.get('todo'), [{ id: 1 }, { id: 4 }])
})

test('equal edits count twice, unless the schema names a template or a reset', () => {
  const Minutes = s.list(s.number())
  const Shop = s.declared(s.object({
    booked: s.record(Minutes),
    extra: s.optional(s.object({ minutes: Minutes })),
    planned: s.record(s.template(Minutes)),
    tents: s.counter(),
    unread: s.resettableCounter(),
  }))
  const ada = new Doc()
  ada.as(Shop).reconcile({ tents: 1, unread: 1 })
  const bob = ada.fork()
  for (const doc of [ada, bob]) {
    doc.as(Shop).reconcile({ booked: { monday: [30] }, tents: 0, unread: 0 })
    doc.as(Shop).at('planned').put('monday', [30])
    doc.as(Shop).put('extra', { minutes: [30] })
  }
  sync(ada, bob)
  const expected = { booked: { monday: [30, 30] }, extra: { minutes: [30, 30] }, planned: { monday: [30] }, tents: -1, unread: 0 }
  assert.deepEqual(ada.as(Shop).toJSON(), expected)
})

test('a copy has the marks and containers of its source, and a new id', () => {
  const { board } = boards()
  const source = board.at('todo').at(0)
  const near = board.at('todo').copyHere(0, source)
  const far = new Doc().list('cards').copyHere(0, source, { newId: old => `${old}2` })
  assert.notEqual(near.get('id'), 'a')
  assert.equal(far.get('id'), 'a2')
  for (const copy of [near.untyped, far, new Doc().copyHere('card', source)]) {
    assert.deepEqual(copy.text('notes').spans(), BOLD_MILK)
    assert.deepEqual(copy.log('events').toJSON(), ['made'])
  }
})

test('a copy to another document takes the attachments of its fields and its rich text', async t => {
  const from = await openDoc(t, { name: 'notes/a' })
  const to = await openDoc(t, { name: 'notes/b' })
  const ticket = await from.attach(new Blob(['ticket']))
  const picture = await from.attach(new Blob(['picture']))
  from.put('card', { id: 'a', ticket })
  from.map('card').text('body').insert(0, '\n', { $block: JSON.stringify({ type: 'picture', attrs: picture }) })
  const copy = await to.copyWithAttachments(to.list('cards'), 0, from.map('card'))
  const read = reference => to.attachment(reference).then(blob => blob.text())
  assert.equal(await read(copy.get('ticket')), 'ticket')
  assert.equal(await read(picture), 'picture')
})

test('ordinary actions on three devices lose no typing and no vote', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed)
    const edits = { a: [], b: [], c: [], d: [] }
    const first = new Doc({ id: idOf(1) })
    first.as(Board).put('todo', Object.keys(edits).map(id => ({ id })))
    const docs = [first, first.fork({ id: idOf(2) }), first.fork({ id: idOf(3) })]
    const users = docs.map(doc => ({ doc, undo: new UndoManager(doc, { origins: ['board'] }) }))
    for (let step = 0; step < 100; step++) {
      const { doc, undo } = random.pick(users)
      const pickList = () => doc.as(Board).at(random.pick(['todo', 'done']))
      const list = pickList()
      const action = random.pick(['edit', 'edit', 'move', 'paste', 'delete', 'undo', 'merge'])
      if (action === 'merge') doc.merge(random.pick(docs))
      if (action === 'undo') undo.undo()
      if (list.length === 0) continue
      const index = random.below(list.length)
      const card = list.get(index)
      undo.stopCapturing()
      if (action === 'edit') {
        list.at(index).at('notes').insert(0, `<${step}>`)
        list.at(index).at('votes').add(1)
        edits[card.id].push(`<${step}>`)
      }
      if (action === 'move') pickList().moveHere(0, list.at(index))
      if (action === 'delete') doc.transact(() => list.delete(index), { origin: 'board' })
      if (action === 'paste') {
        list.delete(index)
        pickList().push(card)
      }
    }
    for (const doc of [...docs, ...docs]) sync(first, doc)
    for (const { id } of first.trash.list()) first.trash.restore(id, first.list('todo'))
    const { todo, done } = first.as(Board).toJSON()
    const cards = [...todo, ...done]
    assert.deepEqual(cards.map(({ id }) => id).sort(), Object.keys(edits), `seed ${seed}`)
    for (const { id, notes, votes } of cards) {
      assert.deepEqual((notes.match(/<\d+>/g) ?? []).sort(), edits[id].sort(), `seed ${seed}`)
      assert.equal(votes, edits[id].length, `seed ${seed}`)
    }
  }
})

for (const [content, fields] of Object.entries({
  filled: { events: ['made'], best: 3, outline: [{ depth: 0, data: { id: 'n' } }] },
  empty: {},
})) {
  test(`a drag that writes its new list first keeps a record with ${content} logs, registers and trees`, () => {
    const Task = s.object({ id: s.string(), events: s.log(s.string()), best: s.max(), outline: s.tree(s.object({ id: s.string() })) })
    const doc = new Doc()
    const board = doc.as(boardOf(Task))
    const task = board.at('todo').push({ id: 'a', ...fields })
    const tasks = board.get('todo')
    board.put('done', tasks)
    board.put('todo', [])
    assert.equal(task.path, '/done/0')
    assert.deepEqual(board.get('done'), tasks)
  })
}

test('a subscriber of the trash hears that another device has emptied it', () => {
  const [here, there] = [new Doc(), new Doc()]
  const cards = here.as(s.declared(s.object({ cards: s.list(s.object({ id: s.number() })) }))).at('cards')
  const lengths = []
  here.trash.subscribe((records) => lengths.push(records.length))
  cards.push({ id: 1 })
  cards.delete(0)
  there.merge(here)
  there.trash.empty()
  here.merge(there)
  assert.deepEqual(lengths, [1, 0])
})
