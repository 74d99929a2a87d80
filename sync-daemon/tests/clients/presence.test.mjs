// Awareness states and broadcasts reach the clients of the same daemon and of linked ones.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { PROVIDERS, synced } from './support/yjs.mjs'

/** Three daemons in a line. */
async function line(t) {
  const first = await Daemon.start(t)
  const second = await Daemon.start(t, '--peer', first.url)
  return [first, second, await Daemon.start(t, '--peer', second.url)]
}

for (const [provider, connect] of PROVIDERS) {
  test(`${provider} shows a user with an inline avatar at every daemon, until the user leaves`, async t => {
    const daemons = await line(t)
    const [user, ...others] = await Promise.all([daemons[0], ...daemons].map(daemon => synced(connect(t, daemon, 'doc'))))
    const avatar = `data:image/png;base64,${randomBytes(15_000).toString('base64')}`
    const seen = () => others.map(({ provider }) => provider.awareness.getStates().get(user.doc.clientID))
    for (const cursor of [1, 2]) {
      user.provider.awareness.setLocalState({ avatar, cursor })
      await until(`everybody sees cursor ${cursor}`, () => seen().every(state => state?.cursor === cursor))
      assert.ok(seen().every(state => state.avatar === avatar))
    }
    user.close()
    await until('everybody sees that the user left', () => seen().every(state => state === undefined))
  })
}

test('a burst of automerge-repo broadcasts and a large one reach every daemon, once each and in order', async t => {
  const daemons = await line(t)
  const sender = (await connectRepo(t, daemons[0])).repo.create({ title: 'whiteboard' })
  const inboxes = await Promise.all(daemons.map(async daemon => {
    const inbox = []
    const handle = await openDocument(t, daemon, sender.url)
    handle.on('ephemeral-message', ({ message }) => inbox.push(message))
    return inbox
  }))
  // Broadcasts are not stored, so the burst has to wait until all listeners are subscribed.
  await until('everybody hears the sender', () => {
    sender.broadcast('hello')
    return inboxes.every(inbox => inbox.length > 0)
  })
  const messages = [...Array.from({ length: 200 }, (_, x) => ({ x })), { stroke: 'x'.repeat(20_000) }, 'done']
  for (const message of messages) sender.broadcast(message)
  await until('everybody hears the last broadcast', () => inboxes.every(inbox => inbox.includes('done')))
  for (const inbox of inboxes) assert.deepEqual(inbox.filter(message => message !== 'hello'), messages)
})
