// How concurrent edits of containers merge in Tiptap, and what follows the text through them.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { Callout, columns, Columns } from './editors/custom-nodes.mjs'
import { bullets, details, locate, p } from './editors/documents.mjs'
import { merges, scenario } from './editors/scenarios.mjs'
import { sync } from './editors/tiptap.mjs'

// Open details dispatch an event, and jsdom refuses those of Node.
globalThis.Event = window.Event

const OPTIONS = { extensions: [Callout, ...Columns] }

const quote = html => `<blockquote>${html}</blockquote>`
const openDetails = (summary, content) => details(summary, content).replace('<details>', '<details open>')
const inserts = (index, html) => user => user.run('insertContentAt', user.state.doc.resolve(0).posAtIndex(index), html)
const lifts = text => user => user.after(text).run('liftListItem', 'listItem')
const indents = text => user => user.after(text).run('sinkListItem', 'listItem')
const addsLines = (text, ...lines) => user => {
  user.after(text)
  for (const line of lines) user.press('Enter').type(line)
}

describe('a container is shown once', () => {
  for (const [name, html, expected] of [
    ['details', openDetails('title', 'one'), 'details{open=true}(detailsSummary(title) detailsContent(p(one) p(x) p(y) p(z)))'],
    ['columns', columns(p('left'), p('one')), 'columns(column(p(left)) column(p(one) p(x) p(y) p(z)))'],
    ['a quote', quote(p('one')), 'quote(p(one) p(x) p(y) p(z))'],
    ['a list', bullets('one'), 'ul(li(p(one)) li(p(x)) li(p(y)) li(p(z)))'],
    ['a list in a callout', `<aside>${bullets('one')}</aside>`, 'callout(ul(li(p(one)) li(p(x)) li(p(y)) li(p(z))))'],
  ]) {
    const extend = addsLines('one', 'x', 'y', 'z')
    const movesDown = user => user.edit(tr => tr.insert(tr.doc.content.size, tr.doc.firstChild).delete(0, tr.doc.firstChild.nodeSize))
    merges([
      [`the last lines of ${name} stay before a new block`, html + p('end'), extend, inserts(1, p('below')), `${expected} p(below) p(end)`],
      [`the last lines of ${name} follow a move`, html + p('end'), extend, movesDown, `p(end) ${expected}`],
      [`a block behind ${name} does not follow a move`, html + p('end'), inserts(1, p('below')), movesDown, ada => assert.match(ada.shown, /^p\(below\) p\(end\) /)],
    ], OPTIONS)
  }

  merges([
    ['a first line stays behind a new block', p('top') + quote(p('one')), ada => ada.run('insertContentAt', 6, p('x', 'y')), inserts(1, p('above')), 'p(top) p(above) quote(p(x) p(y) p(one))'],
    ['columns that two users insert at one place stay apart', p('top'), inserts(1, columns(p('a'), p('b'))), inserts(1, columns(p('a'), p('b'))),
      'p(top) columns(column(p(a)) column(p(b))) columns(column(p(a)) column(p(b)))'],
    ['an indented item stays with its parent', bullets('one', 'two'), indents('two'), addsLines('one', 'new'), 'ul(li(p(one) ul(li(p(two)))) li(p(new)))'],
    ['an item that is indented under a deleted one takes its place', bullets('one', 'two', 'end'), indents('two'), bob => bob.remove('one', 'listItem'), 'ul(li(p(two)) li(p(end)))'],
    ['items that are indented under a deleted one stay apart', bullets('one', 'a', 'b'), ada => ada.select('a', 'b').run('sinkListItem', 'listItem'), bob => bob.remove('one', 'listItem'), 'ul(li(p(a)) li(p(b)))'],
    ['a line that becomes both an item and a heading gets no empty paragraph', p('one'), ada => ada.run('toggleBulletList'), bob => bob.run('setHeading', { level: 1 }), 'ul(li(p(one)))'],
    ['a new quote takes in a line between its own', p('one', 'two'), ada => ada.select('one', 'two').run('setBlockquote'), addsLines('one', 'x'), 'quote(p(one) p(x) p(two))'],
  ], OPTIONS)

  scenario('a gathered container stays as it is shown through later edits', quote(p('one')) + p('end'), async (ada, bob) => {
    addsLines('one', 'inside')(ada)
    inserts(1, p('below'))(bob)
    await sync(ada, bob)
    addsLines('below', 'x')(ada.pause())
    addsLines('inside', 'y')(bob)
    await sync(ada, bob)
    assert.equal(ada.shown, 'quote(p(one) p(inside) p(y)) p(below) p(x) p(end)')
  })
})

