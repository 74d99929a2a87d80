// The snapshots behind `subscribe` and `useValue`: what they show, what they keep, and what they read.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { Doc, schema, UndoManager } from '@sync-daemon/crdt'
import { Snapshot } from '../dist/snapshot/snapshot.js'
import { editMap, idOf, Random } from './doc/random.mjs'
import { callsDuring } from './support/calls.mjs'

const SEEDS = Number(process.env.SEEDS ?? 12)

function follow(handle) {
  const snapshot = new Snapshot(handle)
  snapshot.follow(() => {})
  return snapshot
}

/** Unlike `deepEqual`, this shows the order of keys. */
const shown = value => inspect(value, { depth: null, maxArrayLength: null, breakLength: Infinity })

const Item = schema.object({ note: schema.text(), votes: schema.counter(), tags: schema.set(schema.number()), items: schema.list(schema.number()) })
const Root = schema.object({ title: schema.string(), items: schema.list(Item), outline: schema.tree(Item), 'a/b~': schema.record(Item) })

function randomHandle(random, map) {
  const [list, tree] = [map.list('items'), map.tree('outline')]
  const [index, node] = [random.below(list.length), random.pick(tree.toJSON())?.id]
  const isMap = Object.getPrototypeOf(list.get(index) ?? 0) === Object.prototype
  return random.pick([
    () => random.pick([map, list, tree, map.text('note'), map.set('tags'), map.counter('votes'), map.list('tags'), map.list('title'), map.map('title')]),
    () => random.pick([map.as(Root), map.as(Root).at('items'), map.as(Root).at('outline'), map.as(Root).at('a/b~')]),
    () => randomHandle(random, map.map('a/b~')),
    () => (isMap ? randomHandle(random, list.map(index)) : list),
    () => (isMap ? list.map(index) : map),
    () => (list.length > 0 ? map.as(Root).at('items').at(index) : list),
    () => (node ? randomHandle(random, tree.data(node)) : tree),
    () => (node ? tree.data(node) : map),
  ])()
}

test('a snapshot equals its container after any edits, merges, undos and failed transactions', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1_000_000 })
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed)
    const [doc, other] = [1, 2].map(number => new Doc({ id: idOf(number) }))
    const undo = new UndoManager(doc, { captureTimeout: 0 })
    const watched = []
    const watch = () => {
      const handle = randomHandle(random, doc)
      watched[watched.length < 16 ? watched.length : random.below(16)] = { handle, snapshot: follow(handle) }
    }
    const edits = target => Array.from({ length: 1 + random.below(5) }, () => editMap(random, target))
    const failure = new Error('from the app')
    for (let step = 0; step < 80; step++) {
      t.mock.timers.tick(1)
      random.pick([
        () => editMap(random, doc),
        () => doc.transact(() => [edits(doc), watch(), edits(doc)]),
        () => [edits(other), doc.merge(other)],
        () => [other.merge(doc), edits(other), edits(doc), doc.merge(other)],
        () => random.pick([() => undo.undo(), () => undo.redo()])(),
        () => assert.throws(() => doc.tryTransact(() => [edits(doc), watch(), assert.fail(failure)]), failure),
        () => {
          const stop = doc.onChange(() => [stop(), edits(doc), watch(), edits(doc)])
          doc.counter('pings').add()
        },
      ])()
      watch()
      for (const { handle, snapshot } of watched) {
        assert.equal(shown(snapshot.get()), shown(handle.toJSON()), `seed ${seed}, step ${step}, ${handle.constructor.name} ${handle.address}`)
      }
    }
  }
})

const rows = count => Array.from({ length: count }, (_, id) => ({ id, title: `Issue ${id}`, labels: ['bug'] }))
const changed = (before, after) => Object.values(after).filter(row => !Object.values(before).includes(row))

