// Which rows an index gets, and which values a row can hold: in one tab, across tabs, and across restarts.
/* global crdt, views */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { launch, newProfile, servePage } from './support/browser.mjs'
import { eventually, filesIn, newDirectory, openNotes, range, restarted, test, visit } from './support/devices.mjs'
import { defer } from './support/index.mjs'

const DAY_MS = 24 * 60 * 60 * 1000

const rowsOf = notes => notes.query().get().rows
const rowFiles = directory => filesIn(directory).filter(path => path.includes('index-rows'))

/** A device with one issue. */
async function newDevice(t) {
  const directory = newDirectory(t)
  const notes = await openNotes(t, { directory, index: undefined })
  await visit(notes, 'notes/1', doc => doc.reconcile({ title: 'Crash', state: 'done' }))
  await notes.close()
  return directory
}

/** Opens an index and closes it again. Returns the rows that it had stored, and those that it had in the end. */
async function useIndex(t, directory, index) {
  const notes = await openNotes(t, { directory, index })
  const stored = rowsOf(notes)
  await notes.whenIndexed()
  const { rows, errors } = notes.query().get()
  await notes.close()
  return { stored, rows, errors }
}

test('indexes of one version have their own rows, and a restart computes none of them again', async t => {
  const calls = []
  const list = { version: 1, row: doc => (calls.push('list'), { title: doc.get('title') }) }
  const board = { version: 1, row: doc => (calls.push('board'), { state: doc.get('state') }) }
  const expected = new Map([[list, [{ title: 'Crash' }]], [board, [{ state: 'done' }]], [{ ...list, version: 2 }, [{ title: 'Crash' }]]])

  const directory = await newDevice(t)
  for (const [index, rows] of expected) assert.deepEqual((await useIndex(t, directory, index)).rows, rows)
  assert.deepEqual(calls, ['list', 'board', 'list'])

  const later = await restarted(t, directory)
  for (const [index, rows] of expected) assert.deepEqual((await useIndex(t, later, index)).stored, rows)
  assert.equal(calls.length, 3)
})

test('open indexes whose functions differ only in what they have captured have their own rows', async t => {
  const indexOf = field => ({ version: 1, row: doc => doc.get(field) })
  let directory = await newDevice(t)
  await useIndex(t, directory, indexOf('title'))
  for (const state of ['open', 'done']) {
    const list = await openNotes(t, { directory, index: indexOf('title') })
    const board = await openNotes(t, { directory, index: indexOf('state') })
    assert.deepEqual(rowsOf(list), ['Crash'])
    assert.deepEqual(rowsOf(board), [])
    await visit(board, 'notes/1', doc => doc.put('state', state))
    await eventually(() => rowsOf(board), [state])
    await list.whenIndexed()
    assert.deepEqual(rowsOf(list), ['Crash'])
    await list.close()
    await board.close()
    directory = await restarted(t, directory)
  }
})

test('a row comes back with the types that it was made of', async t => {
  const makeRow = () => ({
    due: new Date(1000),
    labels: new Set(['bug', new Date(5)]),
    hours: new Map([[{ id: 1 }, new Set([2n ** 70n])]]),
    bytes: Uint8Array.of(0, 255),
    numbers: [NaN, Infinity, -Infinity, -0, 0.1, undefined, null],
    lookalike: { $: 'Date', value: '5' },
    text: 'a\ud800',
    ['__proto__']: { toJSON: 1 },
  })
  const index = { version: 1, row: makeRow }
  const directory = await newDevice(t)
  assert.deepEqual((await useIndex(t, directory, index)).rows, [makeRow()])
  assert.deepEqual((await useIndex(t, await restarted(t, directory), index)).stored, [makeRow()])
})

test('an object with toJSON is indexed as what that returns, and a date stays a date', async t => {
  class Deadline {
    toJSON() {
      return { at: new Date(5) }
    }
  }
  const row = doc => ({ link: new URL('https://example.com'), due: [new Deadline()], price: { toJSON: () => '1.50' }, doc })
  const expected = [{ link: 'https://example.com/', due: [{ at: new Date(5) }], price: '1.50', doc: { title: 'Crash', state: 'done' } }]
  const directory = await newDevice(t)
  const first = await useIndex(t, directory, { version: 1, row })
  assert.deepEqual(first.rows, expected)
  const second = await useIndex(t, await restarted(t, directory), { version: 1, row })
  assert.deepEqual(second.stored, expected)
})

test('toJSON is applied once, with its key', async t => {
  class Itself {
    size = 1
    toJSON() {
      return this
    }
  }
  class Spread {
    size = 2
    toJSON = () => ({ ...this })
  }
  const key = { toJSON: key => key }
  const row = () => ({ itself: new Itself(), spread: new Spread(), key, list: [key] })
  const { rows } = await useIndex(t, await newDevice(t), { version: 1, row })
  assert.deepEqual(rows, [{ itself: { size: 1 }, spread: { size: 2 }, key: 'key', list: ['0'] }])
})

