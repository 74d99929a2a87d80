// A mesh is upgraded one member at a time. `.ci/compatibility` runs this file for the releases that have `--mesh`.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BINARY } from './support/daemon.mjs'
import { Site } from './support/mesh.mjs'

const RELEASED = process.env.RELEASED_DAEMON
assert.ok(RELEASED, 'set RELEASED_DAEMON to the path of a released daemon')

async function joinReleased(t, name, seed, grant) {
  const site = await Site.create(t, name, grant)
  site.daemon.binary = RELEASED
  await site.start('--mesh', '--public-url', site.url, ...seed ? ['--peer', seed.url] : [])
  return site
}

async function upgrade(site) {
  await site.daemon.stop('SIGTERM')
  site.daemon.binary = BINARY
  await site.daemon.start()
}

async function assertConverges(sites, round) {
  for (const site of sites) await site.backend.put(`notes/${round}/${site.name}`, {})
  for (const site of sites) {
    for (const { name } of sites) await site.untilHas(`notes/${round}/${name}`)
  }
}

async function untilOffers(sites, names) {
  for (const site of sites) {
    await site.until(`has the offers of ${names}`, async () => (await site.status()).mesh.map(({ name }) => name).sort().join() === names.join())
  }
}

test('a mesh converges without its seed at each step of an upgrade, and then has one list', async t => {
  const seed = await joinReleased(t, 'seed')
  const sites = []
  for (const name of ['a', 'b', 'c', 'd', 'gone']) sites.push(await joinReleased(t, name, seed))
  const limited = await joinReleased(t, 'limited', seed, { write: ['notes/*'] })
  await untilOffers([...sites, limited], ['a', 'b', 'c', 'd', 'gone', 'seed'])
  await seed.daemon.stop('SIGKILL')
  await sites.pop().daemon.stop('SIGKILL')
  const [a, b, c, d] = sites

  for (const site of [a, limited, b]) {
    await upgrade(site)
    await assertConverges([...sites, limited], site.name)
  }
  // Each release retires a member for the other.
  await a.until('retires a member', async () => (await a.run('peers', 'retire', 'gone')).code === 0)
  await d.until('retires a member', async () => (await d.run('peers', 'retire', 'seed')).code === 0)
  await untilOffers(sites, ['a', 'b', 'c', 'd'])
  for (const site of [a, b]) {
    const dialed = (await site.status()).links.filter(link => link.dialed).map(link => link.name)
    assert.deepEqual(dialed.filter(name => ['c', 'd'].includes(name)), [])
  }

  for (const site of [c, d]) {
    await upgrade(site)
    await assertConverges([...sites, limited], site.name)
  }
  await a.untilLists('b', 'c', 'd', 'limited')
  await limited.untilLists('a', 'b', 'c', 'd')
  await a.until('has no problems', async () => (await a.status()).mesh_problems.length === 0)
  await a.succeed('revoke', '--user', 'd')
  await b.untilLists('a', 'c', 'd!', 'limited')
})

test('members of both releases join through a seed of either', async t => {
  for (const isSeedReleased of [true, false]) {
    const seed = await (isSeedReleased ? joinReleased(t, 'seed') : Site.join(t, 'seed'))
    const sites = [await joinReleased(t, 'a', seed), await Site.join(t, 'b', seed), await joinReleased(t, 'c', seed), await Site.join(t, 'd', seed)]
    for (const site of sites) {
      await site.until('has all offers', async () => (await site.status()).mesh.filter(({ name }) => name !== 'seed').length === sites.length)
    }
    for (const site of sites.slice(0, 2)) {
      await site.until('finds the cluster converged', async () => (await site.run('status', '--cluster')).code === 0)
    }
    await seed.daemon.stop('SIGKILL')
    await assertConverges(sites, 'joined')
  }
})
