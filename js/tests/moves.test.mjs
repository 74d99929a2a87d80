// Records that move to other lists and keys, and the handles that follow them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyPatch, Doc, schema as s, UndoManager } from '@sync-daemon/crdt'
import { Text } from '@codemirror/state'
import { publishSelection, remoteSelections } from '../dist/carets.js'
import { Link } from '../dist/codemirror/link.js'
import { idOf, Random } from './doc/random.mjs'

/** Set SEEDS to search for longer. */
const SEEDS = Number(process.env.SEEDS ?? 10)
const SHAPE = { text: ['/**/notes'] }
const MILK = { id: 1, notes: 'milk' }
const TEA = { id: 2, notes: 'tea' }
const Card = s.movable(s.object({ id: s.number(), notes: s.text() }))
const Board = s.object({ todo: s.list(Card), done: s.list(Card), archive: s.record(Card), pinned: s.optional(Card) })

/** Two replicas of a board, without moves so far. */
function boards() {
  const ada = Doc.from({ todo: [MILK, TEA], done: [] }, SHAPE)
  return [ada, ada.fork()]
}

function sync(ada, bob) {
  ada.merge(bob)
  bob.merge(ada)
  assert.deepEqual(ada.toJSON(), bob.toJSON())
}

test('a handle from before the first move follows it, with its subscription and its cursors', () => {
  const [ada, bob] = boards()
  const notes = bob.list('todo').map(0).text('notes')
  const cursor = notes.cursor(2)
  const [seen, moves] = [[], []]
  notes.subscribe(content => seen.push(content))
  bob.onChange(change => moves.push(...(change.moves ?? [])))

  const card = ada.list('done').moveHere(0, ada.list('todo').map(0))
  notes.insert(0, 'oat ')
  sync(ada, bob)
  card.text('notes').insert(8, '!')
  sync(ada, bob)

  assert.deepEqual(bob.toJSON(), { todo: [TEA], done: [{ id: 1, notes: 'oat milk!' }] })
  assert.equal(notes.path, '/done/0/notes')
  assert.equal(notes.position(cursor), 6)
  assert.deepEqual(seen, ['milk', 'oat milk', 'oat milk!'])
  assert.deepEqual(moves, [{ from: '/todo', to: '/done/0' }])
})

test('a plain key stays behind, and the elements below it follow', () => {
  const [doc] = boards()
  const todo = doc.list('todo')
  const card = todo.map(1)
  const moved = doc.map('years').moveHere('2030', todo)
  todo.push('new')
  doc.moveHere('a/b~:c', moved)
  card.put('id', 3)
  assert.deepEqual(todo.toJSON(), ['new'])
  assert.deepEqual(moved.toJSON(), [MILK, { ...TEA, id: 3 }])
  assert.equal(card.path, '/a~1b~0:c/1')
})

test('entries follow a renaming, also if their old keys are used again', () => {
  const doc = new Doc()
  const files = doc.map('files').as(s.record(s.text()))
  files.put('a', 'first')
  const file = files.at('a')
  files.moveHere('b', file)
  files.put('a', 'second')
  assert.equal(file.toString(), 'first')

  const record = doc.map('records').createMap('a')
  doc.map('records').moveHere('b', record)
  assert.equal(record.path, '/records/b')
})

test('a record is found by its id, also in a tree', () => {
  const [doc] = boards()
  const tree = doc.tree('outline')
  const card = doc.findRecord(2)
  tree.data(tree.create()).list('cards').moveHere(0, card)
  tree.create(null, 0)
  card.put('name', 'green')
  assert.equal(doc.findRecord('green', 'name').path, '/outline/1/data/cards/0')
  assert.equal(doc.findRecord(3), undefined)
})

test('of two concurrent moves one wins, and the other is a conflict', () => {
  const [ada, bob] = boards()
  const ours = ada.list('done').moveHere(0, ada.findRecord(1))
  const theirs = bob.moveHere('pinned', bob.findRecord(1))
  sync(ada, bob)
  assert.equal(ours.path, theirs.path)
  assert.equal(JSON.stringify(ada).match(/milk/g).length, 1)
  assert.deepEqual(ada.conflicts().map(({ rule }) => rule), ['lastWriterWins'])
})

