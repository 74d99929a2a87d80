// Runs the manual's examples. loading.test.mjs also runs that of docs/apps/javascript/first-app.md in a Vite project.
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { transform } from 'esbuild'
import { launch, newProfile, servePage } from './support/browser.mjs'
import { eventually } from './support/devices.mjs'
import { Daemon, defer } from './support/index.mjs'
import { sampleOf } from './support/manual.mjs'

function examplesOf(name) {
  const page = readFileSync(new URL(`../../docs/apps/javascript/${name}`, import.meta.url), 'utf8')
  return Array.from(page.matchAll(/^```[jt]s\r?\n(.*?)^```/gms), ([, code]) => code)
}

// The first block of documents.md has the lines that all its other examples start with.
const [start, ...continuations] = examplesOf('documents.md')
const examples = [...continuations.map(code => start + code), ...examplesOf('counters.md')]
const needsBrowser = code => code.includes('indexedDB')
const importing = (location, code) => code.replace("'@sync-daemon/crdt'", JSON.stringify(location))

/** Runs an example in Node, and returns its exports. */
async function run(example) {
  const { code } = await transform(importing(import.meta.resolve('@sync-daemon/crdt'), example), { loader: 'ts' })
  return import(`data:text/javascript,${encodeURIComponent(code)}`)
}

/** Serves an example in an empty page, and starts a browser. */
async function serve(t, example) {
  const directory = mkdtempSync(join(tmpdir(), 'manual-'))
  defer(t, () => rmSync(directory, { recursive: true }))
  const entry = join(directory, 'page.ts')
  writeFileSync(entry, importing(fileURLToPath(new URL('../dist/index.js', import.meta.url)), example))
  const [server, browser] = await Promise.all([servePage(pathToFileURL(entry)), launch()])
  defer(t, () => Promise.all([server.close(), browser.close()]))
  return { server, browser }
}

test('two users share the board of the first app, and each undoes only their own clicks', async t => {
  const [board, ...others] = examplesOf('first-app.md')
  assert.deepEqual(others, [])
  const daemon = await Daemon.start(t, '--origin', 'http://127.0.0.1:*')
  const { server, browser } = await serve(t, board.replace('ws://127.0.0.1:7420', daemon.url))
  async function visit() {
    const page = await (await newProfile(t, browser)).newPage()
    await page.goto(server.origin)
    return page
  }
  const [ada, bob] = [await visit(), await visit()]
  const click = (page, name) => page.getByRole('button', { name }).click()
  async function expectColumns(...columns) {
    for (const page of [ada, bob]) await eventually(() => page.locator('p').allTextContents(), columns)
  }

  await ada.locator('input').fill('Pack')
  await click(ada, 'Add')
  await click(ada, 'Pack')
  await expectColumns('todo: ', 'done: Pack')
  await bob.locator('input').fill('Cook')
  await click(bob, 'Add')
  await expectColumns('todo: Cook', 'done: Pack')
  await click(bob, 'Undo')
  await expectColumns('todo: ', 'done: Pack')
  await click(ada, 'Undo')
  await expectColumns('todo: Pack', 'done: ')
  for (const page of [ada, bob]) await page.getByText('synced · 0 unsynced').waitFor()
})

test('without a daemon, two tabs share the board of the first app, and a reload keeps it', async t => {
  const [board] = examplesOf('first-app.md')
  // The page's own server refuses the connection, like an address where no daemon runs.
  const { server, browser } = await serve(t, board.replace('ws://127.0.0.1:7420', '/no-daemon'))
  const profile = await newProfile(t, browser)
  const [first, second] = [await profile.newPage(), await profile.newPage()]
  for (const tab of [first, second]) await tab.goto(server.origin)
  const expectCard = tab => eventually(() => tab.locator('p').allTextContents(), ['todo: Pack', 'done: '])

  await first.locator('input').fill('Pack')
  await first.getByRole('button', { name: 'Add' }).click()
  await expectCard(second)
  await second.close()
  await first.reload()
  await expectCard(first)
  await first.getByText('· 1 unsynced').waitFor()
})

test('the examples for Node run', async t => {
  t.mock.method(console, 'log', () => {})
  const inNode = examples.filter(code => !needsBrowser(code))
  assert.ok(inNode.length >= 9)
  for (const example of inNode) await run(example)
})

test('the example of two releases runs', async () => {
  const { newTab } = await run(`${sampleOf('apps/releases.md', 'ts')}\nexport { newTab }`)
  assert.equal(newTab.get('planned')[0].severity, 'critical')
})

test('the examples of moves leave the card in the other list', async () => {
  const { board } = await run(`${sampleOf('apps/moves.md', 'js')}\nexport { board }`)
  assert.deepEqual(board.toJSON(), { todo: [], done: [{ id: 1, notes: 'Bring a tent.' }] })
  const { doc } = await run(`${sampleOf('troubleshooting.md', 'js')}\nexport { doc }`)
  assert.deepEqual(doc.toJSON(), { todo: [], done: [{ id: 1, title: 'Pack' }] })
})

test('two tabs that race and reload spend the rights of a stored counter exactly once', async t => {
  const { server, browser } = await serve(t, `${examples.find(needsBrowser)}\nglobalThis.update = update\n`)
  const profile = await newProfile(t, browser)
  const load = async tab => {
    await tab.goto(server.origin)
    await tab.waitForFunction(() => globalThis.update)
    return tab
  }
  const sell = (tab, attempts) => tab.evaluate(async length => {
    const sales = await Promise.allSettled(Array.from({ length }, () => globalThis.update('tickets', counter => counter.take(1))))
    return sales.filter(sale => sale.status === 'fulfilled').length
  }, attempts)

  const [first, second] = await Promise.all([profile.newPage().then(load), profile.newPage().then(load)])
  await first.evaluate(async () => void (await globalThis.update('tickets', counter => counter.add(10))))
  assert.equal(await sell(first, 3), 3)
  await load(first)
  const sold = await Promise.all([sell(first, 6), sell(second, 6)])
  assert.equal(sold[0] + sold[1], 7)
})
