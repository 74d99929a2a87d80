// A fleet whose database has damaged rows, refuses reads, cancels commits, or keeps an old snapshot.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { Database, call, hasStatus, shows, write } from './support/database.mjs'
import { Postgres, skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, synced, yWebsocket } from './support/yjs.mjs'

const FLIP = 'UPDATE sync_deltas SET deltas = set_byte(deltas, 20, get_byte(deltas, 20) # 1)'

// Such a document was "not found", and the writes that were confirmed afterwards could not be read.
test('a document with a damaged or missing row is served as far as possible, or refused', { skip }, async t => {
  const database = await Database.start(t)
  const whole = { a: 1, b: 2, c: 3 }
  const cases = {
    flipped: [`${FLIP} WHERE seq = 2 AND`, { a: 1 }],
    gap: ['DELETE FROM sync_deltas WHERE seq = 2 AND', { a: 1 }],
    tail: ['DELETE FROM sync_deltas WHERE seq = 3 AND', { a: 1, b: 2 }],
    headless: ['DELETE FROM sync_documents WHERE', whole],
    behind: ['UPDATE sync_documents SET seq = 1 WHERE', whole],
    rebased: ['UPDATE sync_documents SET base_seq = 3 WHERE', whole],
    first: [`${FLIP} WHERE seq = 1 AND`],
    empty: ['DELETE FROM sync_deltas WHERE'],
    alien: ['UPDATE sync_documents SET kind = 99 WHERE'],
  }
  const member = await database.member()
  for (const name of [...Object.keys(cases), 'deleted']) {
    for (const [key, value] of Object.entries(whole)) await write(member, name, { [key]: value })
  }
  await call(member, 'DELETE', 'doc/deleted')
  await member.stop('SIGTERM')
  await database.sql(Object.entries(cases).map(([name, [damage]]) => `${damage} name = '${name}';`).join(''))
  await database.sql("DELETE FROM sync_documents WHERE name = 'deleted'")

  await member.start()
  assert.equal((await call(member, 'GET', 'doc/deleted')).status, 410)
  for (const [name, [, left]] of Object.entries(cases)) {
    const [read, written] = [await call(member, 'GET', `doc/${name}`), await call(member, 'PATCH', `doc/${name}`, { d: 4 })]
    if (left) assert.deepEqual([read.body, written.status], [left, 200], name)
    else assert.deepEqual([read.status, written.body.code], [503, 'quarantined'], name)
    await until('the damage is logged', () => new RegExp(`ERROR.*damaged.*doc=${name}`).test(member.log))
  }
  await member.restart('SIGKILL')
  for (const [name, [, left]] of Object.entries(cases)) assert.deepEqual(await member.read(name), left && { ...left, d: 4 }, name)
})

test('a member stores a document again whose row was damaged while it had that in memory', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const damages = { flipped: `${FLIP} WHERE seq = 1 AND`, gap: 'DELETE FROM sync_deltas WHERE', headless: 'DELETE FROM sync_documents WHERE' }
  for (const [name, damage] of Object.entries(damages)) {
    await write(member, name, { a: 1 })
    await database.sql(`${damage} name = '${name}'`)
    await write(member, name, { b: 2 })
  }
  await member.restart('SIGTERM')
  for (const name of Object.keys(damages)) assert.deepEqual(await member.read(name), { a: 1, b: 2 }, name)
})

test('a client repairs a damaged snapshot', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const client = await synced(hocuspocus(t, member, 'page'))
  for (const letter of 'ab') {
    client.doc.getText('t').insert(0, letter.repeat(200_000))
    await saved(client)
  }
  await until('it is compacted', () => database.sql('SELECT 1 FROM sync_documents WHERE base_seq > 0'))
  client.close()
  await member.stop('SIGTERM')
  await database.sql(`${FLIP}; DELETE FROM sync_documents`)
  await member.start()
  assert.equal((await call(member, 'GET', 'doc/yjs/page')).status, 503)
  await saved(hocuspocus(t, member, 'page', { doc: client.doc }))
  await member.restart('SIGKILL')
  assert.equal((await synced(hocuspocus(t, member, 'page'))).doc.getText('t').length, 400_000)
})

// The request hung, nothing was logged, and the read was repeated four times a second.
test('a read that keeps failing ends its requests with the cause, and holds up no other document', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const typist = await synced(hocuspocus(t, member, 'page'))
  typist.doc.getText('t').insert(0, 'text')
  await saved(typist)
  typist.close()
  await write(member, 'fine', { n: 1 })
  await member.restart('SIGTERM')
  await database.sql(`
    CREATE FUNCTION refuse() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE 'invalid page in block 7'; END $$;
    ALTER TABLE sync_deltas ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE POLICY broken ON sync_deltas USING (CASE WHEN name = 'yjs/page' THEN refuse() ELSE true END)`)

  const reader = yWebsocket(t, member, 'page')
  const closed = once(reader.provider.ws, 'close')
  const [failed, fine] = await Promise.all(['yjs/page', 'fine'].map(name => call(member, 'GET', `doc/${name}`)))
  assert.deepEqual([failed.status, fine.status], [503, 200])
  assert.match(JSON.stringify(failed.body), /invalid page in block 7/)
  assert.match(`${(await closed)[1]}`, /invalid page in block 7/)
  await until('the cause is logged', () => /ERROR.*doc=yjs\/page.*invalid page in block 7/.test(member.log))
  await database.sql('ALTER TABLE sync_deltas DISABLE ROW LEVEL SECURITY')
  await until('the reader has the text', () => reader.doc.getText('t').length > 0)
})

