// Handles that an app has wrapped in a proxy, or has frozen.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as crdt from '@sync-daemon/crdt'

const { Doc, schema: s } = crdt

const Board = s.object({ title: s.string(), tags: s.list(s.string()), votes: s.record(s.number()), outline: s.tree(s.object({ name: s.string() })) })

for (const [state, wrap] of [['proxied', handle => new Proxy(handle, {})], ['frozen', Object.freeze]]) {
  test(`a ${state} list takes new elements`, () => {
    const list = wrap(new Doc().list('items'))
    list.push('c')
    list.insert(0, 'a')
    list.insertAll(1, ['b'])
    list.insertMap()
    list.insertList()
    list.insertText()
    assert.deepEqual([...list], ['a', 'b', 'c', {}, [], ''])
  })

  test(`a ${state} document gets initial content and containers`, () => {
    const doc = wrap(new Doc())
    doc.initialize({ title: 'Untitled' })
    doc.createMap('map')
    doc.createList('list')
    doc.createText('text')
    assert.deepEqual(doc.toJSON(), { title: 'Untitled', map: {}, list: [], text: '' })
  })

  test(`a ${state} text is formatted`, () => {
    const text = wrap(new Doc().text('body'))
    text.insert(0, 'ab')
    text.mark(0, 2, 'bold')
    text.unmark(1, 2, 'bold')
    assert.equal(text.spans().length, 2)
  })

  test(`${state} handles of a schema read and write`, () => {
    const board = wrap(new Doc().as(Board))
    const [title, tags, votes, outline] = ['title', 'tags', 'votes', 'outline'].map(key => wrap(board.at(key)))
    title.set('Plans')
    tags.insertAll(0, ['old'])
    tags.push('new')
    tags.delete(0)
    votes.put('ada', 1)
    const id = outline.create({ name: 'Top' })
    assert.equal(board.untyped.get('title'), 'Plans')
    assert.deepEqual(board.toJSON(), { title: 'Plans', tags: ['new'], votes: { ada: 1 }, outline: [{ id, depth: 0, data: { name: 'Top' } }] })
  })
}

test('no class of handles has a member that a proxy cannot reach', () => {
  // The methods of a synced document need its connection, which is private.
  const isHandle = type => type.prototype instanceof crdt.Handle && type !== crdt.SyncedDoc
  for (const exported of Object.values(crdt).filter(isHandle)) {
    for (let type = exported; type !== Function.prototype; type = Object.getPrototypeOf(type)) {
      assert.doesNotMatch(String(type), /this\.#/, type.name)
    }
  }
})
