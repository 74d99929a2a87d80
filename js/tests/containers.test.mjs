// Each container, the handles that refer to them, and values in and out.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { Doc, UndoManager } from '@sync-daemon/crdt'

/** Runs an edit on the document and another on a fork, and merges them both ways. */
function concurrently(doc, ours, theirs) {
  const other = doc.fork()
  ours(doc)
  theirs(other)
  doc.merge(other)
  other.merge(doc)
  assert.deepEqual(other.toJSON(), doc.toJSON())
  return doc
}

const nest = (levels, value) => (levels === 0 ? value : { a: nest(levels - 1, value) })

test('a map holds values and containers under any key', () => {
  const doc = new Doc()
  const keys = ['', '-', '0', 'a/b', '~', '~#x', '~1', '*', '__proto__', 'constructor', '👋']
  for (const key of keys) {
    doc.map('deep').map(key).put(key, { key })
    doc.map('lists').list(key).push({ key })
    doc.text(key).insert(0, `text ${key}`)
    assert.deepEqual(doc.map('deep').get(key), Object.fromEntries([[key, { key }]]))
    assert.deepEqual(doc.map('lists').list(key).map(0).toJSON(), { key })
    assert.equal(doc.get(key), `text ${key}`)
  }
  assert.deepEqual(doc.map('deep').keys(), keys.toSorted())
  assert.deepEqual([doc.has('deep'), doc.has('toString'), doc.get('toString')], [true, false, undefined])
  assert.equal(doc.map('deep').map('a/b').path, '/deep/a~1b')
  assert.throws(() => doc.set('title', 'Trip'), /call put/)
})

test('an empty container shows only if it was created', () => {
  const doc = new Doc()
  doc.list('gone').push(1)
  doc.list('gone').delete(0)
  doc.createList('list').push(1)
  doc.list('list').delete(0)
  doc.createMap('map')
  doc.createText('text')
  assert.deepEqual(doc.toJSON(), { list: [], map: {}, text: '' })
  assert.deepEqual(doc.keys(), ['list', 'map', 'text'])
})

test('delete wins over a concurrent edit inside the value, and remove does not', () => {
  const merged = method => concurrently(Doc.from({ ada: { name: 'Ada' } }), doc => doc[method]('ada'), doc => doc.map('ada').put('born', 1815))
  assert.deepEqual(merged('delete').toJSON(), {})
  assert.deepEqual(merged('remove').toJSON(), { ada: { born: 1815 } })
})

test('each leaf merges by its rule', () => {
  const start = new Doc()
  for (const set of [start.set('tags'), start.removeWinsSet('members')]) set.add('x')
  start.disableWinsFlag('consent').set(true)
  const edit = (isFirst, number) => doc => {
    doc.counter('votes').add(number)
    doc.max('best').set(number)
    doc.min('least').set(number)
    doc.log('events').append(number)
    doc.multiValue('colour').set(number)
    for (const set of [doc.set('tags'), doc.removeWinsSet('members')]) set[isFirst ? 'add' : 'delete']('x')
    for (const flag of [doc.flag('done'), doc.disableWinsFlag('consent')]) flag.set(isFirst)
  }
  const doc = concurrently(start, edit(true, 2), edit(false, -5))
  assert.deepEqual([doc.counter('votes').value, doc.max('best').value, doc.min('least').value], [-3, 2, -5])
  assert.deepEqual([[...doc.log('events')].sort(), doc.multiValue('colour').toJSON().sort()], [[-5, 2], [-5, 2]])
  assert.deepEqual([[...doc.set('tags')], doc.set('tags').size, doc.set('tags').has('x')], [['x'], 1, true])
  assert.deepEqual([doc.removeWinsSet('members').size, doc.removeWinsSet('members').has('x')], [0, false])
  assert.deepEqual([doc.flag('done').value, doc.disableWinsFlag('consent').value], [true, false])

  doc.counter('votes').add(-0)
  doc.set('tags').add(5n)
  doc.set('tags').add(new Uint8Array([1]))
  assert.deepEqual([5, 5n, new Uint8Array([1]), '5'].map(member => doc.set('tags').has(member)), [true, true, true, false])
})

