// A backend writes rich text over HTTP, and real editors show the result.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import * as Automerge from '@automerge/automerge'
import { Doc } from '@sync-daemon/crdt'
import { TextSelection } from 'prosemirror-state'
import { AutomergeApp, DocApp, Remote, YjsApp } from './editors/over-http.mjs'
import { Daemon } from './support/index.mjs'

const text = (text, ...marks) => ({ type: 'text', text, ...(marks.length > 0 && { marks }) })
const node = (type, attrs, ...content) => ({ type, ...(attrs && { attrs }), ...(content.length > 0 && { content: content.map(it => (typeof it === 'string' ? text(it) : it)) }) })
const p = (...content) => node('paragraph', null, ...content)
const page = (...content) => ({ type: 'doc', content })
const TREES = [['page', DocApp], ['yjs/page', YjsApp]]

async function start(t, name, content) {
  const remote = new Remote(await Daemon.start(t), name)
  await remote.put(content)
  return remote
}

async function assertRefused(remote, [method, query, json], detail) {
  const before = await remote.read()
  const answer = await remote.request(method, query, json)
  assert.equal(answer.status, 422)
  assert.match(answer.json.detail, detail)
  assert.equal((await remote.read()).etag, before.etag)
}

test('each view of a Doc can be put back, and a changed title leaves the page alone', async t => {
  const body = page(node('heading', { level: 2 }, 'Rules'), node('bulletList', null, node('listItem', null, p(text('Pay', { type: 'bold' }), node('hardBreak'), 'soon'))), p())
  const note = ['A ', { insert: 'fox', attributes: { bold: true, size: 2.5 } }]
  const remote = await start(t, 'page', { body, note, cards: [{ id: 1, body: page(p('One')) }] })
  const app = await DocApp.open(t, remote)
  assert.deepEqual(app.lines, ['Rules', 'Paysoon', ''])
  for (const view of ['plain', 'rich', 'typed']) {
    const { json } = await remote.read({ view })
    for (const query of [{}, { view }]) assert.equal((await remote.put(json, query)).json.outcome, 'unchanged', view)
    app.typeAfter('Rules', '!')
    await remote.put({ ...json, title: view }, {})
    await app.sync()
  }
  assert.deepEqual(app.lines, ['Rules!!!', 'Paysoon', ''])
  assert.deepEqual((await remote.read()).json.note, note)
})

test('a patch edits blocks and marks in place', async t => {
  const remote = await start(t, 'page', { body: page(p('Notes'), p()), note: ['A ', { insert: 'fox', attributes: { bold: true } }] })
  const app = await DocApp.open(t, remote)
  app.typeAfter('Notes', ' of Monday')
  app.doc.text('note').insert(1, ' red')
  await remote.patch([
    { op: 'test', path: '/body/content/0/content/0/text', value: 'Notes' },
    { op: 'add', path: '/body/content/1/content/-', value: text('Filled') },
    { op: 'replace', path: '/body/content/0/type', value: 'heading' },
    { op: 'add', path: '/body/content/0', value: p('First') },
    { op: 'replace', path: '/note/1/attributes', value: { italic: true } },
  ])
  await app.sync()
  assert.deepEqual((await remote.read()).json, {
    body: page(p('First'), node('heading', null, 'Notes of Monday'), p('Filled')),
    note: ['A red ', { insert: 'fox', attributes: { italic: true } }],
  })
})

test('texts keep their formatting in records that move', async t => {
  const card = id => ({ id, body: page(node('heading', { level: 1 }, `Card ${id}`)) })
  const remote = await start(t, 'page', { todo: [card(1), card(2), card(3)], done: [] })
  const doc = Doc.load(await remote.download())
  doc.list('todo').map(0).text('body').insert(7, '!')
  // The request does not name its view.
  await remote.put({ todo: [card(3), card(1)], done: [card(2)] }, {})
  await remote.upload(doc.save())
  const { json } = await remote.read()
  assert.deepEqual(json, { todo: [card(3), { id: 1, body: page(node('heading', { level: 1 }, 'Card 1!')) }], done: [card(2)] })
  assert.equal((await remote.read({})).json.done[0].body, '\nCard 2')
})

