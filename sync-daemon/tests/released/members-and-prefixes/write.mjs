// Writes the samples with the daemon that SYNC_DAEMON names; see README.md.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { Database } from '../../clients/support/database.mjs'
import { freeze, freezeBackup, freezeJson, offline, readTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'

const EXPIRY = ['--expire', 'readings/*/=36500d']
/** Even compressed, these take more than the 32 KiB from which a row gets a compact copy. */
const HASHES = Array.from({ length: 1100 }, (_, n) => createHash('sha256').update(String(n)).digest('hex'))

const statusOf = daemon => new Backend(daemon).json('status')
const untilStatus = (daemon, description, holds) => until(description, async () => holds(await statusOf(daemon)), 100)
const lasting = members => members.map(({ id, name, replica, release }) => ({ id, name, replica, release }))

async function join(t, name, ...args) {
  const daemon = await Daemon.create(t)
  await daemon.start(['--name', name, '--cluster', 'shops', '--mesh', '--public-url', daemon.url, '--insecure', ...args])
  return daemon
}

/** A site that is no member of the mesh. It has synced `teams/acme/`, and then gets two edits that nobody else has. */
async function writeSite(t, hub, sample) {
  const site = await Daemon.start(t, '--name', 'site', '--only', 'teams/')
  const till = await Daemon.start(t, '--name', 'till', '--only', 'tills/', '--peer', site.url)
  await untilStatus(site, 'the till is a member', ({ members }) => members.length === 1)
  await till.stop('SIGTERM')
  offline('peers', 'add', hub.url, '--to', `127.0.0.1:${site.port}`)
  const backend = new Backend(site)
  for (const name of ['sent', 'edited']) await backend.put(`teams/acme/${name}`, { name })
  await until('the hub has the documents', async () => await hub.read('teams/acme/sent') && await hub.read('teams/acme/edited'))
  await until('the site has that of the hub', () => site.read('teams/acme/full'))
  // Each daemon notes what the other has confirmed within about two seconds, which no request shows.
  await sleep(10_000)

  await hub.stop('SIGTERM')
  await backend.patch('teams/acme/edited', { late: true })
  await backend.put('teams/acme/new', { late: true })
  const { members } = await statusOf(site)
  await site.stop('SIGTERM')
  await hub.start()
  freeze(new URL('site/', sample), readTree(site.dataDir))
  return lasting(members)
}

/** Returns the content of `answers.json`. */
async function write(t, hub, sample) {
  const backend = new Backend(hub)
  const names = ['teams/acme/full', 'teams/acme2/a', 'old/a', 'old/b', 'last/a', 'readings/2026-11/a']
  for (const name of names) await backend.put(name, { name })
  for (const name of ['teams/acme/full', 'old/a']) {
    await backend.saveVersion(name, 'first')
    await backend.succeed('POST', `attachments/${name}`, { 'content-type': 'text/plain' }, 'Seat 12A')
  }
  const siteMembers = await writeSite(t, hub, sample)

  const retired = await join(t, 'retired', '--peer', hub.url)
  await untilStatus(hub, 'the member has joined', ({ mesh }) => mesh.length === 2)
  await retired.stop('SIGTERM')
  await untilStatus(hub, 'the member is missing', ({ members }) => members.every(({ connected }) => !connected))
  offline('peers', 'retire', 'retired', '--to', `127.0.0.1:${hub.port}`)
  await join(t, 'whole', '--peer', hub.url)
  await join(t, 'partial', '--peer', hub.url, '--only', 'jobs/')
  await untilStatus(hub, 'the members have joined', ({ mesh }) => mesh.length === 3)

  const { cursor } = await backend.json('changes?limit=1000')
  for (const prefix of ['teams/acme/', 'old/']) await backend.succeed('DELETE', `docs?prefix=${prefix}`)
  await backend.succeed('POST', 'reuse?prefix=old/')
  await backend.put('old/a', { fresh: true })
  // This leaves time to remove the dead documents, and to save the table.
  await sleep(15_000)
  await backend.succeed('DELETE', 'docs?prefix=last/')

  const answers = {}
  const paths = ['doc/old/a', 'versions/old/a', 'attachments/old/a', 'doc/teams/acme2/a', 'doc/readings/2026-11/a']
  for (const path of paths) answers[path] = await backend.json(path)
  const { docs } = await backend.json('docs')
  const { changes } = await backend.json(`changes?cursor=${cursor}`)
  const { members, mesh, expiring, deleted_prefixes } = await statusOf(hub)
  return {
    answers,
    names: docs.map(({ name }) => name),
    cursor,
    changes: changes.map(({ doc, kind, change }) => ({ doc, kind, change })),
    deleted_prefixes,
    expiring: expiring.map(({ prefix }) => prefix),
    members: lasting(members),
    addresses: Object.fromEntries(mesh.map(({ name, address }) => [name, address])),
    siteMembers,
  }
}

test('write the data directory', async t => {
  const sample = new URL('embedded/', import.meta.url)
  const hub = await join(t, 'hub', ...EXPIRY)
  const answers = await write(t, hub, sample)
  await hub.stop('SIGKILL')
  assert.doesNotMatch(hub.log, /ERROR/)
  freeze(new URL('data/', sample), readTree(hub.dataDir))
  freezeJson(sample, 'answers.json', answers)

  // This release can fail a backup while it is removing the documents of a prefix.
  await hub.start()
  await sleep(15_000)
  await freezeBackup(t, sample, hub)
})

test('write the database', async t => {
  const sample = new URL('postgres/', import.meta.url)
  const database = await Database.start(t)
  const hub = await join(t, 'hub', '--store', database.url(), ...EXPIRY)
  const backend = new Backend(hub)
  await backend.put('large?declared=true', { todo: [{ id: 1 }, { id: 2 }], hashes: HASHES })
  // A row gets its copy when it is next read from the store.
  await hub.restart('SIGTERM')
  await hub.read('large')
  await until('the compact copy exists', async () => await database.sql('SELECT count(compact) FROM sync_deltas') === '1', 100)
  await backend.patch('large?declared=true', [{ op: 'remove', path: '/todo/0' }])
  const answers = await write(t, hub, sample)
  await hub.stop('SIGKILL')
  assert.doesNotMatch(hub.log, /ERROR/)
  const dump = await database.dump('--no-owner', '--no-privileges')
  // Older versions of psql do not know these commands.
  freeze(sample, [['dump.sql', dump.replace(/^\\(un)?restrict .*\n/gm, '')]])
  freezeJson(sample, 'answers.json', answers)
})
