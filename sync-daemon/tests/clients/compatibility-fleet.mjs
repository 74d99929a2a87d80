// A released daemon is a member of a fleet that the current one joins, and migrates if need be. `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Database, call, shows, write } from './support/database.mjs'
import { until } from './support/wait.mjs'

const binary = process.env.RELEASED_DAEMON
assert.ok(binary, 'set RELEASED_DAEMON to the path of a released daemon')

const formatOf = database => database.sql('SELECT format FROM sync_store')

test('a released member works beside a current one, and after a restart of the database only if that was not migrated', async t => {
  const database = await Database.start(t)
  const released = await database.member({ binary })
  await write(released, 'note', { before: 1 })
  const { fence } = (await call(released, 'POST', 'lease/job?holder=ada&ttl=600')).body
  const { cursor } = (await call(released, 'GET', 'changes')).body
  const releasedFormat = await formatOf(database)

  const current = await database.member()
  const isMigrated = await formatOf(database) !== releasedFormat
  await write(current, 'note', { current: 1 })
  await write(released, 'note', { released: 1 })
  await write(released, 'new', { released: 1 })
  for (const member of [released, current]) {
    await shows(member, 'note', { before: 1, current: 1, released: 1 })
    await shows(member, 'new', { released: 1 })
    assert.equal((await call(member, 'POST', 'lease/job?holder=ada&ttl=600')).body.fence, fence)
    assert.equal((await call(member, 'GET', `changes?cursor=${cursor}`)).status, 200)
  }

  await database.server.crash()
  await database.server.start()
  if (isMigrated) {
    assert.equal((await call(released, 'PATCH', 'doc/note?wait=1', { late: 1 })).status, 202)
    await until('it says why', async () => /replace this daemon/.test(await (await fetch(`http://127.0.0.1:${released.port}/readyz`)).text()))
  } else {
    await write(released, 'new', { late: 1 })
    await write(current, 'new', { later: 1 })
    for (const member of [released, current]) await shows(member, 'new', { released: 1, late: 1, later: 1 })
  }
})