test('ProseMirror JSON that an app keeps as data stays data', async t => {
  const remote = new Remote(await Daemon.start(t), 'page')
  const content = { template: page(p('Dear')), ...page(p('Bare')) }
  await remote.put(content, {})
  await remote.put({ ...content, template: page(p('Hello')) })
  assert.deepEqual((await remote.read({})).json.template, page(p('Hello')))
})

test('a formatted text does not become a list or a map by accident', async t => {
  const note = ['A ', { insert: 'fox', attributes: { bold: true } }]
  const daemon = await Daemon.start(t)
  for (const name of ['page', 'automerge:page']) {
    const remote = new Remote(daemon, name)
    await remote.put({ note, cards: [{ id: 1, note }] })
    await assertRefused(remote, ['PUT', {}, { title: 'New', note: { text: 'fox' } }], /"\/note".*view=rich/)
    await assertRefused(remote, ['PUT', {}, { note, cards: [{ id: 1, note: [1, 2] }] }], /"\/cards\/0\/note"/)
    await assertRefused(remote, ['PATCH', {}, { note: [{ retain: 2 }] }], /"\/note"/)
    await assertRefused(remote, ['PATCH', {}, { note: [{ insert: 'x', attributes: { link: { href: 'a' } } }] }], /"link"/)
    await remote.patch({ note: null })
    await remote.patch({ note: { text: 'fox' } })
  }
  const remote = new Remote(daemon, 'blocks')
  await remote.put({ body: page(p('One')) })
  await assertRefused(remote, ['PATCH', {}, { body: note }], /"\/body".*view=rich/)
  await assertRefused(remote, ['PUT', {}, { title: 'New', body: page(text('bare')) }], /"\/body".*inside a block/)
  await assertRefused(remote, ['PUT', {}, page(p('Two'))], /under the name/)
})

test('the marks and blocks of an automerge text are edited in place', async t => {
  const marker = (type, attrs = {}) => ({ type, parents: [], attrs, isEmbed: false })
  const remote = await start(t, 'automerge:page', { body: [marker('paragraph'), 'Rules', marker('paragraph'), 'Pay soon'] })
  const app = await AutomergeApp.open(t, remote)
  app.change(doc => Automerge.mark(doc, ['body'], { start: 1, end: 3, expand: 'none' }, 'seen', new Date(1000)))
  await app.push()
  const { json } = await remote.read()
  assert.equal((await remote.put(json, {})).json.outcome, 'unchanged')

  app.typeAfter('Pay', ' rent')
  await remote.put({ body: [marker('heading', { level: 1 }), ...json.body.slice(1, -1), 'Pay ', { insert: 'now', attributes: { strong: true } }] }, {})
  await app.push()
  const reopened = await AutomergeApp.open(t, remote, 2)
  assert.deepEqual(reopened.lines, ['Rules', 'Pay rent now'])
  assert.equal(reopened.view.state.doc.firstChild.type.name, 'heading')
  assert.deepEqual(Automerge.marks(reopened.doc, ['body']).map(({ name, value }) => [name, value]).sort(), [['seen', new Date(1000)], ['strong', true]])
})

for (const [name, App] of TREES) {
  test(`typing stays in the block with its id when ${name} is translated`, async t => {
    const blocks = entries => ({ body: page(...Object.entries(entries).map(([id, line]) => node('paragraph', { id }, line))) })
    const remote = await start(t, name, blocks({ rent: 'The rent is due.', pets: 'No pets.', keys: 'Keys are at the desk.' }))
    const app = await App.open(t, remote)
    app.typeAfter('pets.', ' Except fish.')
    await remote.put(blocks({ summary: 'Zwei Regeln.', pets: 'Keine Haustiere.', rest: 'Sonst nichts.', keys: 'Schlüssel am Empfang.' }))
    await app.sync()
    assert.deepEqual(app.lines, ['Zwei Regeln.', 'Keine Haustiere. Except fish.', 'Sonst nichts.', 'Schlüssel am Empfang.'])
  })

  test(`a comment that the backend removes from ${name} stays removed`, async t => {
    const marked = mark => ({ body: page(p(text('one two', mark), ' three four')) })
    const bare = { body: page(p('one two three four')) }
    const remote = await start(t, name, bare)
    const app = await App.open(t, remote)
    // The order of a review's attributes is known only from one that an editor has made.
    const { tr, schema } = app.view.state
    app.view.dispatch(tr.addMark(1, 3, schema.mark('review', { topic: 'x', author: 'y' })))
    await app.push()
    for (const mark of [{ type: 'comment', attrs: { thread: 'a' } }, { type: 'review', attrs: { author: 'ada', topic: 'b' } }]) {
      await remote.put(marked(mark))
      await app.sync()
      app.typeAfter('four', '!')
      await remote.put(bare)
      await app.sync()
      assert.deepEqual((await remote.read()).json.body, page(p('one two three four!')))
    }
  })
}

