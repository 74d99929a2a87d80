// A released daemon is a member of a fleet while the current one migrates its database. `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Database, call, shows, write } from './support/database.mjs'
import { until } from './support/wait.mjs'

const binary = process.env.RELEASED_DAEMON
assert.ok(binary, 'set RELEASED_DAEMON to the path of a released daemon')

test('a released member works through the migration, and confirms nothing once the database has restarted', async t => {
  const database = await Database.start(t)
  const released = await database.member({ binary })
  await write(released, 'note', { before: 1 })
  const { fence } = (await call(released, 'POST', 'lease/job?holder=ada&ttl=600')).body
  const { cursor } = (await call(released, 'GET', 'changes')).body

  const current = await database.member()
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
  assert.equal((await call(released, 'PATCH', 'doc/note?wait=1', { late: 1 })).status, 202)
  await until('it says why', async () => /replace this daemon/.test(await (await fetch(`http://127.0.0.1:${released.port}/readyz`)).text()))
})
