// What clients report as synced or saved is true.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as Y from 'yjs'
import { address, open, repoOf, startWith, value } from './support/authors.mjs'
import { connectRepo, savedOnServer } from './support/automerge.mjs'
import { Daemon } from './support/daemon.mjs'
import { Relay } from './support/relay.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, saved, synced, upload } from './support/yjs.mjs'

for (const [provider, connect] of PROVIDERS) {
  test(`${provider} is synced only once a new daemon has fetched the document from its peer`, async t => {
    const [source, original] = [await Daemon.start(t), new Y.Doc()]
    original.getText('text').insert(0, 'existing content')
    await upload(t, source, 'doc', original)
    const link = await Relay.start(t, source, { latencyMs: 50 })
    const client = connect(t, await Daemon.start(t, '--peer', link.url), 'doc')
    const whenSynced = []
    client.provider.on('synced', () => whenSynced.push(client.doc.getText('text').toString()))
    await synced(client)
    assert.equal(whenSynced[0], 'existing content')
  })

  test(`${provider} is synced with a damaged document only once another client has restored it`, async t => {
    const [daemon, original] = [await Daemon.start(t), new Y.Doc()]
    original.getText('text').insert(0, 'existing content')
    await upload(t, daemon, 'doc', original)
    await daemon.stop('SIGTERM')
    daemon.damage('existing content', 'existing cOntent')
    await daemon.start()
    const client = connect(t, daemon, 'doc')
    const whenSynced = []
    client.provider.on('synced', () => whenSynced.push(client.doc.getText('text').toString()))
    await assert.rejects(daemon.get('yjs/doc'), /quarantine/)
    client.doc.getText('other').insert(0, 'a new edit does not restore it')
    await until('the daemon has the new edit', async () => (await daemon.command('docs')).includes('yjs/doc'))
    await assert.rejects(daemon.get('yjs/doc'), /quarantine/)
    await upload(t, daemon, 'doc', original)
    await synced(client)
    assert.equal(whenSynced[0], 'existing content')
  })

  test(`${provider} is synced with an empty document that no daemon has`, async t => {
    const daemon = await Daemon.start(t, '--peer', (await Daemon.start(t)).url)
    const { doc } = await synced(connect(t, daemon, 'new'))
    assert.equal(doc.store.clients.size, 0)
  })
}

/** Kills the daemon at the moment when the client first has no unsynced changes, and returns the rows that were on disk. */
async function rowsWhenSaved(client, daemon) {
  let killed = false
  client.provider.on('unsyncedChanges', ({ number }) => {
    if (number > 0 || killed) return
    killed = true
    daemon.stop('SIGKILL')
  })
  await until('the provider has no unsynced changes', () => killed)
  client.close()
  await daemon.restart('SIGKILL')
  return (await daemon.read('yjs/doc'))?.rows?.length ?? 0
}

function addRows({ doc }, count) {
  for (let row = 0; row < count; row++) doc.getArray('rows').push([`row ${row} `.repeat(50)])
}

const SLOW_UPLINK = { uploadBytesPerSecond: 100_000 }

test('Hocuspocus reports live edits as saved only once they are on disk', async t => {
  const daemon = await Daemon.start(t)
  const client = hocuspocus(t, await Relay.start(t, daemon, SLOW_UPLINK), 'doc')
  await saved(client)
  addRows(client, 100)
  assert.equal(await rowsWhenSaved(client, daemon), 100)
})

test('Hocuspocus reports edits made before connecting as saved only once they are on disk', async t => {
  const daemon = await Daemon.start(t)
  const client = hocuspocus(t, await Relay.start(t, daemon, SLOW_UPLINK), 'doc')
  addRows(client, 100)
  assert.equal(await rowsWhenSaved(client, daemon), 100)
})

