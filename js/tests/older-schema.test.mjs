// Bob's app is older than Ada's, and lacks some of her nodes, marks and attributes. His edits must keep them.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import { collaboration, withPlaceholders } from '@sync-daemon/crdt/prosemirror'
import { getContent, setContent, UnknownContent } from '@sync-daemon/crdt/tiptap'
import { Extension, generateHTML, getSchema } from '@tiptap/core'
import { Callout, columns, Columns, customMark, customNode, Footnote, Sticker, Video } from './editors/custom-nodes.mjs'
import { nodesOf, p } from './editors/documents.mjs'
import { assertSame, settle } from './editors/replicas.mjs'
import { scenario } from './editors/scenarios.mjs'
import { sync, User } from './editors/tiptap.mjs'

const comment = attrs => customMark('comment', 'mark', { excludes: '', inclusive: false }, attrs)
const colour = attrs => customMark('colour', 'font', {}, attrs)
const Poem = customNode('poem', 'address', { group: 'block', content: 'text*' }, ['metre'])
const Steps = customNode('steps', 'menu', { group: 'block', content: 'listItem+' })

const OPTIONS = {
  extensions: [Callout, Video, ...Columns, Footnote, Sticker, Poem, Steps, comment(['thread', 'author']), colour(['color', 'shade']), customMark('spoiler', 'samp', {}, ['why'])],
  older: {
    without: ['textAlign'],
    extensions: [
      Callout.extend({ addAttributes: () => ({ cover: { default: null } }) }),
      Sticker.extend({ addAttributes: () => ({ data: { default: null } }) }),
      comment(['thread']),
      colour(['color']),
    ],
  },
}

const VIDEO = '<video url="talk.mp4"></video>'
const CONTENTS = {
  'a block': VIDEO,
  'a block in a known container': `<aside>${p('watch')}${VIDEO}</aside>`,
  'a block of text': '<address metre="5">rose</address>',
  'containers': columns(p('pros'), p('cons') + VIDEO),
  'a container of known items': `<menu><li>${p('step')}</li></menu>`,
  'an inline node': p('see<cite label="a">this <b>book</b></cite>'),
  'a mark': p('a<samp why="plot">secret</samp>'),
  'attributes of blocks': '<aside tone="warm"><p style="text-align: right">hi</p></aside>',
  'attributes of marks and inline nodes': p('<mark thread="1" author="Ada">a<mark thread="2" author="Eve">b</mark></mark><font color="red" shade="2">c</font><kbd data="cat" size="3"></kbd>'),
}

/** Each edit gets a page with the content between two paragraphs. */
const EDITS = {
  dragging: bob => bob.edit(tr => tr.insert(tr.doc.content.size, tr.doc.child(1)).delete(5, 5 + tr.doc.child(1).nodeSize)),
  'Enter beside it': bob => bob.before('end').press('Enter').after('top').press('Enter'),
  'wrapping and unwrapping': bob => bob.select('top', 'end').run('setBlockquote').run('unsetBlockquote'),
  'its JSON': bob => bob.run('setContent', { type: 'doc', content: bob.editor.getJSON().content.toReversed() }),
  'its HTML': bob => bob.run('setContent', bob.editor.getHTML().replace('>top', '>first').replace('>end', '>last')),
  'a script without placeholders': ({ doc, extensions }) => {
    const [text, schema] = [doc.text('body'), getSchema(extensions)]
    const { version } = doc
    setContent(text, schema, getContent(text, schema))
    assert.deepEqual(doc.version, version)
  },
  'the clipboard': bob => {
    const { view } = bob.select('op', 'en').editor
    const { dom } = view.serializeForClipboard(bob.state.selection.content())
    bob.run('deleteSelection')
    view.pasteHTML(dom.innerHTML)
  },
}

for (const [name, html] of Object.entries(CONTENTS)) {
  scenario(`what an older app does not know survives its edits: ${name}`, undefined, async (ada, bob) => {
    for (const [action, edit] of Object.entries(EDITS)) {
      const content = ada.fill(p('top') + html + p('end')).state.doc.child(1)
      await sync(ada, bob)
      edit(bob.pause())
      await sync(ada, bob)
      const found = ada.state.doc.children.filter(node => node.eq(content))
      assert.equal(found.length, 1, `After ${action}, Ada sees ${JSON.stringify(ada.state.doc)}`)
    }
  }, OPTIONS)
}

