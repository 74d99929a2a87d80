// The app in examples/web, started as its README says, with two users.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { openWorkspace } from '@sync-daemon/crdt'
import { badge, button, choose, lists, note, reloadOffline, SEEDED, signIn, start, startWithUsers, titlesOf } from './support/example.mjs'
import { defer, until } from './support/index.mjs'

/** The text of each top-level block of the note, without the names on carets. */
const blocksOf = page => note(page).evaluate(({ editor }) => editor.state.doc.children.map(block => block.textContent))

/** The pictures of these tests differ in their widths. */
const showsPictures = (page, widths) => until(`the pictures are ${widths} pixels wide`, async () => {
  return isDeepStrictEqual(await note(page).locator('figure img').evaluateAll(all => all.map(image => image.naturalWidth)), widths)
})

async function write(page, text) {
  await button(page, 'New note').click()
  await page.locator('.tiptap:focus', { hasNotText: /\w/ }).waitFor()
  assert.equal(await note(page).locator('h1').evaluate(title => getComputedStyle(title, '::before').content), '"Title"')
  await page.keyboard.type(text)
}

/** Clicks a button, answers the question that it asks, and returns that. */
async function answer(page, name, choice) {
  const [question] = await Promise.all([page.waitForEvent('dialog').then(dialog => dialog[choice]().then(() => dialog.message())), button(page, name).click()])
  return question
}

/** A PNG of noise, which takes about 400 bytes for each pixel of its width. */
async function picture(page, width) {
  const url = await page.evaluate(width => {
    const context = Object.assign(document.createElement('canvas'), { width, height: 100 }).getContext('2d')
    context.putImageData(new ImageData(Uint8ClampedArray.from({ length: 400 * width }, () => Math.random() * 256), width), 0, 0)
    return context.canvas.toDataURL()
  }, width)
  return { name: 'noise.png', mimeType: 'image/png', buffer: Buffer.from(url.split(',')[1], 'base64') }
}

async function addPicture(page, width) {
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), button(page, 'Add picture').click()])
  await chooser.setFiles(await picture(page, width))
}

/** Pastes a picture, or drops it on an element. */
async function transferPicture(element, type, width) {
  await element.evaluate((target, { type, bytes }) => {
    const [data, { x, y }] = [new DataTransfer(), target.getBoundingClientRect()]
    data.items.add(new File([Uint8Array.from(bytes)], 'noise.png', { type: 'image/png' }))
    const init = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data, clientX: x + 1, clientY: y + 5 }
    target.dispatchEvent(type === 'paste' ? new ClipboardEvent(type, init) : new DragEvent(type, init))
  }, { type, bytes: [...(await picture(element.page(), width)).buffer] })
}

async function append(page, block, text) {
  const paragraph = note(page).locator(block).first()
  const { width, height } = await paragraph.boundingBox()
  await paragraph.click({ position: { x: width - 2, y: height - 8 } })
  await page.keyboard.type(text)
}

/** Drags a block of the note by its handle, and drops it above another. */
async function dragBlock(page, block, target) {
  await block.hover()
  const handle = page.getByTitle('Drag to move')
  await until('the handle is beside the block', async () => Math.abs((await handle.boundingBox())?.y - (await block.boundingBox()).y) < 2)
  await handle.hover()
  await page.mouse.down()
  const { x, y } = await target.boundingBox()
  await page.mouse.move(x + 2, y + 4, { steps: 8 })
  await page.mouse.up()
}

