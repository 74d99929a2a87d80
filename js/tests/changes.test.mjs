// Transactions, listeners, patches, undo, cursors, history, conflicts and the exchange of bytes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { applyPatch, Doc, UndoManager } from '@sync-daemon/crdt'
import { initSync } from '../dist/generated/bindings.js'
import { editMap, idOf, Random } from './doc/random.mjs'
import { Daemon, until } from './support/index.mjs'

function changesOf(doc) {
  const changes = []
  doc.onChange(change => changes.push(change))
  return changes
}

/** Applies a patch of a text to an array with the attributes of each code unit. */
function applyToAttributes(units, patch) {
  if (patch.type === 'insert') units.splice(patch.index, 0, ...Array.from({ length: patch.text.length }, () => ({})))
  else if (patch.type === 'delete') units.splice(patch.index, patch.length)
  else {
    for (const attributes of units.slice(patch.from, patch.to)) {
      if (patch.value === undefined) delete attributes[patch.key]
      else attributes[patch.key] = patch.value
    }
  }
}

test('a transaction is one change, and only tryTransact rolls back', () => {
  const doc = new Doc()
  const changes = changesOf(doc)
  const result = doc.transact(() => {
    doc.put('a', 1)
    doc.transact(() => doc.counter('b').add(doc.get('a') + 1))
    assert.throws(() => doc.save(), /inside a transaction/)
    assert.equal(changes.length, 0)
    return doc.counter('b').value
  }, { origin: 'form' })
  assert.equal(result, 2)
  const patches = [{ type: 'put', path: '/a', value: 1 }, { type: 'put', path: '/b', value: 2 }]
  assert.deepEqual(changes, [{ source: 'local', origin: 'form', authors: [doc.id], patches, conflicts: [] }])

  const fail = () => {
    doc.text('note').insert(0, 'x')
    throw new Error('no')
  }
  const saved = doc.save()
  assert.throws(() => doc.tryTransact(fail), /no/)
  assert.throws(() => doc.transact(async () => doc.put('a', 2)), /must not be async/)
  assert.throws(() => doc.transact(() => doc.put('a', 2), 'form'), /options must be an object/)
  assert.deepEqual([doc.save(), changes.length], [saved, 1])
  assert.throws(() => doc.transact(fail), /no/)
  assert.deepEqual([doc.get('note'), changes.length], ['x', 2])
})

test('listeners hear of changes in order, from the moment they subscribe, even if one edits or throws', t => {
  const errors = []
  t.mock.method(globalThis, 'queueMicrotask', report => assert.throws(report, error => errors.push(error.message) > 0))
  const doc = new Doc()
  const paths = changes => changes.map(({ patches }) => patches.map(({ path }) => path).join())
  let inListener
  const stop = doc.onChange(() => {
    stop()
    doc.put('b', 1)
    inListener = changesOf(doc)
    throw new Error('broken listener')
  })
  const all = changesOf(doc)
  doc.put('a', 1)
  let inTransaction
  doc.transact(() => {
    doc.put('c', 1)
    inTransaction = changesOf(doc)
  })
  doc.put('d', 1)
  t.mock.restoreAll()
  assert.deepEqual([all, inListener, inTransaction].map(paths), [['/a', '/b', '/c', '/d'], ['/c', '/d'], ['/d']])
  assert.deepEqual(errors, ['broken listener'])
})

test('subscribe reports each new content once, also when it begins in a transaction', () => {
  const doc = new Doc()
  const seen = []
  const list = doc.list('items')
  const stop = doc.transact(() => {
    const stop = list.subscribe(items => seen.push(items.splice(0).join()))
    list.push('a')
    return stop
  })
  doc.put('other', 1)
  list.put(0, 'a')
  doc.delete('items')
  stop()
  list.push('b')
  assert.deepEqual(seen, ['', 'a', ''])
})

