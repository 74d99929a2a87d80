// Fields that have another name in the app than in the document.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'

/** One release's schema. `field` gives each field its name, and here all of them differ between the releases. */
function release(field, rootOf) {
  const object = fields => s.object(Object.fromEntries(Object.entries(fields).map(([key, schema]) => (key === 'id' ? [key, schema] : field(key, schema)))))
  const Card = object({ id: s.string(), notes: s.text(), votes: s.counter(), tags: s.set(s.string()), events: s.log(s.string()), sub: s.list(s.lazy(() => Card)) })
  return rootOf(object({
    title: s.string(),
    cards: s.list(Card),
    archive: s.record(Card),
    pinned: s.optional(Card),
    block: s.union('type', { note: object({ body: s.text() }), link: object({ body: s.string() }) }),
    outline: s.tree(object({ label: s.text() })),
  }))
}
const keep = (key, schema) => [key, schema]
const rename = (key, schema) => [key.toUpperCase(), s.storedAs(key, schema)]
const NOT_FIELDS = ['id', 'type', 'unknown', 'depth', 'data', 'old']

/** A value of the old release with the names of the new one. */
function renamed(value) {
  if (Array.isArray(value)) return value.map(renamed)
  if (typeof value !== 'object') return value
  return value && Object.fromEntries(Object.entries(value).map(([key, part]) => [NOT_FIELDS.includes(key) ? key : key.toUpperCase(), renamed(part)]))
}

const card = id => ({ id, notes: 'milk', votes: 2, tags: ['food'], sub: [{ id: `${id}1`, notes: 'oat' }] })
const START = { title: 'Trip', cards: [card('a'), card('b')], archive: { old: card('c') }, block: { type: 'note', body: 'Hi' } }

/** Each edit gets the root, and functions that translate a key and a value for its release. */
const EDITS = {
  'initial content alone': () => {},
  'put of a plain value': (root, k) => root.put(k('title'), 'Tour'),
  'put of a list': (root, k, v) => root.put(k('cards'), v([{ ...card('b'), events: ['made'] }, card('d')])),
  'put of an empty object': (root, k, v) => root.at(k('archive')).put('old', v({ sub: [] })),
  'put of an optional object': (root, k, v) => root.put(k('pinned'), v(card('d'))),
  'put of a variant': (root, k, v) => root.put(k('block'), v({ type: 'link', body: 'example.org' })),
  'put of a tree': (root, k, v) => root.put(k('outline'), v([{ depth: 0, data: { label: 'Top' } }])),
  'a new node': (root, k, v) => root.at(k('outline')).create(v({ label: 'Top' })),
  'a handle': (root, k) => root.at(k('cards')).at(0).at(k('notes')).insert(0, 'oat '),
  'a handle in a variant': (root, k) => root.at(k('block')).as('note').at(k('body')).insert(2, '!'),
  'delete': (root, k) => root.delete(k('cards')),
  'push': (root, k, v) => root.at(k('cards')).push(v(card('d'))),
  'insertAll': (root, k, v) => root.at(k('cards')).insertAll(1, v([card('d'), card('e')])),
  'reconcile': (root, k, v) => root.reconcile(v({ ...START, cards: [{ ...card('b'), notes: 'milks', votes: 3, events: ['seen'] }], pinned: card('a') })),
  'reconcile of what was read': root => root.reconcile(root.toJSON()),
  'a move': (root, k) => root.moveHere(k('pinned'), root.at(k('cards')).at(0)).at(k('votes')).add(1),
  'a copy over a record': (root, k, v) => {
    root.put(k('pinned'), v(card('d')))
    root.copyHere(k('pinned'), root.at(k('cards')).at(0), { newId: id => `${id}2` })
  },
}

for (const [kind, rootOf] of Object.entries({ plain: root => root, declared: s.declared })) describe(`renamed fields of a ${kind} schema`, () => {
  const [Old, New] = [release(keep, rootOf), release(rename, rootOf)]

  for (const [name, edit] of Object.entries(EDITS)) test(`${name} stores the same bytes as with the old names`, t => {
    t.mock.timers.enable({ apis: ['Date'] })
    const [before, after] = [new Doc({ id: '1'.repeat(32) }), new Doc({ id: '1'.repeat(32) })]
    before.initialize(START, Old)
    after.initialize(renamed(START), New)
    let shown
    after.as(New).subscribe(content => (shown = content))

    edit(before.as(Old), key => key, value => value)
    edit(after.as(New), key => key.toUpperCase(), renamed)
    assert.deepEqual(after.save(), before.save())
    const expected = renamed(before.as(Old).toJSON())
    assert.deepEqual(after.as(New).toJSON(), expected)
    assert.deepEqual(shown, expected)
    for (const key of Object.keys(expected)) assert.deepEqual(after.as(New).get(key), expected[key])
  })
})