test('a value that would come back as another is an error that names its place', async t => {
  class Labels extends Set {}
  const cycle = {}
  cycle.self = cycle
  const directory = await newDevice(t)
  const cases = [
    [{ pattern: /a/ }, /^row\.pattern must be JSON, .*, not an instance of RegExp$/],
    [{ all: [new Labels()] }, /^row\.all\[0\] must be .*, not an instance of Labels$/],
    [{ open() {} }, /^row\.open must be .*, not a function$/],
    [new Set([Symbol()]), /^row\[0\] must be .*, not a symbol$/],
    [{ later: Promise.resolve() }, /^row\.later must be .*, not an instance of Promise$/],
    [cycle, /contains itself/],
    [{ toJSON() { return [this] } }, /contains itself/],
  ]
  for (const [value, message] of cases) {
    const { rows, errors } = await useIndex(t, directory, { version: 1, row: () => value })
    assert.deepEqual(rows, [])
    assert.match(errors[0].message, message)
  }
})

test('a query sorts by dates, and notices a change inside a date, a set or a map', async t => {
  const row = doc => ({ due: new Date(doc.get('due')), labels: new Set([doc.get('label')]), hours: new Map([['ada', doc.get('hours')]]) })
  const notes = await openNotes(t, { index: { version: 1, row } })
  const query = notes.query({ orderBy: 'due' })
  query.subscribe(() => {})
  async function put(name, key, value) {
    await visit(notes, `notes/${name}`, doc => doc.put(key, value))
    await notes.whenIndexed()
    return query.get()
  }
  await put('a', 'due', 'never')
  await put('b', 'due', 3000)
  assert.deepEqual((await put('c', 'due', 2000)).names, ['notes/c', 'notes/b', 'notes/a'])
  assert.deepEqual((await put('b', 'due', 1000)).names, ['notes/b', 'notes/c', 'notes/a'])
  assert.deepEqual((await put('b', 'label', 'bug')).rows[0].labels, new Set(['bug']))
  assert.deepEqual((await put('b', 'hours', 2)).rows[0].hours, new Map([['ada', 2]]))
})

test('a damaged row is computed again, and the rows of earlier releases are removed', async t => {
  const index = { version: 1, row: () => new Set([1]) }
  const directory = await newDevice(t)
  const [account] = filesIn(directory).find(path => path.includes('records')).split('records')
  const old = join(account, 'rows', 'notes_2f', '0.json')
  mkdirSync(dirname(old), { recursive: true })
  writeFileSync(old, JSON.stringify([{ name: 'notes/1', index: 1, stamp: 1, row: {} }]))
  await useIndex(t, directory, index)
  assert.ok(!filesIn(directory).includes(old))

  const [path] = rowFiles(directory)
  writeFileSync(path, readFileSync(path, 'utf8').replace('"Set"', '"Sat"'))
  assert.deepEqual(await useIndex(t, directory, index), { stored: [], rows: [new Set([1])], errors: [] })
})

test('the rows of indexes that are no longer used are removed', async t => {
  const directory = await newDevice(t)
  let now = Date.now()
  t.mock.method(Date, 'now', () => now++)
  const use = version => useIndex(t, directory, { version, row: () => 'row' })
  for (const version of range(10)) await use(version)
  assert.equal(rowFiles(directory).length, 8)

  // A long pause alone removes nothing.
  now += 30 * DAY_MS
  assert.deepEqual((await use(9)).stored, ['row'])
  assert.deepEqual((await use(8)).stored, ['row'])
  await use(9)
  assert.equal(rowFiles(directory).length, 2)
})

test('tabs pass rows, with their types, only to the same index', async t => {
  const [browser, site] = await Promise.all([launch(), servePage(new URL('pages/rows.mjs', import.meta.url))])
  defer(t, () => Promise.all([browser.close(), site.close()]))
  const profile = await newProfile(t, browser)
  async function openTab(view) {
    const tab = await profile.newPage()
    await tab.goto(site.origin)
    await tab.evaluate(async view => {
      globalThis.notes = await crdt.openWorkspace({ prefix: 'notes/', index: { version: 1, row: views[view] } })
    }, view)
    return tab
  }
  const tabs = [await openTab('calendar'), await openTab('calendar'), await openTab('board')]
  await tabs[0].evaluate(async () => {
    const doc = await globalThis.notes.open('notes/1')
    doc.reconcile({ due: 1000, state: 'done' })
  })
  const shown = tab => tab.evaluate(() => globalThis.notes.query().get().rows)
  await eventually(() => shown(tabs[1]), [{ due: new Date(1000) }])
  await eventually(() => shown(tabs[2]), [{ state: 'done' }])
  assert.deepEqual(await shown(tabs[0]), [{ due: new Date(1000) }])
})
