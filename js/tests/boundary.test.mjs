// Whole values on their way into and out of WebAssembly, and the memory of closed documents.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Doc, open, schema, UndoManager } from '@sync-daemon/crdt'
import { initSync } from '../dist/generated/bindings.js'
import { callsDuring } from './support/calls.mjs'

const Card = schema.object({ title: schema.string(), notes: schema.text(), votes: schema.counter(), tags: schema.set(schema.string()), done: schema.flag() })
const Board = schema.object({ byId: schema.record(Card), ordered: schema.list(Card), outline: schema.tree(Card) })
const cards = count => Array.from({ length: count }, (_, n) => ({ title: `Card ${n}`, notes: 'Bake', votes: n, tags: ['a', 'b'], done: n % 2 === 0 }))

test('every kind of value comes back as it went in', () => {
  const value = {
    numbers: [0, -0, 1.5, NaN, -Infinity, 2 ** 53 - 1, 2 ** 64, 2n ** 53n, -(2n ** 63n)],
    strings: ['', '\ufeffa', '\0', 'é', '👩‍🚀', 'a'.repeat(48), `${'a'.repeat(47)}€`, '€'.repeat(100_000), 'last'],
    others: [null, true, false, new Uint8Array(), new Uint8Array(70_000).fill(7), [], {}],
    keys: JSON.parse('{ "": 1, "__proto__": { "a": 2 }, "constructor": 3, "👋": 4 }'),
  }
  const doc = new Doc()
  const patches = []
  doc.onChange(change => patches.push(...change.patches))
  doc.list('all').push(value)
  assert.deepEqual(doc.get('all'), [value])
  assert.deepEqual(patches[0].inserted, [value])
  doc.put('halves', ['\ud83d', '\ude00'])
  assert.deepEqual(doc.get('halves'), ['\ufffd', '\ufffd'])
})

test('the calls that write and read a value do not depend on its size', () => {
  const callsFor = count => {
    const [doc, all] = [new Doc(), cards(count)]
    const board = doc.as(Board)
    return callsDuring(() => {
      board.put('byId', { ...all })
      board.put('outline', all.map((data, depth) => ({ depth: depth % 2, data })))
      board.at('ordered').insertAll(0, all)
      doc.list('plain').insertAll(0, all, { text: ['/notes'] })
      doc.list('numbers').insertAll(0, all.map(({ votes }) => votes))
      const { byId, ordered, outline } = board.toJSON()
      assert.deepEqual([Object.values(byId), ordered, outline.map(({ data }) => data), doc.get('plain')], [all, all, all, all])
    })
  }
  assert.deepEqual(callsFor(40), { putTyped: 2, insertTyped: 1, listInsert: 2, getTyped: 1, get: 1 })
  assert.deepEqual(callsFor(2), callsFor(40))
})

test('insertAll makes one change, and inserts nothing if one element is refused', () => {
  const doc = Doc.from({ list: ['a', 'z'] })
  const list = doc.list('list')
  let changes = 0
  doc.onChange(() => changes++)
  list.insertAll(1, [1, 2])
  list.insertAll(2, [{ n: 1 }, 'b', [3]])
  list.insertAll(0, [])
  assert.deepEqual([list.toJSON(), changes], [['a', 1, { n: 1 }, 'b', [3], 2, 'z'], 2])

  const { version } = doc
  const tooDeep = Array.from({ length: 63 }).reduce(inner => [inner], 1)
  assert.throws(() => list.insertAll(0, [{ n: 1 }, { n: 'many' }], { counter: ['/n'] }), TypeError)
  assert.throws(() => list.insertAll(0, [{ n: 1 }, tooDeep]), RangeError)
  assert.throws(() => list.insertAll(8, [1]), RangeError)
  assert.throws(() => list.insertAll(0, 'ab'), /values must be an array/)
  assert.throws(() => doc.as(Board).at('ordered').insertAll(0, [{ votes: 1 }, { votes: 'many' }]), /values\[1\]\.votes/)
  assert.deepEqual(doc.version, version)
})

function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

test('closed documents give their memory back, even while the app holds them', async t => {
  const [directory, closed] = [newDirectory(t), []]
  const useDocument = async () => {
    const doc = await open({ name: `photos-${closed.length}`, directory })
    const undo = new UndoManager(doc)
    const stop = doc.subscribe(() => {})
    doc.put('photo', new Uint8Array(2 ** 19).fill(closed.length))
    await doc.close()
    undo.destroy()
    stop()
    assert.equal(doc.status.unsynced, 1)
    closed.push(doc)
  }
  await useDocument()
  const { memory } = initSync()
  const before = memory.buffer.byteLength
  while (closed.length < 24) await useDocument()
  const grown = (memory.buffer.byteLength - before) / 2 ** 20
  assert.ok(grown < 3, `24 closed documents of half a megabyte each have left ${grown} MiB`)
  assert.equal(closed[7].get('photo')[0], 7)
})

test('the memory grows in few steps', () => {
  const [doc, sizes] = [new Doc(), new Set()]
  const { memory } = initSync()
  const before = memory.buffer.byteLength
  for (let n = 0; memory.buffer.byteLength < 3 * before; n++) {
    doc.put(String(n), new Uint8Array(20_000))
    sizes.add(memory.buffer.byteLength)
  }
  assert.ok(sizes.size < 30, `${sizes.size} steps from ${before} bytes`)
})

test('a closed document can still be read, watched, edited and undone', async t => {
  const directory = newDirectory(t)
  const [doc, undone] = [await open({ name: 'a', directory }), await open({ name: 'b', directory })]
  const [list, seen, undo] = [doc.list('items'), [], new UndoManager(undone)]
  list.subscribe(items => seen.push(items.join()))
  list.push('a')
  undone.put('a', 1)
  const [copy, id] = [doc.fork(), doc.id]
  await Promise.all([doc.close(), undone.close()])
  list.push('b')
  copy.merge(doc)
  assert.deepEqual([seen, copy.get('items'), doc.id, doc.status.unsynced], [['', 'a', 'a,b'], ['a', 'b'], id, 2])
  assert.deepEqual([undo.undo(), undone.toJSON()], [true, {}])
})
