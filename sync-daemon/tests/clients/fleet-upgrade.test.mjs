// The PostgreSQL store that a released daemon wrote opens whole.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { Database, call, shows, write } from './support/database.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'

const DUMP = readFileSync(new URL('../released/database-format-1/dump.sql', import.meta.url), 'utf8')
const DOCUMENTS = {
  'notes/plain': { city: 'Zürich', count: 3 },
  'notes/compacted': { n: 514, after: true },
  'yjs/page': { text: 'a page' },
  board: { cards: ['a', 'b'] },
  visits: 5,
}

test('a store of format 1 is migrated with its documents, versions and leases', { skip }, async t => {
  const database = await Database.start(t)
  await database.sql(DUMP)
  const member = await database.member()
  assert.equal(await database.sql('SELECT format FROM sync_store'), '2')
  for (const [name, value] of Object.entries(DOCUMENTS)) assert.deepEqual(await member.read(name), value, name)
  assert.equal((await call(member, 'GET', 'doc/notes/deleted')).status, 410)
  assert.deepEqual((await call(member, 'GET', 'version/notes/plain?id=draft')).body, { city: 'Zürich' })
  // On a machine whose clock is behind that of the sample, its lease is still held.
  const { holder, fence } = (await call(member, 'POST', 'lease/job?holder=bob')).body
  assert.equal(fence > 1, holder === 'bob')

  const { changes, cursor } = (await call(member, 'GET', 'changes')).body
  assert.deepEqual(changes.map(change => change.doc).sort(), [...Object.keys(DOCUMENTS), 'notes/deleted'].sort())
  await write(member, 'notes/compacted', { upgraded: true })
  const later = (await call(member, 'GET', `changes?cursor=${cursor}&wait=30`)).body.changes
  assert.deepEqual(later.map(change => change.doc), ['notes/compacted'])

  // A running member migrates a dump from before the upgrade, and stores its own write again.
  member.disconnect()
  await database.sql(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${DUMP}`)
  member.reconnect()
  await write(member, 'notes/compacted', { restored: true })
  await member.restart('SIGKILL')
  await shows(member, 'notes/compacted', { ...DOCUMENTS['notes/compacted'], upgraded: true, restored: true })
  assert.doesNotMatch(member.log, /damaged/)
})

test('a migration that waits for a dump says so, and lets running members commit', { skip }, async t => {
  const database = await Database.start(t)
  await database.sql(DUMP)
  const endDump = await database.hold("SET application_name = 'pg_dump'; BEGIN; LOCK sync_documents IN ACCESS SHARE MODE")
  const member = await Daemon.create(t)
  const started = member.start(['--store', database.url()])
  await until('the member names the session', () => /WARN.*migration.*pg_dump \(process \d+\)/.test(member.log))
  await until('the migration tries again', () => database.sql('SELECT 1 FROM pg_locks WHERE NOT granted'))
  await database.sql("SET lock_timeout = '30s'; UPDATE sync_writers SET batch = batch; UPDATE sync_documents SET seq = seq")
  endDump()
  await started
  await shows(member, 'notes/plain', DOCUMENTS['notes/plain'])
})

test('a dump of format 1 that is restored over the migrated tables is migrated again', { skip }, async t => {
  const database = await Database.start(t)
  await database.sql(DUMP)
  const dump = await database.dump('--clean', '--if-exists')
  const member = await database.member()
  await write(member, 'undone', { n: 1 })
  await call(member, 'DELETE', 'doc/notes/plain')
  const { fence } = (await call(member, 'POST', 'lease/other?holder=ada')).body
  const { cursor } = (await call(member, 'GET', 'changes')).body
  await member.stop('SIGTERM')
  await database.sql(dump)

  await member.start()
  assert.equal((await call(member, 'GET', 'doc/undone')).status, 404)
  assert.deepEqual(await member.read('notes/plain'), DOCUMENTS['notes/plain'])
  assert.equal((await call(member, 'GET', `changes?cursor=${cursor}`)).status, 410)
  assert.ok((await call(member, 'POST', 'lease/other?holder=bob')).body.fence > fence)

  // The migration of another schema leaves these tables alone.
  await database.sql('CREATE SCHEMA staging')
  const staging = await database.member({ query: '?options=-c%20search_path%3Dstaging,public' })
  assert.match(staging.log, /WARN.*a later schema has another/)
  await write(member, 'undone', { n: 2 })
})