test('two users write together, and without a server they search and edit notes that they never opened', async t => {
  const { app, dataDir, users } = await startWithUsers(t, ['Ada', '<b>Bo'])
  const [ada, bo] = users

  await write(ada, 'Groceries\nOat milk')
  await choose(bo, 'Groceries')
  await ada.getByRole('img', { name: '<b>Bo' }).waitFor()
  await append(bo, 'h1', ' 🛒')
  await note(ada).locator('h1', { hasText: 'Groceries 🛒' }).locator('.crdt-caret', { hasText: '<b>Bo' }).waitFor()
  await addPicture(ada, 30)
  await showsPictures(bo, [30])
  await ada.keyboard.type('Below')
  await note(bo).getByText('Below').waitFor()
  assert.deepEqual(await blocksOf(bo), ['Groceries 🛒', 'Oat milk', '', 'Below'])
  await showsPictures(bo, [30])
  await transferPicture(note(ada), 'paste', 40)
  await showsPictures(ada, [30, 40])
  await transferPicture(note(ada).locator('h1'), 'drop', 20)
  await showsPictures(bo, [20, 30, 40])
  for (const page of users) await badge(page, 'Saved')

  await app.stop('SIGINT')
  for (const url of [app.url, app.daemon]) await assert.rejects(fetch(url), error => error.cause.code === 'ECONNREFUSED')
  // The browser still has a network here. By the second failure, the app shows the outcome of the first.
  for (let attempt = 0; attempt < 2; attempt++) await ada.waitForEvent('requestfailed', request => request.url().includes('demo-token'))
  await badge(ada, 'Offline')
  assert.deepEqual(await ada.getByRole('alert').allTextContents(), [])
  for (const page of users) await reloadOffline(page)
  await showsPictures(bo, [20, 30, 40])
  await bo.getByLabel('Search').fill('ferr castle')
  await lists(bo, ['Trip to Lisbon'])
  await choose(bo, 'Trip to Lisbon')
  await append(bo, 'p', ' Bring sunscreen.')
  await addPicture(bo, 50)
  await showsPictures(bo, [50])
  await bo.getByLabel('Search').fill('')
  await choose(bo, 'Reading list')
  await answer(bo, 'Delete note', 'accept')
  await lists(bo, ['Groceries 🛒', 'Launch plan', 'Trip to Lisbon'])
  // The list changes before the deletion is stored. A reload until then would open the deleted note again.
  await bo.getByText('Choose a note').waitFor()
  await reloadOffline(bo)
  await badge(bo, /Offline · \d+ unsynced/)
  assert.deepEqual(await bo.getByRole('alert').allTextContents(), [])

  // The results of a search follow the edits of a note that neither user has open.
  await ada.getByLabel('Search').fill('sunscreen')
  await lists(ada, [])
  await start(t, dataDir, new URL(app.url).port)
  await bo.route('**/v1/attachment/**', route => route.abort())
  for (const page of users) await page.context().setOffline(false)
  await choose(ada, 'Trip to Lisbon')
  await note(ada).getByText('Waiting for this picture').waitFor()
  await bo.unrouteAll()
  await showsPictures(ada, [50])
  await ada.getByLabel('Search').fill('')
  await lists(ada, ['Groceries 🛒', 'Launch plan', 'Trip to Lisbon'])
  for (const page of users) await badge(page, 'Saved')
})

test('a picture that is pasted into another note outlives the first one', async t => {
  const { users: [ada, bo] } = await startWithUsers(t, ['Ada', 'Bo'])
  async function take(index, shortcut) {
    await note(ada).locator('figure img').nth(index).click()
    await note(ada).locator('.ProseMirror-selectednode').waitFor()
    await ada.keyboard.press(shortcut)
  }
  async function pasteInto(title, widths) {
    await choose(ada, title)
    await append(ada, 'p', '')
    await ada.keyboard.press('ControlOrMeta+v')
    await showsPictures(ada, widths)
  }

  await write(ada, 'Album\n')
  await addPicture(ada, 30)
  await showsPictures(ada, [30])
  await addPicture(ada, 40)
  await showsPictures(ada, [30, 40])
  await badge(ada, 'Saved')

  // After a reload, only the first note has the file.
  await take(0, 'ControlOrMeta+c')
  await reloadOffline(ada)
  await pasteInto('Trip to Lisbon', [30])

  // Here the first note is gone before the paste.
  await choose(ada, 'Album')
  await showsPictures(ada, [30, 40])
  await take(1, 'ControlOrMeta+x')
  await showsPictures(ada, [30])
  await answer(ada, 'Delete note', 'accept')
  await ada.getByText('Choose a note').waitFor()
  await pasteInto('Reading list', [40])

  await ada.context().setOffline(false)
  await badge(ada, 'Saved')
  await lists(bo, SEEDED)
  await choose(bo, 'Trip to Lisbon')
  await showsPictures(bo, [30])
  await choose(bo, 'Reading list')
  await showsPictures(bo, [40])

  // Without a file for the picture, the app says so instead of pasting a reference that would never load.
  await ada.reload()
  await choose(ada, 'Launch plan')
  await append(ada, 'p', '')
  const refusal = ada.waitForEvent('dialog').then(dialog => dialog.accept().then(() => dialog.message()))
  await ada.keyboard.press('ControlOrMeta+v')
  assert.match(await refusal, /A picture cannot be pasted/)
  assert.equal(await note(ada).locator('figure').count(), 0)
})

// These share one start, which takes longer than each of them.
test('two users with a small quota', async t => {
  const started = await startWithUsers(t, ['Ada', 'Bo'], { SYNC_QUOTA: 'notes/* bytes=200KB' })
  await t.test('a dragged block takes along what an offline user types in it, and undo reverts only the move', () => dragAndUndo(started.users))
  await t.test('refused changes can be sent again or discarded', () => handleRefusals(started.users))
  await t.test('the list has pages, and logging out asks about unsent changes and signs out all tabs', t => pageAndLogOut(t, started))
})

