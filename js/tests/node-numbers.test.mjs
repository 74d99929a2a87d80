// A handle that keeps the number of its node must do exactly what one does that looks up its address each time.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, schema as s, UndoManager } from '@sync-daemon/crdt'
import { seeded } from './pages/rich-text-edits.mjs'

const Records = s.record(s.object({ a: s.text(), b: s.list(s.number()) }))

/** Makes one random edit. It returns a handle if the edit has made one. */
function edit(handle, other, random) {
  const pick = items => items[random(items.length)]
  const key = pick(['a', 'b', '0'])
  const index = random(2)
  const edits = {
    map: [
      () => handle.put(key, pick([1, 'x', {}, { a: 1 }, [{ a: 1 }]])),
      () => handle.put('n', random(9)),
      () => handle.as(Records).put(key, { a: 'typed', b: [1] }),
      () => handle[pick(['delete', 'remove'])](pick([key, 'n'])),
      () => handle[pick(['map', 'list', 'text'])](key),
      () => handle[pick(['createMap', 'createList', 'createText'])](key),
      () => handle.tree('t').data(handle.tree('t').create()),
      () => handle.tree('t').delete(handle.tree('t').children()[0]),
      () => other && handle.moveHere(key, other),
    ],
    list: [
      () => handle.push(random(9)),
      () => handle.delete(index),
      () => handle.put(index, 5),
      () => handle.move(0, index),
      () => handle[pick(['insertMap', 'insertList', 'insertText'])](),
      () => other && handle.moveHere(0, other),
    ],
    text: [() => handle.insert(index, 'ab'), () => handle.delete(0, 2)],
  }
  return pick(edits[handle.kind])()
}

/** Returns all that an app could observe, and how many edits started with a number. */
function play(seed, keepsNumbers) {
  const random = seeded(Math.imul(seed, 0x9e3779b1))
  const users = ['1', '2'].map(digit => {
    const doc = new Doc({ id: digit.repeat(32) })
    return { doc, undo: new UndoManager(doc), handles: [doc.map('m'), doc.list('l')] }
  })
  const log = []
  let numbered = 0
  for (let step = 0; step < 400; step++) {
    const { doc, undo, handles } = users[random(2)]
    const handle = handles[random(handles.length)]
    const other = seed % 2 === 0 && step > 100 ? handles[random(handles.length)] : undefined
    if (!keepsNumbers) handle.node = 0
    if (handle.node !== 0) numbered++
    try {
      const choice = random(30)
      if (choice === 0) undo.undo()
      else if (choice === 1) undo.redo()
      else if (choice < 4) doc.merge(users.find(user => user.doc !== doc).doc)
      else if (choice === 4) {
        doc.tryTransact(() => {
          edit(handle, other, random)
          throw new Error('rolled back')
        })
      } else {
        const made = edit(handle, other, random)
        if (made) handles[handles.length < 10 ? handles.length : 2 + random(8)] = made
        undo.stopCapturing()
      }
    } catch (error) {
      assert.ok(!(error instanceof WebAssembly.RuntimeError), error.stack)
      assert.notEqual(error.code, 'crashed', error.stack)
      assert.doesNotMatch(error.message, /is not a function/)
      log.push(error.message)
    }
    log.push(JSON.stringify([doc.toJSON(), doc.version]))
    const read = handles[step % handles.length]
    if (!keepsNumbers) read.node = 0
    log.push(JSON.stringify([read.path, read.length, read.keys?.(), read.toJSON()]))
  }
  return { log, numbered }
}

test('node numbers change no result, through deletions, merges, moves, undo and rollbacks', t => {
  t.mock.method(Date, 'now', () => 1_700_000_000_000)
  for (let seed = 1; seed <= Number(process.env.SEEDS ?? 30); seed++) {
    const byNumber = play(seed, true)
    const byAddress = play(seed, false)
    assert.ok(byNumber.numbered > 100)
    for (const [at, entry] of byAddress.log.entries()) assert.equal(byNumber.log[at], entry, `seed ${seed}, entry ${at}`)
  }
})

test('after its first edit, a handle does not need its address', () => {
  const doc = new Doc()
  doc.map('cards').put('a', { n: 1 })
  const card = doc.map('cards').map('a')
  const list = card.createList('items')
  const text = list.insertMap().createText('title')
  card.put('n', 2)
  text.insert(0, 'a')
  list.push(1)
  for (const handle of [card, list, text]) handle.locator.address = '/elsewhere'

  card.put('n', 3)
  list.insert(0, 2)
  text.insert(1, 'b')
  assert.deepEqual(doc.toJSON(), { cards: { a: { n: 3, items: [2, { title: 'ab' }, 1] } } })
  assert.deepEqual(card.keys(), ['items', 'n'])
  assert.equal(list.get(0), 2)
  assert.equal(text.toString(), 'ab')
  assert.equal(text.path, '/cards/a/items/1/title')
})

test('a getter may edit the document while its object is being packed', () => {
  const doc = new Doc()
  const records = doc.map('records').as(s.record(s.list(s.object({ a: s.text() }))))
  const sly = {
    get a() {
      records.put('inner', [{ a: 'second' }])
      return 'first'
    },
  }
  records.put('outer', [{ a: 'before' }, sly])
  assert.deepEqual(records.toJSON(), { inner: [{ a: 'second' }], outer: [{ a: 'before' }, { a: 'first' }] })
})

test('bytes of any length come out whole, and so does what follows them', () => {
  const values = Array.from({ length: 10 }, (_, length) => new Uint8Array(length).fill(255 - length))
  const doc = new Doc()
  doc.put('values', values)
  assert.deepEqual(doc.get('values'), values)
})

test('a handle works while it is frozen, and behind a proxy', () => {
  const doc = new Doc()
  for (const text of [Object.freeze(doc.text('body')), new Proxy(doc.text('body'), {})]) {
    text.insert(0, 'b')
    text.insert(0, 'a')
  }
  assert.equal(doc.get('body'), 'abab')
})
