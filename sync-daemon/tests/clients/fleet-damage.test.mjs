// What members and native clients do about damage that a member has found.
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Database, hasStatus } from './support/database.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, synced } from './support/yjs.mjs'

const FLIP = 'UPDATE sync_deltas SET deltas = set_byte(deltas, 20, get_byte(deltas, 20) # 1)'
const PACKAGE = new URL('../../../js/dist/node.js', import.meta.url)
const lacksPackage = !existsSync(PACKAGE) && 'the package in js/ is not built'

async function type(client, text) {
  client.doc.getText('t').insert(client.doc.getText('t').length, text)
  await saved(client)
}

// The member that held the document kept confirming edits which no other member could read.
test('a member stores a document again in which another has found damage, also without the bus', { skip }, async t => {
  const database = await Database.start(t)
  const [holder, finder] = [await database.member(), await database.member()]
  await database.redis.crash()
  const typist = await synced(hocuspocus(t, holder, 'page'))
  for (const letter of 'abc') await type(typist, letter)
  await database.sql(`${FLIP} WHERE seq = 2`)
  const reader = hocuspocus(t, finder, 'page')
  await type(typist, 'd')
  await until('the reader has all edits', () => reader.doc.getText('t').toString() === 'abcd')
  await Promise.all([holder.stop('SIGKILL'), finder.stop('SIGKILL')])
  const visitor = await synced(hocuspocus(t, await database.member(), 'page'))
  assert.equal(visitor.doc.getText('t').toString(), 'abcd')
})

/** Each starts a daemon, and returns it with a function that damages its only document while it is stopped. */
const STORES = {
  async 'a fleet'(t) {
    const database = await Database.start(t)
    return [await database.member(), () => database.sql(FLIP)]
  },
  async 'a data directory'(t) {
    const daemon = await Daemon.start(t)
    return [daemon, () => daemon.damage('precious', 'precIous')]
  },
}

// The new client was synced with an empty document, and so its app wrote a template.
for (const [store, start] of Object.entries(STORES)) {
  test(`a native client is synced with an unreadable document in ${store} only once it is back`, { skip: skip || lacksPackage }, async t => {
    const [{ open }, [daemon, damage]] = await Promise.all([import(PACKAGE), start(t)])
    const folder = mkdtempSync(join(tmpdir(), 'sync-damage-'))
    defer(t, () => rmSync(folder, { recursive: true }))
    const device = async name => {
      const client = await open({ name: 'note', server: daemon.url, directory: join(folder, name) })
      defer(t, () => client.close())
      return client
    }
    const writer = await device('writer')
    writer.map('note').put('title', 'precious')
    await writer.whenSynced()
    await writer.close()
    await daemon.stop('SIGTERM')
    await damage()
    await daemon.start()
    await hasStatus(daemon, '/v1/doc/note', 503)

    const visitor = await device('visitor')
    const whenSynced = visitor.whenSynced().then(() => visitor.toJSON())
    await until('the visitor is connected', () => ['syncing', 'synced'].includes(visitor.status.state))
    await hasStatus(daemon, '/v1/doc/note', 503)
    await (await device('writer')).whenSynced()
    assert.deepEqual(await whenSynced, { note: { title: 'precious' } })
  })
}
