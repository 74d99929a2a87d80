// Schemas that contain themselves.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'
import { concurrently } from './support/concurrently.mjs'

const same = inner => inner
const item = (id, ...children) => ({ id, title: `item ${id}`, children })
const chain = (length, id = 1) => (length === 1 ? item(id) : item(id, chain(length - 1, id + 1)))
const itemAt = (outline, [first, ...rest]) => rest.reduce((parent, index) => parent.at('children').at(index), outline.at('items').at(first))

function itemSchema(wrap) {
  const Item = s.object({ id: s.number(), title: s.text(), children: s.list(wrap(s.lazy(() => Item))) })
  return wrap(Item)
}
// The root precedes the schema that it names.
const Early = s.declared(s.object({ items: s.list(s.lazy(() => Late)) }))
const Late = s.movable(s.object({ id: s.number(), title: s.text(), children: s.list(s.lazy(() => Late)) }))

const OUTLINES = {
  plain: s.object({ items: s.list(itemSchema(same)) }),
  movable: s.object({ items: s.list(itemSchema(s.movable)) }),
  declared: s.declared(s.object({ items: s.list(itemSchema(same)) })),
  'declared and movable': s.declared(s.object({ items: s.list(itemSchema(s.movable)) })),
  'defined later': Early,
}

for (const [kind, Outline] of Object.entries(OUTLINES)) describe(`an outline that is ${kind}`, () => {
  const WRITERS = {
    put: (doc, items) => doc.as(Outline).put('items', items),
    push: (doc, [first]) => doc.as(Outline).at('items').push(first),
    insertAll: (doc, items) => doc.as(Outline).at('items').insertAll(0, items),
    reconcile: (doc, items) => doc.as(Outline).reconcile({ items }),
    initialize: (doc, items) => doc.initialize({ items }, Outline),
  }
  function start(...items) {
    const doc = new Doc()
    WRITERS.put(doc, items)
    return doc
  }
  const typeAt = (path, text) => outline => itemAt(outline, path).at('title').insert(0, text)

  for (const [name, write] of Object.entries(WRITERS)) {
    test(`${name} makes texts at each level`, () => {
      const doc = new Doc()
      write(doc, [chain(5)])
      const path = [0, 0, 0, 0, 0]
      const append = suffix => outline => {
        const { untyped } = itemAt(outline, path)
        untyped.reconcile({ ...untyped.toJSON(), title: `item 5${suffix}` })
      }
      const merged = concurrently(doc, Outline, append('1'), append('2'))
      assert.match(itemAt(merged, path).get('title'), /^item 5\d\d$/)
    })

    test(`${name} takes the deepest outline that fits, and refuses others before it writes`, () => {
      const doc = new Doc()
      const cyclic = item(1)
      cyclic.children.push(cyclic, cyclic)
      for (const input of [cyclic, chain(32), chain(1000)])
        assert.throws(() => write(doc, [input]), { name: 'RangeError', message: /nests more than 64 levels|nested too deeply/ })
      assert.deepEqual(doc.version, new Doc().version)
      write(doc, [chain(31)])
      assert.deepEqual(doc.as(Outline).toJSON(), { items: [chain(31)] })
    })
  }

  test('the depth of the place counts too', () => {
    const doc = start(chain(30))
    const before = doc.version
    const deepest = itemAt(doc.as(Outline), Array(30).fill(0)).at('children')
    assert.throws(() => deepest.push(chain(2, 100)), /nests more than 64 levels/)
    assert.deepEqual(doc.version, before)
    deepest.push(item(100))
  })

  test('a subscriber sees deep edits', () => {
    const outline = start(chain(3)).as(Outline)
    let seen
    outline.subscribe(content => { seen = content })
    itemAt(outline, [0, 0, 0]).at('children').push({ id: 4 })
    typeAt([0, 0, 0, 0], 'item 4')(outline)
    assert.deepEqual(seen, { items: [chain(4)] })
  })

  test('moveHere takes concurrent typing to another level', () => {
    const outdent = outline => outline.at('items').moveHere(1, itemAt(outline, [0, 0]))
    const merged = concurrently(start(chain(3)), Outline, outdent, typeAt([0, 0, 0], 'my '))
    assert.deepEqual(merged.get('items'), [item(1), item(2, { ...item(3), title: 'my item 3' })])
  })

  test('copyHere copies an item into itself', () => {
    const outline = start(chain(2)).as(Outline)
    itemAt(outline, [0, 0]).at('children').copyHere(0, itemAt(outline, [0]), { newId: id => id + 2 })
    assert.equal(itemAt(outline, [0, 0, 0, 0]).get('id'), 4)
  })

  test('a move or a copy that would nest too deeply is refused', () => {
    const doc = start(chain(20), chain(20, 100))
    const outline = doc.as(Outline)
    const before = doc.version
    const deepest = itemAt(outline, Array(20).fill(0)).at('children')
    assert.throws(() => deepest.moveHere(0, itemAt(outline, [1])), /deep|levels/)
    assert.throws(() => deepest.copyHere(0, itemAt(outline, [1])), /deep|levels/)
    assert.deepEqual(doc.version, before)
  })

  if (kind === 'plain') return

  test('reconcile moves an item between any two levels', () => {
    const typed = { ...item(5), title: 'my item 5' }
    const outdent = outline => outline.reconcile({ items: [chain(4), item(5)] })
    const outdented = concurrently(start(chain(5)), Outline, outdent, typeAt([0, 0, 0, 0, 0], 'my '))
    assert.deepEqual(outdented.get('items'), [chain(4), typed])
    const indent = outline => outline.reconcile({ items: [chain(5)] })
    const indented = concurrently(start(chain(4), item(5)), Outline, indent, typeAt([1], 'my '))
    assert.deepEqual(itemAt(indented, [0, 0, 0, 0, 0]).toJSON(), typed)
  })

  if (kind === 'movable') return

  test('a deep item goes to the trash, and comes back with concurrent typing', () => {
    const removeAndRestore = outline => {
      outline.reconcile({ items: [chain(4)] })
      outline.at('items').push(item(6, item(7, item(8, item(5)))))
    }
    const merged = concurrently(start(chain(5)), Outline, removeAndRestore, typeAt([0, 0, 0, 0, 0], 'my '))
    assert.equal(itemAt(merged, [1, 0, 0, 0]).get('title'), 'my item 5')
  })
})