test('a mirror that follows the patches equals the document under random concurrent edits', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1_000_000 })
  for (let seed = 1; seed <= 6; seed++) {
    const random = new Random(seed)
    const replicas = [1, 2, 3].map(number => {
      const replica = { doc: new Doc({ id: idOf(number) }), mirror: {}, units: [], changes: [] }
      replica.doc.onChange(change => replica.changes.push(change))
      return { ...replica, undo: new UndoManager(replica.doc) }
    })
    for (let step = 0; step < 200; step++) {
      const { doc, mirror, units, changes, undo } = random.pick(replicas)
      const edits = () => [0, 1, 2].forEach(() => editMap(random, doc))
      t.mock.timers.tick(random.below(600))
      random.pick([
        () => editMap(random, doc),
        () => doc.transact(edits),
        () => doc.transact(edits),
        () => doc.apply(random.pick(replicas).doc.deltaSince(doc.version)),
        () => random.pick([() => undo.undo(), () => undo.redo(), () => assert.throws(() => doc.tryTransact(() => assert.fail(edits())), /Failed/)])(),
      ])()
      const patches = changes.splice(0).flatMap(change => change.patches)
      for (const patch of patches) applyPatch(mirror, patch)
      const attributes = doc.text('note').spans().flatMap(span => Array.from({ length: span.text.length }, () => ({ ...span.attributes })))
      const ofNote = patches.filter(patch => patch.path === '/note')
      // A text that is put as a whole comes without its marks, so an editor reads it again.
      if (ofNote.some(patch => patch.type === 'put')) units.splice(0, Infinity, ...attributes)
      else for (const patch of ofNote) applyToAttributes(units, patch)
      assert.deepEqual(mirror, doc.toJSON(), `seed ${seed}, step ${step}`)
      assert.deepEqual(units, attributes, `seed ${seed}, step ${step}`)
    }
    for (const { doc } of replicas) for (const other of replicas) doc.merge(other.doc)
    for (const { doc } of replicas) assert.deepEqual(doc.toJSON(), replicas[0].doc.toJSON())
  }
})

test('a patch that does not fit is refused, and changes nothing', () => {
  const content = { note: 'ab', items: [1] }
  const misfits = [
    { type: 'insert', path: '/note', index: 3, text: 'x' },
    { type: 'insert', path: '/items', index: 0, text: 'x' },
    { type: 'splice', path: '/new/items', index: 0, removed: 1, inserted: [] },
    { type: 'put', path: '/items/1/a', value: 1 },
    { type: 'put', path: '/note/a', value: 1 },
    { type: 'removeNode', path: '/items', node: 'x' },
  ]
  for (const patch of misfits) assert.throws(() => applyPatch(content, patch), /does not fit/)
  assert.deepEqual(content, { note: 'ab', items: [1] })
})

test('each undo manager reverts its own origins, and leaves the edits of others', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1_000_000 })
  const doc = new Doc()
  const [text, rest, editor] = [doc.text('note'), new UndoManager(doc, { maxSteps: Infinity }), new UndoManager(doc, { origins: ['editor'] })]
  const type = word => doc.transact(() => text.insert(text.length, word), { origin: 'editor' })
  type('one ')
  doc.put('title', 'Trip')
  type('two ')
  t.mock.timers.tick(501)
  type('three ')
  editor.stopCapturing()
  type('four')
  const other = doc.fork()
  other.text('note').insert(0, 'Bob: ')
  doc.merge(other)
  const changes = changesOf(doc)

  const states = []
  while (editor.undo()) states.push(`${text}`)
  assert.deepEqual(states, ['Bob: one two three ', 'Bob: one two ', 'Bob: '])
  assert.deepEqual([editor.canUndo, editor.canRedo, rest.canUndo, rest.canRedo, changes[0].source], [false, true, true, false, 'undo'])
  assert.ok(rest.undo() && editor.redo())
  assert.deepEqual(doc.toJSON(), { note: 'Bob: one two ' })

  editor.destroy()
  assert.throws(() => editor.undo(), /destroyed/)
  type('five')
  assert.ok(rest.undo())
  rest.clear()
  assert.deepEqual([`${text}`, rest.canRedo], ['Bob: one two ', false])
})

test('cursors keep their places on all replicas', () => {
  const doc = Doc.from({ note: '😀 tent', items: ['a', 'b'] }, { text: ['/note'] })
  const cursors = [doc.text('note').cursor(3), doc.text('note').cursor(3, 'previous'), doc.list('items').cursor(1)]
  const other = Doc.load(doc.save())
  const [text, list] = [other.text('note'), other.list('items')]
  text.insert(3, 'big ')
  text.insert(0, '🎉')
  list.move(1, 0)
  const [next, previous, inList] = JSON.parse(JSON.stringify(cursors))
  assert.deepEqual([text.position(next), text.position(previous), list.position(inList)], [9, 5, 0])
  const unknown = [text.position(inList), text.position('not Base64!'), text.position(null), doc.text('note').position(text.cursor(6))]
  assert.deepEqual(unknown, [undefined, undefined, undefined, undefined])
  assert.equal(doc.text('empty').position(doc.text('empty').cursor(0)), 0)
})

