// BlockNote with the ProseMirror binding, in jsdom.
import { pause, resetClock } from './editors/environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockNoteEditor, BlockNoteSchema, createExtension, defaultBlockSpecs } from '@blocknote/core'
import { collaboration, redo, undo } from '@sync-daemon/crdt/prosemirror'
import { addColumnAfter, addRowAfter } from '@tiptap/pm/tables'
import { duplicateIds, locate, nodesOf } from './editors/documents.mjs'
import { assertSame, assertValid, exchange, ORDERS, replica, replicaId, settle } from './editors/replicas.mjs'

function createEditor(text, options) {
  return BlockNoteEditor.create({
    ...options,
    disableExtensions: ['history'],
    // BlockNote's undo() and redo() look for their commands under this key.
    extensions: [createExtension({ key: 'yUndo', prosemirrorPlugins: collaboration(text), undoCommand: undo, redoCommand: redo })],
  })
}

const textOf = (content = []) => content.map(({ text }) => text).join('')

/** Blocks in one line, such as `heading:Trip one(two) table:a|b/c|d`. Children are in parentheses. */
function outline(blocks) {
  return blocks.map(({ type, content, children }) => {
    const text = type === 'table' ? content.rows.map(({ cells }) => cells.map(cell => textOf(cell.content) || '_').join('|')).join('/') : textOf(content) || '_'
    return `${type === 'paragraph' ? '' : `${type}:`}${text}${children.length === 0 ? '' : `(${outline(children)})`}`
  }).join(' ')
}

class User {
  #element = document.body.appendChild(document.createElement('div'))

