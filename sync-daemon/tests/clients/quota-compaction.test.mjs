// A quota on bytes does not count content that the daemon drops.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { Postgres, Redis, skip, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, synced } from './support/yjs.mjs'

const QUOTA = ['--quota', '* bytes=2MB']

async function member(t) {
  const [database, redis] = await Promise.all([Postgres.create(t), Redis.start(t)])
  await database.startAsPrimary()
  return Daemon.start(t, ...QUOTA, '--store', url(database), '--bus', `redis://127.0.0.1:${redis.port}`)
}

describe('quotas and compaction', { concurrency: 2 }, () => {
  for (const [store, start] of Object.entries({ embedded: t => Daemon.start(t, ...QUOTA), fleet: member })) {
    test(`${store}: a value can be replaced again and again, but live content still fills the quota`, { skip: store === 'fleet' && skip }, async t => {
      const { doc, provider } = await synced(hocuspocus(t, await start(t), 'room'))
      let refusal
      provider.on('authenticationFailed', ({ reason }) => { refusal = reason })
      const set = key => {
        doc.getMap('map').set(key, randomBytes(75_000).toString('base64'))
        return until('the value is saved or refused', () => refusal ?? !provider.hasUnsyncedChanges)
      }
      for (let time = 0; time < 50; time++) await set('scene')
      assert.equal(refusal, undefined)
      for (let key = 0; key < 30 && !refusal; key++) await set(`${key}`)
      assert.match(refusal, /at most 2000000 bytes/)
    })
  }
})
