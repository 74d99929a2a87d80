// The attributes and the content of a node change one by one.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe } from 'node:test'
import { Callout, customNode, Footnote, Sticker } from './editors/custom-nodes.mjs'
import { nodesOf, p } from './editors/documents.mjs'
import { merges, scenario } from './editors/scenarios.mjs'
import { sync } from './editors/tiptap.mjs'

const Note = customNode('note', 'dfn', { group: 'inline', inline: true, content: 'paragraph+' })
const Person = customNode('person', 'var', { group: 'inline', inline: true, atom: true }, ['id', 'label'])
const OPTIONS = { extensions: [Callout, Footnote, Note, Person, Sticker] }
const DATA = randomBytes(30_000).toString('base64')

const first = (user, type) => nodesOf(user.state.doc, type)[0]
const sets = (type, name, value) => user => user.edit(tr => tr.setNodeAttribute(first(user, type).pos, name, value))

function bytesOf(user, edit) {
  const { version } = user.doc
  edit(user.pause())
  return user.doc.deltaSince(version).length
}

describe('a long attribute is sent once', () => {
  const wrapsAll = user => user.run('selectAll').run('setBlockquote')
  for (const [type, html, long, short] of [
    ['image', `<img src="${DATA}">${p('one', 'two')}`, 'src', 'width'],
    ['sticker', p(`<kbd data="${DATA}"></kbd>one`, 'two'), 'data', 'size'],
    ['callout', `<aside cover="${DATA}">${p('zero', 'one', 'two')}</aside>`, 'cover', 'tone'],
  ]) {
    scenario(`by the node ${type}`, undefined, async (ada, bob) => {
      assert.ok(bytesOf(ada, () => ada.fill(html)) < 1.1 * DATA.length)
      const undoes = user => user.run('undo')
      for (const edit of [sets(type, short, 1), sets(type, short, 2), undoes, wrapsAll, user => user.after('one').press('Enter'), user => user.remove('two')]) {
        assert.ok(bytesOf(ada, edit) < 2000, `${edit} sends too much`)
      }
      await sync(ada, bob)
      assert.ok(first(bob, type).node.attrs[long] === DATA)
      assert.ok(bytesOf(bob, sets(type, long, `${DATA}!`)) < 1.1 * DATA.length)
      await sync(ada, bob)
      assert.ok(first(ada, type).node.attrs[long] === `${DATA}!`)
      assert.equal(first(ada, type).node.attrs[short], 1)
    }, OPTIONS)
  }

  const hasCover = ada => assert.ok(first(ada, 'callout').node.attrs.cover === DATA)
  const callout = `<aside cover="${DATA}">${p('one', 'two', 'three')}</aside>${p('end')}`
  merges([
    ['and outlasts the lines that have stored it', callout, ada => ada.remove('one'), bob => bob.remove('two'), hasCover],
    ['and comes back with its container', callout, ada => ada.remove('one', 'callout'), bob => bob.after('two').type('!'), hasCover],
  ], OPTIONS)
})

describe('an inline node', () => {
  const html = p('see<cite>one two</cite>')
  const inNote = (change, type = 'footnote') => user => user.edit(tr => change(tr, first(user, type).pos + 1, user.state.schema))
  const types = (offset, text, type) => user => [...text].forEach((letter, index) => inNote((tr, start) => tr.insertText(letter, start + offset + index), type)(user))
  const deletes = (from, to, type) => inNote((tr, start) => tr.delete(start + from, start + to), type)
  const bolds = inNote((tr, start, schema) => tr.addMark(start, start + 3, schema.mark('bold')))

  merges([
    ['keeps the typing of two users', html, types(3, 'AA'), types(7, 'BB'), 'p(seefootnote(oneAA twoBB))'],
    ['keeps their words apart', html, types(0, 'ada '), types(0, 'bob '), ['p(seefootnote(ada bob one two))', 'p(seefootnote(bob ada one two))']],
    ['merges a deletion with typing', html, deletes(0, 4), types(2, '!'), 'p(seefootnote(!two))'],
    ['merges formatting with a deletion', html, bolds, deletes(1, 4), 'p(seefootnote(bold<o> two))'],
    ['merges an attribute with typing', html, sets('footnote', 'label', 'a'), types(7, '!'), 'p(seefootnote{label=a}(one two!))'],
    ['merges two attributes', p('<kbd></kbd>'), sets('sticker', 'size', 2), sets('sticker', 'title', 'a'), 'p(sticker{size=2 title=a})'],
    ['takes typing along when its block is split', html, ada => ada.after('se').press('Enter'), types(7, '!'), 'p(se) p(efootnote(one two!))'],
  ], OPTIONS)

  scenario('undoes only the typing of one user', html, async (ada, bob) => {
    types(3, 'AA')(ada)
    await sync(ada, bob)
    types(4, 'B')(bob.pause())
    await sync(ada, bob)
    assert.equal(ada.run('undo').shown, 'p(seefootnote(oneB two))')
    assert.equal(ada.run('redo').shown, 'p(seefootnote(oneABA two))')
    ada.pause().run('selectAll').run('deleteSelection')
    assert.equal(ada.run('undo').shown, 'p(seefootnote(oneABA two))')
  }, OPTIONS)

  scenario('merges the blocks in it', p('see'), async (ada, bob) => {
    const { schema } = ada.state
    ada.edit(tr => tr.insert(4, schema.node('note', null, ['one', 'two'].map(text => schema.node('paragraph', null, schema.text(text))))))
    await sync(ada, bob)
    types(4, '!', 'note')(ada)
    types(9, '?', 'note')(bob)
    await sync(ada, bob)
    assert.equal(ada.shown, 'p(seenote(p(one!) p(two?)))')
  }, OPTIONS)

  scenario('undoes typing that another user has formatted', html, async (ada, bob) => {
    types(0, 'AA')(ada)
    await sync(ada, bob)
    bolds(bob.pause())
    await sync(ada, bob)
    assert.equal(ada.run('undo').shown, 'p(seefootnote(bold<o> ne two))')
  }, OPTIONS)

  scenario('keeps a caret between two remote edits', html, async (ada, bob) => {
    ada.run('setTextSelection', 9)
    types(7, '!')(bob)
    types(0, '?')(bob)
    bob.after('se').type('-')
    await sync(ada, bob)
    assert.equal(ada.type('|').shown, 'p(se-efootnote(?one |two!))')
  }, OPTIONS)

  /** Released packages write the whole node. `releases/rich-text.mjs` has more cases, with the real packages. */
  const appendsAsReleased = user => {
    const text = user.pause().doc.text('body')
    const node = JSON.parse(text.spans(4, 5)[0].attributes.$node)
    node.content[0].text += '?'
    text.mark(4, 5, '$node', JSON.stringify(node), 'none')
  }
  const italicizes = inNote((tr, start, schema) => tr.addMark(start, start + 3, schema.mark('italic')))
  const mentions = (id, label) => user => user.edit(tr => tr.replaceWith(1, 2, user.state.schema.node('person', { id, label })))
  merges([
    ['merges with concurrent typing in a released package', html, types(0, 'A'), appendsAsReleased, 'p(seefootnote(Aone two?))'],
    ['merges two formats', html, bolds, italicizes, ada => assert.equal(first(ada, 'footnote').node.firstChild.marks.length, 2)],
    ['is replaced whole by one with another id', p('<var id="a" label="Al"></var>'), mentions('b', 'Bo'), mentions('c', 'Al'), ada => assert.match(Object.values(first(ada, 'person').node.attrs).join(), /^(b,Bo|c,Al)$/)],
  ], OPTIONS)
})