async function dragAndUndo(users) {
  const [ada, bo] = users
  for (const page of users) await choose(page, 'Launch plan')
  const tasks = page => note(page).locator('[data-type=taskList]')
  const shows = (page, blocks) => until(`the note is ${JSON.stringify(blocks)}`, async () => isDeepStrictEqual(await blocksOf(page), blocks))
  async function bothShow(blocks) {
    for (const page of users) {
      await shows(page, blocks)
      assert.deepEqual(await tasks(page).getByRole('checkbox').evaluateAll(all => all.map(box => box.checked)), [false, true, false, false])
    }
  }
  await note(ada).getByRole('cell', { name: 'Tuesday' }).waitFor()
  const [title, intro, heading, list, ...rest] = await blocksOf(ada)
  const typed = list.replace('in both.', 'in both. Even offline.')
  assert.ok(await button(ada, 'Undo').isDisabled())

  await reloadOffline(bo)
  await dragBlock(ada, tasks(ada), note(ada).getByText(intro))
  await shows(ada, [title, list, intro, heading, ...rest])
  await append(bo, 'li p', ' Even offline.')
  await tasks(bo).getByRole('checkbox').nth(1).check()
  await badge(ada, 'Saved')
  await badge(bo, /Offline · \d+ unsynced/)
  assert.deepEqual(await blocksOf(ada), [title, list, intro, heading, ...rest])
  assert.deepEqual(await blocksOf(bo), [title, intro, heading, typed, ...rest])

  await bo.context().setOffline(false)
  await bothShow([title, typed, intro, heading, ...rest])
  await button(ada, 'Undo').click()
  await bothShow([title, intro, heading, typed, ...rest])
  assert.ok(await button(ada, 'Undo').isDisabled())
  await button(ada, 'Redo').click()
  await bothShow([title, typed, intro, heading, ...rest])
}

async function handleRefusals([ada, bo]) {
  const refusal = title => ada.locator('header').getByRole('alert').filter({ hasText: title })

  await choose(ada, 'Trip to Lisbon')
  await addPicture(ada, 1000)
  await refusal(/Trip to Lisbon.*quota/).waitFor()
  await badge(ada, /^Not saved/)
  await Promise.all([ada.waitForRequest(/demo-token/), button(ada, 'Retry').click()])
  await answer(ada, 'Discard', 'accept')
  await badge(ada, 'Saved')
  await note(ada).getByText('Take the tram').waitFor()

  await choose(ada, 'Reading list')
  await reloadOffline(ada)
  await append(ada, 'p', ' Too late.')
  await choose(bo, 'Reading list')
  await answer(bo, 'Delete note', 'accept')
  await lists(bo, SEEDED.slice(0, 2))
  await badge(bo, 'Saved')
  await ada.context().setOffline(false)
  await refusal('the document was deleted').waitFor()
  await lists(ada, SEEDED.slice(0, 2))
  await note(ada).getByText('Too late.').waitFor()
  await answer(ada, 'Discard', 'accept')
  await badge(ada, 'Saved')
}

async function pageAndLogOut(t, { app, dataDir, users: [ada] }) {
  const kept = await titlesOf(ada)
  const token = await (await fetch(`${app.url}demo-token?user=Bo`, { method: 'POST' })).text()
  const workspace = await openWorkspace({ prefix: 'notes/', server: app.daemon, token, directory: join(dataDir, 'bo') })
  defer(t, () => workspace.close())
  const older = Array.from({ length: 21 - kept.length }, (_, index) => `Note ${index}`)
  for (const [index, title] of older.entries()) {
    const doc = await workspace.open(`notes/${index}`)
    doc.put('createdAt', 100 - index)
    doc.text('body').insert(0, title)
    await doc.close()
  }
  await ada.getByText('1–20 of 21').waitFor()
  await button(ada, 'Older').click()
  await lists(ada, older.slice(-1))
  await workspace.delete(`notes/${older.length - 1}`)
  const firstPage = [...kept, ...older.slice(0, -1)]
  await lists(ada, firstPage)

  await reloadOffline(ada)
  const tab = await ada.context().newPage()
  await tab.goto(app.url)
  await write(tab, 'Secret')
  await ada.locator('nav a', { hasText: 'Secret' }).waitFor()
  assert.match(await answer(ada, 'Log out', 'dismiss'), /• Secret \(edits: \d+, pictures: 0\)/)
  await choose(ada, 'Secret')
  await answer(ada, 'Log out', 'accept')
  for (const page of [ada, tab]) await button(page, 'Sign in').waitFor()

  await signIn(ada, 'Ada')
  await tab.getByText('The notes have not arrived yet.').waitFor()
  await ada.context().setOffline(false)
  for (const page of [ada, tab]) await badge(page, 'Saved')
  for (const page of [ada, tab]) await lists(page, firstPage)
}
