// Runs the examples of the three jobs, which the README and the site's first page share.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { test, type TestContext } from 'node:test'

import { BINARY } from '../../sync-daemon/tests/clients/support/daemon.mjs'
import {
  patternOf,
  promisedLines,
  Shell,
  withFreePorts,
} from '../../sync-daemon/tests/clients/support/shell.mjs'
import { until } from '../../sync-daemon/tests/clients/support/wait.mjs'

function examplesOf(page: string): string[] {
  const blocks = readFileSync(`../${page}`, 'utf8').matchAll(/^```\w+\n(.*?)^```$/gms)
  return Array.from(blocks, ([, code = '']) => code)
}

const examples = examplesOf('docs/index.md')
const [app = '', daemons = '', type = '', fuzzing = ''] = examples

/** Runs a script in an empty folder, and checks the lines of output that it shows. */
async function check(t: TestContext, commands: string): Promise<void> {
  const script = (await withFreePorts(`
export SYNC_LISTEN=127.0.0.1:7420 SYNC_TO=127.0.0.1:7420
PATH=$PATH:${dirname(resolve(BINARY))}
${commands}
wait`)) as string
  const promised = promisedLines(script) as string[]
  assert.notEqual(promised.length, 0)
  const shell = new Shell(t, script)
  await until('the example ends', () => shell.hasEnded)
  assert.match(shell.output, patternOf(promised))
}

await test('the README has the same examples, after its two commands', () => {
  assert.deepEqual(examplesOf('README.md').slice(1), examples)
})

await test("the app's edit reaches the daemon", (t) =>
  check(
    t,
    `
mkdir -p node_modules/@sync-daemon
ln -s ${resolve('../js')} node_modules/@sync-daemon/crdt
cat > app.mjs <<'END'
${app}END
sync-daemon run &
node app.mjs
sync-daemon get notes title
#> buy milk
kill %1`,
  ))

await test('a write reaches the second daemon', (t) => check(t, daemons))

await test('the kit finds the bug', (t) => check(t, `cat > flag.py <<'END'\n${type}END\n${fuzzing}`))
