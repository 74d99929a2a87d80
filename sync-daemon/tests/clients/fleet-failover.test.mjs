// A fleet whose former primary still accepts writes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { Database, call, hasStatus, shows, write } from './support/database.mjs'
import { Postgres, skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'

test('members leave a former primary, and return to it only if they are restarted', { skip }, async t => {
  const [database, newer] = await Promise.all([Database.start(t), Postgres.create(t)])
  const former = database.server
  const args = ['--store', `postgres://app@127.0.0.1:${former.port},127.0.0.1:${newer.port}/app`]
  args.push('--bus', `redis://127.0.0.1:${database.redis.port}`)
  const running = await Daemon.start(t, ...args)
  await write(running, 'note', { before: 1 })
  await newer.startAsStandby(t, former, { isSynchronous: false })
  await newer.promote()
  await until('the member has noticed', () => /WARN.*timeline 1.*timeline 2/.test(running.log))
  await write(running, 'later', { n: 1 })
  assert.equal(await database.sql('SELECT name FROM sync_documents'), 'note')
  await shows(await Daemon.start(t, ...args), 'later', { n: 1 })

  await newer.crash()
  await until('the member says why it is not ready', async () => {
    const response = await fetch(`http://127.0.0.1:${running.port}/readyz`)
    return /former primary.*restart this daemon/.test(await response.text()) && response.status === 503
  }, 50)
  assert.notEqual((await call(running, 'PATCH', 'doc/later?wait=0', { n: 2 })).status, 200)
  await running.restart('SIGKILL')
  await hasStatus(running, '/v1/doc/later', 404)
})

test('a member follows its dump into a new cluster, and works with a server that hides its timeline', { skip }, async t => {
  const [database, other] = await Promise.all([Database.start(t), Database.start(t)])
  const failOver = await database['a promoted standby']()
  await failOver()
  const member = await database.member()
  await write(member, 'note', { before: 1 })
  await other.sql(await database.dump())
  await database.server.crash()
  database.server = other.server
  await write(member, 'note', { moved: 1 })

  await other.sql('REVOKE EXECUTE ON FUNCTION pg_walfile_name FROM PUBLIC', { role: 'sync' })
  await shows(await other.member(), 'note', { before: 1, moved: 1 })
})