test('reading writes nothing, and leaves the undo steps alone', () => {
  const doc = new Doc()
  doc.keepHistory()
  const undo = new UndoManager(doc)
  for (const key of ['a', 'b']) doc.map('map').counter(key).add()
  undo.undo()
  const saved = doc.save()
  for (const map of [doc, doc.map('map'), doc.map('other')]) {
    for (const kind of ['counter', 'set', 'flag', 'max', 'log', 'multiValue', 'text', 'list', 'tree']) map[kind]('a').toJSON()
    assert.deepEqual([map.keys(), map.set('a').size], [[], 0])
  }
  assert.deepEqual([doc.save(), undo.canUndo, undo.canRedo], [saved, false, true])
})

test('a list is edited by index, and an element that is moved twice appears once', () => {
  const doc = new Doc()
  const list = doc.list('todo')
  for (const value of ['a', 'b', 'c', 'd']) list.push(value)
  list.insert(1, ['nested'])
  list.put(0, { was: 'a' })
  list.list(1).insertText(0).insert(0, 'text')
  list.list(1).insertList().push({ deep: true })
  list.delete(2, 2)
  assert.deepEqual([...list], [{ was: 'a' }, ['text', 'nested', [{ deep: true }]], 'd'])
  assert.deepEqual([list.length, list.get(2), list.get(3)], [3, 'd', undefined])
  assert.throws(() => list.map(2), /element 2 is not a map/)

  const id = list.id(2)
  concurrently(doc, doc => doc.list('todo').move(2, 0), doc => doc.list('todo').move(2, 1))
  assert.equal(list.length, 3)
  assert.equal(list.id(list.toJSON().indexOf('d')), id)
})

test('concurrent moves in a tree make no cycle, and a deep tree needs no deep stack', () => {
  const doc = new Doc()
  const tree = doc.tree('outline')
  const b = tree.create()
  const a = tree.create(null, 0)
  assert.deepEqual(tree.children(), [a, b])
  concurrently(doc, doc => doc.tree('outline').move(a, b), doc => doc.tree('outline').move(b, a))
  const [top, child] = tree.toJSON()
  assert.deepEqual([top.depth, child.depth, tree.parent(child.id), tree.parent(top.id)], [0, 1, top.id, null])
  assert.throws(() => tree.move(top.id, child.id), /below itself/)
  assert.equal(doc.conflicts()[0].rule, 'cycle')

  doc.transact(() => {
    for (let node = child.id, level = 0; level < 5000; level++) node = tree.create(node)
  })
  assert.equal(Doc.load(doc.save()).tree('outline').toJSON().at(-1).depth, 5001)
  tree.delete(top.id)
  assert.deepEqual([tree.toJSON(), tree.has(child.id), tree.has('no id')], [[], false, false])
})

test('a handle follows its element and its node, until they are deleted', () => {
  const doc = Doc.from({ cards: [{ n: 1 }, { n: 2 }] })
  const tree = doc.list('cards').map(1).tree('steps')
  const [first, second] = [tree.create(), tree.create()]
  const note = tree.data(second).text('note')
  const seen = []
  note.subscribe(text => seen.push(text))
  note.insert(0, 'a')

  concurrently(doc, () => tree.move(second, null, 0), other => other.list('cards').move(1, 0))
  note.insert(1, 'b')
  assert.equal(note.path, '/cards/0/steps/0/data/note')
  assert.deepEqual(tree.children(), [second, first])

  doc.list('cards').delete(0)
  assert.deepEqual([note.path, note.toString(), tree.toJSON()], [undefined, '', []])
  assert.throws(() => note.insert(0, 'x'), /has been removed/)
  assert.deepEqual(seen, ['', 'a', 'ab', ''])
  assert.deepEqual(doc.toJSON(), { cards: [{ n: 1 }] })
})

