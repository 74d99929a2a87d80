// An assignment that two devices make counts once, whichever call makes it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'

const Day = s.object({ plan: s.text(), tasks: s.list(s.string()) })
const App = s.object({
  week: s.list(s.boolean()),
  unread: s.counter(),
  note: s.text(),
  tags: s.list(s.string()),
  draft: s.optional(Day),
  days: s.record(Day),
})
const SHAPE = { text: ['/note', '/**/plan'], counter: ['/unread'] }
const START = { week: Array(7).fill(false), unread: 5, note: null, tags: null, draft: null, days: {} }
const TEMPLATE = { plan: 'Plan:', tasks: ['mail'] }

/** The content after the devices `a` and `b` have each made an edit. */
function afterBoth(edit) {
  const ada = Doc.from(START, SHAPE)
  const bob = ada.fork()
  edit(ada, 'a')
  edit(bob, 'b')
  ada.merge(bob)
  return ada.as(App).toJSON()
}

/** Tests an assignment through both forms of `reconcile`, and through other calls. */
function testAssignment(title, fieldsOf, calls, check) {
  const all = {
    reconcile: (doc, name) => doc.reconcile({ ...doc.toJSON(), ...fieldsOf(name) }, SHAPE),
    'typed reconcile': (doc, name) => doc.as(App).reconcile({ ...doc.as(App).toJSON(), ...fieldsOf(name) }),
    ...calls,
  }
  for (const [call, edit] of Object.entries(all)) test(`${title}: ${call}`, () => check(afterBoth(edit)))
}

const hasBoth = content => assert.deepEqual([...content].sort(), ['a', 'b'])

testAssignment('a week keeps seven days', () => ({ week: START.week.with(1, true) }), {
  put: doc => doc.list('week').put(1, true),
  'typed set': doc => doc.as(App).at('week').at(1).set(true),
  'typed put': doc => doc.as(App).put('week', START.week.with(1, true)),
}, ({ week }) => assert.deepEqual(week, START.week.with(1, true)))

testAssignment('a counter becomes zero', () => ({ unread: 0 }), {
  put: doc => doc.put('unread', 0),
  'typed put': doc => doc.as(App).put('unread', 0),
}, ({ unread }) => assert.equal(unread, 0))

testAssignment('a text that was null has both starts', name => ({ note: name }), {
  handle: (doc, name) => doc.as(App).at('note').set(name),
}, ({ note }) => hasBoth(note))

testAssignment('a list that was null has both starts', name => ({ tags: [name] }), {
  push: (doc, name) => doc.list('tags').push(name),
  'push with a shape': (doc, name) => doc.list('tags').push(name, { text: [''] }),
  'typed push': (doc, name) => doc.as(App).at('tags').push(name),
}, ({ tags }) => hasBoth(tags))

testAssignment('an optional object has both starts', name => ({ draft: { plan: name, tasks: [name] } }), {
  'typed put': (doc, name) => doc.as(App).put('draft', { plan: name, tasks: [name] }),
}, ({ draft }) => {
  hasBoth(draft.plan)
  hasBoth(draft.tasks)
})

testAssignment('the template of an optional object is there once', () => ({ draft: TEMPLATE }), {
  'typed put': doc => doc.as(App).put('draft', TEMPLATE),
}, ({ draft }) => assert.deepEqual(draft, TEMPLATE))

testAssignment('the template of an entry is there once', () => ({ days: { monday: TEMPLATE } }), {
  put: doc => doc.map('days').put('monday', TEMPLATE, { text: ['/plan'] }),
  'typed put': doc => doc.as(App).at('days').put('monday', TEMPLATE),
}, ({ days }) => assert.deepEqual(days, { monday: TEMPLATE }))

const Column = s.object({ id: s.string(), limit: s.number() })
for (const [name, types] of Object.entries({ 'no schema': undefined, 'a schema': s.object({ columns: s.list(s.movable(Column)) }) })) {
  test(`initial records are there once if a release has added a field, with ${name}`, () => {
    const [older, newer] = [new Doc(), new Doc()]
    older.initialize({ columns: [{ id: 'todo' }, { id: 'done' }] }, types)
    newer.initialize({ columns: [{ id: 'todo', limit: 3 }, { id: 'done', limit: 9 }] }, types)
    older.list('columns').map(0).put('name', 'To do')
    newer.list('columns').map(0).put('limit', 4)
    newer.merge(older)
    older.merge(newer)
    assert.deepEqual(older.get('columns').map(({ id }) => id).sort(), ['done', 'todo'])
    assert.deepEqual(older.findRecord('todo').toJSON(), { id: 'todo', limit: 4, name: 'To do' })
  })
}
