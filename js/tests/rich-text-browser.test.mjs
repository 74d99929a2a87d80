// ProseMirror and Tiptap in a browser, with real daemons.
/* global Doc, EditorPlugin, caretAfter, doc, randomCommand, seeded, start, tiptap, view */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { launch, newProfile, servePage } from './support/browser.mjs'
import { Daemon, Relay, until } from './support/index.mjs'
import { inputMethod, WITH_INPUT_METHOD } from './support/input-method.mjs'

let browser, site
before(async () => {
  [browser, site] = await Promise.all([launch(), servePage(new URL('pages/rich-text.mjs', import.meta.url))])
})
after(async () => {
  await browser?.close()
  site?.close()
})

async function load(page) {
  await page.goto(site.origin)
  await page.evaluate(() => globalThis.ready)
  return page
}

/** A browser profile with an editor, whose connection to its daemon can be cut. */
async function newUser(t, kind, daemon, name) {
  const target = { port: daemon.port }
  const relay = await Relay.start(t, target)
  const page = await (await newProfile(t, browser)).newPage()
  const user = {
    page,
    async reload() {
      await page.evaluate(() => globalThis.doc?.whenStored())
      await (await load(page)).evaluate(args => start(...args), [kind, relay.url, name])
    },
    goOffline() {
      target.port = undefined
      relay.cut()
    },
    async goOnline() {
      target.port = daemon.port
      await page.evaluate(() => dispatchEvent(new Event('online')))
    },
    caretAfter: string => page.evaluate(string => caretAfter(view, string), string),
    type: text => page.keyboard.type(text),
    shown: () => page.evaluate(() => view.state.doc.textBetween(0, view.state.doc.content.size, '|')),
    shows: content => until(`${name} sees ${content}`, async () => await user.shown() === content).catch(async () => assert.equal(await user.shown(), content)),
    holds: string => until(`${name}'s text has ${string}`, () => page.evaluate(string => doc.text('body').toString().includes(string), string)),
  }
  await user.reload()
  return user
}

async function twoUsers(t, kind) {
  const first = await Daemon.start(t, '--origin', site.origin)
  const second = await Daemon.start(t, '--origin', site.origin, '--peer', first.url)
  return Promise.all([newUser(t, kind, first, 'Ada'), newUser(t, kind, second, '<b>Bo</b>')])
}

async function converged(users) {
  const states = () => Promise.all(users.map(({ page }) => page.evaluate(() => ({ version: doc.version, content: view.state.doc.toJSON() }))))
  const [a, b] = await until('the versions are equal', async () => {
    const both = await states()
    return JSON.stringify(both[0].version) === JSON.stringify(both[1].version) && both
  })
  assert.deepEqual(a.content, b.content)
}

for (const kind of ['prosemirror', 'tiptap']) {
  test(`two users on two daemons edit together in ${kind}`, async t => {
    const users = await twoUsers(t, kind)
    const [ada, bo] = users
    const bothShow = content => Promise.all(users.map(user => user.shows(content)))
    await ada.page.click('.ProseMirror')
    await ada.type('one two')
    await bothShow('one two')

    await Promise.all([ada.caretAfter('one'), bo.caretAfter('two')])
    // Firefox types each half of an emoji by itself, and the binding refused the first.
    await Promise.all([ada.type(' 😀 ada'), bo.type(' bo 👩‍🚀')])
    await bothShow('one 😀 ada two bo 👩‍🚀')
    const beforeCaret = (user, name) => user.page.evaluate(name => {
      const caret = [...document.querySelectorAll('.crdt-caret')].find(element => element.querySelector('.crdt-caret-label').textContent === name)
      return caret && view.state.doc.textBetween(0, view.posAtDOM(caret, 0))
    }, name)
    await until('Bo sees the caret of Ada', async () => await beforeCaret(bo, 'Ada') === 'one 😀 ada')
    await until('Ada sees the caret of Bo', async () => await beforeCaret(ada, '<b>Bo</b>') === 'one 😀 ada two bo 👩‍🚀')

    await bo.caretAfter('two')
    await bo.type('\n?')
    await bothShow('one 😀 ada two|? bo 👩‍🚀')
    await ada.type('.')
    await bothShow('one 😀 ada. two|? bo 👩‍🚀')

    for (const user of users) user.goOffline()
    await ada.type(' away')
    await bo.type(' gone')
    await Promise.all(users.map(user => user.reload()))
    await ada.shows('one 😀 ada. away two|? bo 👩‍🚀')
    await Promise.all([ada.caretAfter('away'), bo.caretAfter('one')])
    await Promise.all([ada.type('A'), bo.type('B')])
    await Promise.all(users.map(user => user.goOnline()))
    await bothShow('oneB 😀 ada. awayA two|? gone bo 👩‍🚀')

    await ada.page.keyboard.press('ControlOrMeta+z')
    await ada.page.keyboard.press('ControlOrMeta+z')
    await bothShow('oneB 😀 ada. away two|? gone bo 👩‍🚀')
    await ada.page.keyboard.press('ControlOrMeta+Shift+z')
    await bothShow('oneB 😀 ada. awayA two|? gone bo 👩‍🚀')
    await converged(users)
  })

  test(`remote changes do not break a composition in ${kind}`, WITH_INPUT_METHOD, async t => {
    const users = await twoUsers(t, kind)
    const [ada, bo] = users
    const bothShow = content => Promise.all(users.map(user => user.shows(content)))
    const { compose, commit } = await inputMethod(ada.page)
    await ada.page.click('.ProseMirror')
    await ada.type('one 😀 ada two bo 👩‍🚀')
    await bothShow('one 😀 ada two bo 👩‍🚀')
    await ada.caretAfter('ada')

    // Bo types on both sides of Ada's composition, and splits its paragraph.
    await compose('に')
    await bo.holds('に')
    await bo.caretAfter('one')
    await bo.type('!')
    await bo.caretAfter('two')
    await bo.type('\n?')
    await ada.holds('?')
    await compose('にほ')
    await commit('日本')
    await bothShow('one! 😀 ada日本 two|? bo 👩‍🚀')
    await ada.type('.')
    await bothShow('one! 😀 ada日本. two|? bo 👩‍🚀')

    // A change in another paragraph shows during the composition.
    await compose('ご')
    await bo.type('?')
    await ada.shows('one! 😀 ada日本.ご two|?? bo 👩‍🚀')
    await commit('語')
    await bothShow('one! 😀 ada日本.語 two|?? bo 👩‍🚀')
    await converged(users)
  })
}

