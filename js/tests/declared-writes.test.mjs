// Every write in a declared document follows its rules, whatever handle makes it.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Doc, schema as s, UndoManager } from '@sync-daemon/crdt'

const Finding = s.object({ id: s.string(), notes: s.text() })
const Room = s.object({ id: s.string(), findings: s.list(Finding) })
const Report = s.object({ rooms: s.list(Room) })

/** Makes each edit on a replica of its own, and returns the first replica after a merge. */
function concurrently(doc, ours, theirs) {
  const other = doc.fork()
  ours(doc)
  theirs(other)
  doc.merge(other)
  return doc
}

const trashOf = doc => doc.trash.list().map(({ value }) => value)

describe('a schema in a declared document', () => {
  const newReport = () => {
    const doc = new Doc()
    doc.as(s.declared(Report)).at('rooms').push({ id: 'attic', findings: [{ id: 'beam', notes: '' }] })
    return doc
  }
  const rooms = {
    'a found record': doc => doc.findRecord('attic').as(Room),
    'an untyped element': doc => doc.list('rooms').map(0).as(Room),
    'the document': doc => doc.as(Report).at('rooms').at(0),
  }
  for (const [name, open] of Object.entries(rooms)) {
    test(`counts as declared on ${name}`, () => {
      const addWindow = doc => open(doc).put('findings', [...open(doc).get('findings'), { id: 'window' }])
      const doc = concurrently(newReport(), addWindow, doc => doc.findRecord('beam').text('notes').insert(0, 'Rotten.'))
      assert.deepEqual(open(doc).get('findings'), [{ id: 'beam', notes: 'Rotten.' }, { id: 'window', notes: '' }])
    })
  }

  test('counts as declared once a sync has declared the document', () => {
    const doc = new Doc()
    const report = doc.as(Report)
    doc.merge(newReport())
    report.put('rooms', [])
    assert.deepEqual(trashOf(doc).map(({ id }) => id), ['attic'])
  })
})

for (const kind of ['set', 'removeWinsSet']) {
  describe(`put of a ${kind}`, () => {
    const Tags = s[kind](s.string())
    const Root = s.declared(s.object({ title: s.string(), tags: Tags, labels: s.object({ tags: Tags }) }))
    const places = {
      'under its key': [root => root.get('tags'), (root, tags) => root.put('tags', tags)],
      'inside an object': [root => root.get('labels').tags, (root, tags) => root.put('labels', { tags })],
    }
    for (const [place, [get, put]] of Object.entries(places)) {
      for (const start of [undefined, [], ['roof']]) {
        test(`merges ${place}, starting from ${JSON.stringify(start)}`, () => {
          const doc = new Doc()
          doc.as(Root).put('title', 'Leak')
          if (start !== undefined) put(doc.as(Root), start)
          const add = tag => doc => put(doc.as(Root), [tag, 'wet', ...get(doc.as(Root))])
          concurrently(doc, add('urgent'), add('warranty'))
          assert.deepEqual(get(doc.as(Root)), [...(start ?? []), 'urgent', 'warranty', 'wet'])
        })
      }
    }

    test('keeps the rule for a concurrent addition and deletion', () => {
      const doc = new Doc()
      doc.as(Root).put('tags', ['roof'])
      concurrently(doc, doc => doc.as(Root).put('tags', []), doc => doc.as(Root).at('tags').add('roof'))
      assert.deepEqual(doc.as(Root).get('tags'), kind === 'set' ? ['roof'] : [])
    })
  })
}

test('put of a text or a counter replaces it, and reconcile merges', () => {
  const Card = s.declared(s.object({ notes: s.text(), votes: s.counter() }))
  const after = write => {
    const doc = new Doc()
    doc.as(Card).reconcile({ notes: 'Tea', votes: 1 })
    concurrently(doc, doc => write(doc.as(Card)), doc => doc.as(Card).reconcile({ notes: 'Hot Tea', votes: 11 }))
    return doc
  }
  const replaced = after(card => {
    card.put('notes', 'Tea!')
    card.put('votes', 2)
  })
  assert.deepEqual(replaced.toJSON(), { notes: 'Tea!', votes: 2 })
  assert.deepEqual(replaced.conflicts().map(({ path }) => path).sort(), ['/notes', '/votes'])
  assert.deepEqual(after(card => card.reconcile({ notes: 'Tea!', votes: 2 })).toJSON(), { notes: 'Hot Tea!', votes: 12 })
})