test('a collection keeps its unchanged rows, and reads none', () => {
  const Row = schema.object({ id: schema.number(), title: schema.text(), labels: schema.list(schema.string()), votes: schema.counter() })
  const doc = Doc.from({ list: rows(50), map: { ...rows(50) } })
  const typed = doc.as(schema.object({ list: schema.list(Row), map: schema.record(Row) }))
  const snapshots = [doc.list('list'), typed.at('list'), doc.map('map'), typed.at('map')].map(follow)
  const newRowsAfter = edit => {
    const before = snapshots.map(snapshot => snapshot.get())
    assert.equal(callsDuring(edit).get, undefined)
    return snapshots.map((snapshot, index) => changed(before[index], snapshot.get()).length)
  }
  const { labels } = snapshots[1].get()[7]
  assert.deepEqual(newRowsAfter(() => doc.list('list').map(7).text('title').insert(0, '!')), [1, 1, 0, 0])
  assert.equal(snapshots[1].get()[7].labels, labels)
  assert.deepEqual(newRowsAfter(() => doc.list('list').move(3, 40)), [0, 0, 0, 0])
  assert.deepEqual(newRowsAfter(() => doc.list('list').insert(0, { id: 99, labels: ['bug'] })), [1, 1, 0, 0])
  assert.deepEqual(newRowsAfter(() => doc.list('list').delete(5, 2)), [0, 0, 0, 0])
  assert.deepEqual(newRowsAfter(() => doc.map('map').map('7').counter('votes').add()), [0, 0, 1, 1])
  assert.deepEqual(newRowsAfter(() => doc.map('map').delete('8')), [0, 0, 0, 0])
  const whole = snapshots[3].get()
  doc.map('map').map('9').put('unknown', true)
  assert.equal(snapshots[3].get(), whole)
})

test('rows keep their identity when the whole collection is replaced', () => {
  const doc = Doc.from({ list: rows(300) })
  const snapshot = follow(doc.list('list'))
  const before = snapshot.get()
  doc.put('list', [{ id: 'new' }, ...rows(300).reverse()])
  assert.deepEqual(changed(before, snapshot.get()), [{ id: 'new' }])
})

test('with a snapshot for each row, an edit reads at most the rows that it concerns', () => {
  const doc = Doc.from({ list: rows(50) })
  const [list, tree] = [doc.list('list'), doc.tree('tree')]
  const nodes = rows(20).map(() => tree.create())
  for (const node of nodes) tree.data(node).put('title', node)
  const heard = []
  for (const handle of [...rows(50).map(({ id }) => list.map(id)), ...nodes.map(node => tree.data(node))]) {
    handle.subscribe(({ title }) => heard.push(title))
  }
  const costOf = edit => {
    heard.length = 0
    return [callsDuring(edit).get ?? 0, [...heard]]
  }
  assert.deepEqual(costOf(() => list.map(7).put('title', 'a')), [0, ['a']])
  assert.deepEqual(costOf(() => doc.transact(() => [list.insert(0, 'first'), list.map(8).put('title', 'b')])), [0, ['b']])
  assert.deepEqual(costOf(() => list.move(8, 30)), [1, []])
  assert.deepEqual(costOf(() => list.delete(30)), [1, [undefined]])
  assert.deepEqual(costOf(() => tree.move(nodes[19], nodes[0])), [0, []])
  assert.deepEqual(costOf(() => tree.data(nodes[5]).put('title', 'c')), [0, ['c']])
})

test('a large change updates the snapshots that it concerns, and reads only their collection', () => {
  const doc = Doc.from({ list: rows(300), other: { a: 1 } })
  const list = doc.list('list')
  const handles = [list, doc.map('other'), ...rows(300).map(({ id }) => list.map(id))]
  const snapshots = handles.map(follow)
  const renameAll = title => handles.slice(3).forEach(row => row.put('title', title))
  const check = () => assert.deepEqual(snapshots.map(snapshot => snapshot.get()), handles.map(handle => handle.toJSON()))
  const [first] = snapshots[0].get()
  assert.equal(callsDuring(() => doc.transact(() => renameAll('a'))).get, 1)
  check()
  doc.transact(() => [list.move(5, 200), renameAll('b')])
  check()
  assert.equal(snapshots[0].get()[0], first)
})

test('an app that sorts its snapshot in place does not spoil the next one', () => {
  const doc = Doc.from({ list: rows(3) })
  const snapshot = follow(doc.list('list'))
  snapshot.get().reverse()
  doc.list('list').map(0).put('title', 'Changed')
  assert.deepEqual(snapshot.get(), doc.get('list'))
})

test('a snapshot of a large map follows edits between additions and deletions of keys', () => {
  const doc = new Doc()
  const items = doc.map('items').as(schema.record(Item))
  doc.transact(() => {
    for (let n = 0; n < 150; n++) items.put(`item ${n}`, { votes: n })
  })
  const watched = [items, items.untyped].map(handle => [handle, follow(handle)])
  const vote = n => items.at(`item ${n}`).at('votes').add()
  const steps = [
    () => vote(1),
    () => vote(2),
    () => items.put('item 1a', { votes: 1 }),
    () => vote(3),
    () => doc.transact(() => [vote(4), items.delete('item 5')]),
    () => doc.transact(() => [items.delete('item 6'), items.put('another', { votes: 1 }), vote(7)]),
    () => vote(8),
  ]
  for (const step of steps) {
    step()
    for (const [handle, snapshot] of watched) assert.equal(shown(snapshot.get()), shown(handle.toJSON()))
  }
})
