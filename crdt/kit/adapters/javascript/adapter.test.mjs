// Tests of the adapter itself. For an example to copy, see flag.test.mjs.
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { check } from './crdt-fuzz.mjs'

const SET = `
  command(pick) { return pick.below(12) }
  edit(now, item) { this.items.add(item) }
  merge(other) { for (const item of other.items) this.items.add(item) }
  view() { return new Map([['items', this.items]]) }
`

async function fuzz(t, body) {
  const dir = await mkdtemp(join(tmpdir(), 'a folder '))
  t.after(() => rm(dir, { recursive: true }))
  await writeFile(join(dir, 'type.mjs'), `class Items extends Set {}\nexport class Type { ${body} }`)
  return check(join(dir, 'type.mjs'), 'Type', '--schedules', '64', '--threads', '1', '--out', dir)
}

test('sets in a view have no order, and the class may print', async (t) => {
  assert.match(await fuzz(t, `items = new Set(); constructor() { console.log('hello') } ${SET}`), /^Type +ok +64 schedules/)
})

test('deltas and operations are tested', async (t) => {
  const deltas = 'version() { return this.items.size } deltaSince(size) { return [...this.items].slice(size) } applyDelta(items) { this.merge({ items }) }'
  await assert.rejects(fuzz(t, `items = new Set(); ${SET} ${deltas}`), /law broken: (delta-is-state|convergence)/)
  const ops = 'n = 0; command(pick) { return pick.below(9) } prepare(now, n) { return n } effect(n) { this.n = n } view() { return this.n }'
  await assert.rejects(fuzz(t, ops), { message: /^law broken: / })
})

test('an exception is shrunk, and reported with its place', async (t) => {
  await assert.rejects(fuzz(t, SET), /law broken: no-panic[^]*TypeError: .* \(type\.mjs:\d+:\d+\)/)
})

test('a state that cannot be copied needs save and load', async (t) => {
  const hidden = `#items = new Set(); get items() { return this.#items } ${SET}`
  await assert.rejects(fuzz(t, hidden), /private fields cannot be copied/)
  await assert.rejects(fuzz(t, `items = new Items(); ${SET}`), /contains an instance of a class/)
  const copies = 'save() { return [...this.items] } static load(items) { const set = new Type(); set.merge({ items }); return set }'
  assert.match(await fuzz(t, hidden + copies), / ok /)
})

for (const [mistake, message] of [
  ['view() {}', /the view is still null/],
  ['view() { return NaN }', /contains NaN/],
  ['view() { return this.items.values() }', /^law broken: /],
  ['edit(now, item) { return { items: [item] } }', /edit returned a value of the type Object/],
  ['merge(other) { other.items.clear() }', /must not change the other replica/],
  ['invarient() { return false }', /call it invariant/],
  ['spec() { return 0 }', /spec must be static/],
]) {
  test(`a class with ${mistake} does not pass`, (t) => assert.rejects(fuzz(t, `items = new Set(); ${SET} ${mistake}`), { message }))
}

test('a command keeps its identity, prepare may count, and options may be in camel case', async (t) => {
  const body = `
    static options = { trueClocks: true }
    static ADD = { action: 'add' }
    constructor(replica) { this.next = 1000 * replica; this.ids = new Set() }
    command() { return Type.ADD }
    prepare(now, command) { return command === Type.ADD ? this.next++ : 0 }
    effect(id) { if (this.ids.has(id)) throw new Error('a duplicate id'); this.ids.add(id) }
    view() { return this.ids }
  `
  assert.match(await fuzz(t, body), / ok /)
})
