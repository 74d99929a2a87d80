// Runs the first example of each page below in Bash.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { patternOf, promisedLines, Shell, skipWithout, withFreePorts } from './support/shell.mjs'
import { until } from './support/wait.mjs'

const PAGES = [
  'daemons/mesh', 'daemons/pairing', 'daemons/peers', 'daemons/sites',
  'production/access', 'production/http', 'production/identity', 'production/quotas', 'production/retention', 'production/security',
]
/** The later examples of these pages continue the first. */
const CONTINUED = ['daemons/mesh']
const DEFAULT_ADDRESSES = 'export SYNC_LISTEN=127.0.0.1:7420 SYNC_TO=127.0.0.1:7420'

const countErrors = lines => lines.filter(line => /^error:|script\.sh: line|ERROR|panicked/.test(line)).length

describe('first examples', { concurrency: 3, skip: skipWithout(['bash', 'openssl', 'curl', 'jq']) }, () => {
  for (const name of PAGES) {
    test(`${name}.md prints the output that it shows`, async t => {
      const page = readFileSync(new URL(`../../../docs/${name}.md`, import.meta.url), 'utf8')
      const examples = page.match(/(?<=^```sh\n).*?(?=^```$)/gms)
      const commands = CONTINUED.includes(name) ? examples.join('') : examples[0]
      // With `wait`, the script ends only if the example stops its daemons.
      const script = await withFreePorts(`${DEFAULT_ADDRESSES}\n${commands}wait`)
      const promised = promisedLines(script)
      assert.notEqual(promised.length, 0, 'the example shows no output')

      const shell = new Shell(t, script)
      await until('the example ends', () => shell.hasEnded).catch(() => assert.fail(`the example hangs:\n${shell.output}`))
      assert.match(shell.output, patternOf(promised))
      assert.equal(countErrors(shell.output.split('\n')), countErrors(promised), `the example has an unexpected error:\n${shell.output}`)
    })
  }
})

test('daemons/sites.md sets up three sites with TLS, and shuts one out', { skip: skipWithout(['bash', 'openssl']) }, async t => {
  const page = readFileSync(new URL('../../../docs/daemons/sites.md', import.meta.url), 'utf8')
  const [, prepare, run, check, shutOut] = page.match(/(?<=^```sh\n).*?(?=^```$)/gms)
  // A port of this machine stands in for each host.
  const start = (name, port) => {
    const command = run.trim().replace('--name shop-1', `--name ${name}`).replace('0.0.0.0:7420', `127.0.0.1:${port}`)
      .replace('shop-1.example:7420', `localhost:${port}`)
    return `(cd ${name} && SYNC_DATA_DIR=data exec ${name === 'hub' ? command.replace(/--peer \S+/, '') : command}) &`
  }
  const script = await withFreePorts([
    prepare.replace('$name.example', 'localhost'),
    ...['hub', 'shop-1', 'shop-2', 'shop-3'].map((name, index) => start(name, 7420 + index)),
    check.replace('sync-daemon status --cluster', "until $& 2>&1 | grep '^CONVERGED: 4'; do sleep 1; done"),
    shutOut,
    'sync-daemon put notes/late title=secret --disks 3',
    'until sync-daemon status --cluster; do sleep 1; done',
    '#> CONVERGED: 3 daemons…',
    'sync-daemon get notes/late --to wss://localhost:7423',
    '#> error: …no such document…',
    'echo "files at the sites with the signing key: $(grep -rlF -f keys hub shop-* | wc -l)"',
    '#> files at the sites with the signing key: 0',
    'kill $(jobs -p); wait',
  ].join('\n').replaceAll('hub.example', 'localhost'))

  const shell = new Shell(t, script)
  await until('the example ends', () => shell.hasEnded).catch(() => assert.fail(`the example hangs:\n${shell.output}`))
  assert.match(shell.output, patternOf(promisedLines(script)))
})
