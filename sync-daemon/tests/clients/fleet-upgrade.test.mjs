// The PostgreSQL store that a released daemon wrote opens whole.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Database, call, shows, write } from './support/database.mjs'
import { skip } from './support/servers.mjs'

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