describe('records go to the trash, and an undo brings them back', () => {
  const roof = { id: 'roof', notes: 'Two tiles are missing.' }
  const typed = (doc, defects) => doc.as(s.object({ defects }))
  const overAnything = {
    'put of a string': doc => doc.put('defects', 'none'),
    'put of a text': doc => doc.put('defects', 'none', { text: [''] }),
    'put of an object': doc => doc.put('defects', { count: 0 }),
    'put of an empty list': doc => doc.put('defects', []),
    'reconcile with a string': doc => doc.reconcile({ defects: 'none' }),
    'reconcile without the key': doc => doc.reconcile({}),
    createText: doc => doc.createText('defects'),
    typing: doc => doc.text('defects').insert(0, 'none'),
    'a multi-value register': doc => doc.multiValue('defects').set('none'),
    'a typed string': doc => typed(doc, s.string()).put('defects', 'none'),
    'the handle of a typed string': doc => typed(doc, s.string()).at('defects').set('none'),
    'a typed text': doc => typed(doc, s.text()).put('defects', 'none'),
    'a typed set': doc => typed(doc, s.set(s.string())).put('defects', ['none']),
    'a typed list of strings': doc => typed(doc, s.list(s.string())).put('defects', ['none']),
    'a typed reconcile': doc => typed(doc, s.string()).reconcile({ defects: 'none' }),
  }
  const overList = {
    createMap: doc => doc.createMap('defects'),
    'put of an element': doc => doc.list('defects').put(0, 'none'),
    'the handle of a typed element': doc => typed(doc, s.list(s.string())).at('defects').at(0).set('none'),
  }
  const overMap = {
    createList: doc => doc.createList('defects'),
    'push of a string': doc => doc.list('defects').push('none'),
    'push of an object': doc => doc.list('defects').push({ count: 0 }),
  }
  for (const [holder, defects, writes] of [['list', [roof], overList], ['map', { roof }, overMap]]) {
    for (const [name, write] of Object.entries({ ...overAnything, ...writes })) {
      test(`after ${name} over their ${holder}`, () => {
        const doc = Doc.from({ defects }, { declared: true })
        const undo = new UndoManager(doc)
        write(doc)
        assert.doesNotMatch(JSON.stringify(doc), /tiles/)
        assert.match(JSON.stringify(trashOf(doc)), /tiles/)
        undo.undo()
        assert.deepEqual(doc.toJSON(), { defects })
      })
    }
  }
})

test('a reconcile leaves a value of another type that the app has only read', () => {
  const doc = Doc.from({ rooms: 'none', title: '' }, { declared: true })
  const report = doc.as(s.object({ rooms: s.list(Room), title: s.string() }))
  report.reconcile({ ...report.toJSON(), title: 'Flat 2' })
  assert.deepEqual(doc.toJSON(), { rooms: 'none', title: 'Flat 2' })
})

test('a reconcile leaves an entry of another type beside the texts of a record', () => {
  const doc = Doc.from({ notes: { old: [1] } }, { declared: true })
  doc.as(s.object({ notes: s.record(s.text()) })).reconcile({ notes: { new: 'Tea' } })
  assert.deepEqual(doc.toJSON(), { notes: { old: [1], new: 'Tea' } })
})

test('a record that comes back from the trash gets its new texts as texts', () => {
  const Cards = s.declared(s.object({ cards: s.list(s.object({ id: s.string(), notes: s.text() })) }))
  const doc = new Doc()
  const cards = doc.as(Cards).at('cards')
  cards.push({ id: 'tea' })
  cards.delete(0)
  const card = cards.push({ id: 'tea', notes: 'Green' })
  const write = notes => doc => doc.reconcile({ cards: [{ id: 'tea', notes }] })
  concurrently(doc, write('Hot Green'), write('Green tea'))
  assert.equal(card.get('notes'), 'Hot Green tea')
})

describe('the id of a record', () => {
  const Card = s.object({ id: s.nullable(s.string()), uuid: s.string(), key: s.string() })
  const Board = s.object({ todo: s.list(Card), done: s.list(Card) })

  /** The last card that is done after a write. The stored cards have a field `pin`, which the schema lacks. */
  function lastDone(stored, written) {
    const doc = Doc.from(stored, { declared: true })
    doc.as(Board).reconcile(written)
    return doc.get('done').at(-1)
  }

  for (const id of [null, '']) {
    test(`is in the next field if the first has ${JSON.stringify(id)}`, () => {
      const [a, b] = [{ id, uuid: 'a' }, { id, uuid: 'b' }]
      assert.equal(lastDone({ todo: [{ ...a, pin: 1 }, { ...b, pin: 2 }], done: [] }, { todo: [b], done: [a] }).pin, 1)
    })
  }

  test('is not the field `key` across lists', () => {
    const doc = Doc.from({ todo: [{ key: 'C' }], done: [] }, { declared: true })
    doc.as(Board).reconcile({ todo: [], done: [{ key: 'C' }] })
    assert.deepEqual(doc.trash.list().map(({ value }) => value), [{ key: 'C' }])
  })

  test('carries no field to another record that has it too', () => {
    const written = { todo: [{ id: 'a' }], done: [{ id: 'a' }] }
    assert.deepEqual(lastDone({ todo: [{ id: 'a', pin: 1 }], done: [] }, written), { id: 'a' })
  })
})

test('an answer that leaves out a field is no copy of a deleted one that has it', () => {
  const Answer = s.object({ id: s.string(), question: s.string(), result: s.string() })
  const doc = new Doc()
  const report = doc.as(s.declared(s.object({ attic: s.list(Answer), kitchen: s.list(Answer) })))
  report.at('attic').push({ id: 'alarm', question: 'Does it work?', result: 'pass' })
  report.at('kitchen').push({ id: 'alarm', question: 'Does it work?' })
  report.at('attic').delete(0)
  assert.equal(report.at('kitchen').get(0).result, '')
  assert.equal(doc.trash.list().length, 1)
})