test('a block with an id that a writer splits keeps the typing in both halves', async t => {
  const remote = await start(t, 'page', { body: page(node('paragraph', { id: 'a' }, 'First half. Second half.')) })
  const app = await DocApp.open(t, remote)
  app.typeAfter('Second', ' better')
  await remote.put({ body: page(node('paragraph', { id: 'a' }, 'First half. '), node('paragraph', { id: 'b' }, 'Second half.')) })
  await app.sync()
  assert.deepEqual(app.lines, ['First half. ', 'Second better half.'])
})

test('a command that edits another block stays there, although a writer has just deleted the block of the caret', async t => {
  const remote = await start(t, 'page', { body: page(p('One'), p('Two'), p('Three')) })
  const app = await DocApp.open(t, remote)
  app.view.dispatch(app.view.state.tr.setSelection(TextSelection.create(app.view.state.doc, 2)))
  await remote.put({ body: page(p('Two'), p('Three')) })
  await app.pull()
  app.typeAfter('Three', '!')
  assert.deepEqual(app.lines, ['Two', 'Three!'])
})

const item = (...content) => node('listItem', null, ...content)
const list = (...items) => node('bulletList', null, ...items)

for (const [name] of TREES) {
  test(`text among blocks and blocks in text are refused with their path in ${name}`, async t => {
    const quote = (...content) => node('blockquote', null, ...content)
    const remote = await start(t, name, { body: page(p('Milk')) })
    const mistakes = {
      '/body/content/0/content/1': list(item(p('Milk')), item('Flour')),
      '/body/content/0/content/0': list(item('Milk', list(item(p('Oat'))))),
      '/body/content/0/content/0/content/0': list(item(p(p('Milk')))),
      '/body/content/0/content/0/content/1': list(item(p('Milk'), quote('Hello'))),
    }
    const outermost = [list(item(p('Milk')), 'Flour'), list(p('Milk')), quote('Hello'), p('Milk', node('horizontalRule'))]
    for (const [path, block] of [...Object.entries(mistakes), ...outermost.map(block => ['/body/content/0', block])]) {
      await assertRefused(remote, ['PUT', { view: 'rich' }, { body: page(block) }], new RegExp(`"${path}"`))
    }
    await remote.put({ body: page(list(item(p('Milk')))) })
    const patch = [{ op: 'add', path: '/body/content/0/content/-', value: item('Flour') }]
    await assertRefused(remote, ['PATCH', { view: 'rich' }, patch], /"\/body\/content\/0\/content\/1".*a listItem holds blocks/)
  })
}

test('writing back what was read repairs a page whose paragraphs are stored as inline nodes', async t => {
  const remote = new Remote(await Daemon.start(t), 'page')
  await remote.upload(gunzipSync(readFileSync(new URL('fixtures/blocks-in-text/document.bin.gz', import.meta.url))))
  const app = await DocApp.open(t, remote)
  assert.ok(!app.lines.includes('Budget'))

  const { json } = await remote.read()
  await remote.put(json)
  await app.pull()
  assert.deepEqual(app.lines, ['Agenda', 'Budget', 'Hiring', 'Shopping', 'Milk'])
  assert.deepEqual((await remote.read()).json, json)
  assert.equal((await remote.put(json)).json.outcome, 'unchanged')
})
