// The app in examples/web, started as its README says, with two users.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { launch, newProfile } from './support/browser.mjs'
import { BINARY, defer, until } from './support/index.mjs'

const APP = fileURLToPath(new URL('../../examples/web', import.meta.url))
const CARD = 'Record a short demo'

async function start(t, dataDir, port) {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('SYNC_'))
  const env = { ...Object.fromEntries(inherited), SYNC_DAEMON: BINARY, DATA_DIR: dataDir, PORT: port }
  // It gets a process group of its own, as in a terminal, where Ctrl-C signals the whole group.
  const child = spawn('npm', ['start'], { cwd: APP, env, detached: true })
  let [output, isRunning] = ['', true]
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => { output += text })
  // The daemon has inherited a pipe, so this event also waits for it.
  child.on('close', () => { isRunning = false })
  const stop = async signal => {
    if (isRunning) process.kill(-child.pid, signal)
    await until('the app has stopped', () => !isRunning)
  }
  defer(t, () => stop('SIGKILL'))
  const [, url, daemon] = await until('the app has started', () => {
    assert.ok(isRunning, output)
    return /The app is at (\S+) and its daemon is at ws(\S+)\. /.exec(output)
  })
  return { url, daemon: `http${daemon}`, stop }
}

async function visit(t, browser, url, name) {
  const page = await (await newProfile(t, browser)).newPage()
  await page.goto(url)
  await page.getByLabel('Your name').fill(name)
  await page.evaluate(() => navigator.serviceWorker.ready)
  await page.getByText(CARD).waitFor()
  return page
}

const column = (page, title) => page.getByRole('region', { name: title })
const card = (page, title) => page.locator('.card', { hasText: title })
const notes = page => page.getByRole('textbox', { name: 'Notes' })
const badge = (page, text) => page.locator('.badge', { hasText: text }).waitFor()
const boardOf = page => page.locator('.column').evaluateAll(all => all.map(one => [...one.querySelectorAll('p')].map(p => p.textContent)))

/** The text of each top-level block of the notes, without the names on carets. */
const blocksOf = page => notes(page).evaluate(({ editor }) => editor.state.doc.children.map(block => block.textContent))

async function append(page, block, text) {
  const paragraph = notes(page).locator(block).first()
  const { width, height } = await paragraph.boundingBox()
  await paragraph.click({ position: { x: width - 2, y: height - 8 } })
  await page.keyboard.type(text)
}

/** Lifts a card with the mouse, and holds it over the top of a column. */
async function hold(page, title, target) {
  await card(page, title).getByText(title).hover()
  await page.mouse.down()
  const { x, y, width } = await column(page, target).locator('.cards').boundingBox()
  await page.mouse.move(x + width / 2, y + 20, { steps: 8 })
  await page.getByText(/^\s*You have moved the item/).waitFor({ state: 'attached' })
}

async function moveRightByKeyboard(page, title, target) {
  await card(page, title).getByText(title).press('Space')
  await page.getByText(/You have lifted an item/).waitFor({ state: 'attached' })
  await page.keyboard.press('ArrowRight')
  await page.getByText(/^\s*You have moved the item/).waitFor({ state: 'attached' })
  await page.keyboard.press('Space')
  await column(page, target).getByText(title).waitFor()
}

/** Drags a block of the notes by its handle, and drops it above another. */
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

async function startWithUsers(t, names) {
  assert.ok(existsSync(join(APP, 'node_modules')), 'run npm ci in examples/web first')
  const dataDir = mkdtempSync(join(tmpdir(), 'crdt-example-'))
  defer(t, () => rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 }))
  const browser = await launch()
  defer(t, () => browser.close())
  const app = await start(t, dataDir, '0')
  return { app, dataDir, users: await Promise.all(names.map(name => visit(t, browser, app.url, name))) }
}

