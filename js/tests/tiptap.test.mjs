// The Tiptap extension with Tiptap's stock extensions, in jsdom.
import { pause } from './editors/environment.mjs'
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { Node } from '@tiptap/core'
import { bullets, details, duplicateIds, locate, nodesOf, p, table, tasks } from './editors/documents.mjs'
import { assertSame, settle } from './editors/replicas.mjs'
import { merges, scenario } from './editors/scenarios.mjs'
import { sync, User } from './editors/tiptap.mjs'

/** What an editor without a binding shows after these edits. */
function unbound(html, ...edits) {
  const user = new User().fill(html)
  try {
    for (const edit of edits) edit(user)
    return user.state.doc
  } finally {
    user.close()
  }
}

const types = (text, added = '!') => user => user.after(text).type(added)
const runs = (text, command, ...parameters) => user => user.after(text).run(command, ...parameters)
const joins = text => user => user.before(text).press('Backspace')
const mergesCells = (first, last) => user => user.selectCells(first, last).run('mergeCells')

const THREE = p('one', 'two', 'three')
const GRID = table('a1|b1|c1', 'a2|b2|c2', 'a3|b3|c3')

describe('stock content', () => {
  const contents = {
    'headings and alignment': '<h2 style="text-align: center">Trip</h2><p style="text-align: right">soon</p>',
    'marks and line breaks': '<p><b>a<i>b</i></b><br><code>c</code><a href="https://example.com">d</a><u>e</u><s>😀</s></p>',
    'nested lists and quotes': `<blockquote>${bullets(`${p('a', 'b')}<ol start="3"><li>${p('c')}</li></ol>`, 'd')}</blockquote><hr>`,
    'neighbouring containers of one type': `${bullets('a')}${bullets('b')}<blockquote>${p('c')}</blockquote><blockquote>${p('d')}</blockquote>`,
    'tasks': tasks(p('a') + tasks('b'), ''),
    'details': details('a', p('b') + details('c', 'd')),
    'images and mentions': '<img src="tent.png" alt="A tent"><p>Ask <span data-type="mention" data-id="7" data-label="Ada"></span></p>',
    'code blocks': '<pre><code class="language-javascript">let a\n\nlet b\n</code></pre>',
    'headers, spans and widths': '<table><tr><th colspan="2" colwidth="80,90">a</th></tr><tr><td rowspan="2">b</td><td>c</td></tr><tr><td></td></tr></table>',
    'blocks and tables in cells': table(`${bullets('a')}|${table('b')}`),
  }
  for (const [name, html] of Object.entries(contents)) {
    scenario(`${name} reach another user unchanged`, html, (_, bob) => assertSame(bob.state.doc, unbound(html), 'The content has changed.'))
  }

  scenario('an inserted table stays a table', p('intro'), ada => {
    ada.after('intro').run('insertTable', { rows: 2, cols: 2 }).type('x')
    assert.equal(ada.shown, 'p(intro) table(#x|#_ / _|_)')
  })

  scenario('code that another user types is highlighted', '<pre><code class="language-javascript">a</code></pre>', async (ada, bob) => {
    ada.before('a').type('const ')
    await sync(ada, bob)
    assert.equal(bob.editor.view.dom.querySelector('.hljs-keyword')?.textContent, 'const')
  })

  scenario('only the user who makes the edit adds a trailing paragraph', p('one'), async (ada, bob) => {
    ada.after('one').run('setHeading', { level: 1 })
    await sync(ada, bob)
    assert.equal(bob.shown, 'h(one) p()')
  }, { starterKit: { trailingNode: {} } })
})

