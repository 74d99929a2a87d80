// Runs docs/production/operations.md as a reader would, in one Bash session. Each block must print the lines that it marks with `#>`.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { patternOf, promisedLines, Shell, skipWithout, withFreePorts } from './support/shell.mjs'
import { until } from './support/wait.mjs'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const PAGE = readFileSync(join(ROOT, 'docs/production/operations.md'), 'utf8')

/** The page's blocks of commands. */
function steps(page) {
  const blocks = page.matchAll(/(?<!<!-- not tested -->\n)^```sh\n(.*?)^```$/gms)
  return Array.from(blocks, ([, commands]) => commands)
}

test('the guide says what to do for every alert', () => {
  const alerts = [...readFileSync(join(ROOT, 'dist/prometheus/alerts.yml'), 'utf8').matchAll(/alert: SyncDaemon(\w+)/g)]
  const listed = PAGE.split('### Respond to an alert')[1].match(/^\| `\w+`[^|]*/gm).join().match(/\w+/g)
  assert.deepEqual(listed.sort(), alerts.map(([, name]) => name).sort())
})

test('the guide runs as typed', { skip: skipWithout(['openssl', 'curl', 'jq', 'prometheus', 'promtool']) }, async t => {
  const guide = steps(await withFreePorts(PAGE))
  const separator = '=== next step ===\n'
  const script = guide.map(commands => `printf '${separator}'\n${commands}`).join('')
  const shell = new Shell(t, `set -eo pipefail\n${script}`, ROOT)
  const outputs = () => shell.output.split(separator).slice(1)

  for (const [index, commands] of guide.entries()) {
    const report = () => `${commands}\nprinted:\n${outputs()[index]?.slice(-4000)}`
    const passed = () => outputs().length > index + 1 || shell.hasSucceeded
    await until('the step ends', () => passed() || shell.hasEnded).catch(() => assert.fail(`this step hangs:\n${report()}`))
    assert.ok(passed(), `this step failed:\n${report()}`)
    for (const line of promisedLines(commands)) assert.match(outputs()[index], patternOf([line]), `${line} is missing:\n${report()}`)
  }
  assert.equal(shell.hasProcesses, false, 'the guide leaves a process running')
  for (const name of ['n1', 'n2', 'n3']) {
    const daemonLog = readFileSync(join(shell.home, `sync-cluster/${name}.log`), 'utf8')
    assert.doesNotMatch(daemonLog, /ERROR|panicked/)
    assert.match(daemonLog, /access-token changed/, `${name} shows its own token, and not the operator's`)
  }
})