test('a kept history shows past versions, and the patches between them', () => {
  const doc = Doc.from({ title: 'before' })
  assert.throws(() => doc.at({}), RangeError)
  doc.keepHistory()
  const random = new Random(1)
  const past = Array.from({ length: 30 }, () => {
    editMap(random, doc)
    return [JSON.parse(JSON.stringify(doc.version)), doc.toJSON()]
  })
  const loaded = Doc.load(doc.save())
  for (const [version, content] of past) {
    assert.deepEqual(loaded.at(version).toJSON(), content)
    for (const patch of loaded.diff(version)) applyPatch(content, patch)
    assert.deepEqual(content, doc.toJSON())
  }
})

test('a conflict names its winner and losers until the value is written again', t => {
  t.mock.timers.enable({ apis: ['Date'], now: 1000 })
  const ada = Doc.from({ note: '😀 tent' }, { text: ['/note'] })
  const bob = ada.fork()
  const changes = changesOf(ada)
  for (const [doc, value] of [[ada, 'red'], [bob, 'blue']]) {
    t.mock.timers.tick(1000)
    doc.put('title', value)
    doc.text('note').mark(3, 7, 'colour', value)
  }
  ada.merge(bob)
  const [mark, title] = ada.conflicts()
  const [winner, loser] = [{ value: 'blue', author: bob.id, time: 3000 }, { value: 'red', author: ada.id, time: 2000 }]
  assert.deepEqual(title, { path: '/title', rule: 'lastWriterWins', winner, losers: [loser] })
  assert.deepEqual(mark.mark, { key: 'colour', from: 3, to: 7 })
  assert.deepEqual([changes.at(-1).source, changes.at(-1).authors, changes.at(-1).conflicts.length], ['remote', [bob.id], 2])
  ada.put('title', 'green')
  assert.deepEqual(ada.conflicts(), [mark])
})

test('deltas apply in any order and any number of times', () => {
  const [doc, other] = [new Doc(), new Doc()]
  const deltas = ['a', 'b', 'c'].map(letter => {
    const { version } = doc
    doc.text('note').insert(0, letter)
    return doc.deltaSince(version)
  })
  assert.deepEqual([2, 1, 2].map(index => other.apply(deltas[index])), [false, false, false])
  assert.ok(other.apply(deltas[0].buffer) && other.apply(doc.save()))
  assert.deepEqual([other.get('note'), other.version], ['cba', doc.version])
  assert.throws(() => doc.fork({ id: doc.id }), /an id of its own/)
})

test('files travel both ways between the package and the daemon', async t => {
  const daemon = await Daemon.start(t)
  const url = `http://127.0.0.1:${daemon.port}/v1/doc/trip`
  const send = async (method, type, body) => {
    const response = await fetch(url, { method, headers: { 'content-type': type }, body })
    assert.ok(response.ok, await response.text())
  }
  const download = async () => new Uint8Array(await (await fetch(`${url}?format=native`)).arrayBuffer())
  const [doc, random] = [new Doc(), new Random(7)]
  for (let edit = 0; edit < 300; edit++) editMap(random, doc)
  doc.text('body').insert(0, 'Bring a 😀.')
  doc.text('body').mark(8, 10, 'bold')
  await send('POST', 'application/octet-stream', doc.save())
  assert.deepEqual(Doc.load(await download()).toJSON(), doc.toJSON())

  const { version } = doc
  doc.text('body').insert(0, 'Ada: ')
  await send('PATCH', 'application/merge-patch+json', JSON.stringify({ body: 'Bring a 😀. Now' }))
  await send('POST', 'application/octet-stream', doc.deltaSince(version))
  doc.apply(await download())
  assert.equal((await daemon.read('trip')).body, 'Ada: Bring a 😀. Now')
  assert.deepEqual(doc.text('body').spans().map(span => span.text), ['Ada: Bring a ', '😀', '. Now'])
})

test('the memory of a document is reclaimed without a call of free', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc')
  const megabyte = new Uint8Array(2 ** 20)
  const kept = Doc.from({ title: 'kept' }).map('inner')
  const { memory } = initSync()
  const before = memory.buffer.byteLength
  let collected = 0
  const registry = new FinalizationRegistry(() => collected++)
  const useDocument = () => {
    const doc = new Doc()
    doc.subscribe(() => doc.id)
    new UndoManager(doc).stopCapturing()
    doc.put('photo', megabyte)
    registry.register(doc)
  }
  for (let round = 1; round <= 16; round++) {
    for (let count = 0; count < 5; count++) useDocument()
    await until('the documents are collected', async () => {
      collectGarbage()
      await setImmediate()
      return collected >= round * 5 - 1
    })
  }
  const grown = (memory.buffer.byteLength - before) / 2 ** 20
  assert.ok(grown < 50, `80 documents of a megabyte each have left ${grown} MiB`)
  kept.put('still', 'usable')
  assert.deepEqual(kept.toJSON(), { still: 'usable' })
})