  constructor(doc, options) {
    this.doc = doc
    this.editor = createEditor(doc.text('body'), options)
    this.editor.mount(this.#element)
  }

  get content() {
    return this.editor.prosemirrorState.doc
  }

  get shown() {
    return outline(this.editor.document)
  }

  after(text) {
    this.editor._tiptapEditor.commands.setTextSelection(locate(this.content, text).to)
    return this
  }

  /** Types a text, and presses Enter for each line break. */
  type(text) {
    const view = this.editor.prosemirrorView
    for (const key of text) {
      if (key === '\n') view.someProp('handleKeyDown', handle => handle(view, new KeyboardEvent('keydown', { key: 'Enter' })))
      else view.dispatch(view.state.tr.insertText(key))
    }
    return this
  }

  /** Changes the block with the caret. */
  update(change) {
    this.editor.updateBlock(this.editor.getTextCursorPosition().block, change)
  }

  close() {
    this.editor.unmount()
    this.#element.remove()
  }
}

async function sync(...users) {
  await exchange(users.map(({ doc }) => doc))
  for (const { content } of users) {
    assertValid(content)
    assertSame(content, users[0].content, 'Two users see different documents.')
    // BlockNote throws when it reads a block that has no id.
    assert.ok(nodesOf(content, 'blockContainer').every(({ node }) => node.attrs.id), 'A block has no id.')
    assert.deepEqual(duplicateIds(content), [])
  }
  pause()
}

/** Runs a scenario for two users who start with an empty document, with both orders of their ids. */
function scenario(name, run) {
  test(name, async () => {
    for (const order of ORDERS) {
      resetClock()
      const users = order.map(number => new User(replica(number)))
      try {
        await settle()
        await run(...users)
        await sync(...users)
        users.push(new User(users[0].doc.fork({ id: replicaId(3) })))
        await sync(...users)
      } finally {
        for (const user of users) user.close()
      }
    }
  })
}

scenario('an empty document shows one empty block, and opening it writes nothing', (ada, bob) => {
  assert.equal(ada.shown, '_')
  for (const { doc } of [ada, bob]) assert.deepEqual(doc.version, replica(4).version)
})

scenario('what one user writes reaches another', async (ada, bob) => {
  ada.type('Trip\npack').update({ type: 'checkListItem', props: { checked: true } })
  ada.after('Trip').update({ type: 'heading', props: { level: 2 } })
  await sync(ada, bob)
  assert.equal(bob.shown, 'heading:Trip checkListItem:pack')
  assert.deepEqual(bob.editor.document, ada.editor.document)
})

scenario('blocks whose properties are undefined by default can be stored', async (ada, bob) => {
  ada.type('one').update({ type: 'numberedListItem' })
  ada.editor.insertBlocks([{ type: 'image', props: { url: 'tent.png' } }], ada.editor.document[0], 'after')
  await sync(ada, bob)
  assert.equal(bob.shown, 'numberedListItem:one image:_')
  assert.deepEqual(bob.editor.document, ada.editor.document)
})

scenario('two users can start at once', async (ada, bob) => {
  ada.type('one\ntwo')
  bob.type('three\nfour')
  await sync(ada, bob)
  assert.deepEqual(ada.shown.match(/one|two|three|four/g).sort(), ['four', 'one', 'three', 'two'])
  assert.doesNotMatch(ada.shown, /\(/)
})

const calls = (text, method) => user => user.after(text).editor[method]()
const types = text => user => user.after(text).type('!')
const updates = (text, change) => user => user.after(text).update(change)
const removes = index => ({ editor }) => editor.removeBlocks([editor.document[index]])

for (const [name, first, second, expected] of [
  ['typing follows a block that is nested', calls('two', 'nestBlock'), types('two'), 'one(two!) three'],
  ['typing follows a block that moves up', calls('three', 'moveBlocksUp'), types('three'), 'one three! two'],
  ['typing follows a block that moves down', calls('one', 'moveBlocksDown'), types('one'), 'two one! three'],
  ['typing follows a split', ada => ada.after('th').type('\n'), types('three'), 'one two th ree!'],
  ['typing stays in a block that becomes a heading', updates('two', { type: 'heading' }), types('two'), 'one heading:two! three'],
  ['typing brings a deleted block back', removes(1), types('two'), 'one ! three'],
  ['two users can nest neighbouring blocks', calls('two', 'nestBlock'), calls('three', 'nestBlock'), 'one(two(three))'],
  ['two users can nest the same block', calls('two', 'nestBlock'), calls('two', 'nestBlock'), 'one(two) three'],
  ['two users can give a block its first child', updates('one', { children: [{ content: 'x' }] }), updates('one', { children: [{ content: 'x' }] }), 'one(x x) two three'],
]) {
  scenario(name, async (ada, bob) => {
    ada.type('one\ntwo\nthree')
    await sync(ada, bob)
    first(ada)
    second(bob)
    await sync(ada, bob)
    assert.equal(ada.shown, expected)
  })
}

scenario('a block that moves takes its children and their typing along', async (ada, bob) => {
  ada.type('one\ntwo\nthree').after('two').editor.nestBlock()
  await sync(ada, bob)
  ada.after('one').editor.moveBlocksDown()
  bob.after('two').type('!')
  await sync(ada, bob)
  assert.equal(ada.shown, 'three one(two!)')
})

scenario('the properties of a block merge one by one', async (ada, bob) => {
  ada.type('one')
  await sync(ada, bob)
  ada.after('one').update({ props: { textColor: 'red' } })
  bob.after('one').update({ props: { textAlignment: 'right' } })
  await sync(ada, bob)
  assert.deepEqual(ada.editor.document[0].props, { backgroundColor: 'default', textColor: 'red', textAlignment: 'right' })
})

const tableOf = (...rows) => ({ type: 'table', content: { type: 'tableContent', rows: rows.map(row => ({ cells: row.split('|') })) } })

for (const [name, first, second, expected] of [
  ['two users can type in a table', types('a1'), types('b2'), 'a1!|b1/a2|b2!'],
  ['a new row and a new column merge', ada => ada.after('a1').editor.exec(addRowAfter), bob => bob.after('a1').editor.exec(addColumnAfter), 'a1|_|b1/_|_|_/a2|_|b2'],
  ['typing stays in its cell when the table is rewritten with another row', updates('a1', tableOf('a1|b1', 'a2|b2', '|')), types('b2'), 'a1|b1/a2|b2!/_|_'],
]) {
  scenario(name, async (ada, bob) => {
    ada.type('intro').editor.insertBlocks([tableOf('a1|b1', 'a2|b2')], ada.editor.document[0], 'after')
    await sync(ada, bob)
    first(ada)
    second(bob)
    await sync(ada, bob)
    assert.equal(ada.shown, `intro table:${expected}`)
  })
}

scenario('undo and redo revert only the edits of this user', async (ada, bob) => {
  ada.type('one\ntwo')
  await sync(ada, bob)
  ada.after('two').editor.nestBlock()
  bob.after('two').type('!')
  await sync(ada, bob)
  assert.ok(ada.editor.undo())
  assert.equal(ada.shown, 'one two!')
  assert.ok(ada.editor.redo())
  assert.equal(ada.shown, 'one(two!)')
})

scenario('undoing the first edit leaves a block to type in', ada => {
  ada.type('one').editor.undo()
  assert.equal(ada.shown, '_')
  assert.equal(ada.type('two').shown, 'two')
})

scenario('BlockNote can tell remote changes from local ones', async (ada, bob) => {
  ada.type('one')
  await sync(ada, bob)
  const sources = []
  bob.editor.onChange((_, { getChanges }) => sources.push(...getChanges().map(({ source }) => source.type)))
  ada.after('one').type('!')
  await sync(ada, bob)
  bob.after('one').type('?').editor.undo()
  assert.deepEqual(sources, ['yjs-remote', 'local', 'undo-redo'])
})

for (const [key, id, side] of [['Backspace', 'b', 'start'], ['Delete', 'a', 'end']]) {
  test(`${key} beside an unknown block only selects it`, async t => {
    const schema = BlockNoteSchema.create({ blockSpecs: { paragraph: defaultBlockSpecs.paragraph } })
    const users = [new User(replica(1)), new User(replica(2), { schema })]
    t.after(() => users.forEach(user => user.close()))
    const [ada, old] = users
    await settle()
    ada.editor.replaceBlocks(ada.editor.document, [{ id: 'a', content: 'a' }, { type: 'video' }, { id: 'b', content: 'b' }])
    await exchange([ada.doc, old.doc])
    old.editor.setTextCursorPosition(id, side)
    const press = () => {
      old.editor.prosemirrorView.dom.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true, cancelable: true }))
      return exchange([ada.doc, old.doc])
    }
    await press()
    assert.match(ada.shown, /^a video:_ b/)
    await press()
    assert.doesNotMatch(ada.shown, /video/)
  })
}
