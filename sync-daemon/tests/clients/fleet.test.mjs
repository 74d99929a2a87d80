// Clients on different members of a fleet work together as if they had one server.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateAutomergeUrl } from '@automerge/automerge-repo'
import { connectRepo, sameHeads, savedOnServer } from './support/automerge.mjs'
import { Database } from './support/database.mjs'
import { Relay } from './support/relay.mjs'
import { skip } from './support/servers.mjs'
import { until, when } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, saved, synced, yWebsocket } from './support/yjs.mjs'

const text = ({ doc }) => doc.getText('text').toString()
const type = ({ doc }, words) => doc.getText('text').insert(doc.getText('text').length, words)

/** The names of the documents that a member holds. */
async function workingSet({ port }) {
  const { docs } = await (await fetch(`http://127.0.0.1:${port}/v1/status`)).json()
  return docs.map(doc => doc.name)
}

test('a fleet', { skip, concurrency: true }, async t => {
  const database = await Database.start(t)
  const members = await Promise.all([1, 2, 3].map(() => database.member()))
  const [a, b, c] = members
  let turn = 0
  const balancer = await Relay.start(t, { get port() { return members[turn++ % members.length].port } })

  const shareEdits = t.test('y-websocket and Hocuspocus share edits through a balancer', async t => {
    const clients = []
    for (const connect of [yWebsocket, hocuspocus, yWebsocket, hocuspocus]) clients.push(await synced(connect(t, balancer, 'shared')))
    clients.forEach((client, index) => type(client, `${index}`))
    await until('all have the same text', () => clients.every(client => text(client).length === 4 && text(client) === text(clients[0])))
  })

  const awareness = PROVIDERS.map(([provider, connect]) => t.test(`${provider} shows a user to a late joiner, until the user leaves`, async t => {
    const [user, early] = await Promise.all([a, b].map(member => synced(connect(t, member, `aware-${provider}`))))
    const seen = client => client.provider.awareness.getStates().get(user.doc.clientID)
    user.provider.awareness.setLocalState({ cursor: 1 })
    await until('the user is seen', () => seen(early)?.cursor === 1)
    // Yjs renews a state after 15 s, which would hide it if the fleet did not pass it on.
    clearInterval(user.provider.awareness._checkInterval)
    const late = await synced(connect(t, c, `aware-${provider}`))
    await until('the late joiner sees the user', () => seen(late)?.cursor === 1)
    // In the same way, it removes a state after 30 s.
    for (const client of [early, late]) clearInterval(client.provider.awareness._checkInterval)
    user.close()
    await until('both see that the user left', () => !seen(early) && !seen(late))
  }))

  const neverEmpty = PROVIDERS.map(([provider, connect]) => t.test(`${provider} has the content when it is first synced`, async t => {
    for (let round = 0; round < 5; round++) {
      const writer = await synced(hocuspocus(t, a, `new-${provider}-${round}`))
      type(writer, 'content')
      await saved(writer)
      const reader = connect(t, b, `new-${provider}-${round}`)
      assert.equal(await when('the reader is synced', done => reader.provider.on('synced', () => done(text(reader)))), 'content')
    }
  }))

  const automerge = t.test('automerge-repo finds documents at once, and shares changes and broadcasts', async t => {
    const [first, second, third] = await Promise.all([a, b, c].map(member => connectRepo(t, member)))
    let handles
    for (let round = 0; round < 5; round++) {
      const created = first.repo.create({ round })
      await savedOnServer(first, created)
      handles = [created, ...await Promise.all([second, third].map(({ repo }) => repo.find(created.url)))]
      for (const handle of handles) assert.deepEqual(handle.doc(), { round })
    }
    await assert.rejects(second.repo.find(generateAutomergeUrl()), /unavailable/)
    handles.forEach((handle, index) => handle.change(doc => { doc[`by${index}`] = true }))
    await until('all have the same changes', () => handles.every(handle => sameHeads(handle, handles[0])))

    const [sender, ...listeners] = handles
    const inboxes = listeners.map(handle => {
      const inbox = []
      handle.on('ephemeral-message', ({ message }) => inbox.push(message))
      return inbox
    })
    const messages = [...Array.from({ length: 50 }, (_, x) => ({ x })), 'done']
    for (const message of messages) sender.broadcast(message)
    await until('all hear the last broadcast', () => inboxes.every(inbox => inbox.includes('done')))
    for (const inbox of inboxes) assert.deepEqual(inbox, messages)
  })

  const idle = t.test('open documents get updates after unused ones have been released', async t => {
    const rooms = await Promise.all([hocuspocus(t, a, 'idle'), hocuspocus(t, b, 'idle'), yWebsocket(t, c, 'idle')].map(synced))
    const [writer, reader] = await Promise.all([a, b].map(member => connectRepo(t, member)))
    const handle = writer.repo.create({ count: 0 })
    await savedOnServer(writer, handle)
    const copy = await reader.repo.find(handle.url)
    await b.command('put', 'unused', 'x=1')
    assert.ok((await workingSet(b)).includes('unused'))
    await until('the unused document is released', async () => !(await workingSet(b)).includes('unused'), 250)
    type(rooms[0], 'awake')
    handle.change(doc => { doc.count = 1 })
    await until('the updates arrive', () => rooms.every(room => text(room) === 'awake') && copy.doc().count === 1)
  })

  await Promise.all([shareEdits, ...awareness, ...neverEmpty, automerge, idle])
})
