// The fourth law: a typed write changes only what the app has changed.
//
// Two releases of an app edit one document. Each action is made twice: on the value that a release has read, which it then
// saves, and directly on the stored JSON, which is the oracle. `crdt/tests/documents/releases.rs` does the same.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Doc, schema as s, UndoManager } from '@sync-daemon/crdt'
import { Random } from './doc/random.mjs'

/** Set SEEDS to search for longer, and FIRST_SEED to search elsewhere. */
const SEEDS = Number(process.env.SEEDS ?? 40)
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0)
/** In these runs, a log meets a set or is dragged to a list with another schema, or a record that stands for a string is dragged. */
const LOG_SEEDS = [73, 889, 679, 1799500391, 1799500461, 1799500755]

const CHOICES = ['low', 'high', 'critical']
const word = n => `w${String(n).padStart(4, '0')}.`
const appended = (old, value) => (Array.isArray(old) ? [...old.filter(member => typeof member === 'string'), ...value] : value)
const variants = known => Object.fromEntries(CHOICES.slice(0, known).map(name => [name, s.object({ [name]: s.string() })]))

/** Each type has a schema, the `n`th value, and what an edit with that value makes of the old one. `known` grows with releases. */
const LEAVES = {
  string: { schema: () => s.string(), value: word },
  number: { schema: () => s.number(), value: n => n },
  flag: { schema: () => s.flag(), value: n => n % 2 === 0 },
  date: { schema: () => s.date(), value: n => new Date(n * 1000) },
  max: { schema: () => s.max(), value: n => n },
  text: { schema: () => s.text(), value: word, edit: (old, value) => (typeof old === 'string' ? old + value : value) },
  counter: { schema: () => s.counter(), value: n => n, edit: (old, value) => (Number.isInteger(old) ? old + value : value) },
  set: { schema: () => s.set(s.string()), value: n => [word(n)], edit: appended },
  log: { schema: () => s.log(s.string()), value: n => [word(n)], edit: appended },
  choice: { schema: known => s.oneOf(CHOICES.slice(0, known)), value: (n, known) => CHOICES[n % known] },
  choices: {
    schema: known => s.set(s.oneOf(CHOICES.slice(0, known))),
    value: (n, known) => [CHOICES[n % known]],
    edit: (old, value) => [...new Set(appended(old, value))].sort(),
  },
  union: {
    schema: known => s.union('kind', variants(known)),
    value: (n, known) => ({ kind: CHOICES[n % known], [CHOICES[n % known]]: word(n) }),
  },
}

/** The fields of a record in two releases. Each has been kept, added, removed, renamed or given another type. */
function drawFields(random, pairs) {
  const releases = [[], []]
  for (const [key, pair] of Object.entries(pairs)) {
    const other = { leaf: random.pick(Object.keys(LEAVES)), known: 1 + random.below(3) }
    const versions = random.pick([[pair[0]], [undefined, pair[1]], [pair[0], other], [pair[0], other], pair, pair, pair, pair])
    for (const [release, type] of versions.entries()) {
      const name = release === 1 && random.below(4) === 0 ? `${key}Renamed` : key
      if (type !== undefined) releases[release].push({ key, name, ...type })
    }
  }
  return releases
}

/** Two boards, whose cards have lists of items. */
function drawReleases(random) {
  const alike = leaf => [1 + random.below(3), 3].map(known => ({ leaf, known }))
  const leaves = keys => Object.fromEntries(keys.map(key => [key, alike(random.pick(Object.keys(LEAVES)))]))
  const items = drawFields(random, leaves(['p', 'q', 'r'])).map(fields => ({ fields }))
  const cards = drawFields(random, { ...leaves(['a', 'b', 'c', 'd']), items })
  return cards.map(fields => ['todo', 'done', 'archive'].map(key => ({ key, name: key, fields })))
}

function schemaOf(fields, hasId = true) {
  const entries = fields.map(({ key, name, leaf, known, fields: inner }) => {
    const schema = leaf ? LEAVES[leaf].schema(known) : (key === 'archive' ? s.record : s.list)(schemaOf(inner))
    return [name, name === key ? schema : s.storedAs(key, schema)]
  })
  return s.object({ ...(hasId && { id: s.string() }), ...Object.fromEntries(entries) })
}

