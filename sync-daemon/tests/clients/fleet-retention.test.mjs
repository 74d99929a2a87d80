// `--retention` in a fleet: the database and the memory of every member lose old deleted content, and no clock hastens that.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { hasSecret, SECRET, typeAndDelete } from './support/erasure.mjs'
import { LIBRARY } from './support/faketime.mjs'
import { Postgres, Redis, skip, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, sameState, synced } from './support/yjs.mjs'

async function fleet(t) {
  const [postgres, redis] = [await Postgres.create(t), await Redis.start(t)]
  await postgres.startAsPrimary()
  const settings = periods => [
    '--store', url(postgres), '--bus', `redis://127.0.0.1:${redis.port}`, '--yjs-keep-deleted', 'yjs/',
    ...periods ? ['--retention', periods] : [],
  ]
  // These documents are too small to be compressed.
  const withSecret = () => postgres.sql(
    `SELECT string_agg(DISTINCT name, ' ' ORDER BY name) FROM sync_deltas WHERE position('${SECRET}'::bytea IN deltas) > 0`)
  return { postgres, redis, settings, withSecret, member: periods => Daemon.start(t, ...settings(periods)) }
}

async function writeNote(member, name) {
  await member.command('edit', name, 'body', '--append', SECRET)
  await member.command('rm', name, 'body')
}

async function counter(members, name) {
  const pages = await Promise.all(members.map(async ({ port }) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()))
  return pages.reduce((sum, page) => sum + Number(RegExp(`^sync_daemon_${name}_total (\\d+)`, 'm').exec(page)[1]), 0)
}

describe('retention in a fleet', { skip, concurrency: 2 }, () => {
  test('an open room is trimmed at every member, even without the bus, and offline edits merge', async t => {
    const { redis, member, withSecret } = await fleet(t)
    const members = [await member('yjs/=500ms'), await member('yjs/=500ms'), await member('yjs/=500ms')]
    const clients = await Promise.all(members.map(member => synced(hocuspocus(t, member, 'room'))))
    await redis.crash()
    const offline = await typeAndDelete(clients[1])
    await until('the database has lost the secret', async () => await withSecret() === '')
    await until('all have the deletion', () => clients.every(({ doc }) => doc.getText('text').toString() === '<>'))
    for (const member of members) await until('a member has lost the secret', async () => !await hasSecret(member, 'yjs/room'))
    assert.equal(await counter(members, 'trimmed_items'), SECRET.length)
    assert.match(members.map(({ log }) => log).join(), /trimmed a document.*yjs\/room.*erased\S*=\S*[1-9].*bytes_before/)

    offline.getText('text').insert(5, 'offline')
    hocuspocus(t, members[2], 'room', { doc: offline })
    await until('the offline edit has merged', () => clients.every(({ doc }) => sameState(doc, offline)))
    assert.equal(offline.getText('text').toString(), '<offline>')
    assert.ok(!await hasSecret(members[2], 'yjs/room'))
  })

  test('a deleted link leaves the database', async t => {
    const { member, withSecret } = await fleet(t)
    const { port } = await member('notes/=300ms')
    const put = async (...runs) => {
      const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ body: runs }) }
      assert.ok((await fetch(`http://127.0.0.1:${port}/v1/doc/notes/a?view=rich`, request)).ok)
    }
    const kept = { insert: 'See', attributes: { bold: true } }
    await put(kept, { insert: ' this', attributes: { link: SECRET } })
    await until('the database has the link', async () => await withSecret() === 'notes/a')
    await put(kept)
    await until('the database has lost the link', async () => await withSecret() === '')
  })

  test('documents that nobody opens are trimmed by their longest prefix, while members come and go', async t => {
    const { postgres, member, withSecret } = await fleet(t)
    const before = await member()
    for (const name of ['notes/old', 'notes/legal/a', 'notes/deleted', 'other']) await writeNote(before, name)
    const writer = hocuspocus(t, before, 'old')
    await typeAndDelete(writer)
    writer.close()
    await before.stop('SIGTERM')

    // A shorter period applies to the edits that were marked under a longer one.
    const first = await member('notes/=30d,yjs/=30d')
    const marks = () => postgres.sql("SELECT count(*) FROM sync_records WHERE substr(key, 1, 2) IN ('\\x076d', '\\x0764')")
    await until('the documents have marks', async () => await marks() === '8')
    await first.command('delete', 'notes/deleted')
    const periods = 'notes/=300ms,yjs/=300ms,notes/legal/=forever'
    const second = await member(periods)
    await first.stop('SIGTERM')
    await until('the old documents are trimmed', async () => await withSecret() === 'notes/legal/a other')
    assert.equal(JSON.parse(await second.command('status', '--json')).in_memory, 0)

    const third = await member(periods)
    await second.stop('SIGKILL')
    await writeNote(third, 'notes/new')
    await until('the new document is trimmed', async () => await withSecret() === 'notes/legal/a other')
    await until('no marks are left', async () => await marks() === '0')
    assert.deepEqual([await third.read('notes/new'), await third.read('yjs/old')], [{}, { text: '<>' }])
  })

  test('wall clocks that jump ahead do not end a period', async t => {
    const { postgres, settings, withSecret } = await fleet(t)
    const member = await Daemon.create(t)
    await member.start(settings('slow/=1h,fast/=300ms'))
    const trimsAnother = async name => {
      await writeNote(member, name)
      await until(`${name} is trimmed`, async () => !(await withSecret()).includes(name))
    }
    await writeNote(member, 'slow/a')
    await trimsAnother('fast/a')

    await member.stop('SIGTERM')
    await postgres.sql(`CREATE OR REPLACE FUNCTION sync_now() RETURNS bigint LANGUAGE sql
      AS $$ SELECT (extract(epoch FROM clock_timestamp() + interval '1 year') * 1000)::bigint $$`)
    assert.ok(LIBRARY, 'this test needs libfaketime: apt install faketime')
    const script = `#!/bin/sh\nLD_PRELOAD='${LIBRARY}' FAKETIME=+1y FAKETIME_DONT_FAKE_MONOTONIC=1 exec '${member.binary}' "$@"\n`
    member.binary = join(member.dataDir, 'a-year-ahead')
    writeFileSync(member.binary, script, { mode: 0o755 })
    await member.start()
    await trimsAnother('fast/b')
    assert.equal(await withSecret(), 'slow/a')
  })
})