test('a handle reads only its own type or a plain value of its kind, and its edit either shows or throws', () => {
  const values = {
    text: [doc => doc.text('k').insert(0, 'x'), doc => doc.text('k').length],
    scalars: [doc => doc.list('k').push(1), doc => doc.list('k').toJSON().length],
    objects: [doc => doc.list('k').push({ 0: 1 }), doc => doc.list('k').length],
    maps: [doc => doc.list('k').insertMap(), doc => doc.list('k').get(0)],
    map: [doc => doc.map('k').put('0', 1), doc => doc.map('k').get('0')],
    nested: [doc => doc.map('k').put('0', { a: 1 }), doc => doc.map('k').keys().length],
    tree: [doc => doc.tree('k').create(), doc => doc.tree('k').toJSON().length],
    set: [doc => doc.set('k').add(3), doc => doc.set('k').size],
    counter: [doc => doc.counter('k').add(), doc => doc.counter('k').value],
    max: [doc => doc.max('k').set(9), doc => doc.max('k').value],
    log: [doc => doc.log('k').append(2), doc => doc.log('k').toJSON().length],
    plain: [doc => doc.put('k', 5), doc => doc.get('k') === 5],
  }
  const continued = ['set over scalars', 'counter over plain']
  const kindOf = name => ({ scalars: 'list', objects: 'list', maps: 'list', nested: 'map' })[name] ?? name
  for (const [first, [create]] of Object.entries(values)) {
    for (const [second, [edit, hasContent]] of Object.entries(values).filter(([name]) => kindOf(name) !== kindOf(first))) {
      const doc = new Doc()
      create(doc)
      const [json, version] = [doc.toJSON(), doc.version]
      assert.equal(Boolean(hasContent(doc)), continued.includes(`${second} over ${first}`), `${second} reads ${first}`)
      try {
        edit(doc)
      } catch (error) {
        assert.match(error.message, /\/k holds a value of another type/)
        assert.deepEqual(doc.version, version)
        continue
      }
      assert.ok(hasContent(doc), `${second} over ${first}`)
      assert.notDeepEqual(doc.toJSON(), json, `${second} over ${first}`)
    }
  }
  const doc = Doc.from({ done: true })
  doc.flag('done').set(false)
  assert.equal(doc.get('done'), false)
})

test('positions in a text count UTF-16 code units, and never split a character', () => {
  const text = new Doc().text('note')
  text.insert(0, '\ufeffa😀b')
  text.insert(3, '|')
  assert.deepEqual([`${text}`, text.length], ['\ufeffa|😀b', 6])
  assert.deepEqual([text.slice(-3), text.slice(2, 99), text.slice(4, 2), text.slice(3, 4)], ['😀b', '|😀b', '', '😀'])
  text.delete(4, 1)
  text.splice(0, 2, 'A')
  assert.equal(text.toString(), 'A|b')
  assert.throws(() => text.insert(4, 'x'), { name: 'RangeError', message: /position 4 is out of range; the length is 3/ })
})

test('marks grow by their rule, and survive `set`', () => {
  const text = new Doc().text('note')
  text.insert(0, '😀 bold link')
  text.mark(3, 7, 'bold')
  text.mark(8, 12, 'link', 'https://example.com', 'none')
  assert.deepEqual([text.attributesForInsert(7), text.attributesForInsert(12)], [{ bold: true }, {}])
  text.insert(12, '!')
  text.insert(7, 'er')
  text.insert(5, '-', { italic: 1 })
  text.unmark(3, 4, 'bold')
  text.set('Oh 😀 bo-lder link!')
  const spans = text.spans().map(({ text, attributes }) => [text, ...Object.keys(attributes)])
  assert.deepEqual(spans, [['Oh 😀 b'], ['o', 'bold'], ['-', 'italic'], ['lder', 'bold'], [' '], ['link', 'link'], ['!']])
  assert.deepEqual(text.spans(10, 12), [{ text: 'de', attributes: { bold: true } }])
})