describe('an older app', () => {
  for (const [name, html, edit, expected] of [
    ['makes a list inside a column', columns(p('pros'), p('cons')), bob => bob.after('cons').run('toggleBulletList'), 'columns(column(p(pros)) column(ul(li(p(cons)))))'],
    ['does not join columns by Backspace', columns(p('pros'), p('cons')), bob => bob.before('cons').press('Backspace'), 'columns(column(p(pros)) column(p(cons)))'],
    ['types in an unknown block', CONTENTS['a block of text'], bob => bob.after('rose').type('s'), 'poem{metre=5}(roses)'],
    ['keeps an attribute through a change of type', '<p style="text-align: right">hi</p>', bob => bob.after('hi').run('setHeading', { level: 1 }), 'h{textAlign=right}(hi)'],
    ['keeps a block after Backspace beside it', VIDEO + p('end'), bob => bob.before('end').press('Backspace'), 'video{url=talk.mp4} p(end)'],
    ['keeps a block after Delete beside it', p('top') + VIDEO, bob => bob.after('top').press('Delete'), 'p(top) video{url=talk.mp4}'],
    ['deletes it with a second key', VIDEO + p('end'), bob => bob.before('end').press('Backspace').press('Backspace'), 'p(end)'],
    ['deletes the only block', VIDEO, bob => bob.run('setNodeSelection', 0).press('Delete'), 'p()'],
  ]) {
    scenario(name, html, async (ada, bob) => {
      edit(bob)
      await sync(ada, bob)
      assert.equal(ada.shown, expected)
    }, OPTIONS)
  }

  scenario('changes one attribute of a mark', p('<font color="red" shade="2">sky</font>'), async (ada, bob) => {
    bob.select('sky').run('setMark', 'colour', { color: 'blue' }).after('sky').type('!')
    await sync(ada, bob)
    assert.equal(ada.editor.getHTML(), '<p><font color="blue" shade="2">sky!</font></p>')
  }, OPTIONS)

  const StrictCallout = Callout.extend({ addAttributes: () => ({ cover: { default: null }, tone: { default: null, validate: 'null|number' } }) })
  scenario('keeps a value that it rejects', `<aside tone="warm">${p('hi')}</aside>`, async (ada, bob) => {
    bob.setAttributes('hi', 'callout', { cover: 'sun' })
    await sync(ada, bob)
    assert.equal(ada.shown, 'callout{cover=sun tone=warm}(p(hi))')
  }, { extensions: [Callout], older: { without: [], extensions: [StrictCallout] } })

  scenario('shows the name of what it does not know', VIDEO + CONTENTS['an inline node'], (_, bob) => {
    assert.equal(bob.editor.view.dom.textContent, '[video]see[footnote]')
    assert.match(generateHTML(bob.editor.getJSON(), [...bob.extensions, UnknownContent]), /\[video\]/)
  }, OPTIONS)

  scenario('copies a page with a schema that has placeholders', p('top') + CONTENTS.containers + CONTENTS['a mark'], (ada, { doc, extensions }) => {
    const schema = withPlaceholders(getSchema(extensions))
    setContent(doc.text('copy'), schema, getContent(doc.text('body'), schema))
    assertSame(ada.state.schema.nodeFromJSON(getContent(doc.text('copy'), ada.state.schema)), ada.state.doc, 'The copy differs.')
  }, OPTIONS)
})

