// Deleting whole prefixes, by command and by age. links.test.mjs has the row for each kind of link.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'
import { Database } from './support/database.mjs'
import { Site, signToken } from './support/mesh.mjs'
import { offline } from './support/samples.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, synced } from './support/yjs.mjs'

const status = daemon => new Backend(daemon).json('status')
const find = async (daemon, name) => (await new Backend(daemon).request('GET', `doc/${name}`)).status
const names = async (backend, prefix = '') => (await backend.json(`docs?prefix=${prefix}&limit=10000`)).docs.map(({ name }) => name)
const untilCounts = (daemon, count) => until(`the daemon has ${count} documents`, async () => (await status(daemon)).documents === count, 50)
const untilAgree = (...daemons) => until('the daemons agree', async () =>
  new Set(await Promise.all(daemons.map(async daemon => (await status(daemon)).fingerprint))).size === 1, 50)

async function fill(backend, prefix, count, content = index => ({ index })) {
  const indexes = Array.from({ length: count }, (_, index) => index).values()
  await Promise.all(Array.from({ length: 32 }, async () => {
    for (const index of indexes) await backend.put(`${prefix}${index}`, content(index))
  }))
}

/** A document with a saved version and an attachment, a deleted one, and one whose name was reused twice. */
async function fillWithAllKinds(backend, prefix) {
  await backend.put(`${prefix}full`, { secret: true })
  await backend.saveVersion(`${prefix}full`, 'first')
  await backend.succeed('POST', `attachments/${prefix}full`, { 'content-type': 'application/octet-stream' }, randomBytes(1000))
  await backend.put(`${prefix}deleted`, {})
  await backend.succeed('DELETE', `doc/${prefix}deleted`)
  for (let round = 0; round < 2; round++) {
    await backend.put(`${prefix}reused`, { round })
    await backend.succeed('DELETE', `doc/${prefix}reused`)
    await backend.succeed('POST', `reuse/${prefix}reused`)
  }
  await backend.put(`${prefix}reused`, {})
}

