// An app's own tests: Vitest runs the manual's sample and those in `vitest/` against a real daemon, in each of its environments.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { newDirectory, test } from './support/devices.mjs'
import { Daemon, DEADLINE_MS } from './support/index.mjs'
import { sampleOf } from './support/manual.mjs'

const pathOf = relative => fileURLToPath(new URL(relative, import.meta.url))
const VITEST = pathOf('../node_modules/vitest/vitest.mjs')

/** The package is copied into it, because Vitest would transform a linked one, which it does not do to an installed one. */
function newProject(t) {
  const root = newDirectory(t)
  const installed = join(root, 'node_modules/@sync-daemon/crdt')
  mkdirSync(installed, { recursive: true })
  for (const part of ['dist', 'package.json']) cpSync(pathOf(`../${part}`), join(installed, part), { recursive: true })
  for (const name of ['vitest', 'ws']) symlinkSync(pathOf(`../node_modules/${name}`), join(root, 'node_modules', name), 'junction')
  cpSync(pathOf('vitest'), root, { recursive: true })
  writeFileSync(join(root, 'manual.spec.mjs'), sampleOf('apps/javascript/testing.md', 'js'))
  return root
}

// With jsdom, the daemon's messages were taken for text, and happy-dom's navigator kept the client from connecting.
for (const environment of ['node', 'jsdom', 'happy-dom']) {
  test(`an app's tests pass in the environment ${environment}`, async t => {
    const daemon = await Daemon.start(t, '--origin', 'http://localhost:3000')
    const root = newProject(t)
    const options = ['--environment', environment, '--no-file-parallelism', `--testTimeout=${DEADLINE_MS}`, `--expect.poll.timeout=${DEADLINE_MS}`]
    const env = { ...process.env, SYNC_SERVER: daemon.url, NO_COLOR: '1' }
    const { stdout } = await promisify(execFile)(process.execPath, [VITEST, 'run', ...options], { cwd: root, env })
    assert.match(stdout, /Test Files +2 passed/)
    assert.ok(!readdirSync(root).includes('crdt-data'))
  })
}