test('Hocuspocus reports edits made during an outage as saved only once they are on disk', async t => {
  const daemon = await Daemon.start(t)
  const client = hocuspocus(t, await Relay.start(t, daemon, SLOW_UPLINK), 'doc')
  await saved(client)
  await daemon.stop('SIGTERM')
  await until('the provider notices the outage', () => !client.provider.synced)
  addRows(client, 100)
  const rows = rowsWhenSaved(client, daemon)
  await daemon.start()
  assert.equal(await rows, 100)
})

async function storageId(t, daemon) {
  const { repo } = await connectRepo(t, daemon)
  return repo.getStorageIdOfPeer(repo.peers[0])
}

test('automerge-repo sees a storage id that belongs to the data directory', async t => {
  const [daemon, other] = await Promise.all([Daemon.start(t), Daemon.start(t)])
  const id = await storageId(t, daemon)
  assert.equal(typeof id, 'string')
  assert.notEqual(await storageId(t, other), id)
  await daemon.restart('SIGKILL')
  assert.equal(await storageId(t, daemon), id)
})

test('automerge-repo gets remote-heads for a change only once it is on disk', async t => {
  const daemon = await Daemon.start(t)
  const { repo, adapter } = await connectRepo(t, daemon, { enableRemoteHeadsGossiping: true })
  const id = repo.getStorageIdOfPeer(repo.peers[0])
  assert.ok(id, 'the daemon has no storage id')
  const handle = repo.create({ count: 0 })
  for (let change = 0; change < 20; change++) handle.change(doc => { doc.count++ })
  let killed = false
  handle.on('remote-heads', ({ storageId, heads }) => {
    if (killed || storageId !== id || `${heads}` !== `${handle.heads()}`) return
    killed = true
    daemon.stop('SIGKILL')
  })
  await until('the daemon reports the latest heads', () => killed)
  adapter.close()
  await daemon.restart('SIGKILL')
  assert.deepEqual(await daemon.read(handle.url), { count: 20 })
})

test('the check for saved automerge edits from the manual holds after concurrent edits', async t => {
  const daemon = await Daemon.start(t)
  const [{ repo, adapter }, other] = await Promise.all([1, 2].map(() => connectRepo(t, daemon)))
  const handle = repo.create({ mine: 0, theirs: 0 })
  let isSaved = false
  const showStatus = () => {
    const saved = handle.getSyncInfo(repo.getStorageIdOfPeer(adapter.remotePeerId))?.lastHeads ?? []
    isSaved = handle.heads().every(head => saved.includes(head))
  }
  handle.on('remote-heads', showStatus).on('heads-changed', showStatus)
  await until('the document is saved', () => isSaved)
  const theirs = await other.repo.find(handle.url)
  for (let round = 1; round <= 5; round++) {
    theirs.change(doc => { doc.theirs = round })
    handle.change(doc => { doc.mine = round })
    assert.ok(!isSaved)
    await until('both edits are saved', () => isSaved && handle.doc().theirs === round)
  }
})

test('automerge-repo reports the change of another user as saved once it has delivered it', async t => {
  const daemon = await startWith()(t)
  const [author, line] = [await repoOf(t, daemon, 'ada'), await address(t, daemon)]
  const created = author.create({ a: 1 })
  await until('the daemon has the document', async () => (await value(daemon, created.url)).a)
  const repo = await repoOf(t, line, 'viv')
  const handle = await repo.find(created.url)
  author.adapter.close()
  line.moveTo({})
  await until('the repo is offline', () => repo.peers.length === 0)
  created.change(doc => { doc.lost = 1 })
  handle.merge(created)
  ;(await open(t, daemon, 'bob', created.url)).change(doc => { doc.concurrent = 1 })
  await until('the daemon has the concurrent change', async () => (await value(daemon, created.url)).concurrent)
  line.moveTo(daemon)
  await until('both have both changes', async () => handle.doc().concurrent && (await value(daemon, created.url)).lost)
  await savedOnServer({ repo, adapter: repo.adapter }, handle)
})