describe('a deleted prefix', { concurrency: 2 }, () => {
  test('takes its documents, tombstones, versions and attachments from every daemon, until it is reused', async t => {
    const hub = await Daemon.start(t)
    const site = await Daemon.start(t, '--peer', hub.url)
    const inMemory = await Daemon.start(t, '--peer', hub.url, '--in-memory')
    const all = [hub, site, inMemory]
    const backend = new Backend(hub)
    await fill(backend, 'teams/acme/', 20)
    await fillWithAllKinds(backend, 'teams/acme/')
    await backend.put('teams/acme2/a', {})
    await untilAgree(...all)
    const { cursor } = await backend.json('changes?limit=1000')

    assert.match(await site.command('delete', '--prefix', 'teams/acme/', '--dry-run'), /would delete teams\/acme\/ with 22 documents/)
    assert.equal(await find(site, 'teams/acme/0'), 200)
    assert.match(await site.command('delete', '--prefix', 'teams/acme/'), /deleted teams\/acme\/ with 22 documents/)
    assert.deepEqual(await names(new Backend(site)), ['teams/acme2/a'])
    for (const daemon of all) await untilCounts(daemon, 1)
    await untilAgree(...all)
    for (const daemon of all) assert.equal((await status(daemon)).dropped_copies, 0)

    for (const daemon of all) {
      const late = await new Backend(daemon).tryPut('teams/acme/new', {}, { accept: 'application/json' })
      assert.equal(late.status, 410)
      assert.match(late.body.detail, /the prefix teams\/acme\/ was deleted/)
    }
    assert.equal((await backend.request('POST', 'reuse/teams/acme/0')).status, 410)
    assert.equal((await backend.request('POST', 'attachments/teams/acme/0', { 'content-type': 'text/plain' }, 'late')).status, 410)
    await assert.rejects(site.command('put', 'teams/acme/new', 'a=1'), /the prefix teams\/acme\/ was deleted/)
    await assert.rejects(site.command('edit', 'teams/acme/new', 'body', '--append', 'late'), /deleted/)
    for (const query of ['', '&prefix=teams/', '&prefix=teams/acme/1']) {
      const { changes } = await backend.json(`changes?cursor=${cursor}${query}`)
      assert.deepEqual(changes.map(({ doc, kind, change }) => [doc, kind, change]), [['teams/acme/', 'prefix', 'deleted']])
    }
    assert.deepEqual((await backend.json(`changes?cursor=${cursor}&prefix=teams/acme2/`)).changes, [])

    await hub.restart('SIGKILL')
    assert.equal(await find(hub, 'teams/acme/0'), 410)
    assert.match(await hub.command('reuse', '--prefix', 'teams/acme/'), /can be used again/)
    assert.equal(await find(hub, 'teams/acme/0'), 404)
    assert.equal((await status(hub)).documents, 1, 'a read leaves no tombstone')
    await backend.put('teams/acme/full', { fresh: true })
    await until('the site has the new document', async () => await find(site, 'teams/acme/full') === 200)
    assert.deepEqual(await new Backend(site).json('doc/teams/acme/full'), { fresh: true })
    assert.deepEqual((await backend.json('versions/teams/acme/full')).versions, [])
    assert.deepEqual((await backend.json('attachments/teams/acme/full')).attachments, [])
    assert.deepEqual(await names(new Backend(site)), ['teams/acme/full', 'teams/acme2/a'])

    await hub.command('delete', '--prefix', 'teams/')
    for (const daemon of all) await untilCounts(daemon, 0)
    await untilAgree(...all)
    assert.match((await backend.request('POST', 'reuse?prefix=teams/acme/')).body.detail, /the prefix teams\/ was deleted/)
  })

  test('needs a folder, and the rights to write and delete all of it', async t => {
    const hub = await Site.create(t, 'hub')
    await hub.start('--only', 'teams/', '--only', 'shops/7/')
    await hub.backend.put('teams/acme/a', {})
    const attempt = async (grant, prefix) => {
      const backend = new Backend(hub.daemon, signToken({ sub: 'ada', ...grant }))
      return (await backend.request('DELETE', `docs?prefix=${prefix}`)).status
    }
    const all = { write: ['*'] }
    for (const prefix of ['', 'teams/acme', '%EF%B7%90/', 'a/&prefix=b/', `${'a'.repeat(600)}/`]) assert.equal(await attempt(all, prefix), 400, prefix)
    assert.equal(await attempt(all, 'shops/'), 421)
    for (const grant of [{ read: ['*'] }, { write: ['teams/acme/a*'] }, { write: ['teams/acme'] }, { sync_edit: ['teams/*'] }]) {
      assert.equal(await attempt(grant, 'teams/acme/'), 403, JSON.stringify(grant))
    }
    assert.equal(await hub.find('teams/acme/a'), 200)
    assert.equal(await attempt({ write: ['teams/acme/*'] }, 'teams/acme/'), 200)
    assert.equal(await hub.find('teams/acme/a'), 410)
  })

  test('reaches a site that has only a part of it, and no site whose token does not', async t => {
    const hub = await Site.create(t, 'hub')
    await hub.start()
    const shops = []
    for (const name of ['7', '8']) {
      const shop = await Site.create(t, `shop-${name}`, { write: [`shops/${name}/*`] })
      await shop.start('--peer', hub.url, '--only', `shops/${name}/`)
      await shop.backend.put(`shops/${name}/old/a`, {})
      await hub.untilHas(`shops/${name}/old/a`)
      shops.push(shop)
    }
    await shops[0].succeed('delete', '--prefix', 'shops/7/old/')
    await hub.until('has the deletion', async () => await hub.find('shops/7/old/a') === 410)
    await hub.succeed('delete', '--prefix', 'shops/')
    for (const shop of shops) await shop.until('has nothing', async () => (await shop.status()).documents === 0)
    await shops[1].until('has the deletion', async () => await shops[1].find('shops/8/new') === 410)
    assert.equal((await shops[1].status()).deleted_prefixes, 1)
    await hub.until('finds the cluster converged', async () => (await hub.run('status', '--cluster')).code === 0)
  })

  test('leaves a site that was away only the edits that nobody had, even if it was reused since', async t => {
    const hub = await Daemon.start(t)
    const site = await Daemon.start(t, '--peer', hub.url)
    const [atHub, atSite] = [new Backend(hub), new Backend(site)]
    await fill(atSite, 'old/', 50)
    await untilAgree(hub, site)
    // The site notes what the hub has confirmed within about two seconds.
    await sleep(4000)
    await hub.stop('SIGTERM')
    await atSite.patch('old/3', { late: true })
    await atSite.put('old/new', { late: true })
    await site.stop('SIGKILL')

    await hub.start()
    await atHub.put('old/unknown-to-the-site', {})
    await hub.command('delete', '--prefix', 'old/')
    await hub.command('reuse', '--prefix', 'old/')
    await atHub.put('old/3', { fresh: true })
    await site.start()
    await untilAgree(hub, site)
    assert.deepEqual(await names(atHub), ['old/3'])
    assert.deepEqual(await atSite.json('doc/old/3'), { fresh: true })
    assert.deepEqual((await atSite.json('docs?dropped=true')).copies.map(({ name }) => name), ['old/3', 'old/new'])
    const { stdout } = await promisify(execFile)(site.binary, ['dropped', 'export', 'old/3', '--to', site.url])
    assert.deepEqual(JSON.parse(stdout), { index: 3, late: true })
    assert.deepEqual((await status(site)).deletion_conflicts, [])
  })

  test('leaves the link of a returning site idle', async t => {
    const hub = await Daemon.start(t)
    const site = await Daemon.start(t, '--peer', hub.url)
    const sent = async () => (await status(site)).daemon_traffic.control_out
    for (let round = 0; round < 8; round++) {
      await fill(new Backend(site), `${round}/`, 5)
      await untilAgree(hub, site)
      await site.stop('SIGTERM')
      await hub.command('delete', '--prefix', `${round}/`)
      await site.start()
      await untilCounts(site, 0)
      await untilAgree(hub, site)
      await sleep(300)
      assert.ok(await sent() < 500, `${await sent()} frames in round ${round}`)
    }
  })

  test('by a daemon that has never been linked leaves the others their documents as dropped copies', async t => {
    const hub = await Daemon.start(t)
    const site = await Daemon.start(t, '--peer', hub.url)
    await fill(new Backend(site), 'receipts/', 20)
    await untilAgree(hub, site)
    // Each notes what the other has confirmed within about two seconds.
    await sleep(4000)
    const newcomer = await Daemon.start(t)
    await new Backend(newcomer).put('receipts/test', {})
    await newcomer.command('delete', '--prefix', 'receipts/')
    await newcomer.stop('SIGTERM')
    await newcomer.start(['--peer', hub.url])
    for (const daemon of [hub, site]) await until('all are kept', async () => (await status(daemon)).dropped_copies === 20)
    await promisify(execFile)(site.binary, ['dropped', 'discard', '--prefix', 'receipts/1', '--to', site.url])
    assert.equal((await status(site)).dropped_copies, 9)
  })

  test('does not come back from a backup, which needs no dropped copies', async t => {
    const hub = await Daemon.start(t)
    const site = await Daemon.start(t, '--peer', hub.url)
    await fill(new Backend(hub), 'old/', 30)
    await untilAgree(hub, site)
    const file = join(site.dataDir, 'backup')
    await hub.command('backup', file)
    await hub.command('delete', '--prefix', 'old/')
    await untilCounts(site, 0)

    const restored = await Daemon.create(t)
    offline('restore', file, '--data-dir', restored.dataDir)
    await restored.start(['--peer', site.url])
    await untilAgree(hub, site, restored)
    assert.deepEqual([(await status(restored)).documents, (await status(restored)).dropped_copies], [0, 0])
  })

  test('frees its quota, alone and in a fleet', async t => {
    const args = ['--quota', 'readings/* documents=2']
    const daemons = [await Daemon.start(t, ...args)]
    if (!skip) daemons.push(await (await Database.start(t)).member({ args }))
    for (const daemon of daemons) {
      const backend = new Backend(daemon)
      await fill(backend, 'readings/1/', 2)
      assert.equal((await backend.tryPut('readings/2/a', {})).status, 403)
      await daemon.command('delete', '--prefix', 'readings/1/')
      await until('there is room again', async () => (await backend.tryPut('readings/2/a', {})).status < 300, 200)
    }
  })

  test('ends the rooms of Yjs clients', async t => {
    const daemon = await Daemon.start(t)
    const reasons = []
    const events = { onAuthenticationFailed: ({ reason }) => reasons.push(reason), onClose: ({ event }) => reasons.push(event.reason) }
    const client = await synced(hocuspocus(t, daemon, 'acme/room', events))
    client.doc.getText('text').insert(0, 'hello')
    await until('the room is stored', async () => (await names(new Backend(daemon))).length === 1)
    await daemon.command('delete', '--prefix', 'yjs/acme/')
    await until('the idle client is told', () => reasons.some(reason => /deleted/.test(reason)))
    client.close()
    await untilCounts(daemon, 0)
    reasons.length = 0
    hocuspocus(t, daemon, 'acme/room', events)
    await until('a client is refused', () => reasons.some(reason => /deleted/.test(reason)))
    assert.equal((await status(daemon)).documents, 0)
  })

  test('gives its room back after a crash in the middle of the removal', async t => {
    const daemon = await Daemon.start(t)
    const blocks = () => statSync(join(daemon.dataDir, 'store.redb')).blocks * 512
    await fill(new Backend(daemon), 'old/', 400, () => ({ noise: randomBytes(20_000).toString('hex') }))
    await daemon.restart('SIGTERM')
    assert.ok(blocks() > 8e6)
    await new Backend(daemon).succeed('DELETE', 'docs?prefix=old/')
    await daemon.restart('SIGKILL')
    await untilCounts(daemon, 0)
    await until('the space has returned', () => blocks() < 5e6, 100)
    assert.equal((await status(daemon)).dropped_copies, 0)
    await daemon.stop('SIGTERM')
    offline('verify', '--data-dir', daemon.dataDir)
  })

  test('leaves the database of a fleet, and each member', { skip }, async t => {
    const database = await Database.start(t)
    const members = [await database.member(), await database.member()]
    const site = await Daemon.start(t, '--peer', members[1].url)
    const [first, second] = members.map(member => new Backend(member))
    await fill(first, 'old/', 30)
    await fillWithAllKinds(first, 'old/')
    await second.put('kept/a', {})
    await second.json('doc/old/1')
    await until('the site has all', async () => (await names(new Backend(site))).length === 34)
    const epoch = await database.sql('SELECT timeline FROM sync_store')

    assert.match(await members[0].command('delete', '--prefix', 'old/'), /with 32 documents/)
    await until('the other member refuses the prefix', async () => await find(members[1], 'old/1') === 410)
    const left = `SELECT (SELECT count(*) FROM sync_documents WHERE name LIKE '%old/%' AND kind <> 3)
      + (SELECT count(*) FROM sync_names WHERE name LIKE 'old/%') + (SELECT count(*) FROM sync_deltas WHERE name LIKE '%old/%')
      + (SELECT count(*) FROM sync_records WHERE substr(key, 1, 1) IN ('\\x02', '\\x0a'))`
    await until('the rows are gone', async () => await database.sql(left) === '0', 200)
    await untilCounts(site, 1)

    await members[1].command('reuse', '--prefix', 'old/')
    await second.put('old/1', { fresh: true })
    for (const daemon of [members[0], site]) await until('the new document arrives', async () => await find(daemon, 'old/1') === 200)
    assert.deepEqual(await first.json('doc/old/1'), { fresh: true })

    // A member removes the rows some seconds later, and must then leave those of the reuse.
    await first.put('quick/a', {})
    await first.succeed('DELETE', 'docs?prefix=quick/')
    await second.succeed('POST', 'reuse?prefix=quick/')
    await second.put('quick/c', { fresh: true })
    await until('the old row is gone', async () => await database.sql("SELECT count(*) FROM sync_names WHERE name = 'quick/a'") === '0', 200)
    await until('the name leads to the new document', async () => await find(members[0], 'quick/c') === 200)
    assert.equal(await database.sql('SELECT timeline FROM sync_store'), epoch, 'no member has taken the rows for lost')
  })
})

