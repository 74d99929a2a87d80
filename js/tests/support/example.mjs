// Starts the app in examples/web as its README says, and signs users in.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { launch, newProfile } from './browser.mjs'
import { BINARY, defer, until } from './index.mjs'

const APP = fileURLToPath(new URL('../../../examples/web', import.meta.url))
export const SEEDED = ['Launch plan', 'Trip to Lisbon', 'Reading list']

export async function start(t, dataDir, port, settings) {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('SYNC_'))
  const env = { ...Object.fromEntries(inherited), SYNC_DAEMON: BINARY, DATA_DIR: dataDir, PORT: port, ...settings }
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

export async function startWithUsers(t, names, settings) {
  assert.ok(existsSync(join(APP, 'node_modules')), 'run npm ci in examples/web first')
  const dataDir = mkdtempSync(join(tmpdir(), 'crdt-example-'))
  defer(t, () => rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 }))
  const browser = await launch()
  defer(t, () => browser.close())
  const app = await start(t, dataDir, '0', settings)
  async function visit(name) {
    const page = await (await newProfile(t, browser)).newPage()
    await page.goto(app.url)
    await signIn(page, name)
    await page.evaluate(() => navigator.serviceWorker.ready)
    await lists(page, SEEDED)
    await badge(page, 'Saved')
    return page
  }
  return { app, dataDir, users: await Promise.all(names.map(visit)) }
}

export const note = page => page.getByRole('textbox', { name: 'Note' })
export const button = (page, name) => page.getByRole('button', { name, exact: true })
export const badge = (page, text) => page.locator('.badge').getByText(text, { exact: true }).waitFor()
export const titlesOf = page => page.locator('nav a b').allTextContents()
export const lists = (page, titles) => until(`the list is ${titles}`, async () => isDeepStrictEqual(await titlesOf(page), titles))

export async function signIn(page, name) {
  await page.getByLabel('Your name').fill(name)
  await button(page, 'Sign in').click()
}

export async function choose(page, title) {
  await page.locator('nav a', { hasText: title }).click()
  await note(page).locator('h1', { hasText: title }).waitFor()
}

/** Offline mode alone may leave an open WebSocket working. */
export async function reloadOffline(page) {
  await page.context().setOffline(true)
  await page.reload()
  await badge(page, /^Offline/)
  assert.doesNotMatch(String(await page.getByRole('alert').allTextContents()), /token/)
}
