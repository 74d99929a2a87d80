// A mesh is upgraded one member at a time. `.ci/compatibility` runs this file.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BINARY } from './support/daemon.mjs'
import { Site } from './support/mesh.mjs'

const RELEASED = process.env.RELEASED_DAEMON
assert.ok(RELEASED, 'set RELEASED_DAEMON to the path of a released daemon')
Site.sharesSecrets = true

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

/** Waits until each site lists these members, apart from itself. A `!` follows the name of a missing one. */
async function untilAllList(sites, ...names) {
  for (const site of sites) await site.untilLists(...names.filter(name => name !== site.name))
}

test('a mesh converges without its seed at each step of an upgrade, and keeps one list', async t => {
  const seed = await joinReleased(t, 'seed')
  const sites = []
  for (const name of ['a', 'b', 'c', 'd', 'gone']) sites.push(await joinReleased(t, name, seed))
  const limited = await joinReleased(t, 'limited', seed, { write: ['notes/*'] })
  await untilAllList([...sites, limited], 'a', 'b', 'c', 'd', 'gone', 'limited', 'seed')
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
  await untilAllList([...sites, limited], 'a', 'b', 'c', 'd', 'limited')

  for (const site of [c, d]) {
    await upgrade(site)
    await assertConverges([...sites, limited], site.name)
  }
  await untilAllList([...sites, limited], 'a', 'b', 'c', 'd', 'limited')
  await a.until('has no problems', async () => (await a.status()).mesh_problems.length === 0)
})

for (const [build, join] of [['released', joinReleased], ['current', Site.join]]) {
  test(`members of both builds join through a ${build} seed, and a ${build} one revokes a member of each`, async t => {
    const seed = await join(t, 'seed')
    const sites = [await joinReleased(t, 'a', seed), await Site.join(t, 'b', seed), await joinReleased(t, 'c', seed), await Site.join(t, 'd', seed)]
    const [a, b] = sites
    await untilAllList(sites, 'a', 'b', 'c', 'd', 'seed')
    for (const site of [a, b]) {
      await site.until('finds the cluster converged', async () => (await site.run('status', '--cluster')).code === 0)
      assert.deepEqual((await site.status()).mesh_problems, [])
    }
    await seed.daemon.stop('SIGKILL')
    await assertConverges(sites, 'joined')

    for (const name of ['c', 'd']) await (build === 'released' ? a : b).succeed('revoke', '--user', name)
    await untilAllList([a, b], 'a', 'b', 'c!', 'd!', 'seed!')
  })

  test(`a prefix that a ${build} member deletes leaves members of both builds, also absent ones, until it is reused`, async t => {
    const seed = await join(t, 'seed')
    const [a, b] = [await joinReleased(t, 'a', seed), await Site.join(t, 'b', seed)]
    const absent = [await joinReleased(t, 'c', seed), await Site.join(t, 'd', seed)]
    const sites = [seed, a, b, ...absent]
    await assertConverges(sites, 'old')
    for (const site of absent) await site.daemon.stop('SIGTERM')

    await seed.succeed('delete', '--prefix', 'notes/old/', '--yes')
    for (const site of absent) await site.daemon.start()
    for (const site of sites) await site.until('has no documents', async () => (await site.status()).documents === 0)
    for (const site of sites) assert.equal(await site.find('notes/old/a'), 410)

    await (build === 'released' ? b : a).succeed('reuse', '--prefix', 'notes/old/')
    for (const site of sites) await site.until('knows of the reuse', async () => await site.find('notes/old/a') === 404)
    await assertConverges(sites, 'old')
  })
}
