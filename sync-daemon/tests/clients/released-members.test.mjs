// The members, deleted prefixes and compact copies that a released daemon stored still count; see ../released/members-and-prefixes.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Database } from './support/database.mjs'
import { known, newFolder, offline, readJson, startFromBackup, thaw } from './support/samples.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'

const ADDRESS = /127\.0\.0\.1:\d+/g
const EXPIRY = ['--expire', 'readings/*/=36500d']

const statusOf = daemon => new Backend(daemon).json('status')
const byName = members => members.toSorted((a, b) => a.name.localeCompare(b.name))

function readSample(store) {
  const folder = new URL(`../released/members-and-prefixes/${store}/`, import.meta.url)
  return { folder, ...readJson(folder, 'answers.json') }
}

/** Returns an address that hangs up on everybody, and notes that it has been dialed. */
async function listen(t) {
  const place = { isDialed: false }
  const server = net.createServer(socket => {
    place.isDialed = true
    socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close())
  return Object.assign(place, { host: `127.0.0.1:${server.address().port}` })
}

/**
 * Any program may have the ports of a sample by now. `relocate` replaces every address in a text with one of this test: that of
 * the hub with its new one, that of the member `whole` with the place of that name, and all others with a third.
 */
async function newAddresses(t, hub, { addresses }) {
  const [whole, other] = [await listen(t), await listen(t)]
  const hostOf = url => new URL(url).host
  const hosts = { [hostOf(addresses.hub)]: hostOf(hub.url), [hostOf(addresses.whole)]: whole.host }
  return { whole, relocate: text => text.replace(ADDRESS, host => hosts[host] ?? other.host) }
}

const rewrite = (file, change) => writeFileSync(file, change(readFileSync(file, 'utf8')))

async function loadDatabase(t, { folder }) {
  const database = await Database.start(t)
  await database.sql(readFileSync(join(thaw(folder, newFolder(t)), 'dump.sql')))
  return database
}

/** Each prepares the store of a sample for a hub, and returns the arguments that name it. */
const STORES = {
  embedded(t, hub, { folder }, relocate) {
    thaw(new URL('data/', folder), hub.dataDir)
    rewrite(join(hub.dataDir, 'mesh.json'), relocate)
    // Its log ends with the removal of a document, which `verify` took for damage.
    offline('verify', '--data-dir', hub.dataDir)
    return []
  },

  async postgres(t, hub, sample, relocate) {
    const database = await loadDatabase(t, sample)
    // The keys of the table of members start with the byte 12.
    const rows = await database.sql("SELECT encode(key, 'hex'), convert_from(value, 'UTF8') FROM sync_records WHERE get_byte(key, 0) = 12")
    const updates = rows.split('\n').map(row => {
      const [, key, value] = /^(\w+)\|(.*)$/.exec(row)
      return `UPDATE sync_records SET value = '\\x${Buffer.from(relocate(value)).toString('hex')}' WHERE key = '\\x${key}';`
    })
    await database.sql(updates.join('\n'))
    return ['--store', database.url()]
  },
}

/** Checks what both a store and a backup keep of the deleted prefixes. */
async function assertPrefixesKept(daemon, { answers, names, deleted_prefixes }) {
  const backend = new Backend(daemon)
  for (const [path, expected] of Object.entries(answers)) assert.deepEqual(known(await backend.json(path), expected), expected, path)
  assert.deepEqual((await backend.json('docs')).docs.map(({ name }) => name), names)
  assert.equal((await statusOf(daemon)).deleted_prefixes, deleted_prefixes)
  for (const name of ['teams/acme/full', 'last/a', 'last/new']) {
    assert.equal((await backend.request('GET', `doc/${name}`)).status, 410, name)
    assert.equal((await backend.tryPut(name, {})).status, 410, name)
  }
  assert.equal((await backend.request('GET', 'doc/old/b')).status, 404)
}

/** Checks that no dead document returns when its name is used again. */
async function assertReusable(daemon) {
  const backend = new Backend(daemon)
  await backend.succeed('POST', 'reuse?prefix=last/')
  for (const name of ['old/b', 'last/a']) {
    await backend.put(name, { fresh: true })
    assert.deepEqual(await daemon.read(name), { fresh: true })
  }
  assert.doesNotMatch(daemon.log, /ERROR/)
}

/** The site has missed the deletion of `teams/acme/`. It must know whom to dial, and which of its edits the hub had confirmed. */
async function assertSiteReturns(t, { folder, siteMembers }, relocate) {
  const site = await Daemon.create(t)
  thaw(new URL('site/', folder), site.dataDir)
  for (const file of ['mesh.json', 'added-peers']) rewrite(join(site.dataDir, file), relocate)
  await site.start(['--name', 'site', '--only', 'teams/'])
  await until('the site has only the document beside the prefix', async () => {
    const { documents, deleted_prefixes } = await statusOf(site)
    return documents === 1 && deleted_prefixes === 1 && await site.read('teams/acme2/a')
  }, 100)

  const backend = new Backend(site)
  const copies = {}
  for (const { name, id } of (await backend.json('docs?dropped=true')).copies) copies[name] = await backend.json(`doc/${name}?dropped=${id}`)
  assert.deepEqual(copies, { 'teams/acme/edited': { name: 'edited', late: true }, 'teams/acme/new': { late: true } })
  assert.deepEqual(known((await statusOf(site)).members, siteMembers), siteMembers)
}

for (const [store, prepare] of Object.entries(STORES)) {
  test(`a hub keeps its members and its deleted prefixes in the ${store} store`, { skip: store === 'postgres' && skip }, async t => {
    const sample = readSample(store)
    const hub = await Daemon.create(t)
    const { whole, relocate } = await newAddresses(t, hub, sample)
    const args = await prepare(t, hub, sample, relocate)
    await hub.start(['--name', 'hub', '--cluster', 'shops', '--mesh', '--public-url', hub.url, ...EXPIRY, ...args])

    await until('the members are listed', async () => (await statusOf(hub)).members.length > 0, 100)
    const { members, mesh } = await statusOf(hub)
    assert.deepEqual(known(byName(members), byName(sample.members)), byName(sample.members))
    const addresses = Object.fromEntries(mesh.map(({ name, address }) => [name, address]))
    assert.deepEqual(addresses, JSON.parse(relocate(JSON.stringify(sample.addresses))))
    await until('the member with all documents is dialed without a seed', () => whole.isDialed)

    await assertPrefixesKept(hub, sample)
    // A database that was restored from a dump refuses the cursors of the original.
    if (store === 'embedded') {
      const { changes } = await new Backend(hub).json(`changes?cursor=${sample.cursor}`)
      assert.deepEqual(known(changes, sample.changes), sample.changes)
    }
    await until('the folder is still to expire', async () => (await statusOf(hub)).expiring.some(({ prefix }) => prefix === sample.expiring[0]), 100)

    await assertSiteReturns(t, sample, relocate)
    await hub.restart('SIGTERM')
    await assertPrefixesKept(hub, sample)
    await assertReusable(hub)
  })
}

test('a backup keeps its deleted prefixes', async t => {
  const sample = readSample('embedded')
  const daemon = await startFromBackup(t, sample.folder)
  await assertPrefixesKept(daemon, sample)
  await assertReusable(daemon)
})

test('a document with a compact copy and a later row is read, edited and backed up', { skip }, async t => {
  const database = await loadDatabase(t, readSample('postgres'))
  assert.equal(await database.sql("SELECT count(compact), count(*) > 1 FROM sync_deltas WHERE name = 'large'"), '1|t')
  // With `--mesh`, it would dial the members, whose addresses are not this test's.
  const daemon = await Daemon.start(t, '--store', database.url())
  const hashes = Array.from({ length: 1100 }, (_, n) => createHash('sha256').update(String(n)).digest('hex'))
  assert.deepEqual(await daemon.read('large'), { todo: [{ id: 2 }], hashes })
  const backend = new Backend(daemon)
  assert.deepEqual((await backend.json('doc/large?trash=true')).trash.map(({ value }) => value), [{ id: 1 }])

  await backend.patch('large?declared=true', { edited: true })
  await daemon.restart('SIGTERM')
  const backup = join(newFolder(t), 'backup.bin')
  await daemon.command('backup', backup)
  const restored = await Daemon.create(t)
  offline('restore', backup, '--data-dir', restored.dataDir)
  await restored.start()
  for (const it of [daemon, restored]) assert.deepEqual(await it.read('large'), { todo: [{ id: 2 }], hashes, edited: true })
  assert.doesNotMatch(daemon.log, /ERROR/)
})
