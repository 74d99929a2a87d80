// The Rust examples of the latest release work with the current crates and daemon. `.ci/compatibility` builds them and runs this file.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { defer } from './support/cleanup.mjs'
import { Daemon, env } from './support/daemon.mjs'
import { newFolder } from './support/samples.mjs'
import { until } from './support/wait.mjs'

const EXAMPLES = process.env.RELEASED_EXAMPLES
assert.ok(EXAMPLES, 'set RELEASED_EXAMPLES to the folder of the built examples')

/** These need a daemon and a user. The others check their own results. */
const APPS = ['chat', 'form', 'todo', 'vault']

const optionsOf = (folder, daemon) => ({ cwd: folder, env: { ...env, SYNC_TO: daemon?.url } })
const run = (options, name, ...args) => promisify(execFile)(join(EXAMPLES, name), args, options)

function start(t, daemon, name, ...args) {
  const child = spawn(join(EXAMPLES, name), args, optionsOf(newFolder(t), daemon))
  const closed = once(child, 'close')
  defer(t, () => (child.kill('SIGKILL'), closed))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { output += text })
  return {
    type: line => child.stdin.write(`${line}\n`),
    read: pattern => until(`${name} prints ${pattern}`, () => pattern.exec(output)).catch(error => assert.fail(`${error.message}:\n${output}`)),
  }
}

for (const name of readdirSync(EXAMPLES).filter(name => !APPS.includes(name))) {
  test(`${name} runs to its end`, async t => {
    assert.notEqual((await run(optionsOf(newFolder(t)), name)).stdout, '')
  })
}

test('a chat delivers a message, and tells who has it', async t => {
  const daemon = await Daemon.start(t)
  const [ada, bob] = ['ada', 'bob'].map(name => start(t, daemon, 'chat', name))
  await ada.read(/bob is here/)
  ada.type('hello')
  await bob.read(/ada: hello/)
  await ada.read(/bob has it/)
})

test('a form tells of the conflict between two offline edits', async t => {
  const daemon = await Daemon.create(t)
  const forms = ['Ada', 'Augusta'].map(name => ({ name, ...start(t, daemon, 'form', 'data') }))
  for (const { name, type, read } of forms) {
    type(`name=${name}\nshow`)
    await read(new RegExp(`"${name}"`))
  }
  await daemon.start()
  for (const { read } of forms) await read(/conflict at \/name/)
})

test('the offline edits of two to-do lists merge', async t => {
  const daemon = await Daemon.create(t)
  const options = optionsOf(newFolder(t), daemon)
  const todo = async (...args) => (await run(options, 'todo', ...args)).stdout
  assert.match(await todo('mine', 'add', 'milk'), /offline/)
  assert.match(await todo('yours', 'add', 'bread'), /offline/)
  await daemon.start()
  await until('both lists have both items', async () => {
    const lists = [await todo('mine', 'list'), await todo('yours', 'list')]
    return lists.every(list => list.includes('milk') && list.includes('bread'))
  })
})

test('an invited member of a vault reads its note', async t => {
  const daemon = await Daemon.start(t)
  const ada = start(t, daemon, 'vault', daemon.url, 'data')
  ada.type('a secret\n/invite Bob')
  const [, invitation] = await ada.read(/invitation: (\S+)\n/)
  await start(t, daemon, 'vault', daemon.url, 'data', invitation).read(/note: .*a secret/)
})