describe('a list that a user has split keeps the order of its lines', () => {
  merges([
    ['with a new last item', bullets('a', 'b', 'c'), lifts('b'), addsLines('c', 'x'), 'ul(li(p(a))) p(b) ul(li(p(c)) li(p(x)))'],
    ['with a new item behind the split', bullets('a', 'b', 'c'), lifts('b'), addsLines('b', 'x'), 'ul(li(p(a))) p(b) ul(li(p(x)) li(p(c)))'],
    ['with a second split', bullets('a', 'b', 'c', 'd', 'e'), lifts('b'), lifts('d'), 'ul(li(p(a))) p(b) ul(li(p(c))) p(d) ul(li(p(e)))'],
    ['with a split of the lifted line', bullets('a', 'bc'), lifts('b'), bob => bob.after('b').press('Enter'), 'ul(li(p(a))) p(b) ul(li(p(c)))'],
    ['with a line between wrapped ones', p('a', 'b'), ada => ada.select('a', 'b').run('toggleBulletList'), addsLines('a', 'x'), 'ul(li(p(a))) p(x) ul(li(p(b)))'],
  ])
})

describe('undoing a move', () => {
  for (const [name, html, type, shown] of [['a paragraph', p('A'), 'paragraph', 'p(A)'], ['a list', bullets('A'), 'bulletList', 'ul(li(p(A)))']]) {
    for (const [other, edit, rest] of [
      ['moved', bob => bob.move('D', 'A', 'paragraph', type), 'p(D) p(C)'],
      ['inserted', inserts(2, p('new')), 'p(new) p(C) p(D)'],
    ]) {
      scenario(`of ${name} leaves a block that was ${other} behind it`, html + p('B', 'C', 'D'), async (ada, bob) => {
        ada.move('A', 'B', type, 'paragraph')
        await sync(ada, bob)
        edit(bob.pause())
        await sync(ada, bob)
        assert.equal(ada.run('undo').shown, `${shown} p(B) ${rest}`)
        assert.equal(ada.run('redo').shown, `p(B) ${shown} ${rest}`)
      })
    }
  }
})

merges([
  ['equal blocks that one edit swaps are told apart', p('same', 'mid', 'same', 'end'),
    ada => ada.edit(tr => tr.replaceWith(0, tr.doc.content.size, tr.doc.children.toReversed())), bob => bob.after('same').type('!'), 'p(end) p(same) p(mid) p(same!)'],
])

describe('a position that Tiptap tracks', () => {
  for (const [name, edit] of Object.entries({
    'edits on both sides': bob => bob.before('one').type('AA').after('three').type('BB'),
    'formatting': bob => bob.select('one', 'three').run('toggleBold'),
    'typing and wrapping': bob => bob.before('one').type('AA').run('toggleBulletList'),
    'a split': bob => bob.after('three').type('!').after('one').press('Enter'),
    'a move': bob => bob.move('one', 'last'),
  })) {
    scenario(`stays in its word after ${name}`, p('one two three', 'next', 'last'), async (ada, bob) => {
      const { utils } = ada.editor
      let tracked = utils.createMappablePosition(locate(ada.state.doc, 'wo').from)
      ada.editor.on('transaction', ({ transaction }) => (tracked = utils.getUpdatedPosition(tracked, transaction).position))
      ada.before('one').type('-')
      edit(bob)
      await sync(ada, bob)
      assert.equal(tracked.position, locate(ada.state.doc, 'wo').from)
    })
  }
})

describe('an odd attribute', () => {
  const list = '<ol start="a"><li>first</li></ol>'
  for (const [name, edit, expected] of [
    ['NaN in a paste', ada => ada.editor.view.pasteHTML(p('!') + list), 'p(one!) ol(li(p(first)))'],
    ['NaN in inserted content', inserts(1, list), 'p(one) ol(li(p(first)))'],
    ['a script in a pasted image', ada => ada.editor.view.pasteHTML(`${p('!')}<img src="javascript:void 0" alt="x">`), 'p(one!) image{alt=x}'],
  ]) {
    scenario(`${name} gets the default`, p('one'), ada => {
      edit(ada.after('one'))
      assert.equal(ada.shown, expected)
    })
  }
})

describe('a wrap holds a block that is moved away from it, and no other block changes', () => {
  const html = p('A', 'B', 'C', 'D')
  const folds = (from, to) => user => user.select(from, to).run('setDetails').type('title')
  for (const [name, wrap, expected] of [
    ['a quote', bob => bob.select('A', 'D').run('setBlockquote'), 'p(B) p(C) quote(p(A) p(D))'],
    ['details with two blocks', folds('A', 'D'), 'p(B) p(C) details(detailsSummary(title) detailsContent(p(A) p(D)))'],
    ['details with one block', folds('A', 'A'), 'p(B) p(C) details(detailsSummary(title) detailsContent(p(A))) p(D)'],
  ]) {
    scenario(`an undo out of ${name}`, html, async (ada, bob) => {
      ada.move('A', 'C')
      await sync(ada, bob)
      wrap(bob.pause())
      await sync(ada, bob)
      assert.equal(ada.pause().run('undo').shown, expected)
    })
  }
  merges([['a concurrent move', html, ada => ada.move('C', 'A'), folds('C', 'D'), 'p(A) p(B) details(detailsSummary(title) detailsContent(p(C) p(D)))']])
})
