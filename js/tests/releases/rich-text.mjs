// Editors of this package and of a released one work on the same page. RELEASED names the folder of that package, which must use
// this one's node_modules. `.ci/compatibility apps` builds the release and runs this file.
import { pause, resetClock } from '../editors/environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc } from '@sync-daemon/crdt'
import { getContent, initializeContent } from '@sync-daemon/crdt/tiptap'
import { Callout, columns, Columns, Footnote, Sticker } from '../editors/custom-nodes.mjs'
import { bullets, details, nodesOf, p, table, tasks } from '../editors/documents.mjs'
import { caretPositions, COMMANDS } from '../editors/random-commands.mjs'
import { replica, replicaId, settle } from '../editors/replicas.mjs'
import { User } from '../editors/tiptap.mjs'
import { seeded } from '../pages/rich-text-edits.mjs'

const released = { ...await import(`${process.env.RELEASED}/dist/node.js`), ...await import(`${process.env.RELEASED}/dist/tiptap.js`) }
const extensions = [Callout, ...Columns, Footnote, Sticker]
const PAGE = `<h1>ab</h1>${bullets(p('cd') + bullets('ef'), 'gh')}<blockquote>${p('ij', 'kl')}</blockquote>${tasks('mn')}${details('o', 'p')}${columns(p('q'), p('r'))}${table('s|t', 'u|v')}${p('w')}`

async function pair(t, html) {
  resetClock()
  const ada = new User(replica(1), { extensions })
  const doc = new released.Doc({ id: replicaId(2) })
  const old = Object.assign(new User(undefined, { extensions: [...extensions, released.Collaboration.configure({ text: doc.text('body') })] }), { doc })
  t.after(() => [ada, old].forEach(user => user.close()))
  const exchange = async () => {
    old.doc.apply(ada.doc.deltaSince(old.doc.version))
    ada.doc.apply(old.doc.deltaSince(ada.doc.version))
    pause()
    await settle()
  }
  await settle()
  ada.fill(html)
  await exchange()
  return { ada, old, exchange }
}

for (let seed = 1; seed <= Number(process.env.SEEDS ?? 40); seed++) {
  test(`both show the same page when they edit in turn, with seed ${seed}`, async t => {
    const { ada, old, exchange } = await pair(t, PAGE)
    const random = seeded(Math.imul(seed, 0x9e3779b1))
    const pick = items => items[random(items.length)]
    let typed = 0x4e00
    const context = { random, pick, nextCharacter: () => String.fromCodePoint(typed++), intent: { joining() {}, moving() {}, regrouped() {} } }
    for (let step = 0; step < 60; step++) {
      const [user, command] = [pick([ada, old]), pick(COMMANDS)]
      const { shown, state: { doc } } = user
      const position = pick(caretPositions(doc).filter(position => command.isPlace(doc, position)))
      if (position === undefined || user.run('setTextSelection', position).state.selection.from !== position) continue
      command.run(user, context)
      await exchange()
      assert.equal(old.shown, ada.shown, `${user === ada ? 'This package' : 'The release'}: ${command.name} at ${position} in\n${shown}\n${ada.shown}\n${old.shown}`)
    }
  })
}

test('both type in one footnote, in turn and at once', async t => {
  const { ada, old, exchange } = await pair(t, p('<cite>note</cite>'))
  const prepend = letter => ada.edit(tr => tr.insertText(letter, 2))
  const append = letter => old.pause().edit(tr => tr.insertText(letter, tr.doc.content.size - 2))
  prepend('a')
  append('1')
  await exchange()
  prepend('b')
  await exchange()
  append('2')
  await exchange()
  assert.equal(ada.shown, 'p(footnote(banote12))')
  assert.equal(old.shown, ada.shown)
})

/** In each round, this package and then the release replace a text of the footnote, and they sync. */
for (const [name, rounds, expected] of [
  ['similar text of both stays', [[[/$/, ' p12'], [/$/, ' p98']]], /^note( p12 p98| p98 p12)$/],
  ['the release deletes what this package has typed', [[[/$/, 'AA']], [undefined, [/AA/, '']]], /^note$/],
  ['a letter stays deleted between the insertions of the release', [[[/e/, ''], [/e/, 'abcexyz']]], /^notabcxyz$/],
  ['the release replaces its own text', [[[/^/, 'A']], [undefined, [/$/, ' cat']], [[/^/, 'B'], [/cat/, 'dog']]], /^BAnote dog$/],
  ['the release types before its own text', [[[/^/, 'A']], [undefined, [/$/, 'hi']], [[/^/, 'B'], [/(?=hi)/, 'X']]], /^BAnoteXhi$/],
]) {
  test(`in a footnote, ${name}`, async t => {
    const { ada, old, exchange } = await pair(t, p('<cite>note</cite>'))
    const replace = (user, [pattern, text]) => {
      const { index, 0: { length } } = pattern.exec(user.state.doc.textContent)
      user.pause().edit(tr => tr.insertText(text, 2 + index, 2 + index + length))
    }
    for (const [own, other] of rounds) {
      if (own) replace(ada, own)
      if (other) replace(old, other)
      await exchange()
    }
    assert.match(ada.state.doc.textContent, expected)
  })
}

test('the long attribute of a container outlasts the edits of the release', async t => {
  const cover = 'x'.repeat(5000)
  const { ada, old, exchange } = await pair(t, `<aside cover="${cover}">${p('one')}</aside>`)
  old.after('one').run('setHeading', { level: 1 }).press('Enter').type('two')
  await exchange()
  ada.remove('one')
  await exchange()
  for (const user of [ada, old]) assert.ok(nodesOf(user.state.doc, 'callout')[0].node.attrs.cover === cover)
})

test('initial content from both appears once', async t => {
  const { ada: { state: { doc: page, schema } } } = await pair(t, `${PAGE}<aside cover="${'x'.repeat(5000)}">${p('<b>a</b><br><cite>b</cite>')}</aside><hr>`)
  const [own, other] = [new Doc(), new released.Doc()]
  initializeContent(own.text('body'), schema, page)
  released.initializeContent(other.text('body'), schema, page)
  assert.deepEqual(own.version, other.version)
  assert.deepEqual(getContent(own.text('body'), schema), page.toJSON())
})
