// The stores and the backups that released daemons wrote open whole; see the samples in ../released.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FILES, LARGE, pathOf, REST_OF_UPLOAD } from '../released/content.mjs'
import { Backend } from './support/backend.mjs'
import { Daemon, newKeys } from './support/daemon.mjs'
import { Database } from './support/database.mjs'
import { known, newFolder, offline, readJson, startFromBackup, thaw, thawBackup } from './support/samples.mjs'
import { Postgres, skip, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'

const RETENTION = ['--retention', 'notes/=36500d']

function readSample(name) {
  const folder = new URL(`../released/${name}/`, import.meta.url)
  const recorded = readJson(folder, 'answers.json')
  // The samples with attachments are those of ../released/content.mjs.
  return { folder, hasLaterContent: 'attachments/notes/a' in recorded.answers, ...recorded }
}

/** Checks everything that both a store and a backup keep. */
async function assertWhole(daemon, { board, answers, hasLaterContent }) {
  const backend = new Backend(daemon)
  for (const [path, expected] of Object.entries(answers)) {
    const actual = await backend.json(path)
    assert.deepEqual(path.startsWith('doc/') ? actual : known(actual, expected), expected, path)
  }
  for (const name of ['notes/deleted', 'notes/deleted-in-log']) assert.equal((await backend.request('GET', `doc/${name}`)).status, 410)
  assert.deepEqual(await backend.json('version/notes/a?id=first'), { body: 'in the tables', city: 'Zürich', count: 3 })
  assert.deepEqual(await backend.json('version/notes/a?id=second'), answers['doc/notes/a'])
  assert.deepEqual(await backend.json('version/yjs/page?id=first'), { text: 'a draft in the tables' })
  assert.deepEqual(await backend.json(`version/${board}?id=first`), { cards: ['in the tables'] })
  if (hasLaterContent) {
    assert.deepEqual(await backend.json('doc/large'), { ...LARGE, 'key 7': 'changed' })
    assert.deepEqual(await backend.json('version/large?id=first'), LARGE)
    await assertHasFile(backend, FILES.small)
    await assertHasFile(backend, FILES.large)
    assert.equal((await backend.request('GET', pathOf(FILES.deleted))).status, 410)
  }
  assert.doesNotMatch(daemon.log, /ERROR/)
}

async function assertHasFile(backend, file) {
  const { body } = await backend.succeed('GET', pathOf(file))
  assert.ok(file.equals(body), `${pathOf(file)} has other bytes`)
}

/** Checks that the daemon can continue from there. */
async function assertUsable(daemon, { fence, hasLaterContent }) {
  const backend = new Backend(daemon)
  await backend.restore('yjs/page', 'first')
  assert.deepEqual(await daemon.read('yjs/page'), { text: 'a draft in the tables' })
  // The sample's lease may have expired or not.
  await backend.request('DELETE', `lease/jobs/mail?fence=${fence}`)
  const { body: lease } = await backend.succeed('POST', 'lease/jobs/mail?holder=bob')
  assert.equal(lease.holder, 'bob')
  assert.ok(lease.fence > fence, JSON.stringify(lease))
  if (hasLaterContent) {
    await backend.patch('large', { 'key 8': 'changed too' })
    await backend.succeed(...REST_OF_UPLOAD)
    await daemon.restart('SIGTERM')
    assert.deepEqual(await backend.json('doc/large'), { ...LARGE, 'key 7': 'changed', 'key 8': 'changed too' })
    await assertHasFile(backend, FILES.unfinished)
  }
}

/** Checks that Ada's four documents still count towards her quota. It leaves the daemon running with keys. */
async function assertOwnersKept(daemon, ...args) {
  const { keys, sign } = newKeys()
  await daemon.stop('SIGTERM')
  await daemon.start([...args, '--keys', keys, '--subject-quota', '* documents=5'])
  const ada = new Backend(daemon, sign({ sub: 'ada', write: ['*'] }))
  await ada.put('fifth', { n: 5 })
  const refused = await ada.tryPut('sixth', { n: 6 })
  assert.equal(refused.status, 403)
}

async function startFromDirectory(t, { folder }) {
  const daemon = await Daemon.create(t)
  thaw(new URL('data/', folder), daemon.dataDir)
  offline('verify', '--data-dir', daemon.dataDir)
  await daemon.start(RETENTION)
  return daemon
}

for (const format of [10, 11]) {
  const sample = readSample(`store-format-${format}`)

  test(`a data directory of format ${format} opens whole`, async t => {
    const daemon = await startFromDirectory(t, sample)
    await assertWhole(daemon, sample)
    await daemon.restart('SIGTERM')
    await assertWhole(daemon, sample)
    await assertUsable(daemon, sample)
  })

  test(`the backup of format ${format} is restored into a data directory`, async t => {
    const daemon = await startFromBackup(t, sample.folder)
    await assertWhole(daemon, sample)
    await assertUsable(daemon, sample)
  })

  test(`the backup of format ${format} is restored into PostgreSQL`, { skip }, async t => {
    const postgres = await Postgres.create(t)
    await postgres.startAsPrimary()
    offline('restore', thawBackup(t, sample.folder), '--store', url(postgres))
    const daemon = await Daemon.start(t, '--store', url(postgres))
    await assertWhole(daemon, sample)
    await assertUsable(daemon, sample)
  })
}

test('a data directory of format 11 keeps its change feed and the owners for quotas', async t => {
  const sample = readSample('store-format-11')
  const daemon = await startFromDirectory(t, sample)
  const { changes } = await new Backend(daemon).json(`changes?cursor=${sample.cursor}`)
  const summary = changes.map(({ doc, change, changed_by }) => [doc, change, changed_by])
  assert.deepEqual(summary, [['notes/deleted-in-log', 'deleted', ['bob']]])
  await assertOwnersKept(daemon)
})

test('a PostgreSQL store of format 2 opens whole', { skip }, async t => {
  const sample = readSample('database-format-2')
  const database = await Database.start(t)
  const folder = thaw(sample.folder, newFolder(t))
  await database.sql(readFileSync(join(folder, 'dump.sql')))
  const store = ['--store', database.url()]
  const member = await Daemon.start(t, ...store, ...RETENTION)
  await assertWhole(member, sample)
  assert.deepEqual(await member.read('compacted'), { n: 514, after: true })
  await assertUsable(member, sample)
  await assertOwnersKept(member, ...store)
})

/** Checks what both the stores and the backup in stores-with-moves keep, and that the daemon can continue from there. */
async function assertMovesAndNamesKept(daemon, { answers }) {
  const backend = new Backend(daemon)
  for (const [path, expected] of Object.entries(answers)) assert.deepEqual(await backend.json(path), expected, path)
  assert.deepEqual(await backend.json('doc/large'), { ...answers['doc/board'], numbers: LARGE })
  assert.deepEqual(await backend.json('version/large?id=first'), { ...answers['version/board?id=first'], numbers: LARGE })
  await assertHasFile(backend, FILES.small)

  await backend.put('notes/free', { title: 'New' })
  await backend.patch('large', [{ op: 'move', from: '/done/0', path: '/todo/-' }])
  await daemon.restart('SIGTERM')
  assert.deepEqual(await backend.json('doc/notes/free'), { title: 'New' })
  assert.deepEqual(await backend.json('doc/large'), { todo: [{ id: 3 }, { id: 1 }], done: [{ id: 2 }], numbers: LARGE })
  assert.doesNotMatch(daemon.log, /ERROR/)
}

/** Each of a document's two bases has another first item. Their age does not matter before the daemon's first sweep. */
async function assertBasesKept(daemon, { bases }) {
  const backend = new Backend(daemon)
  for (const { name, base } of bases) {
    await backend.patch(`${name}?${new URLSearchParams({ base })}`, [{ op: 'add', path: '/items/0/seen', value: true }])
  }
  for (const { name } of bases) {
    const { items } = await backend.json(`doc/${name}`)
    assert.deepEqual(items, [{ n: 2 }, { n: 1, seen: true }, { n: 0, seen: true }], name)
  }
}

test('a data directory keeps its moves, reused names and bases', async t => {
  const sample = readSample('stores-with-moves/embedded')
  const daemon = await startFromDirectory(t, sample)
  await assertBasesKept(daemon, sample)
  await assertMovesAndNamesKept(daemon, sample)
})

test('a backup keeps its moves and reused names', async t => {
  const sample = readSample('stores-with-moves/embedded')
  const daemon = await startFromBackup(t, sample.folder)
  await assertMovesAndNamesKept(daemon, sample)
})

test('a PostgreSQL store keeps its moves, reused names and bases', { skip }, async t => {
  const sample = readSample('stores-with-moves/postgres')
  const database = await Database.start(t)
  const folder = thaw(sample.folder, newFolder(t))
  await database.sql(readFileSync(join(folder, 'dump.sql')))
  const member = await Daemon.start(t, '--store', database.url())
  await assertBasesKept(member, sample)
  await assertMovesAndNamesKept(member, sample)
})

test('a PostgreSQL store keeps its compact copy, trash, dropped copies and members', { skip }, async t => {
  const { folder, answers, members } = readSample('store-format-12/postgres')
  const database = await Database.start(t)
  await database.sql(readFileSync(join(thaw(folder, newFolder(t)), 'dump.sql')))
  // A daemon reads the original row if it cannot use the copy, which would hide a fault.
  await database.sql("UPDATE sync_deltas SET deltas = '' WHERE compact IS NOT NULL")
  // With `--mesh`, it would dial the members, whose addresses are not this test's.
  const daemon = await Daemon.start(t, '--store', database.url())
  const backend = new Backend(daemon)
  for (const [path, expected] of Object.entries(answers)) assert.deepEqual(known(await backend.json(path), expected), expected, path)

  const hashes = Array.from({ length: 1100 }, (_, n) => createHash('sha256').update(String(n)).digest('hex'))
  assert.deepEqual(await backend.json('doc/large'), { ...answers['doc/board'], hashes })
  for (const name of ['board', 'large']) {
    await backend.patch(`${name}?declared=true`, { todo: [{ id: 2 }, { id: 3 }] })
    assert.deepEqual((await backend.json(`doc/${name}`)).todo, [{ id: 2, notes: 'rye bread' }, { id: 3, notes: 'tea' }])
  }

  for (const { name, id, kind } of answers['docs?dropped=true'].copies) {
    assert.deepEqual(await backend.json(`doc/${name}?dropped=${id}`), kind === 'typed' ? 2 : { job: { edits: 2 } }, name)
  }
  await until('the members are listed', async () => (await backend.json('status')).members.length > 0)
  assert.deepEqual(known((await backend.json('status')).members, members), members)
  assert.doesNotMatch(daemon.log, /ERROR/)
})
