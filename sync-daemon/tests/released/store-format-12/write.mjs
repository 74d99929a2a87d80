// Writes the samples with the daemon that SYNC_DAEMON names; see README.md.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { Database } from '../../clients/support/database.mjs'
import { freeze, freezeJson, offline, readTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'

const DECLARED = 'declared=true&text=/*/*/notes'
const BOARD = { todo: ['milk', 'bread', 'tea', 'rice'].map((notes, index) => ({ id: index + 1, notes })), done: [] }
const sha256 = text => createHash('sha256').update(text).digest('hex')
/** Even compressed, these take more than the 32 KiB from which a store makes a document compact. */
const HASHES = Array.from({ length: 1100 }, (_, n) => sha256(String(n)))
const KINDS = { 'jobs/doc': 'doc', 'jobs/yjs': 'yjs', 'jobs/automerge': 'automerge' }

const membersOf = async hub => (await new Backend(hub).json('status')).members

async function editBoards(backend, patch) {
  for (const name of ['board', 'large']) await backend.patch(`${name}?${DECLARED}`, patch)
}

/** Starts a site, which becomes a member of the hub. */
async function link(hub, site, name) {
  await site.start(['--name', name, '--only', 'jobs/', '--peer', hub.url])
  await until(`${name} is linked`, async () => (await membersOf(hub)).some(it => it.name === name && it.connected))
}

async function unlink(hub, site) {
  await site.stop('SIGTERM')
  await until('no member is linked', async () => (await membersOf(hub)).every(member => !member.connected))
}

/** A new site deletes documents without having seen their second edit, so the hub keeps a copy of each. */
async function dropEdits(t, hub, siteName, names, edit) {
  const site = await Daemon.create(t)
  for (const name of names) await edit(name, 1)
  await link(hub, site, siteName)
  for (const name of names) await until(`${siteName} has ${name}`, async () => await site.read(name) !== undefined)
  await unlink(hub, site)

  for (const name of names) await edit(name, 2)
  await site.start(['--name', siteName])
  for (const name of names) await new Backend(site).succeed('DELETE', `doc/${name}`)
  await site.stop('SIGTERM')

  const copies = async () => (await new Backend(hub).json('status')).dropped_copies
  const expected = await copies() + names.length
  await link(hub, site, siteName)
  await until('the hub has the copies', async () => await copies() === expected)
  await unlink(hub, site)
}

async function writeFirstPart(t, hub) {
  const backend = new Backend(hub)
  await backend.succeed('PUT', `initial/board?${DECLARED}`, { 'content-type': 'application/json' }, JSON.stringify(BOARD))
  await backend.put(`large?${DECLARED}`, { ...BOARD, hashes: HASHES })
  await editBoards(backend, [{ op: 'move', from: '/todo/0', path: '/done/-' }])
  await editBoards(backend, [{ op: 'replace', path: '/todo/0/notes', value: 'rye bread' }])
  await editBoards(backend, [{ op: 'remove', path: '/todo/0' }])

  await dropEdits(t, hub, 'shop-1', [...Object.keys(KINDS), 'jobs/typed'], (name, n) => name in KINDS
    ? backend.put(`${name}?kind=${KINDS[name]}`, { job: { edits: n } })
    : hub.command('add', '--type', 'PnCounter', name, '1'))

  const retired = await Daemon.create(t)
  await link(hub, retired, 'retired')
  await unlink(hub, retired)
  offline('peers', 'retire', 'retired', '--to', `127.0.0.1:${hub.port}`)
}

/** Returns the content of `answers.json`. */
async function writeSecondPart(t, hub) {
  const backend = new Backend(hub)
  await editBoards(backend, [{ op: 'remove', path: '/todo/0' }])
  await dropEdits(t, hub, 'shop-2', ['jobs/late'], (name, n) => backend.put(name, { job: { edits: n } }))

  const answers = {}
  for (const path of ['doc/board', 'doc/board?trash=true', 'doc/large?trash=true', 'docs?dropped=true']) {
    answers[path] = await backend.json(path)
  }
  const members = (await membersOf(hub)).map(({ id, name, replica, address }) => ({ id, name, replica, address }))
  return { answers, members }
}

test('write the data directory', async t => {
  const sample = new URL('embedded/', import.meta.url)
  const hub = await Daemon.start(t, '--name', 'hub')
  await writeFirstPart(t, hub)
  // A large document is compacted when it is next read from the store.
  await hub.restart('SIGTERM')
  await hub.read('large')
  await until('nothing is left to compact', async () => {
    const response = await fetch(`http://127.0.0.1:${hub.port}/metrics`)
    return /documents_to_compact 0/.test(await response.text())
  })
  await hub.restart('SIGTERM')
  const answers = await writeSecondPart(t, hub)
  // This write is durable only after all earlier ones.
  await new Backend(hub).put('last', { only: 'log' })
  await hub.stop('SIGKILL')
  assert.doesNotMatch(hub.log, /ERROR/)

  const files = readTree(hub.dataDir)
  assert.ok(!new Map(files).get('store.redb').includes('jobs/late'), 'the log has been moved into the tables')
  freeze(new URL('data/', sample), files)
  freezeJson(sample, 'answers.json', answers)
})

test('write the database', async t => {
  const sample = new URL('postgres/', import.meta.url)
  const database = await Database.start(t)
  const hub = await Daemon.start(t, '--name', 'hub', '--store', database.url())
  await writeFirstPart(t, hub)
  await hub.restart('SIGTERM')
  await hub.read('large')
  await until('the compact copy exists', async () => await database.sql('SELECT count(compact) FROM sync_deltas') === '1', 100)
  const answers = await writeSecondPart(t, hub)
  await hub.stop('SIGTERM')
  assert.doesNotMatch(hub.log, /ERROR/)
  const dump = await database.dump('--no-owner', '--no-privileges')
  // Older versions of psql do not know these commands.
  freeze(sample, [['dump.sql', dump.replace(/^\\(un)?restrict .*\n/gm, '')]])
  freezeJson(sample, 'answers.json', answers)
})
