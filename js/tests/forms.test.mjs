// A form is saved against what it showed. `releases.test.mjs` has the law, and these are the cases that it does not generate.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, schema as s } from '@sync-daemon/crdt'

/** Saves a form while a colleague edits. With `isLate`, that edit arrives only after the save. */
function save(fields, start, change, edit, { isLate = false } = {}) {
  const Report = s.declared(s.object(fields))
  const doc = new Doc()
  doc.as(Report).reconcile(start)
  const colleague = doc.fork()
  const base = doc.as(Report).toJSON()
  const value = structuredClone(base)
  change(value)
  edit(colleague.as(Report))
  if (!isLate) doc.merge(colleague)
  const { overlaps } = doc.as(Report).reconcile(value, { base })
  doc.merge(colleague)
  return { saved: doc.as(Report).toJSON(), overlaps, paths: overlaps.map(({ path }) => path) }
}

const Finding = s.object({ id: s.string(), notes: s.text() })

test('an overlap has the names and values of the schema', () => {
  const fields = { due: s.storedAs('date', s.date()) }
  const [base, mine, theirs] = [1, 2, 3].map(time => new Date(time))
  const { saved, overlaps } = save(fields, { due: base }, it => (it.due = mine), it => it.put('due', theirs))
  assert.deepEqual([saved, overlaps], [{ due: mine }, [{ path: '/due', base, mine, theirs }]])
})

test('a log keeps the entries of both, whenever they arrive', () => {
  for (const isLate of [false, true]) {
    const { saved } = save({ log: s.log(s.string()) }, { log: ['made'] }, it => it.log.push('Ada'), it => it.at('log').append('Bob'), { isLate })
    assert.deepEqual(saved.log.toSorted(), ['Ada', 'Bob', 'made'])
  }
})

test('the blank fields of a new object leave those of a colleague alone', () => {
  const fields = { review: s.optional(s.object({ by: s.string(), grade: s.number() })) }
  const { saved, paths } = save(fields, {}, it => (it.review = { by: 'Ada', grade: 0 }), it => it.at('review').put('grade', 4))
  assert.deepEqual([saved, paths], [{ review: { by: 'Ada', grade: 4 } }, []])
})

test('a template that a colleague has started too counts once', () => {
  const day = { notes: 'Weather: \n', todo: ['gas'] }
  const fields = { days: s.record(s.template(s.object({ notes: s.text(), todo: s.list(s.string()) }))) }
  const edited = { notes: 'Weather: rain\n', todo: ['gas', 'roof'] }
  const { saved } = save(fields, {}, it => (it.days.monday = day), it => it.at('days').put('monday', edited))
  assert.deepEqual(saved.days.monday, edited)
})

test('two new records with one id both stay, and are reported', () => {
  const { saved, paths } = save({ list: s.list(Finding) }, {}, it => it.list.push({ id: '1', notes: 'Roof' }), it => it.at('list').push({ id: '1', notes: 'Gas' }))
  assert.deepEqual([saved.list.map(({ notes }) => notes), paths], [['Gas', 'Roof'], ['/list/0']])
})

test("either side may change the id of the form's own record", () => {
  const fields = { id: s.string(), title: s.string() }
  const expected = { id: 'R-17', title: 'Depot' }
  assert.deepEqual(save(fields, { id: 'draft' }, it => (it.id = 'R-17'), it => it.put('title', 'Depot')).saved, expected)
  assert.deepEqual(save(fields, { id: 'draft' }, it => (it.title = 'Depot'), it => it.put('id', 'R-17')).saved, expected)
})

test('an edit follows a movable record that has only a key', () => {
  const Card = s.movable(s.object({ key: s.string(), notes: s.text() }))
  const drag = it => it.at('done').moveHere(0, it.at('todo').at(0))
  const { saved } = save({ todo: s.list(Card), done: s.list(Card) }, { todo: [{ key: 'k' }] }, it => (it.todo[0].notes = 'typed'), drag)
  assert.deepEqual(saved, { todo: [], done: [{ key: 'k', notes: 'typed' }] })
})

test('an edit of a row without an id does not land in the row that has replaced it', () => {
  const fields = { rows: s.list(s.object({ what: s.string(), ok: s.flag() })) }
  function replace(report) {
    report.at('rows').delete(1)
    report.at('rows').push({ what: 'door' })
  }
  const { saved, paths } = save(fields, { rows: [{ what: 'roof' }, { what: 'gas' }] }, it => (it.rows[1].ok = true), replace)
  assert.deepEqual([saved.rows[1], paths], [{ what: 'door', ok: false }, ['/rows/1']])
})

test('a record that is dragged into a deleted column stays where it was', () => {
  const fields = { columns: s.list(s.object({ id: s.string(), cards: s.list(Finding), title: s.string(), limit: s.number() })) }
  const start = { columns: [{ id: 'todo', cards: [{ id: 'a' }] }, { id: 'done' }] }
  const { saved, paths } = save(fields, start, ({ columns }) => columns[1].cards.push(columns[0].cards.pop()), it => it.at('columns').delete(1))
  assert.deepEqual([saved.columns.map(({ cards }) => cards.length), paths], [[1], ['/columns/0/cards/0', '/columns/1']])
})

test('a form without changes writes nothing, and one of a deleted record throws', () => {
  const doc = new Doc()
  const report = doc.as(s.declared(s.object({ list: s.list(Finding) })))
  const before = doc.version
  report.reconcile(report.toJSON(), { base: report.toJSON() })
  assert.deepEqual(doc.version, before)

  const finding = report.at('list').push({ id: 'a' })
  const base = finding.toJSON()
  report.at('list').delete(0)
  assert.throws(() => finding.reconcile({ ...base, notes: 'typed' }, { base }), /was deleted/)
})
