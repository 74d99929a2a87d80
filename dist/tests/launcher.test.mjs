// Tests the launcher of the npm packages with a shell in the place of the program.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'

const CARRIER = `@sync-daemon/tool-${process.platform}-${process.arch}`
const IDLE = 'echo ready; while :; do sleep 0.1; done'

/** Lays out the two packages as npm does. */
function install(t, { version = '1.0.0', optionalDependencies = { [CARRIER]: '1.0.0' } } = {}) {
  const root = mkdtempSync(join(tmpdir(), 'launcher-'))
  t.after(() => rmSync(root, { recursive: true }))
  const launcher = join(root, 'node_modules/tool/launcher.mjs')
  cpSync(new URL('../npm/launcher.mjs', import.meta.url), launcher)
  writeFileSync(join(launcher, '../package.json'), JSON.stringify({ name: 'tool', version: '1.0.0', optionalDependencies }))
  const carrier = join(root, 'node_modules', CARRIER)
  mkdirSync(carrier, { recursive: true })
  writeFileSync(join(carrier, 'package.json'), JSON.stringify({ name: CARRIER, version }))
  writeFileSync(join(carrier, 'tool'), '#!/bin/sh\nexec sh "$@"\n', { mode: 0o755 })
  return { launcher, carrier }
}

function run(launcher, args = [], input = '') {
  return spawnSync(process.execPath, [launcher, ...args], { input, encoding: 'utf8' })
}

function assertRefuses(launcher, message) {
  const { status, stderr } = run(launcher)
  assert.match(stderr, message)
  assert.equal(status, 1)
}

test('arguments, input, both outputs and the exit code pass through', t => {
  const { launcher } = install(t)
  const { status, stdout, stderr } = run(launcher, ['-c', 'cat; echo "$0" >&2; exit 3', 'two words'], 'input')
  assert.equal(stdout, 'input')
  assert.equal(stderr, 'two words\n')
  assert.equal(status, 3)
})

for (const signal of ['HUP', 'INT', 'QUIT', 'TERM', 'USR1', 'USR2']) {
  test(`the program gets SIG${signal}, and chooses the exit code`, async t => {
    const { launcher } = install(t)
    const child = spawn(process.execPath, [launcher, '-c', `trap 'exit 7' ${signal}; ${IDLE}`])
    await once(child.stdout, 'data')
    child.kill(`SIG${signal}`)
    const [code] = await once(child, 'exit')
    assert.equal(code, 7)
  })
}

test('Ctrl-C in a terminal is not passed on, because the program has got it too', async t => {
  const { launcher } = install(t)
  // Only the launcher gets the signals here. It handles them in order, so SIGINT would arrive first.
  const script = `trap 'echo INT' INT; trap 'echo TERM; exit' TERM; kill -INT $PPID; kill -TERM $PPID; ${IDLE}`
  const inTerminal = 'import pty, sys; pty.spawn(sys.argv[1:])'
  const terminal = spawn('python3', ['-c', inTerminal, process.execPath, launcher, '-c', script])
  const output = await text(terminal.stdout)
  assert.match(output, /TERM/)
  assert.doesNotMatch(output, /INT/)
})

test('a signal that ends the program ends the launcher', t => {
  const { launcher } = install(t)
  assert.equal(run(launcher, ['-c', 'kill -TERM $$']).signal, 'SIGTERM')
  assert.equal(run(launcher, ['-c', 'kill -KILL $$']).signal, 'SIGKILL')
  assert.equal(run(launcher, ['-c', 'kill -PIPE $$']).status, 141)
})

test('a missing package is named, with the file to install', t => {
  const { launcher, carrier } = install(t)
  rmSync(carrier, { recursive: true })
  assertRefuses(launcher, new RegExp(`${CARRIER}, .* is not installed.\nInstall sync-daemon-tool-.*-1.0.0.tgz`))
})

test('a program of another release is refused', t => {
  const { launcher } = install(t, { version: '0.9.0' })
  assertRefuses(launcher, /has version 1.0.0, but .* has 0.9.0/)
})

test('a platform without a build is named', t => {
  const { launcher } = install(t, { optionalDependencies: {} })
  assertRefuses(launcher, new RegExp(`no build for ${process.platform}-${process.arch}`))
})

test('a program that cannot start is named', t => {
  const { launcher, carrier } = install(t)
  chmodSync(join(carrier, 'tool'), 0o644)
  assertRefuses(launcher, /cannot run .*tool: .*EACCES/)
})
