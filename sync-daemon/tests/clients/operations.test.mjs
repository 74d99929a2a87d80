// Runs docs/operations.md as a reader would, in one Bash session. Each block must print the lines that it marks with `#>`.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { defer } from './support/cleanup.mjs'
import { until } from './support/wait.mjs'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const BINARY = resolve(process.env.SYNC_DAEMON ?? join(ROOT, 'target/debug/sync-daemon'))
const PAGE = readFileSync(join(ROOT, 'docs/operations.md'), 'utf8')
const PORT = /\b(742\d|9090)\b/g
const missing = ['openssl', 'curl', 'jq', 'prometheus', 'promtool'].filter(tool => spawnSync(tool, ['--help']).error)

/** Replaces the page's ports with free ones. These lie below the range from which the system picks, so no other test gets them meanwhile. */
async function withFreePorts(page) {
  const ports = new Map()
  let next = 10_000 + Math.floor(Math.random() * 20_000)
  for (const port of new Set(page.match(PORT))) {
    while (!ports.has(port)) {
      const server = createServer().listen(next, '127.0.0.1')
      if (await once(server, 'listening').catch(() => false)) ports.set(port, next)
      await new Promise(done => server.close(done))
      next++
    }
  }
  return page.replace(PORT, port => ports.get(port))
}

/** The page's commands, each with patterns for the lines that it promises. */
function steps(page) {
  const blocks = page.matchAll(/(?<!<!-- not tested -->\n)^```sh\n(.*?)^```$/gms)
  const pattern = line => new RegExp(`^${line.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '.*')}$`, 'm')
  return [...blocks].map(([, commands]) => ({ commands, promised: commands.match(/(?<=^#> ).*/gm)?.map(pattern) ?? [] }))
}

/** Sends a signal to a process group, and returns whether it has any process. */
function signalGroup(leader, signal) {
  try {
    return process.kill(-leader.pid, signal)
  } catch {
    return false
  }
}

test('the guide says what to do for every alert', () => {
  const alerts = [...readFileSync(join(ROOT, 'dist/prometheus/alerts.yml'), 'utf8').matchAll(/alert: SyncDaemon(\w+)/g)]
  const listed = PAGE.split('### Respond to an alert')[1].match(/^\| `\w+`[^|]*/gm).join().match(/\w+/g)
  assert.deepEqual(listed.sort(), alerts.map(([, name]) => name).sort())
})

test('the guide runs as typed', { skip: missing.length > 0 && !process.env.CI && `needs ${missing.join(', ')}` }, async t => {
  const home = mkdtempSync(join(tmpdir(), 'sync-daemon-guide-'))
  defer(t, () => rmSync(home, { recursive: true, maxRetries: 5 }))
  mkdirSync(join(home, 'bin'))
  symlinkSync(BINARY, join(home, 'bin/sync-daemon'))
  const guide = steps(await withFreePorts(PAGE))
  const separator = '=== next step ===\n'
  writeFileSync(join(home, 'guide.sh'), guide.map(step => `printf '${separator}'\n${step.commands}`).join(''))

  const log = openSync(join(home, 'output'), 'a')
  const outputs = () => readFileSync(join(home, 'output'), 'utf8').split(separator).slice(1)
  const env = { HOME: home, PATH: join(home, 'bin') + delimiter + process.env.PATH }
  const shell = spawn('bash', ['-euo', 'pipefail', join(home, 'guide.sh')], { cwd: ROOT, env, detached: true, stdio: ['ignore', log, log] })
  const kill = () => signalGroup(shell, 'SIGKILL')
  defer(t, kill)
  process.on('exit', kill)
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

  const ended = () => shell.exitCode !== null || shell.signalCode !== null
  for (const [index, { commands, promised }] of guide.entries()) {
    const report = () => `${commands}\nprinted:\n${outputs()[index]?.slice(-4000)}`
    const passed = () => outputs().length > index + 1 || shell.exitCode === 0
    await until('the step ends', () => passed() || ended()).catch(() => assert.fail(`this step hangs:\n${report()}`))
    assert.ok(passed(), `this step failed:\n${report()}`)
    for (const line of promised) assert.match(outputs()[index], line, `${line} is missing:\n${report()}`)
  }
  assert.equal(signalGroup(shell, 0), false, 'the guide leaves a process running')
  for (const name of ['n1', 'n2', 'n3']) {
    const daemonLog = readFileSync(join(home, `sync-cluster/${name}.log`), 'utf8')
    assert.doesNotMatch(daemonLog, /ERROR|panicked/)
    assert.match(daemonLog, /access-token changed/, `${name} shows its own token, and not the operator's`)
  }
})
