// The ProseMirror binding on real editor states, without a browser. rich-text-browser.test.mjs has the tests that need a DOM.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc } from '@sync-daemon/crdt'
import { collaboration, cursorAt, getContent, initializeContent, positionOf, redo, setContent, undo } from '@sync-daemon/crdt/prosemirror'
import { joinBackward, setBlockType, splitBlock, toggleMark, wrapIn } from 'prosemirror-commands'
import { Schema } from 'prosemirror-model'
import { wrapInList } from 'prosemirror-schema-list'
import { EditorState, NodeSelection, Plugin, TextSelection } from 'prosemirror-state'
import { randomCommand, schema, seeded } from './pages/rich-text-edits.mjs'

const SEEDS = Number(process.env.SEEDS ?? 4)
const { nodes, marks } = schema

/** What an EditorView does for its plugins, which is all that can run without a DOM. */
class Editor {
  composing = false
  #pluginView

  constructor(doc = new Doc(), { text = doc.text('body'), plugins = [], ...config } = {}) {
    const [plugin] = collaboration(text)
    Object.assign(this, { doc, text, state: EditorState.create({ schema, plugins: [plugin, ...plugins], ...config }) })
    this.#pluginView = plugin.spec.view(this)
  }

  dispatch = tr => this.updateState(this.state.apply(tr))

  updateState(state) {
    this.state = state
    this.#pluginView?.update(this)
  }

  select(anchor, head = anchor) {
    this.dispatch(this.state.tr.setSelection(TextSelection.create(this.state.doc, anchor, head)))
    return this
  }

  type(text) {
    this.dispatch(this.state.tr.insertText(text))
    return this
  }

  run(command) {
    assert.ok(command(this.state, this.dispatch))
    return this
  }

  get shown() {
    return this.state.doc.content.toString().slice(1, -1)
  }
}

/** A document with these blocks, each a description and a text. */
function stored(...blocks) {
  const doc = new Doc()
  const text = doc.text('body')
  for (const [description, content] of blocks) {
    text.insert(text.length, '\n', { $block: typeof description === 'string' ? description : JSON.stringify(description) }, { $block: 'none' })
    text.insert(text.length, content, {})
  }
  return doc
}

function pair(doc, options) {
  return [new Editor(doc.fork(), options), new Editor(doc.fork(), options)]
}

function exchange(a, b) {
  a.doc.merge(b.doc)
  b.doc.merge(a.doc)
  assert.deepEqual(a.state.doc.toJSON(), b.state.doc.toJSON())
}

function patchesOf(editor, edit) {
  const patches = []
  const stop = editor.doc.onChange(change => patches.push(...change.patches))
  edit()
  stop()
  return patches.map(patch => (patch.type === 'mark' ? `mark ${patch.from}-${patch.to} ${patch.key}` : `${patch.type} ${patch.index} ${patch.text ?? patch.length}`))
}

const paragraph = { type: 'paragraph' }
const block = text => nodes.paragraph.create(null, text === '' ? null : schema.text(text))
const documentOf = (...blocks) => nodes.doc.create(null, blocks.map(content => (typeof content === 'string' ? block(content) : content)))

/** A document with these blocks in the current stored form; `stored` writes the first one. */
function written(...blocks) {
  const doc = new Doc()
  setContent(doc.text('body'), schema, documentOf(...blocks))
  return doc
}

