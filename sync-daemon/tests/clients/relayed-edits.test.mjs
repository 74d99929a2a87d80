// Any client may deliver the edits of others, unless their owner is connected and does not claim them.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, test } from 'node:test'
import * as Automerge from '@automerge/automerge'
import { parseAutomergeUrl } from '@automerge/automerge-repo'
import * as Y from 'yjs'
import {
  address, append, keys, lagBehind, noticesFor, open, PROVIDERS, reasonsFor, refusals, repoOf, roles, ROOM, shows, sign, startWith, takeTurns, text, value,
} from './support/authors.mjs'
import { sameHeads } from './support/automerge.mjs'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'
import { Relay } from './support/relay.mjs'
import { Postgres, Redis, skip, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { sameState, saved, Socket, synced } from './support/yjs.mjs'

const start = startWith()
const [[, yWebsocket], [, hocuspocus]] = PROVIDERS

async function mesh(t) {
  const first = await start(t)
  return [first, await start(t, first)]
}

async function fleet(t) {
  const [database, redis] = await Promise.all([Postgres.create(t), Redis.start(t)])
  await database.startAsPrimary()
  const join = () => Daemon.start(t, '--keys', keys, '--store', url(database), '--bus', `redis://127.0.0.1:${redis.port}`)
  return [await join(), await join()]
}

/** An update under the id of `doc` that `doc` does not have. */
function nextEditAs(doc, words) {
  const copy = new Y.Doc()
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc))
  copy.clientID = doc.clientID
  append({ doc: copy }, words)
  return Y.encodeStateAsUpdate(copy, Y.encodeStateVector(doc))
}

const changeAs = (handle, change) => Automerge.change(Automerge.clone(handle.doc(), Automerge.getActorId(handle.doc())), change)

