// Clients at two linked daemons: they edit while one daemon is down, see each other, and learn of deletions.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { connectRepo, openDocument, sameHeads } from './support/automerge.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, sameState, synced, yWebsocket } from './support/yjs.mjs'

async function pair(t) {
  const first = await Daemon.start(t)
  return [first, await Daemon.start(t, '--peer', first.url)]
}

test('both Yjs providers merge what they wrote while a daemon was killed, and `get` shows it', async t => {
  const daemons = await pair(t)
  const room = 'notes/third one'
  const [ann, bob] = await Promise.all([yWebsocket(t, daemons[0], room), hocuspocus(t, daemons[1], room)].map(synced))
  ann.doc.getText('text').insert(0, 'we need 👋')
  ann.doc.getArray('tags').push(['tea', 'milk'])
  await until('Bob has the start', () => sameState(ann.doc, bob.doc))
  await daemons[1].stop('SIGKILL')
  ann.doc.getText('text').insert(0, 'Ann: ')
  bob.doc.getArray('tags').delete(0)
  await daemons[1].start()
  await until('both have both edits', () => sameState(ann.doc, bob.doc))
  const expected = { text: 'Ann: we need 👋', tags: ['milk'] }
  for (const daemon of daemons) await until('the daemon shows them', async () => isDeepStrictEqual(await daemon.get(`yjs/${room}`), expected))
})

test('sixty Yjs clients see each other move, also after half of them have lost their daemon', async t => {
  const daemons = await pair(t)
  const crowd = Array.from({ length: 60 }, (_, n) => (n % 3 ? yWebsocket : hocuspocus)(t, daemons[n % 2], 'crowd'))
  const move = at => crowd.forEach(({ provider }, n) => provider.awareness.setLocalState({ at, user: { name: `Person ${n}` } }))
  const allSee = at => crowd.every(({ provider }) => crowd.every(({ doc }) => provider.awareness.getStates().get(doc.clientID)?.at === at))
  for (let at = 0; at <= 20; at++) {
    move(at)
    await sleep(20)
  }
  await until('everybody sees the last move', () => allSee(20))
  await daemons[1].stop('SIGKILL')
  move(21)
  await daemons[1].start()
  await until('everybody sees the move during the outage', () => allSee(21))
})

test('a Hocuspocus client is told of a deletion at another daemon, and other clients go on', async t => {
  const [first, second] = await pair(t)
  const [gone, kept] = ['gone', 'kept'].map(room => hocuspocus(t, second, room))
  gone.doc.getText('text').insert(0, 'not for ever')
  await until('the document is at both daemons', () => first.read('yjs/gone'))
  let isRefused = false
  gone.provider.on('authenticationFailed', () => { isRefused = true })
  await first.command('delete', 'yjs/gone')
  await until('the client is told', () => isRefused)
  kept.doc.getText('text').insert(0, 'go on')
  await until('the other edit arrives', async () => (await first.read('yjs/kept'))?.text === 'go on')
})

test('automerge-repo merges changes made during an outage, and finds neither missing nor deleted documents', async t => {
  const [first, second] = await pair(t)
  const ann = (await connectRepo(t, first)).repo.create({ title: 'plan' })
  const bob = await openDocument(t, second, ann.url)
  await second.stop('SIGKILL')
  ann.change(doc => { doc.ann = 1 })
  bob.change(doc => { doc.bob = 2 })
  await second.start()
  await until('both have both changes', () => sameHeads(ann, bob))
  for (const daemon of [first, second]) assert.deepEqual(await daemon.get(ann.url), { title: 'plan', ann: 1, bob: 2 })

  const { repo } = await connectRepo(t, second)
  await assert.rejects(repo.find('automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu'), /unavailable/)
  await first.command('delete', ann.url)
  await until('the deletion arrives', () => second.get(ann.url).then(() => false, error => /was deleted/.test(error.message)))
  await assert.rejects(repo.find(ann.url), /unavailable/)
})