test('two users edit the notes and the board, reload without a server, and converge', async t => {
  const { app, dataDir, users } = await startWithUsers(t, ['Ada', '<b>Bo'])
  const [ada, bo] = users

  await ada.getByRole('img', { name: '<b>Bo' }).waitFor()
  await append(bo, 'h1', ' 🚀')
  await notes(ada).locator('h1', { hasText: 'Launch plan 🚀' }).locator('.crdt-caret', { hasText: '<b>Bo' }).waitFor()
  await append(ada, 'p', ' ')
  await ada.getByRole('button', { name: 'Bold' }).click()
  await ada.locator('.tiptap:focus').waitFor()
  await ada.keyboard.type('Really.')
  await notes(bo).locator('strong', { hasText: 'Really.' }).waitFor()

  // One user deletes a card while the other drags one.
  await hold(ada, CARD, 'Doing')
  await card(bo, CARD).getByText('Ada is moving this').waitFor()
  await bo.getByLabel('Delete Polish the first screen').click()
  await ada.mouse.up()
  for (const page of users) await column(page, 'Doing').getByText(CARD).waitFor()
  for (const page of users) await badge(page, 'Saved')

  await app.stop('SIGINT')
  for (const url of [app.url, app.daemon]) await assert.rejects(fetch(url), error => error.cause.code === 'ECONNREFUSED')

  // Both move the same card to different columns, and vote for it.
  await hold(ada, CARD, 'To do')
  await ada.mouse.up()
  await column(ada, 'To do').getByText(CARD).waitFor()
  await moveRightByKeyboard(bo, CARD, 'Done')
  for (const page of users) await card(page, CARD).getByTitle('Vote').click()
  await bo.getByLabel('Add a card to Done').fill('Work offline')
  await bo.keyboard.press('Enter')
  await append(ada, 'h2', ' today')
  for (const page of users) {
    const board = await boardOf(page)
    await page.context().setOffline(true)
    await page.reload()
    await badge(page, /Offline · \d+ unsynced/)
    assert.deepEqual(await boardOf(page), board)
  }

  await start(t, dataDir, new URL(app.url).port)
  for (const page of users) await page.context().setOffline(false)
  for (const page of users) {
    await card(page, CARD).getByText('▲ 2').waitFor()
    await column(page, 'Done').getByText('Work offline').waitFor()
    await notes(page).locator('h2', { hasText: 'Things to try today' }).waitFor()
    await badge(page, 'Saved')
    assert.equal(await notes(page).locator('h1').count(), 1)
  }
  await until('the boards are equal', async () => isDeepStrictEqual(await boardOf(ada), await boardOf(bo)))
  assert.deepEqual((await boardOf(ada)).flat().sort(), [
    'Ask three teams for feedback', 'Choose a name', CARD, 'Test on a long train ride', 'Work offline', 'Write the announcement',
  ])
})

test('a dragged block takes along what an offline user types in it, and undo reverts only the move', async t => {
  const { users } = await startWithUsers(t, ['Ada', 'Bo'])
  const [ada, bo] = users
  const tasks = page => notes(page).locator('[data-type=taskList]')
  const button = (page, name) => page.getByRole('button', { name, exact: true })
  const shows = (page, blocks) => until(`the notes are ${JSON.stringify(blocks)}`, async () => isDeepStrictEqual(await blocksOf(page), blocks))
  async function bothShow(blocks) {
    for (const page of users) {
      await shows(page, blocks)
      assert.deepEqual(await tasks(page).getByRole('checkbox').evaluateAll(all => all.map(box => box.checked)), [false, true, false])
    }
  }
  await notes(ada).getByRole('cell', { name: 'Tuesday' }).waitFor()
  const [title, intro, heading, list, ...rest] = await blocksOf(ada)
  const typed = list.replace('in both.', 'in both. Even offline.')
  assert.ok(await button(ada, 'Undo').isDisabled())

  // Offline mode alone may leave an open WebSocket working, so Bo also reloads.
  await bo.context().setOffline(true)
  await bo.reload()
  await badge(bo, 'Offline')
  await dragBlock(ada, tasks(ada), notes(ada).getByText(intro))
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
})
