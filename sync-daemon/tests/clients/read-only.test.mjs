// A daemon with --read-only serves its clients and refuses their edits, which stay with them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { noticesFor } from './support/authors.mjs'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, saved, synced } from './support/yjs.mjs'

async function leaderAndFollower(t) {
  const leader = await Daemon.start(t)
  return [leader, await Daemon.start(t, '--read-only', '--peer', leader.url)]
}

for (const [name, connect] of PROVIDERS) {
  test(`${name}: a client of a follower is told, keeps reading, and saves its edit elsewhere`, async t => {
    const warn = t.mock.method(console, 'warn', () => {})
    const [leader, follower] = await leaderAndFollower(t)
    const [writer, reader] = await Promise.all([leader, follower].map(daemon => synced(connect(t, daemon, 'room'))))
    reader.doc.getMap('map').set('refused', 1)
    await until('the client is told', () => reader.provider.authorizedScope === 'readonly'
      || warn.mock.calls.some(call => call.arguments[0].includes('this daemon is read-only')))
    reader.provider.awareness.setLocalState({ name: 'Ada' })
    await until('presence is passed on', () => writer.provider.awareness.getStates().get(reader.doc.clientID)?.name)
    writer.doc.getMap('map').set('accepted', 1)
    await until('the reader has the edit', () => reader.doc.getMap('map').has('accepted'))
    assert.deepEqual(await follower.read('yjs/room'), { map: { accepted: 1 } })
    if (connect === hocuspocus) assert.ok(reader.provider.hasUnsyncedChanges)

    await saved(hocuspocus(t, leader, 'room', { doc: reader.doc }))
    await until('the follower has the edit', async () => (await follower.read('yjs/room')).map.refused)
  })
}

test('automerge-repo: a client of a follower is told, and keeps reading', async t => {
  const [leader, follower] = await leaderAndFollower(t)
  const written = (await connectRepo(t, leader)).repo.create({ n: 1 })
  await until('the follower has the document', () => follower.read(written.url))
  const { repo, adapter } = await connectRepo(t, follower)
  let received = ''
  adapter.socket.on('message', message => { received += Buffer.from(message) })
  const read = await repo.find(written.url)
  assert.match(received, /this daemon is read-only/)
  read.change(doc => { doc.refused = 1 })
  const created = repo.create({ n: 1 })
  const notices = [read, created].map(noticesFor)
  await until('the app is told about both', () => notices.every(([notice]) => /this daemon is read-only/.test(notice?.reason)))
  for (const n of [2, 3]) {
    written.change(doc => { doc.n = n })
    await until('the reader has the edit', () => read.doc().n === n)
  }
  assert.deepEqual({ ...read.doc() }, { n: 3, refused: 1 })
  assert.deepEqual({ ...(await openDocument(t, follower, written.url)).doc() }, { n: 3 })
  assert.equal(await follower.read(created.url), undefined)
  assert.equal(adapter.drops, 0)
})

test('a token that may write only reads on a follower', async t => {
  const { daemon, sign, keys } = await daemonWithKeys(t)
  const token = sign({ write: ['yjs/*'] })
  const writer = hocuspocus(t, daemon, 'room', { token })
  writer.doc.getMap('map').set('accepted', 1)
  await saved(writer)
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, '--read-only'])
  const reader = await synced(hocuspocus(t, daemon, 'room', { token }))
  assert.equal(reader.provider.authorizedScope, 'readonly')
  assert.deepEqual(reader.doc.getMap('map').toJSON(), { accepted: 1 })
})
