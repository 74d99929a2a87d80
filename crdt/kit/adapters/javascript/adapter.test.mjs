// Tests of the adapter itself. For an example to copy, see flag.test.mjs.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { check } from './crdt-fuzz.mjs'

const ADAPTER = fileURLToPath(new URL('crdt-fuzz.mjs', import.meta.url))
const SET = `
  command(pick) { return pick.below(12) }
  edit(now, item) { this.items.add(item) }
  merge(other) { for (const item of other.items) this.items.add(item) }
  view() { return new Map([['items', this.items]]) }
`

const PRIVATE = '#items = new Set(); get items() { return this.#items }'
const SAVES = `
  save() { return [...this.items] }
  static load(items) { const set = new Type(); set.merge({ items }); return set }
`

async function writeClass(t, body) {
  const dir = await mkdtemp(join(tmpdir(), 'a folder '))
  t.after(() => rm(dir, { recursive: true }))
  const file = join(dir, 'type.mjs')
  await writeFile(file, `class Items extends Set {}\nexport class Type { ${body} }`)
  return file
}

async function fuzz(t, body) {
  const file = await writeClass(t, body)
  return check(file, 'Type', '--schedules', '64', '--threads', '1', '--out', dirname(file))
}

const ref = ($ref) => ({ $ref })
const ask = (call, ...args) => ({ call, args })
const keep = (number, call, ...args) => ({ call, keep: number, args })
const [A, B, COMMAND] = [0, 1, 2].map(ref)