test('two releases type in one text under different names', () => {
  const [Old, New] = [s.object({ notes: s.text() }), s.object({ summary: s.storedAs('notes', s.text()) })].map(s.declared)
  const oldTab = new Doc()
  oldTab.as(Old).put('notes', 'The roof leaks.')
  const newTab = oldTab.fork()
  oldTab.as(Old).at('notes').insert(0, 'Urgent: ')
  newTab.as(New).reconcile({ summary: 'The roof leaks. Call Bo.' })
  newTab.merge(oldTab)
  assert.deepEqual(newTab.as(New).toJSON(), { summary: 'Urgent: The roof leaks. Call Bo.' })
})

test('the overlaps of a form have the names of the app', () => {
  const Block = s.union('type', { link: s.object({ url: s.storedAs('href', s.string()) }) })
  const page = new Doc().as(s.declared(s.object({ blocks: s.storedAs('items', s.record(Block)) })))
  const withUrl = url => ({ blocks: { items: { type: 'link', url } } })
  page.reconcile(withUrl('theirs'))
  const { overlaps } = page.reconcile(withUrl('mine'), { base: withUrl('base') })
  assert.deepEqual(overlaps, [{ path: '/blocks/items/url', base: 'base', mine: 'mine', theirs: 'theirs' }])
})

test('two fields can trade their names', () => {
  const doc = new Doc()
  const pairs = doc.as(s.object({ pairs: s.list(s.object({ a: s.storedAs('b', s.number()), b: s.storedAs('a', s.string()) })) })).at('pairs')
  pairs.push({ a: 1, b: 'one' })
  pairs.reconcile([...pairs, { a: 2, b: 'two' }])
  assert.deepEqual(doc.get('pairs'), [{ b: 1, a: 'one' }, { b: 2, a: 'two' }])
})

test('a variant that an older schema has read as unknown is written with its stored keys', () => {
  const Item = s.object({ label: s.storedAs('name', s.string()) })
  const Block = s.union('type', { menu: s.object({ entries: s.storedAs('items', s.list(Item)) }) })
  const page = new Doc().as(s.object({ block: Block }))
  page.put('block', { type: null, unknown: { type: 'menu', items: [{ name: 'Tea' }] } })
  assert.deepEqual(page.get('block'), { type: 'menu', entries: [{ label: 'Tea' }] })
})

test('errors use the names of the app, which cannot use a stored key', () => {
  const doc = new Doc()
  const cards = doc.as(s.object({ cards: s.list(s.object({ summary: s.storedAs('notes', s.text()) })) })).at('cards')
  assert.throws(() => cards.push({ summary: 7 }), /value.summary must be a string/)
  assert.throws(() => cards.push({ notes: '' }), /no field "notes"/)
  assert.throws(() => cards.reconcile([{ notes: '' }]), /no field "notes"/)
  assert.throws(() => cards.push({}).at('notes'), /no field "notes"/)
})

test('a stored key that is taken or would have no effect is refused', () => {
  const Notes = s.storedAs('notes', s.object({}))
  assert.throws(() => s.object({ notes: s.text(), summary: Notes }), /"notes" and "summary" are both stored as "notes"/)
  assert.throws(() => s.union('notes', { a: s.object({ summary: Notes }) }), /must not have the field "notes"/)
  assert.throws(() => s.storedAs(7, s.text()), /key must be a string/)
  const misuses = [s.list, s.record, s.optional, s.movable, s.declared, s.tree, inner => s.storedAs('other', inner), a => s.union('type', { a }), root => new Doc().as(root)]
  for (const misuse of misuses) assert.throws(() => misuse(Notes), /storedAs, which must go around a whole field/)
})

test('an id cannot be renamed, and nothing is written', () => {
  for (const fields of [{ number: s.storedAs('id', s.number()) }, { key: s.storedAs('number', s.number()) }]) {
    const doc = new Doc()
    const cards = doc.as(s.declared(s.object({ cards: s.list(s.object(fields)) }))).at('cards')
    for (const use of [() => cards.push({}), () => cards.reconcile([{}]), () => doc.as(s.object(fields))]) assert.throws(use, /names a record's id/)
    assert.deepEqual(doc.version, {})
  }
})
