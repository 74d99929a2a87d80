// The React hooks, on a server and under StrictMode in Chromium.
/* global Notes, flushSync, hydrate, memo, openDoc, render, s, useLayoutEffect, opened, props */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Doc } from '@sync-daemon/crdt'
import { useValue } from '@sync-daemon/crdt/react'
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import * as components from './pages/react-notes.mjs'
import { launch, newProfile, servePage } from './support/browser.mjs'
import { daemonWithKeys, until } from './support/index.mjs'

let browser, site
before(async () => {
  [browser, site] = await Promise.all([launch(), servePage(new URL('pages/react.mjs', import.meta.url))])
})
after(async () => {
  await browser?.close()
  site?.close()
})

async function newPage(t) {
  const page = await (await newProfile(t, browser)).newPage()
  await page.goto(site.origin)
  await page.evaluate(() => globalThis.ready)
  return page
}

test('a server renders the content of a document, and a wrong argument is named', () => {
  const Title = ({ handle }) => createElement('h1', null, useValue(handle))
  const doc = new Doc()
  doc.text('title').insert(0, '<Notes>')
  assert.equal(renderToString(createElement(Title, { handle: doc.text('title') })), '<h1>&lt;Notes&gt;</h1>')
  assert.throws(() => renderToString(createElement(Title, { handle: 'title' })), /handle must be a Doc or a handle/)
})

test('useValue renders only when its value changes, and misses no change', async t => {
  const page = await newPage(t)
  const result = await page.evaluate(() => {
    const [doc, otherDoc] = [new Doc(), new Doc()]
    otherDoc.list('items').push('other')
    const values = []
    function Items({ handle }) {
      const value = useValue(handle())
      values.push(value)
      // This edit falls between the first render and the subscription.
      useLayoutEffect(() => doc.list('items').reconcile(['early']), [])
      return JSON.stringify(value) ?? 'none'
    }
    const shown = () => document.querySelector('main').textContent
    const rendersAfter = edit => {
      values.length = 0
      flushSync(edit)
      return [values.length > 0, shown()]
    }
    const items = doc.list('items')
    const first = render(Items, { handle: () => doc.list('items') })
    const value = values.at(-1)
    render(Items, { handle: () => doc.list('items') })
    return {
      first,
      keepsIdentity: values.at(-1) === value,
      elsewhere: rendersAfter(() => doc.put('title', 'Notes')),
      sameContent: rendersAfter(() => doc.transact(() => [items.push('brief'), items.delete(1)])),
      changed: rendersAfter(() => items.push('late')),
      switched: [() => doc.text('items'), () => otherDoc.list('items'), () => undefined].map(handle => render(Items, { handle })),
      abandoned: rendersAfter(() => items.push('unseen')),
    }
  })
  assert.deepEqual(result, {
    first: '["early"]',
    keepsIdentity: true,
    elsewhere: [false, '["early"]'],
    sameContent: [false, '["early"]'],
    changed: [true, '["early","late"]'],
    switched: ['""', '["other"]', 'none'],
    abandoned: [false, 'none'],
  })
})

test('a page from the server hydrates, opens its document once, follows it, and closes it', async t => {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  const restart = () => daemon.start(['--keys', keys, '--origin', site.origin])
  await daemon.stop('SIGKILL')
  await restart()
  const token = sign({ sub: 'ada', write: ['*'] })
  const options = { name: 'notes', server: daemon.url, user: 'ada', token }
  const html = renderToString(createElement(components.Notes, { options }))
  assert.equal(html, '<p>loading|offline 0|</p>')

  const [page, peer] = await Promise.all([newPage(t), newPage(t)])
  const shows = content => until(`the page shows ${content}`, async () => content.test(await page.textContent('main')))
  const peerSees = count => peer.waitForFunction(count => opened.presence.peers().size === count, count)
  await page.evaluate(([html, options]) => {
    globalThis.opened = []
    const onOpen = doc => {
      opened.push(doc)
      doc.presence.update({ user: { name: 'Ada' } })
    }
    globalThis.props = changes => ({ options: { ...options, ...changes }, onOpen })
    hydrate(html, Notes, props())
  }, [html, options])
  await peer.evaluate(async options => {
    globalThis.opened = await openDoc(options)
    opened.text('title').insert(0, 'Plans')
    opened.presence.update({ user: { name: 'Bob' } })
  }, options)
  await shows(/^Plans\|synced 0\|Bob$/)
  await peerSees(1)

  await daemon.stop('SIGKILL')
  await page.evaluate(token => {
    const newToken = () => {
      globalThis.hasAskedForToken = true
      return token
    }
    render(Notes, props({ token: newToken }))
    opened[0].text('title').insert(5, '!')
  }, token)
  await shows(/^Plans!\|(offline|connecting) 1\|/)
  await restart()
  await shows(/^Plans!\|synced 0\|Bob$/)
  await peerSees(1)
  assert.deepEqual(await page.evaluate(() => [opened.length, globalThis.hasAskedForToken]), [1, true])

  assert.equal(await page.evaluate(() => render(Notes, props({ name: 'another' }))), 'loading|offline 0|')
  await shows(/^\|synced 0\|$/)
  await peerSees(0)
  await page.evaluate(() => render(Notes, props({ name: 7 })))
  await shows(/name must be a string/)
  await page.evaluate(() => render(Notes, props()))
  await peerSees(1)
  await page.evaluate(() => render(() => 'unmounted'))
  await peerSees(0)
})