/** The replies to requests, which may use the replicas `A` and `B`, and a `COMMAND` of `A`. */
async function talk(t, body, ...requests) {
  const setup = [keep(0, 'create', 0), keep(1, 'create', 1), keep(2, 'command', A, [7, 0, 0, 0, 0])]
  const input = [...setup, ...requests].map((request) => `${JSON.stringify(request)}\n`).join('')
  const file = await writeClass(t, body)
  const output = execFileSync(process.execPath, [ADAPTER, file, 'Type'], { input, encoding: 'utf8' })
  return output.trim().split('\n').slice(setup.length).map((line) => JSON.parse(line))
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

test('a class with private fields passes, with and without save and load', async (t) => {
  assert.match(await fuzz(t, PRIVATE + SET), / ok /)
  assert.match(await fuzz(t, PRIVATE + SET + SAVES), / ok /)
})

test('a crash is shrunk', async (t) => {
  const edit = 'edit(now, item) { if (item > 5) process.exit(7); this.items.add(item) }'
  await assert.rejects(fuzz(t, PRIVATE + SET + edit), { name: 'Error', message: /shrunk to/ })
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

for (const [place, members] of Object.entries({
  'a private field': PRIVATE,
  'an instance of a class': 'items = new Items();',
  'a WeakMap': `
    static all = new WeakMap()
    constructor() { Type.all.set(this, new Set()) }
    get items() { return Type.all.get(this) }`,
  'a hidden symbol': `
    doc = Object.defineProperty({}, Symbol.for('items'), { value: new Set() })
    get items() { return this.doc[Symbol.for('items')] }`,
})) {
  test(`protocol: a replica with state in ${place} is merged without a copy`, async (t) => {
    const changes = [ask('edit', A, 0, COMMAND), ask('merge', B, A)]
    const questions = [ask('view', B), ask('fingerprint', A), keep(3, 'export_state', A)]
    const [, , view, fingerprint, exported] = await talk(t, members + SET, ...changes, ...questions)
    assert.deepEqual(view.result, { items: [7] })
    assert.equal(fingerprint.result, null)
    assert.match(exported.fatal, /give the class `exportState/)
  })
}

const ADOPTS = `
  items = []
  command(pick) { return pick.below(12) }
  edit(now, item) { this.items.push(item) }
  merge(other) { this.items = other.items }
  exportState() { return this.items }
  mergeState(items) { this.items = items }
  view() { return this.items }
`

test('protocol: merge may adopt the objects of a plain replica', async (t) => {
  const replies = await talk(t, ADOPTS, ask('merge', B, A), ask('edit', A, 0, COMMAND), ask('view', B))
  assert.deepEqual(replies.at(-1).result, [])
})

test('protocol: neither its author nor a receiver changes a kept state', async (t) => {
  const merge = ask('merge_state', B, ref(3))
  const edits = [ask('edit', A, 0, COMMAND), ask('edit', B, 0, COMMAND)]
  const replies = await talk(t, ADOPTS, keep(3, 'export_state', A), merge, ...edits, merge, ask('view', B))
  assert.deepEqual(replies.at(-1).result, [])
})

test('protocol: a packed state reaches another process', async (t) => {
  const body = PRIVATE + SET + SAVES
  const sent = await talk(t, body, ask('edit', A, 0, COMMAND), keep(3, 'export_state', A), ask('pack', ref(3)))
  const replies = await talk(t, body, keep(3, 'unpack', sent.at(-1).result), ask('merge_state', B, ref(3)), ask('view', B))
  assert.deepEqual(replies.at(-1).result, { items: [7] })
})

test('protocol: spec sees a command as it was chosen', async (t) => {
  const body = 'command() { return [1] } edit(now, list) { list.push(2) } static spec([edit]) { return edit.command }'
  const replies = await talk(t, body, ask('edit', A, 0, COMMAND), ask('spec', [{ command: COMMAND }]))
  assert.deepEqual(replies.at(-1).result, [1])
})

test('protocol: a version may be native, and deltas are combined', async (t) => {
  const deltas = `
    version() { return new Items() }
    deltaSince(version) { return [version instanceof Items] }
    combineDeltas(deltas) { return deltas.flat() }
    applyDelta(items) { this.items = items }
  `
  const makes = [keep(3, 'version', B), keep(4, 'delta_since', A, ref(3)), keep(5, 'combine_deltas', A, ref(4), ref(4))]
  const replies = await talk(t, ADOPTS + deltas, ...makes, ask('apply_delta', B, ref(5)), ask('view', B))
  assert.deepEqual(replies.at(-1).result, [true, true])
})

test('protocol: a dropped replica is disposed of once', async (t) => {
  const body = `${ADOPTS} static count = 0; disposeReplica() { Type.count++ } view() { return Type.count }`
  const replies = await talk(t, body, ask('drop', 0, 0, 2, 99), ask('view', B))
  assert.deepEqual(replies, [{ result: null }, { result: 1 }])
})

test('protocol: long lines and all kinds of arguments arrive, also if the class touches standard input', async (t) => {
  const items = ['🍓'.repeat(100_000), -1, 0.5, 1e21, 2 ** 63, [], [1, [2, 'x']], null, false]
  const edits = [...items, { ...COMMAND, $label: '}]}' }].map((item) => ask('edit', A, 0, item))
  const replies = await talk(t, `static input = process.stdin; ${ADOPTS}`, ...edits, ask('view', A))
  assert.deepEqual(replies.at(-1).result, [...items, 7])
})

test('protocol: an async text counts code units', async (t) => {
  const body = `
    static spec = 'text'
    command() {}
    async edit(now, command) { this.command = command }
    async view() { return this.command.length ? this.command : '🍓🍓' }
  `
  const replies = await talk(t, body, ask('edit', A, 0, ['delete', 1, 1]), ask('view', A))
  assert.deepEqual(replies.at(-1).result, ['delete', 2, 2])
})

test('a promise that can never settle is named', async (t) => {
  await assert.rejects(fuzz(t, `${SET} view() { return new Promise(() => {}) }`), /a promise of the class can never settle/)
})

const SHELF_FILES = {
  'library.mjs': `export function descend(depth) {\n  if (depth === 0) throw new TypeError('too deep')\n  descend(depth - 1)\n}`,
  'node_modules/package.mjs': `export async function refuse() {\n  await null\n  throw new (class Refusal extends Error {})('no')\n}`,
  'crdt-fuzz-base.mjs': `export class Base {\n  version() { this.helper() }\n}`,
  'base.mjs': `import { Base } from './crdt-fuzz-base.mjs'\nexport class Inherited extends Base {\n  helper() { null.field }\n}`,
  'shelf.mjs': `import { Inherited } from './base.mjs'
    import { descend } from './library.mjs'
    import { refuse } from './node_modules/package.mjs'
    export class Shelf extends Inherited {
      view() { descend(30) }
      async invariant() { await refuse() }
      command(pick) { pick.oneOf([]) }
      save() { throw 'a string' }
    }`,
}

test('protocol: an error has its type, the line of the user and a short stack', async (t) => {
  const cwd = dirname(await writeClass(t, ''))
  await mkdir(join(cwd, 'node_modules'))
  for (const [name, code] of Object.entries(SHELF_FILES)) await writeFile(join(cwd, name), code)
  const calls = [ask('view', A), ask('invariant', A), ask('command', A, [0]), ask('version', A), ask('save', A)]
  const input = [keep(0, 'create', 0), ...calls].map((request) => `${JSON.stringify(request)}\n`).join('')
  const output = execFileSync(process.execPath, [ADAPTER, 'shelf.mjs', 'Shelf'], { cwd, input, encoding: 'utf8' })
  const [, deep, rejected, picked, inherited, thrown] = output.trim().split('\n').map((line) => JSON.parse(line))

  assert.deepEqual(deep, {
    error: 'TypeError: too deep (library.mjs:2:26)',
    type: 'TypeError',
    place: { file: 'shelf.mjs', line: 5, code: 'view() { descend(30) }' },
    cause: { file: 'library.mjs', line: 2, code: SHELF_FILES['library.mjs'].split('\n')[1].trim() },
    stack: ['descend (library.mjs:2:26)', ...Array(10).fill('descend (library.mjs:3:3)'), 'Shelf.view (shelf.mjs:5:16)'],
  })
  assert.equal(rejected.type, 'Refusal')
  assert.deepEqual(rejected.stack, ['refuse (node_modules/package.mjs:3:9)', 'Shelf.invariant (shelf.mjs:6:27)'])
  assert.equal(rejected.place.line, 6)
  assert.deepEqual(picked.stack, ['Shelf.command (shelf.mjs:7:28)'])
  assert.deepEqual(inherited.place, { file: 'base.mjs', line: 3, code: 'helper() { null.field }' })
  assert.deepEqual(thrown, { error: 'a string', type: 'String' })
})

test('protocol: the code of an error is its whole statement', async (t) => {
  const cwd = dirname(await writeClass(t, ''))
  const methods = 'command() {} edit() {} merge() {}'
  await writeFile(join(cwd, 'wrapped.mjs'), `export class Wrapped {\n${methods} view() {}\ninvariant() {\n  throw new Error(\n    'one',\n  )\n}\n}`)
  const input = [keep(0, 'create', 0), ask('invariant', A)].map((request) => `${JSON.stringify(request)}\n`).join('')
  const output = execFileSync(process.execPath, [ADAPTER, 'wrapped.mjs', 'Wrapped'], { cwd, input, encoding: 'utf8' })
  assert.equal(JSON.parse(output.trim().split('\n')[1]).place.code, "throw new Error( 'one', )")
})