test('two browsers converge after random structural edits, online and offline, and lose no character', async t => {
  const users = await twoUsers(t, 'prosemirror')
  let typed = ''
  const editRandomly = round => Promise.all(users.map(async ({ page }, index) => {
    const own = await page.evaluate(async seed => {
      const random = seeded(seed * 7919)
      let own = ''
      const newText = () => (own += String.fromCodePoint(0x20000 + seed * 100 + own.length)).slice(-2)
      for (let step = 0; step < 30; step++) {
        randomCommand(view, random, newText, false)(view.state, view.dispatch, view)
        await new Promise(resolve => setTimeout(resolve))
      }
      return own
    }, round * 2 + index)
    typed += own
  }))
  await editRandomly(1)
  for (const user of users) user.goOffline()
  await editRandomly(2)
  await users[0].reload()
  await Promise.all(users.map(user => user.goOnline()))
  await editRandomly(3)
  await converged(users)
  assert.deepEqual((await users[0].shown()).match(/\p{Script=Han}/gu).sort(), [...typed].sort())
  await users[0].page.evaluate(() => view.state.doc.check())
})

test('Tiptap writes nothing when it mounts or shows remote changes, and survives bad attributes', async t => {
  const page = await load(await (await newProfile(t, browser)).newPage())
  const result = await page.evaluate(async () => {
    const remote = new Doc()
    const text = remote.text('body')
    const block = (description, content) => {
      text.insert(text.length, '\n', { $block: JSON.stringify(description) }, { $block: 'none' })
      text.insert(text.length, content, {})
    }
    block({ type: 'heading', attrs: { level: 2 } }, 'Links')
    const doc = remote.fork()
    const editor = tiptap(doc.text('body'), undefined, { content: '<p>ignored</p>', autofocus: 'end' })
    await new Promise(resolve => editor.on('create', resolve))
    editor.commands.setTextSelection(1)
    const mounted = editor.getHTML()

    block({ type: 'paragraph' }, 'see example.com ')
    block({ type: 'codeBlock', attrs: { language: { toString: 1 } } }, 'code')
    text.mark(7, 10, 'link', '{"href":7}')
    doc.merge(remote)
    editor.commands.setTextSelection(2)
    const [merged, written] = [editor.getHTML(), doc.id in doc.version]

    editor.chain().setTextSelection(6).insertContent('!').setHardBreak().setImage({ src: 'data:,' }).run()
    editor.registerPlugin(new EditorPlugin({}))
    await Promise.resolve()
    const edited = editor.getHTML()
    const undone = [editor.can().undo(), editor.commands.undo(), editor.can().undo(), editor.getHTML() === merged]
    editor.chain().focus().redo().run()
    const other = tiptap(doc.fork().text('body'))
    return { mounted, merged, written, edited, undone, redone: other.getHTML() }
  })
  // The link cannot be shown, so an invisible placeholder carries it.
  const stored = JSON.stringify({ type: 'link', stored: '{"href":7}' }).replaceAll('"', '&quot;')
  const rest = `<p><span data-crdt-mark="${stored}">see</span> example.com </p><pre><code>code</code></pre>`
  const edited = `<h2>Links!<br><img src="data:,"></h2>${rest}<p></p>`
  assert.deepEqual(result, {
    mounted: '<h2>Links</h2>',
    merged: `<h2>Links</h2>${rest}`,
    written: false,
    edited,
    undone: [true, true, false, true],
    redone: edited,
  })
})
