// The draft of a form, under StrictMode in Chromium.
/* global UndoManager, draft, flushSync, mine, render, s, show, theirs, useDraft, write */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Doc, schema } from '@sync-daemon/crdt'
import * as hooks from '@sync-daemon/crdt/react'
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { launch, newProfile, servePage } from './support/browser.mjs'

let browser, site
before(async () => {
  [browser, site] = await Promise.all([launch(), servePage(new URL('pages/react.mjs', import.meta.url))])
})
after(async () => {
  await browser?.close()
  site?.close()
})

const CARD = { id: 'a', title: 'Roof', summary: 'It leaks.', votes: 1 }

/** Runs a function in a page whose form edits the first of the cards `mine`. `write` changes the cards `theirs`, and delivers that. */
async function inForm(t, run) {
  const page = await (await newProfile(t, browser)).newPage()
  await page.goto(site.origin)
  await page.evaluate(async card => {
    await globalThis.ready
    const Card = s.object({ id: s.string(), title: s.storedAs('name', s.string()), summary: s.text(), votes: s.counter() })
    const Board = s.declared(s.object({ cards: s.list(Card) }))
    const doc = (globalThis.doc = new globalThis.Doc())
    doc.as(Board).put('cards', [card, { id: 'b' }])
    const colleague = doc.fork()
    function Form({ handle }) {
      globalThis.draft = useDraft(handle)
      return null
    }
    Object.assign(globalThis, {
      mine: doc.as(Board).at('cards'),
      theirs: colleague.as(Board).at('cards'),
      show: handle => render(Form, { handle }),
      write(edit) {
        edit()
        flushSync(() => doc.merge(colleague))
      },
    })
    show(mine.at(0))
  }, CARD)
  return page.evaluate(run)
}

test('a draft follows the document only while it has no changes', async t => {
  const steps = await inForm(t, () => {
    const edits = [
      () => write(() => theirs.at(0).put('title', 'Attic')),
      () => draft.set({ ...draft.value, votes: 2 }),
      () => write(() => theirs.at(0).put('title', 'Cellar')),
      () => draft.set({ ...draft.value, votes: 1 }),
      () => draft.set({ ...draft.value, title: 'Shed' }),
      () => draft.reset(),
    ]
    return edits.map(edit => {
      flushSync(edit)
      return [draft.value.title, draft.isDirty, mine.get(0).votes]
    })
  })
  assert.deepEqual(steps, [['Attic', false, 1], ['Attic', true, 1], ['Attic', true, 1], ['Cellar', false, 1], ['Shed', true, 1], ['Cellar', false, 1]])
})

test('saving merges with a colleague, names the overlaps as the app does, and is one undo step', async t => {
  const result = await inForm(t, () => {
    const undo = new UndoManager(globalThis.doc, { captureTimeout: 0 })
    flushSync(() => draft.set({ ...draft.value, title: 'Shed', summary: 'It leaks. Call Bo.', votes: 2 }))
    write(() => theirs.at(0).reconcile({ id: 'a', title: 'Attic', summary: 'Urgent: It leaks.', votes: 3 }))
    const { overlaps } = flushSync(draft.save)
    const [saved, isDirty] = [draft.value, draft.isDirty]
    const again = draft.save()
    flushSync(() => undo.undo())
    return { overlap: overlaps.find(({ path }) => path === '/title'), saved, isDirty, again, undone: draft.value }
  })
  assert.deepEqual(result, {
    overlap: { path: '/title', base: 'Roof', mine: 'Shed', theirs: 'Attic' },
    saved: { id: 'a', title: 'Shed', summary: 'Urgent: It leaks. Call Bo.', votes: 4 },
    isDirty: false,
    again: { overlaps: [] },
    undone: { id: 'a', title: 'Attic', summary: 'Urgent: It leaks.', votes: 3 },
  })
})

test('a handler that holds an earlier render neither reverts a colleague nor saves a change twice', async t => {
  const saved = await inForm(t, () => {
    const { value, set, save } = draft
    write(() => theirs.at(0).put('title', 'Attic'))
    const voted = { ...value, votes: 2 }
    set(voted)
    save()
    set({ ...voted, summary: 'It drips.' })
    set(latest => ({ ...latest, summary: `${latest.summary}..` }))
    save()
    return mine.get(0)
  })
  assert.deepEqual(saved, { id: 'a', title: 'Attic', summary: 'It drips...', votes: 2 })
})

test('a draft stays when its record moves or saving fails, and ends with another record', async t => {
  const result = await inForm(t, () => {
    const failure = () => {
      try {
        flushSync(draft.save)
      } catch (error) {
        return error.message
      }
    }
    flushSync(() => draft.set({ ...draft.value, title: 7 }))
    const misfit = failure()
    flushSync(() => draft.set({ ...draft.value, title: 'Shed' }))
    write(() => theirs.move(0, 1))
    show(mine.at(1))
    write(() => theirs.delete(1))
    const [deleted, kept] = [failure(), draft.value]
    show(mine.at(0))
    return { misfit, deleted, kept, next: [draft.value.id, draft.isDirty], stored: mine.toJSON().map(({ id }) => id) }
  })
  assert.match(result.misfit, /value.title must be a string/)
  assert.match(result.deleted, /record|removed/)
  assert.deepEqual([result.kept, result.next, result.stored], [{ ...CARD, title: 'Shed' }, ['b', false], ['b']])
})

test('the draft of a list keeps the elements that a colleague adds', async t => {
  const ids = await inForm(t, () => {
    show(mine)
    flushSync(() => draft.set(draft.value.slice(1)))
    write(() => theirs.push({ id: 'c' }))
    flushSync(draft.save)
    return draft.value.map(({ id }) => id)
  })
  assert.deepEqual(ids, ['b', 'c'])
})

test('a changed draft outlasts the cut and paste of its record, during which there is no handle', async t => {
  const titles = await inForm(t, () => {
    flushSync(() => draft.set({ ...draft.value, title: 'Shed' }))
    const card = theirs.get(0)
    write(() => theirs.delete(0))
    show(undefined)
    write(() => theirs.push(card))
    show(mine.at(1))
    flushSync(draft.save)
    return mine.toJSON().map(({ title }) => title)
  })
  assert.deepEqual(titles, ['', 'Shed'])
})

test('a server renders a draft, also without a handle, and wrong arguments are named', () => {
  let shown
  function Form({ handle }) {
    shown = hooks.useDraft(handle)
    return shown.value?.title ?? 'Loading'
  }
  const renderWith = handle => renderToString(createElement(Form, { handle }))
  const doc = Doc.from({ title: 'Roof' })
  assert.equal(renderWith(undefined), 'Loading')
  assert.deepEqual([shown.isDirty, shown.save()], [false, { overlaps: [] }])
  assert.equal(renderWith(doc.as(schema.object({ title: schema.string() }))), 'Roof')
  assert.throws(() => shown.set('Shed'), /the draft must be an object or an array/)
  assert.throws(() => renderWith(doc), /handle must be the handle of an object, record or list with a schema/)
})