test('useValue follows a record that moves, and shows the next record of its old key', async t => {
  const page = await newPage(t)
  const shown = await page.evaluate(() => {
    const cards = Doc.from({ cards: { a: { title: 'first' } } }).map('cards')
    const card = cards.map('a')
    const Title = ({ handle }) => useValue(handle).title
    render(Title, { handle: card })
    flushSync(() => {
      cards.moveHere('b', card).put('title', 'moved')
      cards.put('a', { title: 'second' })
    })
    return [document.querySelector('main').textContent, render(Title, { handle: cards.map('a') })]
  })
  assert.deepEqual(shown, ['moved', 'second'])
})

// Each call of `at` made a new handle, so `memo` saw new props in every row.
test('a key renders only the memoized row whose handle has changed', async t => {
  const page = await newPage(t)
  const rendered = await page.evaluate(() => {
    const Board = s.declared(s.object({ cards: s.list(s.object({ id: s.number(), notes: s.text() })) }))
    const doc = new Doc()
    const cards = () => doc.as(Board).at('cards')
    cards().insertAll(0, Array.from({ length: 200 }, (_, id) => ({ id })))
    const ids = new Set()
    const Row = memo(({ card }) => {
      const { id, notes } = useValue(card)
      ids.add(id)
      return notes
    })
    render(() => useValue(cards()).map(({ id }, index) => createElement(Row, { key: id, card: cards().at(index) })))
    const rowsAfter = edit => {
      ids.clear()
      flushSync(edit)
      return [...ids]
    }
    const edits = [() => cards().at(7).at('notes').insert(0, 'a'), () => cards().insert(0, { id: 200, notes: 'b' }), () => cards().move(0, 100)]
    return [...edits.map(rowsAfter), document.querySelector('main').textContent]
  })
  assert.deepEqual(rendered, [[7], [200], [], 'ab'])
})

test('useValue shows the trash, and renders only when that changes', async t => {
  const page = await newPage(t)
  const result = await page.evaluate(() => {
    const Card = s.object({ id: s.string(), summary: s.storedAs('notes', s.text()) })
    const Board = s.declared(s.object({ cards: s.list(Card) }))
    const doc = new Doc()
    const cards = doc.as(Board).at('cards')
    cards.insertAll(0, [{ id: 'a', summary: 'milk' }, { id: 'b', summary: 'tea' }])
    cards.delete(0)
    const values = []
    function Deleted() {
      values.push(useValue(doc.trash.of(Board, Card)))
      return `${useValue(doc.trash).length}: ${values.at(-1).map(({ value }) => value.summary)}`
    }
    const first = render(Deleted)
    const [milk] = values.at(-1)
    const rendersAfter = edit => {
      const count = values.length
      flushSync(edit)
      return [values.length > count, document.querySelector('main').textContent]
    }
    return {
      first,
      elsewhere: rendersAfter(() => cards.at(0).at('summary').insert(3, 's')),
      deleted: rendersAfter(() => cards.delete(0)),
      keepsIdentity: values.at(-1).includes(milk),
      restored: rendersAfter(() => doc.trash.restore(milk.id)),
    }
  })
  assert.deepEqual(result, { first: '1: milk', elsewhere: [false, '1: milk'], deleted: [true, '2: teas,milk'], keepsIdentity: true, restored: [true, '1: teas'] })
})
