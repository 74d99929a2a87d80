// With --strict-authors, a client cannot write as another, and clients that re-send the edits of others lose nothing.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import * as Automerge from '@automerge/automerge'
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate } from 'y-protocols/awareness'
import * as Y from 'yjs'
import {
  address, append, authors, keys, lagBehind, open, PROVIDERS, refusals, refused, repoOf, roles, ROOM, shows, sign, startWith, takeTurns, text, value,
} from './support/authors.mjs'
import { sameHeads } from './support/automerge.mjs'
import { until } from './support/wait.mjs'
import { sameState, saved, synced, watch } from './support/yjs.mjs'

const STRICT = ['--strict-authors', '*']
const start = startWith(...STRICT)
const copyOf = lagBehind(start)

describe('authors', { concurrency: 4 }, () => {
  for (const [provider, connect] of PROVIDERS) {
    test(`${provider}: edits and awareness under the id of another subject are refused on every daemon`, async t => {
      const first = await start(t)
      const second = await start(t, first)
      const doc = new Y.Doc()
      doc.getText('t').insert(0, 'ada') // before it connects
      const ada = await synced(connect(t, first, 'ada', { doc }))
      ada.provider.awareness.setLocalState({ name: 'Ada' })
      await shows(second, 'ada')

      for (const daemon of [first, second]) {
        const eve = await synced(connect(t, daemon, 'eve'))
        await until('Eve sees Ada', () => eve.provider.awareness.getStates().get(doc.clientID)?.name)
        const forger = new Y.Doc()
        Y.applyUpdate(forger, Y.encodeStateAsUpdate(doc))
        forger.clientID = doc.clientID
        forger.getText('t').insert(0, 'forged')
        await refused(daemon, () => Y.applyUpdate(eve.doc, Y.encodeStateAsUpdate(forger)))
        // Her connection stays open, and her own edits still count.
        eve.doc.getMap('eve').set(`${daemon.port}`, true)
        await until('Ada has the edit of Eve', () => doc.getMap('eve').has(`${daemon.port}`))
        eve.close()

        const mallory = await synced(connect(t, daemon, 'mallory'))
        const awareness = new Awareness(forger)
        for (let clock = 0; clock < 100; clock++) awareness.setLocalState({ name: 'forged' })
        const update = encodeAwarenessUpdate(awareness, [doc.clientID])
        awareness.destroy()
        await refused(daemon, () => applyAwarenessUpdate(mallory.provider.awareness, update, 'forger'))
        mallory.close()
      }

      append(ada, '!')
      ada.provider.awareness.setLocalState({ name: 'Ada L.' })
      const bob = await synced(connect(t, second, 'bob'))
      await until('Bob sees the real Ada', () => bob.provider.awareness.getStates().get(doc.clientID)?.name === 'Ada L.')
      await shows(second, 'ada!')
      text(bob).delete(0, 1)
      await shows(first, 'da!')
      assert.deepEqual(await roles(first, ROOM), ['ada owner', 'bob caller', 'eve owner', 'eve owner'])
      assert.equal((await authors(first, ROOM)).find(({ subject }) => subject === 'ada').yjs_client, doc.clientID)
      assert.equal(first.log.match(/belongs to someone else/g).length, 1)
    })

    test(`${provider}: edits that depend on each other reach a daemon that lags`, async t => {
      const live = await start(t)
      const addresses = [await address(t, live), await address(t, live)]
      const [ada, bob] = await Promise.all(['ada', 'bob'].map((sub, index) => synced(connect(t, addresses[index], sub))))
      await takeTurns(ada, bob, 1)
      const lagging = await copyOf(t, live, ROOM, ['ada owner', 'bob owner'])
      await takeTurns(ada, bob, 4)
      assert.equal(await refusals(live), 0)
      const reader = await synced(connect(t, lagging, 'reader'))
      const faults = watch(reader)

      await refused(lagging, () => addresses[1].moveTo(lagging))
      append(bob, ' alone')
      addresses[0].moveTo(lagging)
      await until('everybody has all edits', () => sameState(ada.doc, bob.doc) && sameState(bob.doc, reader.doc))
      if (provider === 'Hocuspocus') await Promise.all([ada, bob].map(saved))
      assert.match(text(reader).toString(), / alone$/)
      assert.deepEqual(faults, [])
      assert.deepEqual((await roles(lagging, ROOM)).filter(role => !role.endsWith('caller')), ['ada owner', 'bob owner'])
    })

    test(`${provider}: edits that do not depend on those of an absent author are accepted without them`, async t => {
      const live = await start(t)
      const front = await address(t, live)
      const [ada, bob] = await Promise.all([synced(connect(t, live, 'ada')), synced(connect(t, front, 'bob'))])
      append(ada, 'old')
      const restored = await copyOf(t, live, ROOM, ['ada owner'])
      append(ada, ' lost')
      await until('Bob has the edit', () => sameState(ada.doc, bob.doc))
      text(bob).insert(1, '-')
      front.moveTo(restored)
      await shows(restored, 'o-ld')
      text(bob).insert(2, '+')
      await shows(restored, 'o-+ld')
    })

    test(`${provider}: edits that build on lost ones show in the status, and --allow-relay lets them in`, async t => {
      const live = await start(t)
      const front = await address(t, live)
      const [ada, bob] = await Promise.all([synced(connect(t, live, 'ada')), synced(connect(t, front, 'bob'))])
      append(ada, 'old')
      const restored = await copyOf(t, live, ROOM, ['ada owner'])
      append(ada, ' lost')
      await until('Bob has the edit', () => sameState(ada.doc, bob.doc))
      append(bob, ' new')
      await refused(restored, () => front.moveTo(restored))
      assert.match(await restored.command('status', '--access-token', sign('operator')), /refused in yjs\/room.*--allow-relay/)

      await restored.stop('SIGTERM')
      await restored.start(['--keys', keys, ...STRICT, '--allow-relay', 'yjs/*'])
      await shows(restored, 'old lost new')
    })

    test(`${provider}: a stored copy with earlier ids and the edits of others locks nobody out`, async t => {
      const [live, empty] = await Promise.all([start(t), start(t)])
      const front = await address(t, live)
      const [ada, bob] = await Promise.all([synced(connect(t, front, 'ada')), synced(connect(t, live, 'bob'))])
      await takeTurns(ada, bob, 1)
      bob.close()
      append(bob, ' offline')

      const reloaded = await synced(connect(t, empty, 'bob'))
      Y.applyUpdate(reloaded.doc, Y.encodeStateAsUpdate(bob.doc)) // as y-indexeddb does
      await shows(empty, 'ab offline')
      front.moveTo(empty)
      await until('Ada has moved', () => sameState(ada.doc, reloaded.doc))
      append(ada, '!')
      await shows(empty, 'ab offline!')
      assert.deepEqual(await roles(empty, ROOM), ['ada owner', 'bob sender', 'bob sender'])
      assert.equal(await refusals(empty), 0)
    })
  }

  test('automerge-repo: --allow-relay lets in the lost changes of an author who is away', async t => {
    const live = await start(t)
    const front = await address(t, live)
    const ada = (await repoOf(t, live, 'ada')).create({ first: 1 })
    const restored = await copyOf(t, live, ada.url, ['ada owner'])
    ada.change(doc => { doc.lost = 1 })
    const bob = await open(t, front, 'bob', ada.url)
    await until('Bob has the change', () => bob.doc().lost)
    bob.change(doc => { doc.last = 1 })
    await refused(restored, () => front.moveTo(restored))

    await restored.stop('SIGTERM')
    await restored.start(['--keys', keys, ...STRICT, '--allow-relay', '*'])
    await until('the daemon has the changes', async () => (await value(restored, ada.url)).last)
  })

  test('automerge-repo: changes and messages as another subject are refused on every daemon', async t => {
    const first = await start(t)
    const ada = (await repoOf(t, first, 'ada', { peerId: 'ada' })).create({ title: 'real' })
    const actor = Automerge.getActorId(ada.doc())
    const second = await start(t, first)
    await until('both daemons have the document', async () => (await value(second, ada.url)).title)
    ada.change(doc => { doc.count = 1 })
    const [bob, inbox] = [await open(t, second, 'bob', ada.url), []]
    bob.on('ephemeral-message', ({ senderId, message }) => inbox.push(`${senderId}: ${message}`))
    await until('Bob hears Ada', () => {
      ada.broadcast('hello')
      return inbox.length > 0 && sameHeads(ada, bob)
    })

    for (const daemon of [first, second]) {
      const repo = await repoOf(t, daemon, 'eve')
      const eve = await repo.find(ada.url)
      const forged = Automerge.change(Automerge.clone(eve.doc(), { actor }), doc => { doc.title = 'forged' })
      let messages = 0
      repo.adapter.on('message', () => messages++)
      await refused(daemon, () => eve.update(doc => Automerge.merge(doc, forged)))
      const impostor = await open(t, daemon, 'mallory', ada.url, { peerId: 'ada' })
      await refused(daemon, () => impostor.broadcast('forged'))
      assert.ok(messages < 10 && repo.adapter.drops === 0, `Eve is in a loop: ${messages} messages`)
      repo.adapter.close()
      ada.change(doc => { doc.count++ })
      await until('Bob has the change', () => sameHeads(ada, bob))
    }

    ada.broadcast('bye')
    await until('Bob hears Ada again', () => inbox.includes('ada: bye'))
    assert.ok(!inbox.includes('ada: forged'))
    assert.deepEqual(await value(second, ada.url), { title: 'real', count: 3 })
    assert.ok((await authors(second, ada.url)).every(author => author.subject === 'ada' && author.automerge_actor === actor))
  })

  test('automerge-repo: the creator of a document owns its actor at once', async t => {
    const daemon = await start(t)
    const ada = (await repoOf(t, daemon, 'ada')).create({ title: 'real' })
    await until('the daemon has the document', async () => (await value(daemon, ada.url)).title)
    assert.deepEqual(await roles(daemon, ada.url), ['ada owner'])
  })

  test('automerge-repo: changes that depend on each other reach a daemon that lags, and one that has nothing', async t => {
    const live = await start(t)
    const addresses = [await address(t, live), await address(t, live)]
    const ada = (await repoOf(t, addresses[0], 'ada')).create({ turns: [] })
    await until('the daemon has the document', async () => (await value(live, ada.url)).turns)
    const bob = await open(t, addresses[1], 'bob', ada.url)
    const takeTurns = async rounds => {
      for (let turn = 0; turn < 2 * rounds; turn++) {
        [ada, bob][turn % 2].change(doc => doc.turns.push(turn))
        await until('both have the change', () => sameHeads(ada, bob))
      }
    }
    const has = (daemon, turns) => until(`the daemon has ${turns} turns`, async () => (await value(daemon, ada.url)).turns?.length === turns)
    await takeTurns(1)
    const lagging = await copyOf(t, live, ada.url, await roles(live, ada.url))
    await takeTurns(4)
    assert.equal(await refusals(live), 0)

    await refused(lagging, () => addresses[1].moveTo(lagging))
    addresses[0].moveTo(lagging)
    await has(lagging, 10)
    await takeTurns(1)

    const empty = await start(t)
    addresses[1].moveTo(empty)
    await has(empty, 12)
    addresses[0].moveTo(empty)
    await takeTurns(2)
    await has(empty, 16)
    assert.equal(await refusals(empty), 0)
  })
})