describe('concurrent edits of blocks', () => {
  merges([
    ['two users can start in an empty document', undefined, ada => ada.type('ada'), bob => bob.type('bob'), ['p(adabob)', 'p(bobada)', 'p(ada) p(bob)', 'p(bob) p(ada)']],
    ['typing follows a split', p('onetwo'), ada => ada.after('one').press('Enter'), types('tw'), 'p(one) p(tw!o)'],
    ['typing follows a join', THREE, joins('two'), types('two'), 'p(onetwo!) p(three)'],
    ['typing follows a block into a list', THREE, runs('two', 'toggleBulletList'), types('two'), 'p(one) ul(li(p(two!))) p(three)'],
    ['typing follows a block out of a list', bullets('one', 'two'), runs('two', 'liftListItem', 'listItem'), types('two'), 'ul(li(p(one))) p(two!)'],
    ['typing follows an indented item', bullets('one', 'two'), runs('two', 'sinkListItem', 'listItem'), types('two'), 'ul(li(p(one) ul(li(p(two!)))))'],
    ['typing follows a block into details', THREE, runs('two', 'setDetails'), types('two'), 'p(one) details(detailsSummary() detailsContent(p(two!))) p(three)'],
    ['typing stays out of a block that is inserted below', THREE, ada => ada.run('insertContentAt', 5, '<pre>make</pre>'), types('one'), 'p(one!) code(make) p(two) p(three)'],
    ['typing brings a deleted block back with only the new text', `${p('one')}<h2>two</h2>`, ada => ada.remove('two'), types('tw'), 'p(one) h{level=2}(!)'],
    ['typing brings back the list around a deleted block', p('one') + bullets('two', 'three'), ada => ada.remove('two', 'bulletList'), types('three'), 'p(one) ul(li(p(!)))'],
    ['two users can make the same join', THREE, joins('two'), joins('two'), 'p(onetwo) p(three)'],
    ['neighbouring joins add up', THREE, joins('two'), joins('three'), 'p(onetwothree)'],
    ['a join is cancelled if the block before it is deleted', THREE, joins('three'), bob => bob.remove('two'), 'p(one) p(three)'],
    ['a join is cancelled if the block before it moves away', THREE, joins('two'), bob => bob.move('one', 'three'), 'p(two) p(three) p(one)'],
    ['a join is cancelled if a block is inserted before it', THREE, joins('two'), bob => bob.run('insertContentAt', 5, '<h1>new</h1>'), 'p(one) h(new) p(two) p(three)'],
    ['a link does not spread to new paragraphs', p('see here', 'end'), ada => ada.select('here').run('setLink', { href: 'https://example.com' }),
      bob => bob.after('here').press('Enter').type('first').press('Enter').type('second'), 'p(see link<here>) p(first) p(second) p(end)'],
    ['a caret stays with its text when Enter is pressed before it', THREE, ada => ada.before('two').press('Enter'), bob => bob.before('two'),
      (_, bob) => assert.equal(bob.type('!').shown, 'p(one) p() p(!two) p(three)')],
  ])
})