/** A new value, as it is stored. */
function stored(value) {
  return JSON.parse(JSON.stringify(value).replaceAll('Renamed"', '"'))
}

const childrenOf = value => (typeof value === 'object' && value !== null ? Object.entries(value) : [])

/** The board has the id undefined. */
function find(value, id) {
  if (id === undefined || value?.id === id) return value
  return childrenOf(value).map(([, child]) => find(child, id)).find(Boolean)
}

function take(value, id) {
  for (const [key, child] of childrenOf(value)) {
    if (child?.id === id) return Array.isArray(value) ? value.splice(Number(key), 1)[0] : delete value[key] && child
    const found = take(child, id)
    if (found) return found
  }
}

/** An action takes the record `moved` away, and gives the `field` of the record `owner` that or a new `value`. */
function apply(board, { moved, owner, field, value }, isStored = false) {
  const taken = moved && take(board, moved)
  if (field === undefined) return board
  const given = taken ?? (isStored ? stored(value) : structuredClone(value))
  const [record, key] = [find(board, owner), isStored ? field.key : field.name]
  if (field.leaf) record[key] = LEAVES[field.leaf].edit?.(record[key], given) ?? given
  else if (key === 'archive') record[key] = { ...record[key], [given.id]: given }
  else record[key] = [...(Array.isArray(record[key]) ? record[key] : []), given]
  return board
}

/** Leaves out what a document need not store, and the order of lists, which is checked as each release reads it. */
function normal(value) {
  if (Array.isArray(value)) return value.map(normal).sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).map(([key, part]) => [key, normal(part)])
  return Object.fromEntries(entries.filter(([, part]) => !['[]', '{}', 'false'].includes(JSON.stringify(part))).sort())
}

/** Each field of each record that a release sees. */
function* placesIn(fields, record) {
  for (const field of fields) {
    const old = record[field.name]
    yield { owner: record.id, field, old }
    // A record without an id stands for a value of another type.
    if (!field.leaf) for (const inner of Object.values(old)) if (inner.id) yield* placesIn(field.fields, inner)
  }
}

class Run {
  doc = new Doc()
  oracle = {}
  log = []
  count = 0

  constructor(random) {
    this.random = random
    this.releases = drawReleases(random).map(fields => ({ fields, board: this.doc.as(s.declared(schemaOf(fields, false))) }))
  }

  value({ leaf, known, fields }) {
    if (leaf) return LEAVES[leaf].value(++this.count, known)
    const values = fields.map(field => [field.name, field.leaf ? this.value(field) : [this.value(field)]])
    return { id: `0b1f7c52-6f0e-4c1d-9a53-${++this.count}`, ...Object.fromEntries(values) }
  }

  /** An action that changes what a release sees. */
  draw({ fields }, view) {
    const places = [...placesIn(fields, view)]
    const { owner, field, old } = this.random.pick(places)
    const ids = field.leaf ? [] : Object.values(old).map(({ id }) => id).filter(Boolean)
    if (ids.length === 0 || this.random.below(3) === 0) {
      const action = { owner, field, value: this.value(field) }
      return isDeepStrictEqual(apply(structuredClone(view), action), view) ? this.draw({ fields }, view) : action
    }
    const others = places.filter(it => it.field.fields === field.fields && it.old !== old)
    const destination = this.random.below(4) > 0 ? this.random.pick(others) : undefined
    return { moved: this.random.pick(ids), owner: destination?.owner, field: destination?.field }
  }

