// A daemon whose files are taken away calls nothing durable, and one that stops with unsaved edits exits with an error.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { defer } from './support/cleanup.mjs'
import { BINARY, env } from './support/daemon.mjs'
import { until } from './support/wait.mjs'

const FILES = ['store.redb', 'store.log', 'store.log2']
const cannotMount = (process.platform !== 'linux' || process.getuid() !== 0) && 'needs root on Linux'

function dataDir(t) {
  const parent = mkdtempSync(join(tmpdir(), 'sync-daemon-files-'))
  defer(t, () => rmSync(parent, { recursive: true }))
  mkdirSync(join(parent, 'data'))
  return join(parent, 'data')
}

function mount(t, dir) {
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', dir])
  defer(t, () => execFileSync('umount', ['-l', dir]))
}

/** Starts a daemon whose `stop` returns its exit code and its log. */
async function start(t, dir) {
  const child = spawn(BINARY, ['run', '--listen', '127.0.0.1:0', '--data-dir', dir], { env })
  const closed = once(child, 'close')
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { log += text })
  const stop = async (signal = 'SIGTERM') => {
    child.kill(signal)
    return { code: (await closed)[0], log }
  }
  defer(t, () => stop('SIGKILL'))
  const [, address] = await until('the daemon is ready', () => /ready at ws:\/\/([\d.:]+)\s/.exec(log))
  const call = async (method, path, body) => {
    const response = await fetch(`http://${address}/${path}`, { method, body, headers: body && { 'content-type': 'application/json' } })
    return { status: response.status, text: await response.text() }
  }
  const put = async (name, value) => JSON.parse((await call('PUT', `v1/doc/${name}`, JSON.stringify({ value }))).text).outcome
  return { call, put, stop }
}

/** Each takes the directory, and a copy of it from before the last write. */
const MISHAPS = {
  'the directory is removed': [/removed or moved/, dir => rmSync(dir, { recursive: true })],
  'the directory is renamed': [/removed or moved/, dir => renameSync(dir, `${dir}-moved`)],
  'the directory is replaced by a copy': [/was replaced/, (dir, copy) => {
    rmSync(dir, { recursive: true })
    renameSync(copy, dir)
  }],
  'the directory is replaced by a link to a copy': [/was replaced/, (dir, copy) => {
    renameSync(dir, `${dir}-moved`)
    symlinkSync(copy, dir)
  }],
  'a copy is written over the files': [/was overwritten/, (dir, copy) => {
    for (const file of FILES) writeFileSync(join(dir, file), readFileSync(join(copy, file)))
  }],
  ...Object.fromEntries(FILES.flatMap(file => [
    [`${file} is removed`, [RegExp(`${file} was removed`), dir => rmSync(join(dir, file))]],
    [`${file} is emptied`, [RegExp(`${file} was overwritten`), dir => writeFileSync(join(dir, file), '')]],
    [`${file} is replaced by a copy`, [RegExp(`${file} was replaced`), dir => {
      copyFileSync(join(dir, file), join(dir, 'copy'))
      renameSync(join(dir, 'copy'), join(dir, file))
    }]],
  ])),
  ...!cannotMount && { 'a file system is mounted over the directory': [/removed or moved/, (dir, _, t) => mount(t, dir)] },
}

describe('the next write is not durable after', { concurrency: 2 }, () => {
  for (const [mishap, [reason, cause]] of Object.entries(MISHAPS)) {
    test(mishap, async t => {
      const dir = dataDir(t)
      const daemon = await start(t, dir)
      cpSync(dir, `${dir}-copy`, { recursive: true })
      assert.equal(await daemon.put('a', 1), 'durable')
      cause(dir, `${dir}-copy`, t)
      assert.notEqual(await daemon.put('b', 2), 'durable')
      const ready = await daemon.call('GET', 'readyz')
      assert.equal(ready.status, 503)
      assert.match(ready.text, reason)
      const { code, log } = await daemon.stop()
      assert.equal(code, 1)
      assert.match(log, /stopped with edits that are not saved in the data directory/)
    })
  }
})

test('an idle daemon notices at its next health check, and stays failed when the files return', async t => {
  const dir = dataDir(t)
  const daemon = await start(t, dir)
  renameSync(dir, `${dir}-moved`)
  await until('the daemon is not ready', async () => /removed or moved/.test((await daemon.call('GET', 'readyz')).text))
  renameSync(`${dir}-moved`, dir)
  assert.notEqual(await daemon.put('a', 1), 'durable')
  assert.equal((await daemon.stop()).code, 1)
})

test('an idle daemon notices when it stops', async t => {
  const dir = dataDir(t)
  const daemon = await start(t, dir)
  assert.equal(await daemon.put('a', 1), 'durable')
  rmSync(dir, { recursive: true })
  assert.equal((await daemon.stop()).code, 1)
})

test('reclaiming space replaces the database without an alarm, and the new file is watched', async t => {
  const dir = dataDir(t)
  const daemon = await start(t, dir)
  assert.equal((await daemon.call('POST', 'v1/compact')).status, 200)
  assert.equal(await daemon.put('a', 1), 'durable')
  assert.equal((await daemon.call('POST', 'v1/compact')).status, 200)
  rmSync(join(dir, 'store.redb'))
  assert.notEqual(await daemon.put('b', 2), 'durable')
})

for (const hasRoom of [false, true]) {
  test(`stopping after a full disk ${hasRoom ? 'succeeds if it has room again' : 'is an error'}`, { skip: cannotMount }, async t => {
    const dir = dataDir(t)
    mount(t, dir)
    const daemon = await start(t, dir)
    assert.throws(() => writeFileSync(join(dir, 'ballast'), Buffer.alloc(8 << 20)), { code: 'ENOSPC' })
    const value = randomBytes(300_000).toString('base64')
    let count = 0
    await until('a write is not saved', async () => await daemon.put(`n${++count}`, value) !== 'durable')
    assert.notEqual(await daemon.put('last', value), 'durable')
    if (hasRoom) rmSync(join(dir, 'ballast'))
    const { code, log } = await daemon.stop()
    assert.equal(code, hasRoom ? 0 : 1)
    assert.equal(/stopped with edits that are not saved .*the disk is full/.test(log), !hasRoom)
    assert.equal((await (await start(t, dir)).call('GET', 'v1/doc/last')).status, hasRoom ? 200 : 404)
  })
}
