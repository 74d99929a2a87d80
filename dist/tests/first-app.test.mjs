// Runs the manual's first app in Chromium. APP names a Vite project into which .ci/install has installed a release.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { launch } from '../../js/tests/support/engines/chromium.mjs'
import { sampleOf } from '../../js/tests/support/manual.mjs'
import { defer } from '../../sync-daemon/tests/clients/support/cleanup.mjs'
import { DEADLINE_MS, until } from '../../sync-daemon/tests/clients/support/wait.mjs'

const APP = process.env.APP ?? assert.fail('APP must name a project; run `bash .ci/install app`')
const MANUALS_ADDRESS = '127.0.0.1:7420'
// Without `--no`, npx would download a package of this name if the installed one were broken.
const NPX_DAEMON = ['--no', '--', 'sync-daemon']

/** Runs a server until the test ends, and returns the address that it prints. */
function serve(t, program, args) {
  // npm runs its commands in a shell, which may not pass signals on. A process group reaches them all.
  const server = spawn(program, args, { cwd: APP, detached: true, env: { ...process.env, NO_COLOR: '1' } })
  const closed = once(server, 'close')
  defer(t, async () => {
    if (server.exitCode === null) process.kill(-server.pid, 'SIGTERM')
    await closed
  })
  let output = ''
  for (const stream of [server.stdout, server.stderr]) stream.on('data', chunk => (output += chunk))
  return until(`${program} ${args.join(' ')} prints its address`, () => {
    assert.equal(server.exitCode, null, output)
    return /127\.0\.0\.1:[1-9]\d*/.exec(output)?.[0]
  })
}

/** Each page has a profile of its own, so only the daemon connects it to the others. */
async function visit(browser, url) {
  const page = await browser.newPage()
  page.setDefaultTimeout(DEADLINE_MS)
  page.on('pageerror', error => console.error(error))
  await page.goto(url)
  return page
}

test('two users share the board through `npx sync-daemon run`', async t => {
  const options = ['--listen', '127.0.0.1:0', '--data-dir', 'data', '--origin', 'http://127.0.0.1:*']
  const daemon = await serve(t, 'npx', [...NPX_DAEMON, 'run', ...options])
  const sample = sampleOf('apps/javascript/first-app.md', 'ts')
  assert.ok(sample.includes(MANUALS_ADDRESS))
  writeFileSync(join(APP, 'src/main.ts'), sample.replace(MANUALS_ADDRESS, daemon))
  const site = await serve(t, 'npm', ['run', 'dev', '--', '--host', '127.0.0.1', '--port', '0'])
  const browser = await launch()
  defer(t, () => browser.close())

  const ada = await visit(browser, `http://${site}`)
  await ada.locator('input').fill('Pack')
  await ada.getByRole('button', { name: 'Add' }).click()
  const bob = await visit(browser, `http://${site}`)
  await bob.getByRole('button', { name: 'Pack' }).waitFor()
  await ada.getByText('synced · 0 unsynced').waitFor()

  const stored = execFileSync('npx', [...NPX_DAEMON, 'get', 'board', '--to', daemon], { cwd: APP })
  const board = JSON.parse(stored)
  assert.match(board.todo[0].id, /^[\da-f-]{36}$/)
  assert.deepEqual(board, { todo: [{ id: board.todo[0].id, title: 'Pack' }] })
})
