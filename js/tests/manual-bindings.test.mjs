// Checks the types of the samples for React and text fields in docs/apps/javascript/bindings.md, and uses them in Chromium with a daemon.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { launch, newProfile, servePage } from './support/browser.mjs'
import { eventually } from './support/devices.mjs'
import { Daemon, defer } from './support/index.mjs'

const PACKAGE = fileURLToPath(new URL('..', import.meta.url))
const manual = readFileSync(new URL('../../docs/apps/javascript/bindings.md', import.meta.url), 'utf8')
const [sections] = manual.split(/^## CodeMirror/m)
const samples = Array.from(sections.matchAll(/^```tsx?\r?\n(.*?)^```/gms), ([, code]) => code)
const COMPILER_OPTIONS = { strict: true, noEmit: true, skipLibCheck: true, jsx: 'react-jsx', module: 'preserve', target: 'es2022', types: [] }

let browser, directory
before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'manual-'))
  const modules = join(directory, 'node_modules')
  mkdirSync(join(modules, '@sync-daemon'), { recursive: true })
  symlinkSync(PACKAGE, join(modules, '@sync-daemon/crdt'), 'junction')
  for (const name of ['react', 'react-dom', '@types']) symlinkSync(join(PACKAGE, 'node_modules', name), join(modules, name), 'junction')
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: COMPILER_OPTIONS, include: ['sample-*'] }))
  browser = await launch()
})
after(async () => {
  rmSync(directory, { recursive: true })
  await browser?.close()
})

/** Runs the sample that contains a name, for two users. If it exports a component of that name, that is rendered. */
async function run(t, name) {
  const daemon = await Daemon.start(t, '--origin', 'http://127.0.0.1:*')
  let code = samples.find(sample => sample.includes(`${name}(`)).replace('ws://127.0.0.1:7420', daemon.url)
  if (code.includes(`export function ${name}`)) {
    code += `import { createRoot } from 'react-dom/client'\ncreateRoot(document.querySelector('main')).render(<${name} />)`
  }
  const entry = join(directory, `${name}.tsx`)
  writeFileSync(entry, code)
  const site = await servePage(pathToFileURL(entry))
  defer(t, () => site.close())
  async function visit() {
    const page = await (await newProfile(t, browser)).newPage()
    await page.goto(site.origin)
    return page
  }
  return [await visit(), await visit()]
}

const click = (page, name) => page.getByRole('button', { name }).click()

test('the samples have the right types', async () => {
  assert.equal(samples.length, 4)
  for (const [index, sample] of samples.entries()) writeFileSync(join(directory, `sample-${index}.tsx`), sample)
  const compiler = createRequire(import.meta.url).resolve('typescript/bin/tsc')
  const { stdout, code } = await promisify(execFile)(process.execPath, [compiler, '--project', directory]).catch(error => error)
  assert.equal(stdout, '')
  assert.equal(code, undefined)
})

test('the board is shared, and its button undoes a move', async t => {
  const [ada, bob] = await run(t, 'Cards')
  await click(ada, 'Add')
  await bob.getByRole('button', { name: 'New card' }).waitFor()
  await ada.getByText('synced, 0 unsynced').waitFor()
  await click(ada, 'Finish')
  await bob.getByText('Done: New card').waitFor()
  await click(ada, 'Undo')
  await bob.getByRole('button', { name: 'New card' }).waitFor()
})

test('the tracker lists, searches, edits and undoes', async t => {
  const [ada, bob] = await run(t, 'Tracker')
  await bob.getByText('No open issues').waitFor()
  await click(ada, 'New issue')
  await ada.getByPlaceholder('Title').fill('Crash')
  await bob.getByRole('listitem').getByText('Crash').click()
  await eventually(() => bob.getByPlaceholder('Title').inputValue(), 'Crash')
  await bob.getByLabel('Done').click()
  await ada.getByText('No open issues').waitFor()
  await click(bob, 'Undo')
  await ada.getByRole('listitem').getByText('Crash').waitFor()
  await ada.getByPlaceholder('Search').fill('Typo')
  await ada.getByText('No open issues').waitFor()
})

test('the form follows the other user until it has changes, and saves only those', async t => {
  const [ada, bob] = await run(t, 'Cards')
  await click(ada, 'Add')
  for (const page of [ada, bob]) await click(page, 'New card')
  await ada.getByPlaceholder('Title').fill('Pack')
  await click(ada, 'Save')
  await eventually(() => bob.getByPlaceholder('Title').inputValue(), 'Pack')
  await ada.getByPlaceholder('Title').fill('Pack bags')
  await bob.getByPlaceholder('Owner').fill('Bob')
  for (const page of [bob, ada]) await click(page, 'Save')
  const fields = page => page.locator('input').evaluateAll(all => all.map(input => input.value))
  for (const page of [ada, bob]) await eventually(() => fields(page), ['Pack bags', 'Bob'])
  await click(ada, 'Undo')
  for (const page of [ada, bob]) await eventually(() => fields(page), ['Pack', 'Bob'])
})

test('the form says so if its card is gone, and keeps what was typed', async t => {
  const [ada, bob] = await run(t, 'Cards')
  await click(ada, 'Add')
  await click(bob, 'New card')
  await bob.getByPlaceholder('Owner').fill('Bob')
  await click(ada, 'Undo')
  await eventually(() => bob.getByRole('button', { name: 'New card' }).count(), 0)
  await click(bob, 'Save')
  await eventually(() => bob.getByText('was deleted').count(), 1)
  assert.equal(await bob.getByPlaceholder('Owner').inputValue(), 'Bob')
})

test('an attached file becomes a link for the other user', async t => {
  const [ada, bob] = await run(t, 'Ticket')
  await ada.locator('input').setInputFiles({ name: 'seat.txt', mimeType: 'text/plain', buffer: Buffer.from('12A') })
  const content = await bob.getByRole('link', { name: 'Ticket' }).evaluate(async ({ href }) => (await fetch(href)).text())
  assert.equal(content, '12A')
})

test('the text area is shared, and its button undoes', async t => {
  const [ada, bob] = await run(t, 'bindInput')
  await ada.locator('textarea').fill('Agenda')
  await eventually(() => bob.locator('textarea').inputValue(), 'Agenda')
  await click(ada, 'Undo')
  await eventually(() => bob.locator('textarea').inputValue(), '')
})