// PostgreSQL reports such a commit as successful, with a warning. A failover then took back a confirmed write and a lease.
test('nothing is confirmed while the waits for the synchronous standby are cancelled', { skip }, async t => {
  const database = await Database.start(t)
  const [primary, standby] = [database.server, await Postgres.create(t)]
  await standby.startAsStandby(t, primary)
  await primary.sql('ALTER ROLE app SET client_min_messages = error')
  const [a, b] = [await database.member(), await database.member()]
  await standby.crash()
  let isWatching = true
  const watchdog = until('the watchdog is stopped', async () => {
    await primary.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
    return !isWatching
  }, 50)

  const claim = member => call(member, 'PUT', 'doc/names/ada?wait=1', { user: 1 }, { 'If-None-Match': '*', 'Idempotency-Key': 'k' })
  const acquire = member => call(member, 'POST', 'lease/job?holder=one&ttl=600')
  const answers = await Promise.all([claim(a), acquire(a)])
  const visible = "SELECT 1 FROM sync_documents, sync_records WHERE key = '\\x03'::bytea || 'job'"
  await until('both writes are visible', async () => await database.sql(visible) || void answers.push(await acquire(a)))
  const reads = ['lease/job', 'doc/names/ada?consistency=linearizable&wait=1'].map(path => call(b, 'GET', path))
  answers.push(...await Promise.all([claim(b), acquire(b), ...reads]))
  isWatching = false
  await watchdog
  assert.deepEqual(answers.map(({ status }) => status), answers.map(() => 503))

  await standby.start()
  await hasStatus(b, '/v1/doc/names/ada', 200)
  await until('the lease is confirmed', async () => (await acquire(b)).status === 200)
})

// Each commit visited all the dead versions of its document's row and of its writer's.
test('a commit reads no more pages after thousands of others under an old snapshot', { skip }, async t => {
  const database = await Database.start(t)
  await (await database.member()).stop('SIGTERM')
  await database.hold('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM sync_store')
  const commit = batch => `sync_commit(1, ${batch}, NULL, NULL, '{a}', '{0}', '{0}', '{""}', '{x}', ${"'{}', ".repeat(8)}
    (SELECT id FROM sync_epoch), ${batch} - 1, ARRAY[${batch}::bigint - 1])`
  const pagesOfCommit = async (first, last) => {
    const [{ Plan: plan }] = JSON.parse(await database.sql(`
      DO $$ BEGIN FOR n IN ${first}..${last - 1} LOOP PERFORM ${commit('n')}; END LOOP; END $$;
      EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT * FROM ${commit(last)}`))
    return plan['Shared Hit Blocks'] + plan['Shared Read Blocks']
  }
  const [early, late] = [await pagesOfCommit(1, 500), await pagesOfCommit(501, 5000)]
  assert.ok(late < early + 15, `${early} pages, and then ${late}`)
})

test('an edge is told when its documents cannot be listed', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  await write(member, 'shop/till', { n: 1 })
  await database.sql('REVOKE SELECT ON sync_heads FROM app')
  const edge = await Daemon.start(t, '--only', 'shop/', '--peer', member.url)
  await until('the edge logs the cause', () => /permission denied/.test(edge.log))
  await database.sql('GRANT SELECT ON sync_heads TO app')
  await shows(edge, 'shop/till', { n: 1 })
})

test('a document of which only the deltas are left is read and backed up', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const client = await synced(hocuspocus(t, member, 'page'))
  client.doc.getText('t').insert(0, 'text')
  await saved(client)
  client.close()
  for (const name of ['a', 'b', 'c']) await write(member, name, { n: 1 })
  await member.stop('SIGTERM')
  await database.sql('DELETE FROM sync_documents; DELETE FROM sync_names')
  await member.start()
  assert.deepEqual(await member.read('b'), { n: 1 })
  assert.match(await member.command('backup', `${member.dataDir}/backup`), /saved 4 documents/)
  assert.deepEqual(await member.read('yjs/page'), { t: 'text' })
})

test('a lease whose record is lost does not repeat its fencing number', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const acquire = async holder => (await call(member, 'POST', `lease/job?holder=${holder}`)).body.fence
  assert.equal(await acquire('ada'), 1)
  await database.sql("DELETE FROM sync_records WHERE key = '\\x03'::bytea || 'job'")
  assert.equal(await acquire('bob'), 2)
})

test('tables that were copied without their functions are refused with advice', { skip }, async t => {
  const database = await Database.start(t)
  await database.member()
  await database.sql('CREATE DATABASE copy')
  const dump = await database.dump('-t', 'sync_*')
  await database.sql(`\\set ON_ERROR_STOP off\n${dump}`, { name: 'copy' })
  await assert.rejects(database.member({ name: 'copy' }), /without their functions.*pg_dump without -t/)
})
