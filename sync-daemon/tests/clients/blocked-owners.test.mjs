// A connection that cannot deliver its own edits does not keep others from delivering them.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, test } from 'node:test'
import * as Automerge from '@automerge/automerge'
import * as Y from 'yjs'
import { append, noticesFor, open, PROVIDERS, refused, repoOf, roles, ROOM, shows, sign, startWith, value } from './support/authors.mjs'
import { until } from './support/wait.mjs'
import { synced, yWebsocket } from './support/yjs.mjs'

const start = startWith()
const [[, writer]] = PROVIDERS
const token = sign('guest', { write: [], read: ['*'] })

describe('owners that cannot write', { concurrency: 4 }, () => {
  for (const [provider, connect] of PROVIDERS) {
    test(`${provider}: the keystrokes of a read-only tab arrive through a tab on another daemon`, async t => {
      const first = await start(t)
      const second = await start(t, first)
      const guest = await synced(connect(t, first, 'guest', { token, params: { access_token: token } }))
      const ada = await synced(writer(t, second, 'ada'))
      guest.provider.awareness.setLocalState({ name: 'Guest' })
      await until('Ada sees the guest', () => ada.provider.awareness.getStates().get(guest.doc.clientID)?.name)
      for (const expected of ['ga', 'gaga']) {
        Y.applyUpdate(guest.doc, Y.encodeStateAsUpdate(ada.doc))
        append(guest, 'g')
        Y.applyUpdate(ada.doc, Y.encodeStateAsUpdate(guest.doc))
        append(ada, 'a')
        await shows(first, expected)
      }
      assert.deepEqual(await roles(first, ROOM), ['ada owner', 'ada sender'])

      const doc = Object.assign(new Y.Doc(), { clientID: guest.doc.clientID })
      await refused(second, async () => {
        const { awareness } = (await synced(yWebsocket(t, second, 'room', { doc, params: { access_token: sign('eve') } }))).provider
        doc.clientID = guest.doc.clientID // Yjs picks a new id when it receives edits under its own
        for (let clock = 0; clock < 10; clock++) awareness.setLocalState({ name: 'Eve' })
      })
      assert.equal(ada.provider.awareness.getStates().get(guest.doc.clientID).name, 'Guest')
    })
  }

  test('automerge-repo: an owner whom a quota has refused no longer protects her actor', async t => {
    const daemon = await startWith('--subject-quota', 'ada bytes=2kB')(t)
    const created = (await repoOf(t, daemon, 'ada')).create({ n: 1 })
    await until('the daemon has the document', async () => (await value(daemon, created.url)).n)
    const bob = await open(t, daemon, 'bob', created.url)
    const [before, notices] = [Automerge.clone(created.doc(), Automerge.getActorId(created.doc())), noticesFor(created)]
    created.change(draft => { draft.bytes = new Uint8Array(randomBytes(4000)) })
    await until('Ada is told', () => notices[0])
    // The document is charged to Ada whoever writes, so only a smaller change under her actor fits.
    bob.update(doc => Automerge.merge(doc, Automerge.change(before, draft => { draft.n = 2 })))
    await until('the change is stored', async () => (await value(daemon, created.url)).n === 2)
  })
})