describe('moves', () => {
  const insertsThenDeletes = ada => ada.edit(tr => tr.insert(tr.doc.content.size, tr.doc.child(0)).delete(0, 5))
  const cutsThenPastes = ada => {
    const { node } = ada.around('one')
    ada.remove('one').edit(tr => tr.insert(tr.doc.content.size, node))
  }
  merges([
    ['a moved block takes typing along', THREE, ada => ada.move('two', 'three'), types('tw'), 'p(one) p(three) p(tw!o)'],
    ['a move may insert before it deletes', THREE, insertsThenDeletes, types('one'), 'p(two) p(three) p(one!)'],
    ['a dropped block takes typing along', THREE, ada => ada.drop('one', 'three'), types('on'), 'p(two) p(three) p(on!e)'],
    ['a moved list item takes its children along', bullets(p('one') + bullets('sub'), 'two'), ada => ada.move('one', 'two', 'listItem'), types('sub'), 'ul(li(p(two)) li(p(one) ul(li(p(sub!)))))'],
    ['a moved table takes typing along', table('a1|b1') + p('end'), ada => ada.move('a1', 'end', 'table', 'paragraph'), types('b1'), 'p(end) table(a1|b1!)'],
    ['a block that moves into a cell takes typing along', p('one') + table('a1|b1'), ada => ada.move('one', 'b1'), types('one'), 'table(a1|b1+one!)'],
    ['a moved block takes a new type along', THREE, ada => ada.move('one', 'three'), runs('one', 'setHeading', { level: 1 }), 'p(two) p(three) h(one)'],
    ['a block that two users move appears once', THREE, ada => ada.move('one', 'two'), bob => bob.move('one', 'three'), ['p(two) p(one) p(three)', 'p(two) p(three) p(one)']],
    ['containers that move into each other keep their text', `<blockquote>${p('one')}</blockquote><blockquote>${p('two')}</blockquote>`,
      ada => ada.move('one', 'two', 'blockquote', 'paragraph'), bob => bob.move('two', 'one', 'blockquote', 'paragraph'),
      ada => assert.match(ada.state.doc.textContent, /^(onetwo|twoone)$/)],
    ['cutting and pasting later is not a move', THREE, cutsThenPastes, types('one'), 'p(!) p(two) p(three) p(one)'],
  ])

  for (const [name, html, move] of [
    ['a moved block', p('b2', 'end'), ada => ada.move('b2', 'end')],
    ['a dropped block', p('b2', 'end'), ada => ada.drop('b2', 'end')],
    ['a moved row', GRID, ada => ada.after('a1').moveRow(1, 2)],
    ['a moved column', GRID, ada => ada.after('a1').moveColumn(1, 0)],
    ['a merged cell', GRID, mergesCells('a2', 'b2')],
  ]) {
    merges([[`${name} takes a selection along`, html, move, bob => bob.select('b2'), (_, bob) => assert.equal(bob.selected, '[b2]')]])
  }
})

describe('attributes', () => {
  const ticks = text => user => user.setAttributes(text, 'taskItem', { checked: true })
  const setsImage = attrs => user => user.run('setNodeSelection', 0).run('updateAttributes', 'image', attrs)
  merges([
    ['a task and its subtask are both ticked', tasks(p('pack') + tasks('tent'), 'leave'), ticks('pack'), ticks('tent'),
      'tasks(task{checked=true}(p(pack) tasks(task{checked=true}(p(tent)))) task(p(leave)))'],
    ['a tick follows an indented task', tasks('pack', 'tent'), ticks('tent'), runs('tent', 'sinkListItem', 'taskItem'), 'tasks(task(p(pack) tasks(task{checked=true}(p(tent)))))'],
    ['the level and the alignment of a heading merge', '<h1>one</h1>', runs('one', 'updateAttributes', 'heading', { level: 3 }), runs('one', 'setTextAlign', 'right'), 'h{textAlign=right level=3}(one)'],
    ['the type and an attribute merge', p('one'), runs('one', 'setHeading', { level: 1 }), runs('one', 'setTextAlign', 'right'), 'h{textAlign=right}(one)'],
    ['the type and the parent merge', p('one'), runs('one', 'setHeading', { level: 1 }), runs('one', 'setBlockquote'), 'quote(h(one))'],
    ['the attributes of an image merge', '<img src="a.png">', setsImage({ alt: 'tent' }), setsImage({ src: 'b.png' }), 'image{src=b.png alt=tent}'],
    ['one of two values for an attribute wins', p('one'), runs('one', 'setTextAlign', 'center'), runs('one', 'setTextAlign', 'right'), ['p{textAlign=center}(one)', 'p{textAlign=right}(one)']],
    ['a list that changes its type keeps a new item', bullets('one'), runs('one', 'toggleOrderedList'), bob => bob.after('one').press('Enter').type('two'), 'ol(li(p(one)) li(p(two)))'],
  ])
})