describe('a schema without placeholders', () => {
  const video = 'video{url=talk.mp4}'
  const rewrites = ({ extensions }, text) => {
    const schema = getSchema(extensions)
    setContent(text, schema, JSON.parse(JSON.stringify(getContent(text, schema)).replace('top', 'first').replace('end', 'last')))
  }
  const dragsWords = eve => {
    const { view } = eve.select('sec', 'ret').editor
    view.dragging = { slice: view.state.selection.content(), move: true }
    view.posAtCoords = () => ({ pos: 1, inside: 0 })
    view.dom.dispatchEvent(Object.assign(new MouseEvent('drop', { bubbles: true, cancelable: true }), { dataTransfer: { getData: () => '' } }))
  }
  const cuts = eve => {
    const event = Object.assign(new window.Event('cut', { bubbles: true, cancelable: true }), { clipboardData: { clearData() {}, setData() {} } })
    eve.select('op', 'en').editor.view.dom.dispatchEvent(event)
  }
  for (const [name, html, edit, expected] of [
    ['cuts what it knows', p('x'), cuts, 'p(td)'],
    ['refuses to cut a block', VIDEO, cuts, `p(top) ${video} p(end)`],
    ['refuses to cut a mark', CONTENTS['a mark'], cuts, 'p(top) p(aspoiler<secret>) p(end)'],
    ['refuses to cut columns', columns(p('a'), p('b')), cuts, 'p(top) columns(column(p(a)) column(p(b))) p(end)'],
    ['refuses to drag words with a mark', CONTENTS['a mark'], dragsWords, 'p(top) p(aspoiler<secret>) p(end)'],
    ['keeps a block among new headings', VIDEO, eve => eve.select('top', 'end').run('setHeading', { level: 2 }), `h{level=2}(top) ${video} h{level=2}(end)`],
    ['wraps columns', columns(p('a'), p('b')), eve => eve.select('top', 'end').run('setBlockquote'), 'quote(p(top) columns(column(p(a)) column(p(b))) p(end))'],
    ['wraps from columns on', columns(p('a'), p('b')), eve => eve.select('a', 'end').run('setBlockquote'), 'p(top) quote(columns(column(p(a)) column(p(b))) p(end))'],
    ['lifts columns', `<blockquote>${columns(p('a'), p('b'))}</blockquote>`, eve => eve.select('a', 'b').run('unsetBlockquote'), 'p(top) columns(column(p(a)) column(p(b))) p(end)'],
    ['shows the name of a block', VIDEO, eve => assert.equal(eve.editor.view.dom.textContent, 'top[video]end'), `p(top) ${video} p(end)`],
    ['drags a block', VIDEO, EDITS.dragging, `p(top) p(end) ${video}`],
    ['drags its container', CONTENTS['a block in a known container'], EDITS.dragging, `p(top) p(end) callout(p(watch) ${video})`],
    ['keeps it after Backspace beside it', VIDEO, eve => eve.before('end').press('Backspace'), `p(top) ${video} p(end)`],
    ['deletes it with a second key', VIDEO, eve => eve.before('end').press('Backspace').press('Backspace'), 'p(top) p(end)'],
    ['rewrites the text around it', CONTENTS.containers, rewrites, `p(first) columns(column(p(pros)) column(p(cons) ${video})) p(last)`],
    ['makes a list in a column', columns(p('a'), p('b')), eve => eve.after('b').run('toggleBulletList'), 'p(top) columns(column(p(a)) column(ul(li(p(b))))) p(end)'],
    ['takes a list in a column apart', columns(p('a'), `<ul><li>${p('b')}</li></ul>`), eve => eve.after('b').run('toggleBulletList'), 'p(top) columns(column(p(a)) column(p(b))) p(end)'],
    ['drags a line out of a column', columns(p('a', 'x'), p('b')), eve => eve.move('x', 'end'), 'p(top) columns(column(p(a)) column(p(b))) p(end) p(x)'],
    ['drags a line into a column', columns(p('a'), p('b')), eve => eve.move('end', 'a'), 'p(top) columns(column(p(a) p(end)) column(p(b)))'],
  ]) {
    scenario(name, p('top') + html + p('end'), async (ada, bob) => {
      const text = bob.doc.text('body')
      const plugins = Extension.create({ name: 'plugins', priority: 1000, addProseMirrorPlugins: () => collaboration(text) })
      const eve = new User(undefined, { extensions: [Callout, plugins] })
      await settle()
      assert.deepEqual(nodesOf(eve.state.doc, node => 'stored' in node.attrs), [])
      edit(eve, text)
      eve.close()
      await sync(ada, bob)
      assert.equal(ada.shown, expected)
    }, OPTIONS)
  }
})
