// The data directory and the backup that a released daemon wrote open whole; see ../released/store-format-10.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { Backend } from './support/backend.mjs'
import { BINARY, Daemon, env } from './support/daemon.mjs'
import { Postgres, skip, url } from './support/servers.mjs'

const SAMPLE = fileURLToPath(new URL('../released/store-format-10', import.meta.url))
const { board, fence, answers } = JSON.parse(readFileSync(join(SAMPLE, 'answers.json')))
const offline = (...args) => execFileSync(BINARY, args, { env, stdio: 'pipe' })

/** `actual` without the fields that `expected` lacks, because later versions may add some. */
function known(actual, expected) {
  if (Array.isArray(actual)) return actual.map((item, index) => known(item, expected?.[index]))
  if (!(actual instanceof Object && expected instanceof Object)) return actual
  return Object.fromEntries(Object.keys(expected).map(key => [key, known(actual[key], expected[key])]))
}

const request = (daemon, method, path) => fetch(`http://127.0.0.1:${daemon.port}/v1/${path}`, { method })

/** Checks everything that both a store and a backup keep. */
async function assertWhole(daemon) {
  const backend = new Backend(daemon)
  for (const [path, expected] of Object.entries(answers)) {
    const actual = await backend.json(path)
    assert.deepEqual(path.startsWith('doc/') ? actual : known(actual, expected), expected, path)
  }
  for (const name of ['notes/deleted', 'notes/deleted-in-log']) assert.equal((await request(daemon, 'GET', `doc/${name}`)).status, 410)
  assert.deepEqual(await backend.json('version/notes/a?id=first'), { body: 'in the tables', city: 'Zürich', count: 3 })
  assert.deepEqual(await backend.json('version/notes/a?id=second'), answers['doc/notes/a'])
  assert.deepEqual(await backend.json('version/yjs/page?id=first'), { text: 'a draft in the tables' })
  assert.deepEqual(await backend.json(`version/${board}?id=first`), { cards: ['in the tables'] })
  assert.doesNotMatch(daemon.log, /ERROR/)
}

/** Checks that the daemon can continue from there. */
async function assertUsable(daemon) {
  await new Backend(daemon).restore('yjs/page', 'first')
  assert.deepEqual(await daemon.read('yjs/page'), { text: 'a draft in the tables' })
  // The sample's lease may have expired or not.
  await request(daemon, 'DELETE', `lease/jobs/mail?fence=${fence}`)
  const lease = await (await request(daemon, 'POST', 'lease/jobs/mail?holder=bob')).json()
  assert.ok(lease.holder === 'bob' && lease.fence > fence, JSON.stringify(lease))
}

test('a data directory of format 10 opens whole', async t => {
  const daemon = await Daemon.create(t)
  for (const file of readdirSync(join(SAMPLE, 'data'))) {
    writeFileSync(join(daemon.dataDir, basename(file, '.gz')), gunzipSync(readFileSync(join(SAMPLE, 'data', file))))
  }
  offline('verify', '--data-dir', daemon.dataDir)
  await daemon.start(['--retention', 'notes/=36500d'])
  await assertWhole(daemon)
  await daemon.restart('SIGTERM')
  await assertWhole(daemon)
  await assertUsable(daemon)
})

test('its backup is restored into a data directory', async t => {
  const daemon = await Daemon.create(t)
  offline('restore', join(SAMPLE, 'backup.bin'), '--data-dir', daemon.dataDir)
  await daemon.start()
  await assertWhole(daemon)
  await assertUsable(daemon)
})

test('its backup is restored into PostgreSQL', { skip }, async t => {
  const postgres = await Postgres.create(t)
  await postgres.startAsPrimary()
  offline('restore', join(SAMPLE, 'backup.bin'), '--store', url(postgres))
  const daemon = await Daemon.start(t, '--store', url(postgres))
  await assertWhole(daemon)
  await assertUsable(daemon)
})