/** The spans with their JSON parsed, and with the ids replaced by letters. */
function spansOf(spans) {
  const ids = []
  const letter = id => 'abcdefgh'[ids.includes(id) ? ids.indexOf(id) : ids.push(id) - 1]
  const parse = value => (/^[[{\d]/.test(value) ? JSON.parse(value, function (key, field) { return key === 'id' && 'type' in this ? letter(field) : field }) : value)
  return spans.map(({ text, attributes }) => [text, Object.fromEntries(Object.entries(attributes).map(([key, value]) => [key, parse(value)]))])
}

test('the stored form is the documented one', () => {
  const editor = new Editor()
  const item = (...content) => nodes.list_item.create(null, nodes.paragraph.create(null, content))
  editor.dispatch(editor.state.tr.replaceWith(0, 2, [
    nodes.heading.create({ level: 2 }, schema.text('Trip')),
    nodes.bullet_list.create(null, [item(schema.text('map', [marks.link.create({ href: '/map' })])), item(nodes.image.create({ src: 'tent.png' }))]),
    nodes.code_block.create(null, schema.text('a\nb')),
  ]))
  const list = { id: 'c', joins: true, type: 'bullet_list' }
  assert.deepEqual(spansOf(editor.text.spans()), [
    ['\n', { $block: { id: 'a', type: 'heading', attrs: { level: 2 } } }],
    ['Trip', {}],
    ['\n', { $block: { id: 'b', type: 'paragraph', depth: 2, parents: [list, { id: 'd', type: 'list_item', start: true }] } }],
    ['map', { link: { href: '/map', title: null } }],
    ['\n', { $block: { id: 'e', type: 'paragraph', depth: 2, parents: [list, { id: 'f', type: 'list_item', start: true }] } }],
    ['\ufffc', { $node: { type: 'image', attrs: { src: 'tent.png', alt: null, title: null } } }],
    ['\n', { $block: { id: 'g', type: 'code_block' } }],
    ['a\nb', { $node: { type: 'text' } }],
  ])
})

test('an edit changes only what it must, at the place where it happened', () => {
  const editor = new Editor(written('aaaa', 'one two three 😀'))
  assert.deepEqual(patchesOf(editor, () => editor.select(2).type('a')), ['insert 2 a'])
  assert.deepEqual(patchesOf(editor, () => editor.dispatch(editor.state.tr.delete(2, 3))), ['delete 2 1'])
  assert.deepEqual(patchesOf(editor, () => editor.select(3).run(splitBlock)), ['insert 3 \n', 'mark 3-4 $block'])
  assert.deepEqual(patchesOf(editor, () => editor.run(joinBackward)), ['delete 3 1', 'mark 3-5 $was'])
  assert.deepEqual(patchesOf(editor, () => editor.run(wrapInList(nodes.bullet_list))), ['mark 0-1 $:parents'])
  assert.deepEqual(patchesOf(editor, () => editor.select(3, 5).run(toggleMark(marks.em))), ['mark 1-3 em'])
  const replaceAll = () => editor.dispatch(editor.state.tr.replaceWith(10, editor.state.doc.content.size, nodes.paragraph.create(null, schema.text('once two three 😁'))))
  assert.deepEqual(patchesOf(editor, replaceAll), ['delete 20 2', 'insert 8 c', 'insert 21 😁'])
})

test('concurrent typing survives splitting, joining, wrapping and a new block type', () => {
  const cases = [
    [a => a.select(3).run(splitBlock), 'paragraph("on"), paragraph("e!"), paragraph("two?")'],
    [a => a.select(6).run(joinBackward), 'paragraph("one!two?")'],
    [a => a.select(1, 7).run(wrapInList(nodes.bullet_list)), 'bullet_list(list_item(paragraph("one!")), list_item(paragraph("two?")))'],
    [a => a.select(1).run(setBlockType(nodes.heading)), 'heading("one!"), paragraph("two?")'],
  ]
  for (const [restructure, expected] of cases) {
    const [a, b] = pair(stored([paragraph, 'one'], [paragraph, 'two']))
    restructure(a)
    b.select(9).type('?').select(4).type('!')
    exchange(a, b)
    assert.equal(a.shown, expected)
    assert.equal(b.state.doc.textBetween(b.state.selection.head - 1, b.state.selection.head), '!')
    a.run(undo)
    assert.equal(a.shown, 'paragraph("one!"), paragraph("two?")')
    a.run(redo)
    assert.equal(a.shown, expected)
  }
})

test('two users who start in an empty document get a paragraph each, and their lists become one', () => {
  const [a, b] = pair(new Doc())
  assert.deepEqual(a.doc.version, {})
  a.type('x')
  b.type('x')
  exchange(a, b)
  assert.equal(a.shown, 'paragraph("x"), paragraph("x")')
  a.run(wrapInList(nodes.bullet_list))
  b.run(wrapInList(nodes.bullet_list))
  exchange(a, b)
  assert.equal(a.shown, 'bullet_list(list_item(paragraph("x")), list_item(paragraph("x")))')
})

test('plain text and invalid descriptions show all their characters, and can be edited', () => {
  const plain = new Editor(Doc.from({ body: 'one\n\ntwo' }, { text: ['/body'] }))
  assert.equal(plain.shown, 'paragraph("one"), paragraph, paragraph("two")')
  assert.equal(plain.select(4).type('!').text.toString(), 'one!\n\ntwo')

  const deep = Array.from({ length: 5000 }, () => ({ type: 'blockquote' }))
  const cases = [
    ['{', 'paragraph("ab")'],
    ['[1]', 'paragraph("ab")'],
    [{ type: '__proto__', parents: [null, 7, { type: 'text' }, { type: 'doc' }] }, 'paragraph("ab")'],
    [{ type: 'image', attrs: { src: 'x' } }, 'paragraph("ab")'],
    [{ type: 'bullet_list' }, 'paragraph("ab")'],
    [{ type: 'heading', attrs: { level: 'x y' } }, 'heading("ab")'],
    [{ type: 'horizontal_rule' }, 'horizontal_rule, paragraph("ab")'],
    [{ type: 'paragraph', parents: [{ type: 'list_item' }] }, 'paragraph("ab")'],
    [{ type: 'heading', parents: [{ type: 'bullet_list' }, { type: 'list_item' }] }, 'bullet_list(list_item(paragraph("ab")))'],
    [{ type: 'paragraph', parents: deep }, `${'blockquote('.repeat(100)}paragraph("ab")${')'.repeat(100)}`],
  ]
  for (const [description, expected] of cases) {
    const editor = new Editor(stored([description, 'ab']))
    assert.equal(editor.shown, expected)
    editor.select(TextSelection.atEnd(editor.state.doc).head - 1).type('-')
    assert.equal(editor.text.toString(), '\na-b')
    assert.equal(editor.shown, expected.replace('"ab"', '"a-b"'))
  }
})

test('edits keep what the schema does not know, and links that run scripts are not shown', () => {
  const doc = stored([{ type: 'poem', attrs: { metre: 5 }, parents: [{ type: 'callout' }] }, 'ab\ufffccd'], [{ type: 'heading', attrs: { level: 1, id: 'top' } }, 'ef'])
  const text = doc.text('body')
  text.mark(1, 3, 'highlight', 'yellow')
  text.mark(3, 4, '$node', '{"type":"mention"}', 'none')
  text.mark(4, 6, 'link', '{"href":" Java\\tScript:alert(1)"}', 'none')
  const editor = new Editor(doc)
  assert.equal(editor.shown, 'paragraph("ab\ufffccd"), heading("ef")')
  editor.select(2).type('x').select(1, 5).run(toggleMark(marks.em)).select(9).run(setBlockType(nodes.heading, { level: 2 })).select(2).run(wrapIn(nodes.blockquote))
  const parents = [{ id: 'a', joins: true, type: 'callout' }, { id: 'b', type: 'blockquote' }]
  assert.deepEqual(spansOf(text.spans(0, 5).concat(text.spans(7, 8))), [
    ['\n', { '$:parents': parents, $block: { id: 'c', type: 'poem', attrs: { metre: 5 }, depth: 1, parents: [{ id: 'a', joins: true, type: 'callout' }] } }],
    ['axb', { em: true, highlight: 'yellow' }],
    ['\ufffc', { $node: { type: 'mention' }, em: true }],
    ['\n', { '$:attrs.level': 2, $block: { id: 'd', type: 'heading', attrs: { id: 'top', level: 1 } } }],
  ])
})

test('schemas with a fixed structure, overlapping marks and inline content work by the same rules', () => {
  const text = {}
  const titled = new Schema({
    nodes: { doc: { content: 'title section+' }, line: { content: '(text | note)*' }, title: { content: 'text*' }, section: { content: 'line+' }, note: { inline: true, content: 'text*' }, text },
    marks: { comment: { attrs: { id: {} }, excludes: '' } },
  })
  const [a, b] = pair(new Doc(), { schema: titled })
  a.select(4).type('body').select(1).type('T')
  a.dispatch(a.state.tr.addMark(5, 8, titled.mark('comment', { id: 1 })).addMark(7, 9, titled.mark('comment', { id: 2 })).insert(5, titled.node('note', null, titled.text('n'))))
  a.select(9).type('-')
  exchange(a, b)
  assert.equal(b.shown, 'title("T"), section(line(note("n"), comment("b-o"), comment(comment("d")), comment("y")))')

  const single = new Editor(stored([paragraph, 'a'], [paragraph, 'b']), { schema: new Schema({ nodes: { doc: { content: 'paragraph' }, paragraph: { content: 'text*' }, text } }) })
  assert.equal(single.select(4).type('c').shown, 'paragraph("a\\nbc")')
  assert.throws(() => new Editor(new Doc(), { schema: new Schema({ nodes: { doc: { content: 'text*' }, text } }) }), /consists of blocks/)
  assert.throws(() => collaboration('body'), /text must be a text of a document/)
})

test('other plugins can neither append to a remote change nor reject it', () => {
  const trailing = new Plugin({
    appendTransaction: (_all, _old, { doc, tr }) => (doc.lastChild.type === nodes.paragraph ? null : tr.insert(doc.content.size, nodes.paragraph.create())),
  })
  const limit = new Plugin({ filterTransaction: tr => tr.doc.textContent.length < 5 })
  const doc = stored([{ type: 'heading' }, 'a'])
  const [a, b] = [new Editor(doc.fork()), new Editor(doc.fork(), { plugins: [trailing, limit] })]
  a.type('b')
  exchange(a, b)
  b.select(2)
  assert.equal(b.doc.version[b.doc.id], undefined)
  assert.equal(b.type('c').shown, 'heading("bca"), paragraph')
  a.type('too long')
  exchange(a, b)
  assert.equal(b.state.doc.textContent.length, 11)
})

test('a remote change keeps the selection and the stored marks, and waits for a composition in its block', () => {
  const [a, b] = pair(stored([paragraph, 'one two'], [paragraph, 'three']))
  b.select(5).run(toggleMark(marks.strong))
  a.select(1).type('<').select(9).type('>').run(wrapIn(nodes.blockquote))
  exchange(a, b)
  assert.equal(b.type('x').shown, 'blockquote(paragraph("<one ", strong("x"), "two>")), paragraph("three")')

  b.dispatch(b.state.tr.insert(15, nodes.image.create({ src: 'x' })))
  b.dispatch(b.state.tr.setSelection(NodeSelection.create(b.state.doc, 15)))
  exchange(a, b)
  a.select(15).type('[').select(17).type(']')
  exchange(a, b)
  assert.equal(b.state.selection.node.type.name, 'image')

  b.composing = true
  b.select(20).type('k')
  a.select(20).type('(').select(24).type(')').select(19, 20).type('')
  b.doc.merge(a.doc)
  b.select(20, 21).type('か')
  assert.equal(b.state.doc.lastChild.textContent, '[]thかree')
  b.composing = false
  b.type('な').type('!')
  exchange(a, b)
  assert.match(a.state.doc.lastChild.textContent, /^\[\]t(\(かな!|かな!\()ree\)$/)
})

test('a composition that waits follows its block through a move, and never lands in another block', () => {
  const compose = restructure => {
    const [a, b] = pair(written('one', 'two', 'three'))
    b.composing = true
    b.select(9).type('k')
    exchange(a, b)
    a.dispatch(restructure(a.state.tr))
    b.doc.merge(a.doc)
    b.select(9, 10).type('か')
    b.composing = false
    b.select(10)
    exchange(a, b)
    return a.shown
  }
  assert.equal(compose(tr => tr.insert(18, tr.doc.child(1)).delete(5, 11)), 'paragraph("one"), paragraph("three"), paragraph("twoか")')
  assert.equal(compose(tr => tr.delete(5, 11)), 'paragraph("one"), paragraph("か"), paragraph("three")')
})

test('a composition that starts just after its block was deleted stores only its result', () => {
  const [a, b] = pair(written('one', 'two', 'three'))
  b.select(9)
  a.dispatch(a.state.tr.delete(5, 10))
  exchange(a, b)
  b.composing = true
  const { head } = b.state.selection
  b.type('n').dispatch(b.state.tr.insertText('你', head, head + 1))
  b.composing = false
  assert.equal(b.select(head + 1).shown, 'paragraph("one"), paragraph("你"), paragraph("three")')
})

test('a selection collapses when a move takes one of its ends away', () => {
  const [a, b] = pair(written('one', 'two', 'three', 'four'))
  a.select(1, 9)
  b.dispatch(b.state.tr.insert(23, b.state.doc.child(1)).delete(5, 10))
  exchange(a, b)
  assert.equal(a.type('!').shown, 'paragraph("one"), paragraph("three"), paragraph("four"), paragraph("two!")')
})

test('the structural edits of the first release count after those of this one', () => {
  const [a, b] = pair(written('one', 'two', 'three'))
  a.select(11).run(joinBackward)
  exchange(a, b)
  // That release joins by deleting the marker, and describes a block again without the ids of its ancestors.
  b.text.delete(4, 1)
  assert.equal(b.shown, 'paragraph("onetwothree")')

  const item = (...content) => nodes.list_item.create(null, content.map(block))
  const split = new Editor(written(nodes.bullet_list.create(null, item('a', 'b'))))
  split.text.insert(1, '\n', { $block: '{"type":"paragraph","parents":[{"type":"bullet_list"},{"type":"list_item","start":true}]}' }, { $block: 'none' })
  assert.equal(split.shown, 'bullet_list(list_item(paragraph), list_item(paragraph("a"), paragraph("b")))')

  const lifted = new Editor(written(nodes.bullet_list.create(null, [item('a'), item('b'), item('c')])))
  lifted.text.mark(2, 3, '$block', '{"type":"paragraph"}', 'none')
  assert.equal(lifted.shown, 'bullet_list(list_item(paragraph("a"))), paragraph("b"), bullet_list(list_item(paragraph("c")))')

  const list = order => JSON.stringify({ type: 'paragraph', parents: [{ type: 'ordered_list', attrs: { order } }, { type: 'list_item', start: true }] })
  const editor = new Editor(stored([list(1), 'item']))
  for (const order of [2, 3]) {
    editor.dispatch(editor.state.tr.setNodeAttribute(0, 'order', order))
    editor.text.mark(0, 1, '$block', list(1), 'none')
    assert.equal(editor.select(3, 4).run(toggleMark(marks.em)).state.doc.firstChild.attrs.order, 1)
  }
})

test('typing at the end of a block in the first stored form stays there when a block is inserted below', () => {
  for (const ids of [[1, 2], [2, 1]]) {
    const doc = stored([paragraph, 'one'], [paragraph, 'two'])
    const [a, b] = ids.map(id => new Editor(doc.fork({ id: `00000000-0000-4000-8000-00000000000${id}` })))
    a.dispatch(a.state.tr.insert(5, nodes.code_block.create(null, schema.text('make'))))
    b.select(4).type('!')
    exchange(a, b)
    assert.equal(a.shown, 'paragraph("one!"), code_block("make"), paragraph("two")')
  }
})

test('content is read, written and initialized with only a schema', () => {
  const first = documentOf(nodes.heading.create({ level: 2 }, schema.text('Trip', [marks.em.create()])), 'Bring a tent.').toJSON()
  const [one, other] = [new Doc(), new Doc()]
  assert.deepEqual([one, other, one].map(doc => initializeContent(doc.map('page').text('body'), schema, first)), [true, true, false])
  one.merge(other)
  assert.deepEqual(getContent(one.map('page').text('body'), schema), first)

  const server = written('Bring a tent.', 'Leave early.')
  const editor = new Editor(server.fork())
  editor.select(9).type('large ')
  setContent(server.text('body'), schema, documentOf('Leave early.', 'Please bring a tent.').toJSON())
  editor.doc.merge(server)
  assert.equal(editor.shown, 'paragraph("Leave early."), paragraph("Please bring a large tent.")')

  assert.throws(() => setContent(server.text('body'), schema, { type: 'doc', content: [{ type: 'poem' }] }), /Unknown node type: poem/)
  assert.throws(() => setContent(server.text('body'), schema, '<p>html</p>'), /content must be the JSON of a ProseMirror document/)
  assert.throws(() => initializeContent(server.list('notes').insertText(), schema, first), /only a text in the document or in its maps/)
})

test('the cursors of a comment follow their text through moves and splits, on every replica', () => {
  const [a, b] = pair(written('one', 'a red tent', 'three'))
  const cursors = [cursorAt(a.state, 8), cursorAt(a.state, 11, 'previous')]
  const commented = ({ state }) => state.doc.textBetween(...cursors.map(cursor => positionOf(state, cursor)))
  b.dispatch(b.state.tr.insert(24, b.state.doc.child(1)).delete(5, 17))
  a.select(8).type('big ').select(7).run(splitBlock)
  exchange(a, b)
  assert.deepEqual([a, b].map(commented), ['red', 'red'])
  assert.equal(positionOf(a.state, 'no cursor'), undefined)
  assert.throws(() => cursorAt(a.state, 99), RangeError)
})

test('a drop inserts what others have typed during the drag', () => {
  for (const isSelected of [true, false]) {
    const [a, b] = pair(written('one', 'two'))
    const node = NodeSelection.create(a.state.doc, 5)
    if (isSelected) a.dispatch(a.state.tr.setSelection(node))
    a.dragging = { slice: node.content(), move: true, node }
    b.select(9).type('!').select(1).type('?')
    exchange(a, b)
    assert.deepEqual([a.dragging.slice.content.toString(), a.dragging.node.from], ['<paragraph("two!")>', 6])
  }
})

test('deltas that arrive in reverse order show at once, even if their lengths cancel out', () => {
  const [a, b] = pair(stored([paragraph, '😀😀'], [paragraph, 'two'], [paragraph, 'three']))
  const deltas = [() => a.select(8).type('x'), () => a.select(1).type('abc'), () => a.select(17, 20).type('')].map(edit => {
    const { version } = a.doc
    edit()
    return a.doc.deltaSince(version)
  })
  for (const delta of deltas.reverse()) b.doc.apply(delta)
  assert.equal(b.shown, a.shown)
})

test('an editor follows its text when its list element moves, and listeners may edit', () => {
  const doc = new Doc()
  const notes = doc.list('notes')
  for (const content of ['first', 'other']) notes.insertText().insert(0, content)
  const remote = doc.fork()
  const editor = new Editor(doc, { text: notes.text(0) })
  remote.list('notes').move(0, 1)
  remote.list('notes').text(0).insert(0, 'an ')
  remote.list('notes').text(1).insert(0, 'my ')
  doc.merge(remote)
  assert.equal(editor.shown, 'paragraph("my first")')

  const stop = doc.onChange(() => editor.text.toString().endsWith('.') || editor.text.insert(editor.text.length, '.'))
  assert.equal(editor.select(9).type('!').shown, 'paragraph("my first!.")')
  stop()
  doc.transact(() => {
    editor.text.insert(0, '1 ')
    editor.select(3).type('?')
  })
  assert.equal(editor.shown, `paragraph("${editor.text.toString()}")`)
  notes.delete(1)
  assert.equal(editor.shown, 'paragraph')
  assert.deepEqual(notes.toJSON(), ['an other'])
})

for (const mayDelete of [false, true]) {
  test(`replicas converge after random structural edits${mayDelete ? ', deletions, pastes and undos' : ', and lose no character'}`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = seeded(seed * 7919)
      const editors = [1, 2, 3].map(id => new Editor(new Doc({ id: `00000000-0000-4000-8000-00000000000${id}` })))
      const inFlight = []
      let typed = ''
      // Each typed character is unique, and every other one is a surrogate pair.
      const newText = () => (typed += String.fromCodePoint(0x4e00 + typed.length, 0x20000 + typed.length)).slice(-3)
      const typedIn = doc => doc.textContent.match(/\p{Script=Han}/gu) ?? []
      const assertRendered = (editor, context) => {
        editor.state.doc.check()
        assert.deepEqual(editor.state.doc.toJSON(), new Editor(editor.doc.fork()).state.doc.toJSON(), context)
        assert.deepEqual(typedIn(editor.state.doc).sort(), (editor.text.toString().match(/\p{Script=Han}/gu) ?? []).sort(), context)
      }
      const deliver = ([editor, delta]) => {
        const written = editor.doc.version[editor.doc.id]
        editor.doc.apply(delta)
        assert.equal(editor.doc.version[editor.doc.id], written, `seed ${seed}: a remote change has caused a write`)
      }

      for (let step = 0; step < 100; step++) {
        const context = `seed ${seed}, step ${step}`
        const editor = editors[random(3)]
        const command = randomCommand(editor, random, newText, mayDelete)
        const [version, before] = [editor.doc.version, typedIn(editor.state.doc)]
        const dispatch = tr => {
          editor.dispatch(tr)
          assert.equal(editor.state.doc.toString(), tr.doc.toString(), context)
          assert.ok(editor.state.doc.eq(tr.doc), context)
        }
        const patches = patchesOf(editor, () => command(editor.state, dispatch))
        assertRendered(editor, context)
        const after = typedIn(editor.state.doc)
        if (!mayDelete) assert.equal(patches.join('').match(/\p{Script=Han}/gu)?.length ?? 0, after.length - before.length, `${context}: text was inserted again`)

        const delta = editor.doc.deltaSince(version)
        for (const other of editors) if (other !== editor) inFlight.push([other, delta])
        while (inFlight.length > 0 && random(inFlight.length + 6) > 4) deliver(inFlight.splice(random(inFlight.length), 1)[0])
      }
      inFlight.forEach(deliver)
      for (const editor of editors) {
        assertRendered(editor, `seed ${seed}`)
        assert.deepEqual(editor.state.doc.toJSON(), editors[0].state.doc.toJSON(), `seed ${seed}`)
      }
      if (!mayDelete) assert.deepEqual(typedIn(editors[0].state.doc).sort(), [...typed].sort(), `seed ${seed}`)
    }
  })
}

test('an editor follows its card to another list', async () => {
  const doc = Doc.from({ todo: [{ id: 1 }, { id: 2 }] })
  const editor = new Editor(doc, { text: doc.list('todo').map(0).text('body') }).type('milk')
  const other = doc.fork()
  const moved = other.list('done').moveHere(0, other.findRecord(1))
  doc.merge(other)
  await Promise.resolve()
  new Editor(other, { text: moved.text('body') }).select(1).type('oat ')
  doc.merge(other)
  await Promise.resolve()
  editor.type('!')
  assert.equal(editor.shown, 'paragraph("oat milk!")')
  assert.deepEqual(doc.get('todo'), [{ id: 2 }])
})