describe('UniqueID', () => {
  const entersBefore = user => user.before('one').press('Enter')
  const entersInside = user => user.after('on').press('Enter')
  const hasNoDuplicates = ada => assert.deepEqual(duplicateIds(ada.state.doc), [])
  merges([
    ['ids stay unique when two users press Enter at the start of a block', p('one'), entersBefore, entersBefore, hasNoDuplicates],
    ['ids stay unique when two users split a block', p('one'), entersBefore, entersInside, hasNoDuplicates],
    ['a block that gets a new id as it is dropped takes typing along', THREE, ada => ada.drop('one', 'three'), types('on'), 'p(two) p(three) p(on!e)'],
  ], { hasIds: true })

  scenario('a block keeps its id when it is moved and edited', THREE, async (ada, bob) => {
    const { id } = ada.around('one').node.attrs
    assert.ok(id)
    ada.move('one', 'three')
    bob.after('one').type('!')
    await sync(ada, bob)
    assert.equal(bob.around('one').node.attrs.id, id)
  }, { hasIds: true })
})

describe('tables', () => {
  const addsRow = (text, typed) => user => {
    const { parentOffset } = user.state.doc.resolve(user.around(text, 'tableCell').pos)
    const { node, pos } = user.after(text).run('addRowAfter').around(text, 'tableRow')
    const column = node.childAfter(parentOffset).index
    const emptyCellSize = 4
    user.run('setTextSelection', pos + node.nodeSize + column * emptyCellSize + 3).type(typed)
  }
  const addsColumn = (text, typed) => user => user.after(text).run('addColumnAfter').run('goToNextCell').type(typed)
  const movesRow = (from, to) => user => user.after('a1').moveRow(from, to)
  const movesColumn = (from, to) => user => user.after('a1').moveColumn(from, to)

  // These edits do not conflict, so any two must merge into what one user gets by making them in turn.
  const large = table(...[1, 2, 3, 4, 5].map(row => [...'abcde'].map(column => column + row).join('|')))
  const independent = Object.entries({
    'adding a row': addsRow('a1', 'row'),
    'adding a column': addsColumn('a1', 'column'),
    'deleting a row': runs('a2', 'deleteRow'),
    'deleting a column': runs('b1', 'deleteColumn'),
    'moving a row': user => user.after('a1').moveRow(user.around('a1', 'table').node.childCount - 1, 0),
    'moving a column': user => user.after('a1').moveColumn(user.around('a1', 'tableRow').node.childCount - 1, 0),
    'merging cells': mergesCells('c3', 'd4'),
    'typing': user => user.after('d4').type('!').after('e5').type('?'),
  })
  merges(independent.flatMap(([name, first], index) => independent.slice(index + 1).map(([otherName, second]) => [
    `${name} merges with ${otherName}`, large, first, second,
    ada => assertSame(ada.state.doc, unbound(large, first, second), 'The result differs from that of the same edits in turn.'),
  ])))

  const keeps = words => ada => assert.deepEqual(nodesOf(ada.state.doc, 'text').map(({ node }) => node.text).sort(), words.split(' ').sort())
  const ALL = 'a1 b1 c1 a2 b2 c2 a3 b3 c3'
  merges([
    ['two users delete different columns', GRID, runs('a1', 'deleteColumn'), runs('b1', 'deleteColumn'), 'table(c1 / c2 / c3)'],
    ['two users delete different rows', GRID, runs('a1', 'deleteRow'), runs('a2', 'deleteRow'), 'table(a3|b3|c3)'],
    ['two users delete the same column', GRID, runs('b1', 'deleteColumn'), runs('b3', 'deleteColumn'), 'table(a1|c1 / a2|c2 / a3|c3)'],
    ['two users delete all rows between them', table('a1', 'a2') + p('end'), runs('a1', 'deleteRow'), runs('a2', 'deleteRow'), keeps('end')],
    ['two users add a row in the same place', table('a1|b1'), addsRow('a1', 'x'), addsRow('b1', 'y'), ['table(a1|b1 / x|_ / _|y)', 'table(a1|b1 / _|y / x|_)']],
    ['two users add a column in the same place', table('a1', 'a2'), addsColumn('a1', 'x'), addsColumn('a2', 'y'), ['table(a1|x|_ / a2|_|y)', 'table(a1|_|x / a2|y|_)']],
    ['typing brings a deleted row back with only the new text', GRID, runs('a2', 'deleteRow'), types('c2'), 'table(a1|b1|c1 / _|_|! / a3|b3|c3)'],
    ['typing brings a deleted column back with only the new text', GRID, runs('b1', 'deleteColumn'), types('b2'), 'table(a1|_|c1 / a2|!|c2 / a3|_|c3)'],
    ['typing brings a deleted table back with only the new text', GRID + p('end'), runs('a1', 'deleteTable'), types('b2'), 'table(!) p(end)'],
    ['an empty new row does not bring a deleted table back', GRID + p('end'), runs('a1', 'deleteTable'), runs('a1', 'addRowAfter'), 'p(end)'],
    ['a deleted row stays deleted when it is moved', GRID, runs('a3', 'deleteRow'), movesRow(2, 0), 'table(a1|b1|c1 / a2|b2|c2)'],
    ['a deleted column stays deleted when it is moved', GRID, runs('c1', 'deleteColumn'), movesColumn(2, 0), 'table(a1|b1 / a2|b2 / a3|b3)'],
    ['a row that two users move appears once', table('a1', 'a2', 'a3'), movesRow(0, 1), movesRow(0, 2), ['table(a2 / a1 / a3)', 'table(a2 / a3 / a1)']],
    ['a column that two users move appears once', table('a1|b1|c1'), movesColumn(0, 1), movesColumn(0, 2), ['table(b1|a1|c1)', 'table(b1|c1|a1)']],
    ['two users merge the same cells', table('a1|b1', 'a2|b2'), mergesCells('a1', 'b1'), mergesCells('a1', 'b1'), 'table({colspan=2}a1+b1 / a2|b2)'],
    ['overlapping merges keep every text', GRID, mergesCells('a1', 'b2'), mergesCells('b2', 'c3'), keeps(ALL)],
    ['a row that is added between merged cells keeps its text', GRID, mergesCells('a1', 'a2'), addsRow('a1', 'x'), keeps(`${ALL} x`)],
    ['a column that is added between merged cells keeps its text', GRID, mergesCells('a1', 'b1'), addsColumn('a1', 'x'), keeps(`${ALL} x`)],
    ['a row that moves out of a merge keeps its text', GRID, mergesCells('a1', 'a2'), movesRow(0, 2), keeps(ALL)],
    ['a column that moves into a merge keeps its text', GRID, mergesCells('a1', 'b1'), movesColumn(2, 1), keeps(ALL)],
    ['deleting the first row of a merge keeps the text of the second', GRID, mergesCells('a1', 'a2'), runs('b1', 'deleteRow'), keeps('a2 b2 c2 a3 b3 c3')],
    ['deleting the first column of a merge keeps the text of the second', GRID, mergesCells('a1', 'b1'), runs('a2', 'deleteColumn'), keeps('b1 c1 b2 c2 b3 c3')],
    ['typing stays in a cell that is split', '<table><tr><td colspan="2">ab</td></tr><tr><td>a2</td><td>b2</td></tr></table>', runs('ab', 'splitCell'), types('ab'), 'table(ab!|_ / a2|b2)'],
    ['typing stays in a cell that becomes a header', table('a1|b1', 'a2|b2'), runs('a1', 'toggleHeaderRow'), types('b1'), 'table(#a1|#b1! / a2|b2)'],
  ])

  scenario('two users can type where a new row crosses a new column', table('a1'), async (ada, bob) => {
    ada.after('a1').run('addRowAfter')
    bob.after('a1').run('addColumnAfter')
    await sync(ada, bob)
    for (const [user, text] of [[ada, 'x'], [bob, 'y']]) user.run('setTextSelection', nodesOf(user.state.doc, 'tableCell')[3].pos + 2).type(text)
    await sync(ada, bob)
    assert.match(ada.shown, /^table\(a1\|_ \/ _\|(x\+?y|y\+?x)\)$/)
  })
})