test('a union and an optional object can contain themselves', () => {
  const operand = s.lazy(() => Term)
  const Term = s.union('op', { number: s.object({ value: s.number() }), sum: s.object({ left: operand, right: operand }) })
  const Link = s.object({ term: Term, next: s.optional(s.lazy(() => Link)) })
  const number = value => ({ op: 'number', value })
  const term = { op: 'sum', left: number(1), right: { op: 'sum', left: number(2), right: number(3) } }
  const link = new Doc().as(s.declared(Link))
  link.put('next', { next: { term } })
  link.reconcile({ ...link.toJSON(), term })
  assert.deepEqual(link.get('term'), term)
  assert.deepEqual(link.get('next').next, { term, next: undefined })
})

test('a tree refuses data that is too deep before it creates the node', () => {
  const tree = new Doc().as(s.object({ tree: s.tree(Late) })).at('tree')
  assert.throws(() => tree.create(chain(32)), /nests more than 64 levels/)
  assert.deepEqual(tree.toJSON(), [])
})

test('a schema that cannot work says why', () => {
  const Endless = s.object({ next: s.lazy(() => Endless) })
  assert.throws(() => new Doc().as(Endless).toJSON(), /cannot always contain itself/)
  const Lists = s.object({ rows: s.lazy(() => s.list(s.text())) })
  assert.throws(() => new Doc().as(Lists).toJSON(), /write list\(lazy/)
  const fresh = () => s.object({ children: s.list(s.lazy(fresh)) })
  assert.throws(() => new Doc().as(s.declared(fresh())), /has no end/)
})

for (const [kind, wrapRoot, wrapNode] of [['plain', same, same], ['movable', same, s.movable], ['declared', s.declared, same], ['declared and movable', s.declared, s.movable]]) {
  test(`random ${kind} outlines of unions read as they were written, and converge`, () => {
    const child = s.lazy(() => Node)
    const Node = wrapNode(s.union('type', {
      text: s.object({ id: s.number(), value: s.text(), children: s.list(child) }),
      count: s.object({ id: s.number(), value: s.counter(), best: s.max(), children: s.list(child) }),
      group: s.object({ id: s.number(), value: s.set(s.number()), members: s.list(child) }),
      word: s.object({ id: s.number(), value: s.string() }),
    }))
    const Outline = wrapRoot(s.object({ items: s.list(Node) }))
    let state = 1
    const below = limit => (state = (state * 48271) % 2147483647) % limit
    function randomNodes(ids) {
      const nodes = []
      while (ids.length > 0 && below(4) > 0) {
        const [id] = ids.splice(below(ids.length), 1)
        const makers = [
          () => ({ type: 'text', id, value: 'ab'.repeat(below(3)), children: randomNodes(ids) }),
          () => ({ type: 'count', id, value: below(3), best: id, children: randomNodes(ids) }),
          () => ({ type: 'group', id, value: [1, 2].slice(below(3)), members: randomNodes(ids) }),
          () => ({ type: 'word', id, value: 'cd'.repeat(below(3)) }),
        ]
        nodes.push(makers[below(makers.length)]())
      }
      return nodes
    }
    const idsIn = nodes => nodes.flatMap(({ id, children, members }) => [id, ...idsIn(children ?? members ?? [])])
    let nextId = 1
    function rewrite(outline) {
      // No id is taken from the trash, because a record that comes back may keep content that the new value lacks.
      const ids = idsIn(outline.get('items'))
      while (ids.length < 6) ids.push(nextId++)
      const items = randomNodes(ids)
      outline.reconcile({ items })
      assert.deepEqual(outline.toJSON(), { items })
    }

    for (let round = 0; round < 15; round++) {
      const doc = new Doc()
      let seen
      doc.as(Outline).subscribe(content => { seen = content })
      for (let step = 0; step < 4; step++) {
        rewrite(doc.as(Outline))
        assert.deepEqual(seen, doc.as(Outline).toJSON())
      }
      concurrently(doc, Outline, rewrite, rewrite)
    }
  })
}
