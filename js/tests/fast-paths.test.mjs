// The faster ways to read and to send must give what the general ones give.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'
import { seeded } from './pages/rich-text-edits.mjs'

const Inner = s.object({ z: s.number(7), a: s.text() })
const Card = s.object({ z: s.nullable(s.number()), a: s.optional(Inner), m: s.list(Inner), ['__proto__']: s.record(s.string()) })
const Root = s.object({ cards: s.record(Card) })
const KEYS = ['z', 'a', 'm', '__proto__', 'é', '7']

function editAtRandom(doc, random) {
  const pick = items => items[random(items.length)]
  let map = doc.map('cards')
  for (let depth = random(3); depth > 0; depth--) map = map.map(pick(KEYS))
  const key = pick(KEYS)
  const edit = pick([
    () => map.put(key, pick([1, 'x', null, {}, [], { z: 2 }, { unknown: 1 }, [{ a: 'y' }, 3]])),
    () => map.put(key, { z: random(9) }),
    () => map.text(key).insert(0, 't'),
    () => map.createMap(key),
    () => map.delete(key),
    () => map.remove(key),
  ])
  try {
    edit()
  } catch (error) {
    assert.match(error.message, /another type|has been removed/)
  }
}

for (const padding of [0, 120]) {
  test(`a typed read and a subscriber agree with the stored value, among ${padding} other records`, () => {
    for (let seed = 1; seed <= 8; seed++) {
      const random = seeded(Math.imul(seed, 0x9e3779b1))
      const first = Doc.from({ cards: Object.fromEntries(Array.from({ length: padding }, (_, n) => [`n${n}`, { z: n }])) })
      const docs = [first, Doc.load(first.save())]
      const seen = []
      first.as(Root).subscribe(content => seen.push(JSON.stringify(content.cards)))
      for (let step = 0; step < 150; step++) {
        editAtRandom(docs[random(2)], random)
        const target = random(10)
        if (target < 2) docs[target].merge(docs[1 - target])
        // `get` converts the stored value. JSON also compares the order of the keys.
        const expected = JSON.stringify(first.as(Root).get('cards'))
        const reader = step % 10 === 0 ? Doc.load(first.save()) : first
        assert.equal(JSON.stringify(reader.as(Root).toJSON().cards), expected)
        assert.equal(JSON.stringify(reader.as(Root).at('cards').toJSON()), expected)
        assert.equal(seen.at(-1), expected)
        assert.notEqual(seen.at(-2), expected)
      }
    }
  })
}

test('deltaOf returns what deltaSince would', () => {
  const doc = Doc.from({ list: [1] })
  for (const edit of [() => doc.list('list').push(2), () => {}]) {
    const { version } = doc
    assert.deepEqual(doc.deltaOf(edit), doc.deltaSince(version))
  }
  assert.throws(() => doc.transact(() => doc.deltaOf(() => {})), /inside a transaction/)
})

test('a listener gets a delta of its own', () => {
  const [doc, peer] = [new Doc(), new Doc()]
  let answer
  doc.onChange(({ origin }) => {
    if (origin === 'user') answer = doc.deltaOf(() => doc.put('b', 2))
  })
  peer.apply(doc.deltaOf(() => doc.put('a', 1), { origin: 'user' }))
  assert.deepEqual(peer.toJSON(), { a: 1 })
  peer.apply(answer)
  assert.deepEqual(peer.toJSON(), { a: 1, b: 2 })
})

test('among many concurrent writes to a key, a later one replaces only what its author has seen', () => {
  const writers = Array.from({ length: 40 }, () => new Doc())
  const doc = new Doc()
  const write = (writer, value) => doc.apply(writer.deltaOf(() => writer.multiValue('key').set(value)))
  for (const [index, writer] of writers.entries()) write(writer, index)
  for (const [index, writer] of writers.entries()) write(writer, 100 + index)
  assert.deepEqual(doc.get('key').sort(), writers.map((_, index) => 100 + index))
})