test('values come back as they were written, also from a saved copy', () => {
  const value = {
    numbers: [0, -0, 1.5, NaN, Infinity, -Infinity, 2 ** 53 - 1, 2 ** 53, 1e300, 5e-324, 2n ** 63n - 1n, -(2n ** 63n)],
    empty: [null, '', [], {}, new Uint8Array()],
    hostile: JSON.parse('{"__proto__": {"polluted": true}, "constructor": 1, "$bytes": "00"}'),
    bytes: new Uint8Array([0, 1, 255, 7]).subarray(1, 3),
  }
  const doc = Doc.from(value)
  assert.deepEqual(Doc.load(doc.save()).toJSON(), value)
  assert.equal({}.polluted, undefined)
  const { version } = doc
  doc.reconcile(value)
  assert.deepEqual(doc.version, version)

  doc.reconcile({ small: 5n, skipped: undefined, buffer: Buffer.from('a'), lone: 'a\ud83d', foreign: runInNewContext('({ a: [new Uint8Array(1)] })') })
  doc.text('text').insert(0, '\ude00b')
  assert.deepEqual(doc.toJSON(), { small: 5, buffer: new Uint8Array([97]), lone: 'a\ufffd', foreign: { a: [new Uint8Array(1)] }, text: '\ufffdb' })
  assert.equal(JSON.stringify(Doc.from({ a: [1] })), '{"a":[1]}')
  assert.throws(() => doc.put('when', { at: [new Date()] }), /value\.at\[0\] must be JSON, a bigint or a Uint8Array, not an instance of Date/)
  assert.throws(() => doc.put('n', 2n ** 63n), { name: 'RangeError', message: /64 bits/ })
})

test('a document nests 64 levels, through values and through handles', () => {
  const doc = Doc.from(nest(64, 1))
  assert.deepEqual(Doc.load(doc.save()).toJSON(), nest(64, 1))
  assert.throws(() => Doc.from(nest(65, 1)), RangeError)

  let map = new Doc()
  for (let level = 1; level < 64; level++) map = map.map('a')
  map.text('text').insert(0, 'deep')
  map.text('text').mark(0, 2, 'bold')
  map.counter('n').add()
  assert.deepEqual(map.toJSON(), { text: 'deep', n: 1 })
  const tooDeep = [() => map.put('x', [1]), () => map.map('a').put('x', 1), () => map.list('l').push(1), () => map.tree('t').create(), () => map.map('a').text('t').insert(0, 'x')]
  for (const edit of tooDeep) assert.throws(edit, RangeError)
  assert.equal(map.map('a').map('a').counter('n').value, 0)
})

test('reconcile writes only differences, with the containers that a shape names', () => {
  const board = { notes: 'Bring a tent.', cards: [{ code: 'a', votes: 0 }, { code: 'b', votes: 0 }] }
  const shape = { text: ['/notes'], counter: ['/cards/*/votes'], key: { '/cards': 'code' } }
  const doc = concurrently(
    Doc.from(board, shape),
    doc => doc.reconcile({ notes: 'Bring a large tent.', cards: [{ code: 'b', votes: 0 }, { code: 'a', votes: 1 }] }, shape),
    doc => doc.reconcile({ notes: 'Bring a tent. And a map.', cards: [{ code: 'a', votes: 2 }, { code: 'b', votes: 0 }] }, shape),
  )
  assert.deepEqual(doc.toJSON(), { notes: 'Bring a large tent. And a map.', cards: [{ code: 'b', votes: 0 }, { code: 'a', votes: 3 }] })

  const card = doc.list('cards').map(0)
  card.reconcile({ id: 'new' })
  card.list('steps').reconcile([1, 2])
  doc.map('notes').reconcile({})
  assert.deepEqual([card.toJSON(), doc.get('notes')], [{ id: 'new', steps: [1, 2] }, {}])
})