  /** One user edits, and drags in one of the ways that apps use. */
  edit(release) {
    const { board } = release
    const view = board.toJSON()
    const action = this.draw(release, view)
    const edited = apply(structuredClone(view), action)
    const { moved, owner, field } = action
    const way = moved && field ? this.random.pick(['at once', 'cut and paste', 'cut and push', 'add first']) : 'at once'
    this.log.push({ release: this.releases.indexOf(release), way, ...action, field: field?.name })
    if (way === 'add first') board.reconcile(apply(structuredClone(view), { owner, field, value: find(view, moved) }))
    if (way.startsWith('cut')) board.reconcile(apply(structuredClone(view), { moved }))
    if (way === 'cut and push' && ['todo', 'done'].includes(field.key)) board.at(field.name).push(find(view, moved))
    else board.reconcile(edited)
    // A set that continues the list of another release is not sorted.
    const compared = field?.leaf === 'choices' ? normal : value => value
    assert.deepEqual(compared(board.toJSON()), compared(edited), 'the release does not read what it has written')
    apply(this.oracle, action, true)
    return action
  }

  /** One user opens a form, another edits, and the first one saves. */
  saveForm(release, colleague) {
    const base = release.board.toJSON()
    const mine = this.draw(release, base)
    const dragged = mine.moved && mine.field && structuredClone(find(this.oracle, mine.moved))
    const theirs = this.edit(colleague)
    const hasSameField = mine.field !== undefined && mine.owner === theirs.owner && mine.field.key === theirs.field?.key
    // The oracle has no rule for two edits of one field as two types or as variants.
    if (hasSameField && (mine.field.leaf !== theirs.field.leaf || mine.field.leaf === 'union')) return
    // A form cannot tell that the colleague's drag came first, and so leaves such a record where it was.
    if (mine.field === undefined && theirs.moved && theirs.owner === mine.moved) return
    const now = release.board.toJSON()
    // If the colleague's value reads as the one that the form has chosen, the form has nothing left to change.
    if (hasSameField && mine.field.leaf && isDeepStrictEqual(find(now, mine.owner)[mine.field.name], mine.value)) return
    this.log.push({ release: this.releases.indexOf(release), way: 'form', ...mine, field: mine.field?.name })

    // A record that is dragged out of a deleted one survives.
    const isRemoval = theirs.field === undefined && theirs.moved !== mine.moved
    const survives = dragged && isRemoval && find(now, mine.moved) === undefined
    const isPossible = find(now, mine.owner) !== undefined && find(now, mine.moved) !== undefined
    const [undo, before] = [new UndoManager(this.doc, { captureTimeout: 0 }), normal(this.doc.toJSON())]
    const { overlaps } = release.board.reconcile(apply(structuredClone(base), mine), { base })
    if (isPossible) apply(this.oracle, mine, true)
    else if (survives) apply(this.oracle, { owner: mine.owner, field: mine.field, value: dragged }, true)
    else if (mine.field !== undefined) assert.notDeepEqual(overlaps, [], 'a lost edit is not reported')
    if (hasSameField && ['string', 'text', 'counter'].includes(mine.field.leaf)) assert.equal(overlaps.length, 1)
    if (isPossible && mine.field?.leaf && theirs.field?.leaf && !hasSameField) assert.deepEqual(overlaps, [])
    // An undo reverts neither a max register nor an entry of a log, and a redo cannot remove a max register that it has put back.
    const isMax = field => field.key === mine.field?.key && field.leaf === 'max'
    const replacesMax = mine.field?.fields && this.releases.some(({ fields }) => fields[0].fields.some(isMax))
    if (!['max', 'log'].includes(mine.field?.leaf) && !replacesMax && undo.undo()) {
      assert.deepEqual(normal(this.doc.toJSON()), before, 'the form is not one undo step')
      undo.redo()
    }
    undo.destroy()
  }
}

test('the fourth law holds for generated releases', () => {
  for (const seed of [...LOG_SEEDS, ...Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index)]) {
    const random = new Random(seed + 1)
    const run = new Run(random)
    try {
      for (let step = 0; step < 30; step++) {
        const [release, colleague] = [random.pick(run.releases), random.pick(run.releases)]
        if (random.below(2) === 0) run.edit(release)
        else run.saveForm(release, colleague)
        assert.deepEqual(normal(run.doc.toJSON()), normal(run.oracle), 'the write has changed something else')
      }
    } catch (cause) {
      const releases = run.releases.map(({ fields }) => fields[0].fields)
      throw new Error(`seed ${seed}\n${[...releases, ...run.log].map(line => JSON.stringify(line)).join('\n')}`, { cause })
    }
  }
})