test('undo restores a deleted record for its handle, and moves it back', () => {
  const [doc] = boards()
  const undo = new UndoManager(doc)
  const card = doc.list('todo').map(0)
  doc.list('done').moveHere(0, card)
  undo.stopCapturing()
  doc.list('done').delete(0)
  assert.throws(() => card.put('id', 5), /has been removed/)
  undo.undo()
  assert.equal(card.path, '/done/0')
  undo.undo()
  assert.equal(card.path, '/todo/0')
  assert.deepEqual(doc.get('todo'), [MILK, TEA])
})

const next = { todo: [TEA], done: [MILK] }
for (const [name, write] of Object.entries({
  'a shape': doc => doc.reconcile(next, { movable: ['/*/*'] }),
  'a schema': doc => doc.as(Board).reconcile(next),
  'a schema, to a key': doc => doc.as(Board).reconcile({ todo: [TEA], archive: { old: MILK } }),
  'a schema, to an optional object': doc => doc.as(Board).reconcile({ todo: [TEA], pinned: MILK }),
})) {
  test(`reconcile moves a record by its id with ${name}`, () => {
    const [ada, bob] = boards()
    write(ada)
    bob.findRecord(1).text('notes').insert(0, 'oat ')
    sync(ada, bob)
    assert.deepEqual(ada.get('todo'), [TEA])
    assert.equal(ada.findRecord(1).get('notes'), 'oat milk')
  })
}

test('a typed put moves a record, with all that its schema does not know', () => {
  const Task = s.object({ id: s.number(), state: s.oneOf(['open']), title: s.string('Untitled'), best: s.max() })
  const stored = { id: 1, state: 'blocked', newer: true }
  const doc = Doc.from({ columns: { todo: [stored] } })
  const board = doc.as(s.object({ columns: s.record(s.list(s.movable(Task))) }))
  const task = board.at('columns').at('todo').at(0)
  board.put('columns', { done: [task.toJSON(), { id: 2, best: 5 }] })
  doc.findRecord(2).max('best').set(3)
  assert.equal(task.path, '/columns/done/0')
  assert.deepEqual(doc.get('columns'), { done: [stored, { id: 2, best: 5 }] })
})

test('a typed reconcile of what was read writes nothing', () => {
  const Row = s.object({ on: s.flag(), at: s.date(), log: s.log(s.number()), tags: s.set(s.string()), tree: s.tree(Card) })
  const doc = Doc.from({ rows: [{ at: '2030-01-31', newer: 1 }] })
  const rows = doc.as(s.object({ rows: s.list(Row) })).at('rows')
  rows.push({ on: true, log: [1], tags: ['a'], tree: [{ depth: 0, data: MILK }] })
  const { version } = doc
  rows.reconcile(rows.toJSON())
  assert.deepEqual(doc.version, version)
})

test('only an edit that asks for moves enables them', () => {
  const [doc] = boards()
  doc.list('todo').move(0, 1)
  doc.reconcile(next)
  doc.as(s.record(s.list(s.object({ id: s.number() })))).reconcile({ todo: [{ id: 1 }, { id: 2 }] })
  doc.as(Board).toJSON()
  assert.equal(doc.hasMoves, false)
  doc.as(Board).at('todo').push({ id: 3 })
  assert.equal(doc.hasMoves, true)
})

test('a move that is refused throws, and writes nothing', () => {
  const [doc, other] = boards()
  const [card, done] = [doc.findRecord(1), doc.list('done')]
  const { version } = doc
  assert.throws(() => done.moveHere(0, '/todo/0'), /source must be the handle/)
  assert.throws(() => done.moveHere(0, doc.counter('votes')), TypeError)
  assert.throws(() => done.moveHere(0, doc), TypeError)
  assert.throws(() => done.moveHere(0, doc.map('todo')), /another type/)
  assert.throws(() => done.moveHere(0, doc.map('absent')), /does not exist/)
  assert.throws(() => done.moveHere(1, card), RangeError)
  assert.throws(() => done.moveHere(0, other.findRecord(1)), /only within its document/)
  assert.throws(() => card.list('parts').moveHere(0, card), /into itself/)
  assert.throws(() => doc.as(Board).at('done').moveHere(0, card.text('notes')), /no text at the destination/)
  assert.throws(() => doc.as(Board).at('done').insert(1, MILK), RangeError)
  assert.deepEqual(doc.version, version)
})

