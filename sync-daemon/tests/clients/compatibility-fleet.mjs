// The latest release's daemon and the current one are members of one fleet. `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { BINARY, Daemon, env } from './support/daemon.mjs'
import { Database, call, hasStatus, shows, write } from './support/database.mjs'
import { newFolder } from './support/samples.mjs'
import { until } from './support/wait.mjs'

const BINARIES = { current: BINARY, released: process.env.RELEASED_DAEMON }
assert.ok(BINARIES.released, 'set RELEASED_DAEMON to the path of a released daemon')

const randomText = bytes => randomBytes(bytes).toString('base64')

/** Writes to the document `large` until its member has compacted it. `content` follows the writes. */
async function compact(database, member, content) {
  const baseOf = () => database.sql("SELECT base_seq FROM sync_documents WHERE name = 'large'")
  const before = await baseOf()
  await until('the document is compacted', async () => {
    content.filler = randomText(100_000)
    await write(member, 'large', { filler: content.filler })
    return await baseOf() !== before
  }, 200)
}

/** Takes a backup, and restores it with each build. */
async function assertBacksUp(t, member, content) {
  const file = join(newFolder(t), 'backup.bin')
  await member.command('backup', file)
  for (const binary of Object.values(BINARIES)) {
    const copy = Object.assign(await Daemon.create(t), { binary })
    execFileSync(binary, ['restore', file, '--data-dir', copy.dataDir], { env, stdio: 'pipe' })
    await copy.start()
    assert.deepEqual(await copy.read('large'), content)
  }
}

for (const [first, second] of [['released', 'current'], ['current', 'released']]) {
  test(`a ${second} member joins a ${first} one, and both go on after a crash of the database`, async t => {
    const database = await Database.start(t)
    const founder = await database.member({ binary: BINARIES[first] })
    await write(founder, 'note', { before: 1 })
    await write(founder, 'old/note', { before: 1 })
    const { fence } = (await call(founder, 'POST', 'lease/job?holder=ada&ttl=600')).body
    const { cursor } = (await call(founder, 'GET', 'changes')).body

    const joiner = await database.member({ binary: BINARIES[second] })
    await write(joiner, 'note', { joiner: 1 })
    await write(founder, 'note', { founder: 1 })
    await joiner.command('delete', '--prefix', 'old/', '--yes')
    for (const member of [founder, joiner]) {
      await shows(member, 'note', { before: 1, joiner: 1, founder: 1 })
      await hasStatus(member, '/v1/doc/old/note', 410)
      assert.equal((await call(member, 'POST', 'lease/job?holder=ada&ttl=600')).body.fence, fence)
      assert.equal((await call(member, 'GET', `changes?cursor=${cursor}`)).status, 200)
    }

    await database.server.crash()
    await database.server.start()
    await write(founder, 'new', { late: 1 })
    await write(joiner, 'new', { later: 1 })
    for (const member of [founder, joiner]) await shows(member, 'new', { late: 1, later: 1 })
  })

  test(`a ${second} member loads, compacts and backs up a large document that a ${first} one has compacted`, async t => {
    const database = await Database.start(t)
    // One member runs at a time, so it has to load the document, and nobody else can compact it.
    const writer = await database.member({ binary: BINARIES[first] })
    const content = Object.fromEntries(Array.from({ length: 1500 }, (_, n) => [`key ${n}`, randomText(48)]))
    await write(writer, 'large', content)
    await compact(database, writer, content)
    const countCopies = async () => Number(await database.sql('SELECT count(compact) FROM sync_deltas'))
    if (first === 'released') await until('the first row has its compact copy', countCopies, 50)
    await writer.stop('SIGTERM')

    const successor = await database.member({ binary: BINARIES[second] })
    assert.deepEqual(await successor.read('large'), content)
    await assertBacksUp(t, successor, content)
    // The release adds a copy when it loads a large row, unless that row is compact itself.
    if (first === 'current') assert.equal(await countCopies(), 0)

    content['key 7'] = 'edited'
    await write(successor, 'large', { 'key 7': 'edited' })
    await compact(database, successor, content)
    await successor.stop('SIGTERM')

    await writer.start()
    assert.deepEqual(await writer.read('large'), content)
    await assertBacksUp(t, writer, content)
    for (const member of [writer, successor]) assert.doesNotMatch(member.log, /damaged|cannot compact|cannot store/)
  })
}
