// What `compact` says on a full disk is true. Mounting the small file system needs root on Linux.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cpSync, readdirSync } from 'node:fs'
import { test } from 'node:test'
import { defer } from './support/cleanup.mjs'
import { BINARY, Daemon, env } from './support/daemon.mjs'

const skip = (process.platform !== 'linux' || process.getuid() !== 0) && 'needs root on Linux'

/** Writes documents until the disk is full, and returns those that were saved. */
async function fill(daemon) {
  const saved = new Map()
  for (;;) {
    const [name, content] = [`n${saved.size}`, { x: randomBytes(30_000).toString('base64') }]
    const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(content) }
    const response = await fetch(`http://127.0.0.1:${daemon.port}/v1/doc/${name}`, request)
    await response.text()
    if (response.status > 201) return saved
    saved.set(name, content)
  }
}

function compact(dir) {
  return spawnSync(BINARY, ['compact', '--data-dir', dir], { env, encoding: 'utf8' })
}

test('a compaction without room says what to do, and keeps every document', { skip }, async t => {
  const daemon = await Daemon.create(t)
  const dir = daemon.dataDir
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16m', 'tmpfs', dir])
  defer(t, () => execFileSync('umount', ['-l', dir]))
  await daemon.start()
  const saved = await fill(daemon)
  await assert.rejects(daemon.command('compact'), /usually needs less, but stop the daemon .* only while \/readyz answers 200/)
  await daemon.stop('SIGTERM')

  const files = readdirSync(dir).sort()
  const { status, stderr } = compact(dir)
  assert.equal(status, 1)
  assert.match(stderr, /needs some room too.*No space left.*make room, or move the directory to a larger disk/)
  assert.deepEqual(readdirSync(dir).sort(), files)

  const moved = await Daemon.create(t)
  cpSync(dir, moved.dataDir, { recursive: true })
  assert.equal(compact(moved.dataDir).status, 0)
  for (const store of [daemon, moved]) {
    await store.start()
    for (const [name, content] of saved) assert.deepEqual(await store.read(name), content)
  }
})