describe('relayed edits', { concurrency: 6 }, () => {
  for (const [deployment, startTwo] of Object.entries({ mesh, fleet })) {
    const options = { skip: deployment === 'fleet' && skip }

    test(`${deployment}: the id of a connected owner is protected on another daemon, until the owner leaves`, options, async t => {
      const [first, second] = await startTwo(t)
      const ada = await synced(yWebsocket(t, first, 'ada'))
      append(ada, 'ada')
      const senders = await Promise.all(PROVIDERS.map(([, connect]) => synced(connect(t, second, 'eve'))))
      await until('all have the edit', () => senders.every(({ doc }) => sameState(doc, ada.doc)))
      const [update, reasons] = [nextEditAs(ada.doc, '!'), senders.map(reasonsFor)]
      for (const { doc } of senders) Y.applyUpdate(doc, update)
      const { status, body } = await new Backend(second, sign('eve')).tryPost(ROOM, update)
      assert.deepEqual([status, body.code], [403, 'foreign_author'])
      await until('both providers are told', () => reasons.every(([reason]) => /belongs to someone else/.test(reason)))
      assert.equal((await value(second, ROOM)).t, 'ada')

      ada.close()
      await shows(first, 'ada!')
      await saved(senders[1])
      assert.ok(senders[1].provider.isAuthenticated)
      assert.deepEqual(await roles(first, ROOM), ['ada owner', 'eve sender'])
    })

    test(`${deployment}: the edits of an absent owner are stored although their senders leave at once`, options, async t => {
      const [first, second] = await startTwo(t)
      const ada = await synced(yWebsocket(t, first, 'ada'))
      append(ada, 'ada')
      await shows(second, 'ada')
      ada.close()
      const update = nextEditAs(ada.doc, '!')
      const socket = new Socket(`${second.url}/yjs/room?access_token=${sign('bob')}`)
      await once(socket, 'open')
      socket.send(Uint8Array.of(0, 2, update.length, ...update))
      socket.close()

      const creator = await repoOf(t, first, 'ada')
      const created = creator.create({ n: 1 })
      await until('both daemons have the document', async () => (await value(second, created.url)).n)
      const bob = await repoOf(t, second, 'bob')
      const handle = await bob.find(created.url)
      creator.adapter.close()
      const send = bob.adapter.send.bind(bob.adapter)
      bob.adapter.send = message => {
        send(message)
        if (message.type === 'sync' && Automerge.decodeSyncMessage(message.data).changes.length > 0) bob.adapter.close()
      }
      handle.update(doc => Automerge.merge(doc, changeAs(created, draft => { draft.n = 2 })))

      await shows(first, 'ada!')
      await until('the change is stored', async () => (await value(first, created.url)).n === 2)
      assert.ok((await roles(first, created.url)).includes('bob sender'))
      Y.applyUpdate(ada.doc, update)
      await new Backend(first, sign('carol')).post(ROOM, nextEditAs(ada.doc, '?'))
      assert.deepEqual(await roles(first, ROOM), ['ada owner', 'bob sender', 'carol sender'])
    })
  }

  for (const [mode, args] of Object.entries({ 'by default': [], 'with --strict-authors': ['--strict-authors', 'yjs/*'] })) {
    test(`${mode}, a failover ends when two authors return to two different daemons`, async t => {
      const start = startWith(...args)
      const live = await start(t)
      const addresses = [await address(t, live), await address(t, live)]
      const [ada, bob] = await Promise.all([yWebsocket(t, addresses[0], 'ada'), hocuspocus(t, addresses[1], 'bob')].map(synced))
      await takeTurns(ada, bob, 1)
      const first = await lagBehind(start)(t, live, ROOM, ['ada owner', 'bob owner'])
      const second = await start(t, first)
      await shows(second, 'ab')
      await takeTurns(ada, bob, 3)
      addresses[0].moveTo(first)
      addresses[1].moveTo(second)
      for (const daemon of [first, second]) await shows(daemon, `${text(ada)}`)
      await takeTurns(ada, bob, 1)
      await saved(bob)
    })
  }

  test('with --strict-authors, each client is told when the edits of an absent owner are refused', async t => {
    const daemon = await startWith('--strict-authors', '*')(t)
    const [ada, creator] = [await synced(yWebsocket(t, daemon, 'ada')), await repoOf(t, daemon, 'ada')]
    append(ada, 'ada')
    const created = creator.create({ n: 1 })
    await until('the daemon has the document', async () => (await value(daemon, created.url)).n)
    created.change(draft => { draft.n = 2 })
    const handle = await open(t, daemon, 'bob', created.url)
    const senders = await Promise.all(PROVIDERS.map(([, connect]) => synced(connect(t, daemon, 'bob'))))
    await until('all have the edits', () => sameHeads(handle, created) && senders.every(({ doc }) => sameState(doc, ada.doc)))
    ada.close()
    creator.adapter.close()

    const [reasons, notices] = [senders.map(reasonsFor), noticesFor(handle)]
    append(ada, '!')
    created.change(draft => { draft.n = 3 })
    for (const { doc } of senders) Y.applyUpdate(doc, Y.encodeStateAsUpdate(ada.doc))
    handle.merge(created)
    await until('both providers are told', () => reasons.every(([reason]) => /belongs to someone else/.test(reason)))
    assert.match((await until('the repo is told', () => notices[0])).reason, /belongs to someone else/)

    const { documentId } = parseAutomergeUrl(created.url)
    const returned = await repoOf(t, daemon, 'ada')
    returned.import(Automerge.save(created.doc()), { docId: documentId })
    await until('the refusal has ended', () => notices.at(-1).type === 'edits-accepted')
  })

  for (const [provider, connect] of PROVIDERS) {
    test(`${provider}: a guest signs in while the old connection lingers, and keeps editing and being seen`, async t => {
      const daemon = await start(t)
      const dying = await Relay.start(t, daemon)
      const [guest, other] = await Promise.all([connect(t, dying, 'guest'), connect(t, daemon, 'bob')].map(synced))
      guest.provider.awareness.setLocalState({ name: 'guest' })
      append(guest, 'guest')
      await shows(daemon, 'guest')
      dying.stall()

      const ada = await synced(connect(t, daemon, 'ada', { doc: guest.doc, awareness: guest.provider.awareness }))
      const reasons = reasonsFor(ada)
      ada.provider.awareness.setLocalState({ name: 'Ada' })
      append(ada, ', Ada')
      await shows(daemon, 'guest, Ada')
      await until('Bob sees Ada', () => other.provider.awareness.getStates().get(ada.doc.clientID)?.name === 'Ada')
      assert.deepEqual(await roles(daemon, ROOM), ['ada sender', 'guest owner'])
      assert.deepEqual(reasons, [])
    })
  }

  test('nobody shows presence under the id of a connected owner', async t => {
    const [first, second] = await mesh(t)
    const [ada, bob] = await Promise.all([yWebsocket(t, first, 'ada'), yWebsocket(t, second, 'bob')].map(synced))
    const name = () => bob.provider.awareness.getStates().get(ada.doc.clientID)?.name
    ada.provider.awareness.setLocalState({ name: 'Ada' })
    await until('Bob sees Ada', name)
    const doc = Object.assign(new Y.Doc(), { clientID: ada.doc.clientID })
    const eve = yWebsocket(t, second, 'eve', { doc })
    for (let clock = 0; clock < 100; clock++) eve.provider.awareness.setLocalState({ name: 'forged' })
    await until('the daemon refuses', () => refusals(second))
    assert.equal(name(), 'Ada')
  })

  test('automerge-repo: an actor whose first change another user has relayed goes on, but that of the creator is protected', async t => {
    const daemon = await start(t)
    const created = (await repoOf(t, daemon, 'carol')).create({ items: [] })
    const has = count => until(`there are ${count} items`, async () => (await value(daemon, created.url)).items?.length === count)
    await has(0)
    const bob = await open(t, daemon, 'bob', created.url)
    const first = Automerge.change(Automerge.clone(bob.doc()), draft => draft.items.push('through Bob'))
    bob.update(doc => Automerge.merge(doc, Automerge.clone(first)))
    await has(1)

    const second = Automerge.change(first, draft => draft.items.push('directly'))
    const { documentId } = parseAutomergeUrl(created.url)
    const ada = (await repoOf(t, daemon, 'ada')).import(Automerge.save(second), { docId: documentId })
    await has(2)

    const eve = await open(t, daemon, 'eve', created.url)
    const notices = noticesFor(eve)
    bob.change(draft => draft.items.push('by Bob'))
    await until('all have the changes', () => [ada, bob, eve].every(handle => sameHeads(handle, created) && handle.doc().items.length === 3))
    eve.update(doc => Automerge.merge(doc, changeAs(created, draft => draft.items.push('forged'))))
    assert.equal((await until('Eve is told', () => notices[0])).type, 'edits-refused')
    await has(3)
  })
})