describe('--expire', { concurrency: 2 }, () => {
  test('deletes each folder that nobody writes to, and says which is next', async t => {
    const hub = await Daemon.start(t, '--expire', 'readings/*/*/=3s')
    const site = await Daemon.start(t, '--peer', hub.url)
    const backend = new Backend(site)
    for (const name of ['readings/7/old/a', 'readings/7/busy/a', 'readings/7/note', 'prices/2020/a']) await backend.put(name, {})
    await until('the status says what is next', async () => /expires: readings\/7\/old\/ in \d s/.test(await hub.command('status')))
    for (let round = 0; await find(site, 'readings/7/old/a') !== 410; round++) {
      await backend.put('readings/7/busy/b', { round })
      await sleep(100)
    }
    assert.deepEqual(await names(backend), ['prices/2020/a', 'readings/7/busy/a', 'readings/7/busy/b', 'readings/7/note'])
    await untilCounts(site, 2)
    assert.equal((await status(site)).dropped_copies, 0)
  })

  test('leaves a folder open that was deleted and reused since its last write', async t => {
    const daemon = await Daemon.start(t, '--expire', 'readings/*/=3s')
    const backend = new Backend(daemon)
    for (const name of ['readings/a/1', 'readings/b/1']) await backend.put(name, {})
    await backend.succeed('DELETE', 'docs?prefix=readings/a/')
    await backend.succeed('POST', 'reuse?prefix=readings/a/')
    await until('the other folder has expired', async () => await find(daemon, 'readings/b/1') === 410)
    await backend.put('readings/a/2', {})
  })

  test('waits while the daemon is cut off from its peers', async t => {
    const hub = await Daemon.create(t)
    const site = await Daemon.start(t, '--peer', hub.url, '--expire', 'teams/=500ms')
    await new Backend(site).put('teams/acme/a', {})
    await until('the period is over', async () => /as soon as this daemon is in sync/.test(await site.command('status')))
    await sleep(1000)
    assert.equal(await find(site, 'teams/acme/a'), 200)
    await hub.start()
    await until('the hub has the deletion', async () => await find(hub, 'teams/acme/a') === 410)
  })

  test('runs at one member of a fleet', { skip }, async t => {
    const database = await Database.start(t)
    const members = [await database.member({ args: ['--expire', '*/=2s'] }), await database.member({ args: ['--expire', '*/=2s'] })]
    await new Backend(members[1]).put('old/a', {})
    for (const member of members) await until('the folder has expired', async () => await find(member, 'old/a') === 410, 100)
    await until('the row is gone', async () => await database.sql("SELECT count(*) FROM sync_documents WHERE name = 'old/a'") === '0', 200)
  })

  test('is refused unless it says which folders expire', async t => {
    for (const [rule, cause] of [['readings=90d', /must end in \*\//], ['a/2026-*/*/=1d', /whole name/], ['a/*/=0s', /longer than zero/]]) {
      await assert.rejects(Daemon.start(t, '--expire', rule), cause)
    }
    await assert.rejects(Daemon.start(t, '--expire', 'a/*/=1d', '--in-memory'), /data directory/)
  })
})
