// automerge-repo announces a new document at once, and sends its content a round trip later. A `find()` in between was told that
// the document is unavailable.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateAutomergeUrl, Repo } from '@automerge/automerge-repo'
import { Adapter, connectRepo } from './support/automerge.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon, daemonWithKeys } from './support/daemon.mjs'
import { Database } from './support/database.mjs'
import { Relay } from './support/relay.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'

/** An adapter that can keep the daemon's messages from its repo, as a slow line does. */
class HeldAdapter extends Adapter {
  held

  receiveMessage(message) {
    if (this.held) this.held.push(message)
    else super.receiveMessage(message)
  }

  release() {
    const { held } = this
    this.held = undefined
    for (const message of held) this.receiveMessage(message)
  }
}

/** Creates a document of which the daemon gets only the announcement, until `adapter.release()`. */
async function announce(t, daemon, { query = '', content = { title: 'new' } } = {}) {
  const adapter = new HeldAdapter(`${daemon.url}/automerge-repo${query}`)
  const repo = new Repo({ network: [adapter] })
  defer(t, () => adapter.close())
  await until('the creator is connected', () => repo.peers.length > 0)
  adapter.held = []
  const { url } = repo.create(content)
  await until('the daemon has answered the announcement', () => adapter.held.length > 0)
  return { url, adapter }
}

async function repoWithToken(t, daemon, token) {
  const adapter = new Adapter(`${daemon.url}/automerge-repo?access_token=${token}`)
  const repo = new Repo({ network: [adapter] })
  defer(t, () => adapter.close())
  await until('the repo is connected', () => repo.peers.length > 0)
  return { repo, adapter }
}

/** Resolves to the document or to the error, so that a rejection can wait for its assertion. */
const outcome = finding => finding.then(handle => handle.doc(), error => error.message)

/** Lasts for as long as the daemon searches for a document that nobody has. */
const findNothing = repo => assert.rejects(repo.find(generateAutomergeUrl()), /unavailable/)

/** Each of these returns the daemon of the creator, and that of the reader. */
const DEPLOYMENTS = {
  async 'one daemon'(t) {
    const daemon = await Daemon.start(t)
    return [daemon, daemon]
  },
  async 'a chain of three daemons'(t) {
    const middle = await Daemon.start(t)
    const ends = await Promise.all([1, 2].map(() => Daemon.start(t, '--peer', middle.url)))
    await ends[0].command('put', 'linked', 'is=true')
    await until('the ends are linked', () => ends[1].read('linked'))
    return ends
  },
  async 'a fleet'(t) {
    const database = await Database.start(t)
    return Promise.all([database.member(), database.member()])
  },
}

for (const [name, deploy] of Object.entries(DEPLOYMENTS)) {
  test(name, { skip: name === 'a fleet' && skip, concurrency: true }, async t => {
    const [near, far] = await deploy(t)

    const linked = t.test('a reader follows links to the new documents of a distant creator', async t => {
      const author = (await connectRepo(t, await Relay.start(t, near, { latencyMs: 100 }))).repo
      const { repo } = await connectRepo(t, far)
      const index = author.create({ notes: [] })
      await until('the index has arrived', () => far.read(index.url))
      const shared = await repo.find(index.url)
      const found = []
      shared.on('change', ({ doc }) => {
        for (const url of doc.notes.slice(found.length)) found.push(outcome(repo.find(url)))
      })
      for (let number = 0; number < 5; number++) {
        const { url } = author.create({ number })
        index.change(doc => doc.notes.push(url))
        await until('the reader has the link', () => found.length > number)
        assert.deepEqual(await found[number], { number })
      }
    })

    const slow = t.test('an announced document is awaited for longer than an unknown one', async t => {
      const { repo } = await connectRepo(t, far)
      const { url, adapter } = await announce(t, near)
      const found = outcome(repo.find(url))
      for (let search = 0; search < 4; search++) await findNothing(repo)
      adapter.release()
      assert.deepEqual(await found, { title: 'new' })
    })

    const abandoned = t.test('a document is unavailable once its creator has left without sending it', async t => {
      const { repo } = await connectRepo(t, far)
      const { url, adapter } = await announce(t, near)
      const found = outcome(repo.find(url))
      await findNothing(repo)
      adapter.close()
      assert.match(await Promise.race([found, outlast(repo)]), /unavailable/)
    })

    await Promise.all([linked, slow, abandoned])
  })
}

/** Outlasts a search that nothing prolongs any more, but not one that runs until its limit. */
async function outlast(repo) {
  for (let search = 0; search < 8; search++) await findNothing(repo)
  return 'the reader still waits'
}

test('a document that a quota refuses is not awaited', async t => {
  const daemon = await Daemon.start(t, '--quota', 'automerge:* bytes=1kB')
  const { repo } = await connectRepo(t, daemon)
  const noise = crypto.getRandomValues(new Uint8Array(5000))
  const { url, adapter } = await announce(t, daemon, { content: { noise } })
  const found = outcome(repo.find(url))
  await findNothing(repo)
  adapter.release()
  assert.match(await Promise.race([found, outlast(repo)]), /unavailable/)
})

test('permissions hold for a document on its way', async t => {
  const { daemon, sign } = await daemonWithKeys(t)
  const [writer, reader, stranger] = [{ write: ['automerge:*'] }, { read: ['automerge:*'] }, { write: ['notes/*'] }].map(sign)
  const { repo } = await repoWithToken(t, daemon, reader)

  await t.test('a client that may not write cannot keep others waiting', async t => {
    const { url } = await announce(t, daemon, { query: `?access_token=${reader}` })
    assert.match(await Promise.race([outcome(repo.find(url)), outlast(repo)]), /unavailable/)
  })

  await t.test('a client that may not read does not wait, and nobody else hears the name', async t => {
    const bystander = await repoWithToken(t, daemon, writer)
    const overheard = []
    bystander.adapter.on('message', message => overheard.push(message))
    const { url, adapter } = await announce(t, daemon, { query: `?access_token=${writer}` })
    const found = outcome(repo.find(url))
    const refused = outcome((await repoWithToken(t, daemon, stranger)).repo.find(url))
    assert.match(await Promise.race([refused, outlast(repo)]), /unavailable/)
    await findNothing(repo)
    adapter.release()
    assert.deepEqual(await found, { title: 'new' })
    assert.deepEqual(overheard, [])
  })
})