test('a typed handle that has moved down cannot nest the document too deeply', () => {
  const doc = new Doc()
  const Deep = s.object({ rows: s.list(s.list(s.list(s.list(s.number())))) })
  const record = doc.list('records').insertMap().as(Deep)
  let map = doc
  for (let level = 0; level < 61; level++) map = map.map('a')
  map.moveHere('a', record)
  assert.throws(() => record.put('rows', [[[[1]]]]), /at most 64 levels/)
  assert.throws(() => record.at('rows').push([[[1]]]), /at most 64 levels/)
})

test('a caret shows in an editor that was opened after a move', () => {
  const [doc] = boards()
  const state = {}
  const presence = { get: () => state, update: fields => Object.assign(state, fields), peers: () => new Map([['ada', state]]) }
  publishSelection(doc.list('todo').map(0).text('notes'), presence, 1, 3)
  doc.list('done').moveHere(0, doc.findRecord(1))
  const headsIn = list => remoteSelections(doc.list(list).map(0).text('notes'), presence).map(({ head }) => head)
  assert.deepEqual(headsIn('done'), [3])
  assert.deepEqual(headsIn('todo'), [])
})

/** A replica with a handle, a subscription and an editor's link for each card, and a check of them all. */
function watch(doc) {
  const mirror = doc.toJSON()
  doc.onChange(({ patches }) => patches.forEach(patch => applyPatch(mirror, patch)))
  const cards = mirror.todo.map(({ id }, index) => {
    const handle = doc.list('todo').map(index)
    const card = { id, handle, link: new Link(handle.text('notes'), Text.empty) }
    handle.subscribe(content => (card.shown = content))
    doc.onChange(change => card.link.documentChanged(change))
    return card
  })
  const check = message => {
    assert.deepEqual(mirror, doc.toJSON(), message)
    for (const { id, handle, shown, link } of cards) {
      assert.equal(handle.path, doc.findRecord(id)?.path, message)
      assert.deepEqual(shown, handle.toJSON(), message)
      link.catchUp()
      assert.equal(link.unshown.apply(Text.empty).toString(), shown.notes ?? '', message)
    }
  }
  return { doc, check, handles: cards.map(({ handle }) => handle), undo: new UndoManager(doc) }
}

function editAtRandom(random, { doc, handles }) {
  const living = handles.filter(({ path }) => path !== undefined)
  if (living.length === 0) return
  const card = random.pick(living)
  const parent = random.pick([doc, doc, ...living.filter(({ path }) => !`${path}/`.startsWith(`${card.path}/`))])
  const list = parent.list(random.pick(['todo', 'done']))
  const choice = random.below(12)
  if (choice < 5) list.moveHere(random.below(list.length + 1), card)
  else if (choice < 7) parent.map('keys').moveHere(String(random.below(4)), card)
  else if (choice < 11) card.text('notes').splice(0, Math.min(1, card.text('notes').length), String(random.below(10)))
  else if (list.length > 0) list.delete(0)
}

test('handles, subscriptions and editors follow random moves', t => {
  let now = 0
  t.mock.method(Date, 'now', () => now)
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed)
    const first = Doc.from({ todo: [1, 2, 3, 4, 5].map(id => ({ id, notes: 'note' })) }, SHAPE, { id: idOf(1) })
    first.enableMoves()
    const replicas = [first, first.fork({ id: idOf(2) })].map(watch)
    for (let step = 0; step < 40; step++) {
      now += 1000
      const replica = random.pick(replicas)
      const choice = random.below(8)
      if (choice < 2) replica.doc.merge(random.pick(replicas).doc)
      else if (choice < 3) replica.undo.undo()
      else editAtRandom(random, replica)
      replica.check(`seed ${seed}, step ${step}`)
    }
  }
})