describe('undo', () => {
  for (const [name, html, select, edit] of [
    ['typing', THREE, ada => ada.after('tw'), ada => ada.type('!?')],
    ['a format', THREE, ada => ada.select('two'), ada => ada.run('toggleBold')],
    ['a split', THREE, ada => ada.after('tw'), ada => ada.press('Enter')],
    ['a join', THREE, ada => ada.before('two'), ada => ada.press('Backspace')],
    ['a deletion across blocks', THREE, ada => ada.select('ne', 'th'), ada => ada.run('deleteSelection')],
    ['wrapping', THREE, ada => ada.select('one', 'two'), ada => ada.run('toggleBulletList')],
    ['a move', THREE, ada => ada.after('tw'), ada => ada.move('one', 'three')],
    ['deleting a selected image', `<img src="a.png">${THREE}`, ada => ada.run('setNodeSelection', 0), ada => ada.run('deleteSelection')],
    ['deleting a column', GRID + THREE, ada => ada.after('b2'), ada => ada.run('deleteColumn')],
    ['merging cells', GRID + THREE, ada => ada.selectCells('a1', 'b2'), ada => ada.run('mergeCells')],
  ]) {
    scenario(`undo and redo of ${name} restore the content and the selection`, html, ada => {
      const snapshot = () => ({ shown: ada.shown, selection: ada.state.selection.toJSON() })
      select(ada)
      const before = snapshot()
      edit(ada)
      const after = snapshot()
      ada.pause().after('ree').run('undo')
      assert.deepEqual(snapshot(), before)
      ada.after('ree').run('redo')
      assert.deepEqual(snapshot(), after)
    })
  }

  scenario('the restored selection follows remote edits', THREE, async (ada, bob) => {
    ada.select('two').run('toggleBold').after('three')
    bob.before('one').type('zero').press('Enter')
    await sync(ada, bob)
    assert.equal(ada.run('undo').selected, '[two]')
  })

  const resizes = ada => ada.edit(tr => ['b1', 'b2'].forEach(text => tr.setNodeAttribute(ada.around(text, 'tableCell').pos, 'colwidth', [200])))
  for (const [name, html, edit, laterEdit, expected] of [
    ['a column width', table('a1|b1', 'a2|b2'), resizes, bob => bob.after('b2').press('Enter').type('more'), 'table(a1|b1 / a2|b2+more)'],
    ['a move', THREE, ada => ada.move('one', 'three'), types('one'), 'p(one!) p(two) p(three)'],
    ['a row move', table('a1', 'a2'), ada => ada.after('a1').moveRow(0, 1), types('a1'), 'table(a1! / a2)'],
    ['a split', p('onetwo'), ada => ada.after('one').press('Enter'), types('two'), 'p(onetwo!)'],
    ['wrapping', p('one'), runs('one', 'toggleBulletList'), types('one'), 'p(one!)'],
    ['a new block', p('one'), ada => ada.run('insertContentAt', 5, '<h1>new</h1>'), types('new'), 'p(one) h(!)'],
  ]) {
    scenario(`undoing ${name} keeps what another user has typed since`, html, async (ada, bob) => {
      edit(ada)
      await sync(ada, bob)
      laterEdit(bob.pause())
      await sync(ada, bob)
      assert.equal(ada.pause().run('undo').shown, expected)
    })
  }

  scenario('a composition is one step, however long the user takes', p('hello'), async ada => {
    const { dom } = ada.after('hello').editor.view
    const start = locate(ada.state.doc, 'hello').to
    dom.dispatchEvent(new CompositionEvent('compositionstart'))
    for (const text of ['n', 'ni', '你']) {
      pause()
      ada.edit(tr => tr.insertText(text, start, tr.doc.content.size - 1).setMeta('composition', 1))
    }
    dom.dispatchEvent(new CompositionEvent('compositionend'))
    await settle()
    assert.equal(ada.run('undo').shown, 'p(hello)')
    assert.equal(ada.run('redo').shown, 'p(hello你)')
  })
})

