// `sync-daemon get` and the HTTP API show all content of rich Yjs documents.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as Y from 'yjs'
import { Daemon } from './support/daemon.mjs'
import { element, hocuspocus, saved } from './support/yjs.mjs'

/** Builds the root type `root` in a connected document, and returns it with what the daemon shows for it. */
async function show(t, Type, build) {
  const daemon = await Daemon.start(t)
  const client = hocuspocus(t, daemon, 'doc')
  await saved(client)
  const root = client.doc.get('root', Type)
  build(root)
  await saved(client)
  const printed = await daemon.get('yjs/doc')
  assert.equal(JSON.stringify(await daemon.read('yjs/doc')), JSON.stringify(printed))
  return { root, shown: printed.root }
}

function richText(...delta) {
  const text = new Y.XmlText()
  text.applyDelta(delta)
  return text
}

const LEVELS = Array.from({ length: 256 })

const LIKE_YJS = {
  'a board of nested types': [Y.Map, board => {
    const card = new Y.Map([['title', new Y.Text('Ship it 🚀')], ['due', 1767225600000], ['done', false], ['weight', 0.25]])
    board.set('columns', Y.Array.from([Y.Array.from([card, 'note']), new Y.Array(), new Y.Map()]))
  }],
  'XML with overlapping marks': [Y.XmlFragment, body => {
    const link = { href: 'https://example.com/?a=1', target: null }
    const text = richText({ insert: 'plain, bold, link' })
    body.push([element('heading', { level: 1, created: 1767225600000 }, 'Title'), element('blockQuote', {}, element('p', {}, text))])
    text.format(7, 10, { bold: {} })
    text.format(9, 6, { link, code: true })
    text.delete(10, 1)
  }],
  'a map whose keys were all deleted': [Y.Map, map => {
    map.set('key', 1)
    map.clear()
  }],
  'a value nested 256 deep': [Y.Map, map => map.set('tree', LEVELS.reduce(child => ({ child }), 'leaf'))],
  'maps nested 256 deep': [Y.Map, map => LEVELS.reduce(parent => parent.set('child', new Y.Map()), map).set('leaf', 1)],
  'XML nested 256 deep': [Y.XmlFragment, body => body.push([LEVELS.reduce(child => element('li', {}, child), 'leaf')])],
}

for (const [name, [Type, build]] of Object.entries(LIKE_YJS)) {
  test(`\`get\` agrees with Yjs on ${name}`, async t => {
    const { root, shown } = await show(t, Type, build)
    assert.deepEqual(shown, root.toJSON())
  })
}

test('whole numbers are written as `JSON.stringify` writes them', async t => {
  const daemon = await Daemon.start(t)
  const client = hocuspocus(t, daemon, 'doc')
  const numbers = [2 ** 31, -(2 ** 31), 1766000000000, 2 ** 53, -(2 ** 53), -0, 2 ** 31 + 0.5]
  await saved(client)
  client.doc.getArray('root').push([...numbers, { numbers }])
  await saved(client)
  const printed = await daemon.command('get', 'yjs/doc')
  assert.equal(printed.replace(/\s/g, ''), JSON.stringify({ root: client.doc.getArray('root') }))
})

test('texts with attributes and embedded types, as in Lexical and Slate, show their structure', async t => {
  const { shown } = await show(t, Y.XmlText, root => {
    const block = richText({ insert: 'Hello ' }, { insert: 'world', attributes: { italic: true } }, { insert: { mention: 'ada' } })
    root.setAttribute('dir', 'ltr')
    root.insertEmbed(0, block)
    block.setAttribute('type', 'paragraph')
    block.insertEmbed(0, new Y.Map([['type', 'text']]))
  })
  const children = [{ type: 'text' }, 'Hello ', { insert: 'world', attributes: { italic: true } }, { mention: 'ada' }]
  assert.deepEqual(shown, { attrs: { dir: 'ltr' }, children: [{ attrs: { type: 'paragraph' }, children }] })
})

test('a document at both limits of depth is shown', async t => {
  const { shown } = await show(t, Y.XmlText, root => {
    let text = root
    for (let level = 0; level < 512; level++) {
      const child = new Y.XmlText()
      text.setAttribute('level', level)
      text.insertEmbed(0, child, { bold: true })
      text = child
    }
    text.setAttribute('value', Array.from({ length: 1000 }).reduce(child => ({ child }), 'leaf'))
  })
  assert.ok(JSON.stringify(shown).includes('leaf'))
})
