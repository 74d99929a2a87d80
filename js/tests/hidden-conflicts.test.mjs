// The conflicts that only declared documents report.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Doc, schema as s, UndoManager } from '@sync-daemon/crdt'

/** Syncs two documents, and returns the conflicts on which they and a loaded copy agree. */
function agreed(a, b) {
  a.merge(b)
  b.merge(a)
  const conflicts = a.conflicts()
  assert.deepEqual(b.conflicts(), conflicts)
  assert.deepEqual(Doc.load(a.save()).conflicts(), conflicts)
  return conflicts
}

const summary = (conflicts) =>
  conflicts.map(({ path, rule, losers }) => [path, rule, ...losers.map(({ value }) => value)])

describe('a change of variant', () => {
  const shared = { id: s.string(), title: s.string() }
  const Answer = s.union('kind', {
    note: s.object({ ...shared, body: s.text(), remark: s.string() }),
    check: s.object({ ...shared, grade: s.number() }),
  })
  const Report = s.declared(s.object({ answers: s.list(Answer), byId: s.record(Answer) }))
  const note = { kind: 'note', id: 'boiler' }
  const check = { kind: 'check', id: 'boiler', grade: 3 }
  const writes = [
    ['answers', 0, (answers) => answers.reconcile([check])],
    ['byId', 'boiler', (answers) => answers.reconcile({ boiler: check })],
    ['byId', 'boiler', (answers) => answers.put('boiler', check)],
  ]

  for (const [collection, key, write] of writes) {
    test(`reports the edits that it hides: ${collection}, ${write}`, () => {
      const office = new Doc()
      office.as(Report).put(collection, key === 0 ? [note] : { boiler: note })
      const field = office.fork()
      const answer = field.as(Report).at(collection).at(key).as('note')
      write(office.as(Report).at(collection))
      answer.at('body').insert(0, 'Gas')
      answer.put('remark', 'Urgent')
      answer.put('title', 'Boiler')
      const reported = []
      field.onChange((change) => reported.push(...change.conflicts))

      const conflicts = agreed(office, field)
      assert.deepEqual(summary(conflicts), [
        [`/${collection}/${key}/body`, 'otherVariant', 'Gas'],
        [`/${collection}/${key}/remark`, 'otherVariant', 'Urgent'],
      ])
      assert.deepEqual(reported, conflicts)
      assert.doesNotMatch(JSON.stringify(field.toJSON()), /variants/)
    })
  }

  test('reports the edits that its undo hides', () => {
    const office = new Doc()
    office.as(Report).put('answers', [note])
    const undo = new UndoManager(office)
    office.as(Report).at('answers').reconcile([check])
    const field = office.fork()
    field.as(Report).at('answers').at(0).as('check').put('grade', 5)
    undo.undo()
    const hidden = agreed(office, field).filter(({ rule }) => rule === 'otherVariant')
    assert.deepEqual(summary(hidden), [['/answers/0/grade', 'otherVariant', 5]])
  })
})

test('an entry that two devices start with equal content is reported', () => {
  const Day = s.object({ notes: s.text(), checks: s.list(s.object({ label: s.string() })) })
  const Diary = s.declared(s.object({ days: s.record(Day) }))
  const devices = [new Doc(), new Doc()]
  const day = { notes: 'Weather', checks: [{ label: 'Scaffold' }] }
  for (const device of devices) device.as(Diary).at('days').put('monday', day)
  assert.deepEqual(summary(agreed(...devices)), [
    ['/days/monday/checks', 'startedTwice', '[{"label":"Scaffold"}]'],
    ['/days/monday/notes', 'startedTwice', 'Weather'],
  ])
})

test('a question that a newer release adds to a used report is reported', () => {
  const Report = s.declared(
    s.object({ approved: s.boolean(), questions: s.list(s.object({ id: s.string() })) }),
  )
  const [older, newer] = [new Doc(), new Doc()]
  older.initialize({ questions: [{ id: 'roof' }] }, Report)
  older.as(Report).put('approved', true)
  newer.initialize({ questions: [{ id: 'roof' }, { id: 'asbestos' }] }, Report)
  assert.deepEqual(summary(agreed(older, newer)), [['/questions', 'otherInitialContent', null]])
})

test('the item of a conflict restores its record from the trash', () => {
  const Report = s.declared(s.object({ findings: s.list(s.object({ id: s.string(), notes: s.text() })) }))
  const office = new Doc()
  office.as(Report).put('findings', [{ id: 'roof' }, { id: 'valve' }])
  const field = office.fork()
  office.as(Report).at('findings').delete(0, 2)
  field.as(Report).at('findings').at(1).at('notes').insert(0, 'Gas')
  const [{ item }] = agreed(office, field)
  field.trash.restore(item)
  assert.deepEqual(field.as(Report).toJSON().findings, [{ id: 'valve', notes: 'Gas' }])
  assert.deepEqual(agreed(office, field), [])
})

test('conflicts that were listed within a failed transaction are forgotten', () => {
  const [ada, bob] = [new Doc(), new Doc()]
  ada.put('title', 'Launch')
  bob.put('title', 'Ship it')
  const before = agreed(ada, bob)
  const settleAndFail = () => {
    ada.put('title', 'Both')
    throw new Error(`${ada.conflicts().length} conflicts`)
  }
  assert.throws(() => ada.tryTransact(settleAndFail), /0 conflicts/)
  ada.put('other', 1)
  assert.deepEqual(ada.conflicts(), before)
})