describe('content that cannot be stored', () => {
  const TitledDocument = Node.create({ name: 'doc', topNode: true, content: 'block+', addAttributes: () => ({ title: { default: null } }) })
  const insertsImage = attrs => (tr, { nodes }) => tr.insert(0, nodes.image.create({ src: 'a.png', ...attrs }))
  const nests = depth => (tr, { nodes }) => tr.insert(0, Array.from({ length: depth }).reduce(inner => nodes.blockquote.create(null, inner), nodes.paragraph.create()))

  for (const [name, change] of Object.entries({
    'a date in an attribute': insertsImage({ title: new Date(0) }),
    'a date in the attribute of a mark': (tr, { marks }) => tr.addMark(1, 3, marks.link.create({ href: '/map', class: new Date(0) })),
    'an attribute of the top node': tr => tr.setDocAttribute('title', 'Trip'),
    'a javascript: URL in a link': (tr, { marks }) => tr.addMark(1, 3, marks.link.create({ href: 'javascript:void 0' })),
    'a javascript: URL in an image': insertsImage({ src: 'javascript:void 0' }),
    'a block with more than 100 ancestors': nests(101),
  })) {
    scenario(`${name} is an error that changes nothing`, p('one'), ada => {
      const [{ doc }, { version }] = [ada.state, ada.doc]
      const tr = ada.state.tr.insertText('x', 1)
      change(tr, ada.state.schema)
      assert.throws(() => ada.editor.view.dispatch(tr))
      assertSame(ada.state.doc, doc, 'The editor has changed.')
      assert.deepEqual(ada.state.doc.attrs, doc.attrs)
      assert.deepEqual(ada.doc.version, version)
      assert.equal(ada.after('one').type('!').shown, 'p(one!)')
    }, { starterKit: { document: false }, extensions: [TitledDocument] })
  }

  scenario('deep nesting within the limit is stored', p('one'), ada => {
    ada.edit(tr => nests(99)(tr, ada.state.schema))
    assert.equal(nodesOf(ada.state.doc, 'blockquote').length, 99)
  })
})

describe('a caret whose row another user deletes', () => {
  const html = `${table('rent|900', 'food|40')}${p('end')}`
  const deleteRow = async (ada, bob) => {
    ada.after('40')
    bob.after('food').run('deleteRow')
    await sync(ada, bob)
  }

  scenario('brings the row back with the keystrokes that follow at once', html, async (ada, bob) => {
    await deleteRow(ada, bob)
    assert.equal(ada.type('00').shown, 'table(rent|900 / _|00) p(end)')
  })

  scenario('ignores the keys that would delete or split elsewhere', html, async (ada, bob) => {
    await deleteRow(ada, bob)
    assert.equal(ada.press('Backspace').press('Backspace').press('Enter').type('0').shown, 'table(rent|900 / _|0) p(end)')
  })

  scenario('does the same if it had selected text there', html, async (ada, bob) => {
    ada.select('40')
    bob.after('food').run('deleteRow')
    await sync(ada, bob)
    assert.equal(ada.type('00').shown, 'table(rent|900 / _|00) p(end)')
  })

  scenario('leaves the table, so that later typing changes no cell', html, async (ada, bob) => {
    await deleteRow(ada, bob)
    pause(5000)
    assert.equal(ada.type('00').shown, 'table(rent|900) p(00end)')
  })
})
