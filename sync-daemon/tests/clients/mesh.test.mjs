// The list of members of a mesh, and whom its members trust. links.test.mjs has what holds on each of its links.
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import jwt from 'jsonwebtoken'
import { defer } from './support/cleanup.mjs'
import { Database } from './support/database.mjs'
import { Site } from './support/mesh.mjs'
import { Relay } from './support/relay.mjs'
import { offline } from './support/samples.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'

const LIMITED = { write: ['notes/*'] }
/** In this time, a member dials an absent one at least twice. */
const REDIALS_MS = 4000

/** A seed and its sites, once all of them know each other. */
async function startMesh(t, ...names) {
  const sites = [await Site.join(t, 'hub')]
  for (const name of names) sites.push(await Site.join(t, name, sites[0]))
  for (const site of sites) await untilOffered(site, ...sites.slice(1))
  return sites
}

function untilOffered(observer, ...sites) {
  const urls = async () => (await observer.status()).mesh.map(({ address }) => address)
  return observer.until('knows the addresses', async () => {
    const known = await urls()
    return sites.every(site => known.includes(site.url))
  })
}

function untilCheckSays(site, code, pattern) {
  return site.until(`has a check that says ${pattern}`, async () => {
    const result = await site.run('status', '--cluster')
    return result.code === code && pattern.test(result.output)
  })
}

async function metrics(site) {
  const response = await fetch(`http://127.0.0.1:${site.daemon.port}/metrics`, { headers: { authorization: `Bearer ${site.admin}` } })
  return response.text()
}

/** Passes connections on to a daemon, and records what goes each way, in all and for each connection. */
async function wiretap(t, daemon) {
  const tap = { sent: '', answered: '', connections: [] }
  const server = net.createServer(client => {
    if (daemon.port === undefined) return client.destroy()
    const target = net.connect(daemon.port, '127.0.0.1')
    const connection = { sent: '', answered: '' }
    tap.connections.push(connection)
    for (const [from, to, side] of [[client, target, 'sent'], [target, client, 'answered']]) {
      from.on('data', bytes => {
        tap[side] += bytes.toString('latin1')
        connection[side] += bytes.toString('latin1')
      })
      from.on('error', () => {}).on('close', () => to.destroy()).pipe(to)
      defer(t, () => from.destroy())
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close())
  return Object.assign(tap, { port: server.address().port, url: `ws://127.0.0.1:${server.address().port}` })
}

/** A shop without authentication. The hub does not carry its documents, so it dials the other member. */
async function startKeylessShop(t) {
  const hub = await Site.join(t, 'hub', undefined, { flags: ['--only', 'prices/'] })
  const stolen = await Site.join(t, 'stolen', hub)
  const shop = await Site.create(t, 'shop', LIMITED)
  await shop.daemon.start(['--name', 'shop', '--mesh', '--peer', hub.url, '--access-token-file', shop.tokenFile, '--only', 'notes/'])
  await shop.until('is linked', () => shop.linkTo(stolen))
  return { hub, stolen, shop }
}

const tokenOf = site => readFileSync(site.tokenFile, 'utf8').trim()

describe('the list of members', { concurrency: 3 }, () => {
  test('is the same at each member, and one of them retires for all', async t => {
    const [hub, region, other] = await startMesh(t, 'region', 'other')
    // Only the region is linked to this site, and the two die together.
    const behind = await Site.create(t, 'behind', LIMITED)
    await behind.start('--peer', region.url)
    const limited = await Site.join(t, 'limited', hub, { grant: LIMITED })
    await limited.untilLists('hub', 'region', 'other', 'behind')
    await other.untilLists('hub', 'region', 'behind', 'limited')

    const { version } = await hub.status()
    for (const command of [['status'], ['peers', 'list']]) {
      const output = await other.succeed(...command)
      for (const { name } of [hub, region, other, behind, limited]) assert.match(output, new RegExp(`${name} +ws://\\S+ +connected +${version} +now`))
    }
    assert.equal((await other.backend.json('network')).members.length, 5)

    region.daemon.signal('SIGSTOP')
    await behind.daemon.stop('SIGKILL')
    await region.daemon.stop('SIGKILL')
    await limited.untilLists('hub', 'region!', 'other', 'behind!')
    await hub.untilLists('region!', 'other', 'behind!', 'limited')
    assert.match(await hub.succeed('status'), /behind +ws:\S+ +missing +\S+ +\d+ s ago/)
    assert.match(await metrics(hub), /peer_up\{peer="member:behind\/\w+"\} 0/)
    await untilCheckSays(hub, 3, /the cluster lacks 2 members/)

    assert.match((await limited.run('peers', 'retire', 'region')).output, /own access token is limited/)
    await hub.daemon.stop('SIGTERM')
    for (const name of ['region', 'behind']) await other.succeed('peers', 'retire', name)
    await hub.daemon.start()
    await hub.untilLists('other', 'limited')
    await limited.untilLists('hub', 'other')
    await untilCheckSays(hub, 0, /CONVERGED: 3 daemons/)
  })

  test('costs nothing while nothing changes', async t => {
    const sites = await startMesh(t, 'a', 'b', 'c')
    const costs = () => Promise.all(sites.map(async site => {
      const { link_bytes_out } = await site.status()
      return { sent: link_bytes_out, saved: statSync(join(site.daemon.dataDir, 'mesh.json')).ino }
    }))
    await until('the mesh is quiet', async () => {
      const before = await costs()
      await sleep(3000)
      // A ping has a few bytes, and the shortest question has more than this.
      return (await costs()).every(({ sent, saved }, n) => sent - before[n].sent < 50 && saved === before[n].saved)
    })
  })

  test('has one entry for a site that gets a new disk and a new address', async t => {
    const [hub, shop, other] = await startMesh(t, 'shop', 'other')
    await shop.daemon.stop('SIGKILL')
    const replacement = await Site.join(t, 'shop', hub)
    await untilOffered(other, replacement)
    for (const site of [hub, other]) {
      await site.until('has dropped the old address', async () => !JSON.stringify(await site.status()).includes(`"${shop.url}"`))
    }
    await other.untilLists('hub', 'shop')
    await untilCheckSays(hub, 0, /CONVERGED: 3 daemons/)
  })

  for (const [kind, grant] of [['full', { write: ['*'] }], ['limited', { write: ['notes/*'] }]]) test(`has one entry for a seed that dials nobody and gets a new disk, with ${kind} sites`, async t => {
    const hub = await Site.join(t, 'hub')
    const shop = await Site.join(t, 'shop', hub, { grant, flags: ['--only', 'notes/'] })
    await shop.untilLists('hub')
    const [{ id }] = (await shop.status()).members
    await hub.daemon.stop('SIGKILL')
    rmSync(hub.daemon.dataDir, { recursive: true })
    await hub.daemon.start()
    await shop.until('has dropped the old disk', async () => (await shop.status()).members.every(member => member.id !== id))
    await shop.untilLists('hub')
  })

  for (const flags of [['--mesh'], []]) {
    test(`misses a dead copy of a disk ${flags.length ? 'in' : 'without'} a mesh`, async t => {
      const [hub, shop, copy] = await Promise.all(['hub', 'shop', 'copy'].map(name => Site.create(t, name)))
      await hub.start(...flags, '--public-url', hub.url)
      await shop.start(...flags, '--public-url', shop.url, '--peer', hub.url)
      await hub.untilLists('shop')
      await shop.daemon.stop('SIGTERM')
      cpSync(shop.daemon.dataDir, copy.daemon.dataDir, { recursive: true })
      await shop.daemon.start()
      await hub.untilLists('shop')
      await copy.start(...flags, '--public-url', copy.url, '--peer', hub.url)
      await hub.untilLists('shop', 'copy')

      await copy.daemon.stop('SIGKILL')
      await untilCheckSays(hub, 3, /copy is missing/)
      await shop.daemon.restart('SIGTERM')
      await hub.untilLists('shop', 'copy!')
      await hub.succeed('peers', 'retire', 'copy')
      await untilCheckSays(hub, 0, /CONVERGED: 2 daemons/)
    })
  }

  test('does not draw in a copy with a new identity, even at the address of its original', async t => {
    const [hub, shop, other] = await startMesh(t, 'shop', 'other')
    await shop.succeed('peers', 'add', other.url)
    await hub.backend.put('prices/tea?disks=3&wait=30', {})
    await shop.daemon.stop('SIGTERM')
    const drill = await Site.create(t, 'drill')
    cpSync(shop.daemon.dataDir, drill.daemon.dataDir, { recursive: true })
    offline('new-identity', '--data-dir', drill.daemon.dataDir)
    await drill.start('--mesh', '--public-url', shop.url)
    shop.daemon.port = drill.daemon.port

    await drill.backend.succeed('DELETE', 'doc/prices/tea')
    await sleep(REDIALS_MS)
    assert.equal(await hub.find('prices/tea'), 200)
    await drill.untilLists()
    await drill.succeed('peers', 'add', hub.url)
    await hub.untilLists('shop!', 'other', 'drill')
  })

  test('counts a fleet as one member', { skip }, async t => {
    const database = await Database.start(t)
    const flags = ['--store', database.url(), '--bus', `redis://127.0.0.1:${database.redis.port}`]
    const hub = await Site.join(t, 'hub')
    const first = await Site.join(t, 'fleet', hub, { flags })
    const second = await Site.join(t, 'fleet', hub, { flags })
    const shop = await Site.join(t, 'shop', second)
    await hub.untilLists('fleet', 'shop')
    await first.untilLists('hub', 'shop')

    await shop.daemon.stop('SIGKILL')
    await hub.untilLists('fleet', 'shop!')
    await second.daemon.stop('SIGTERM')
    await hub.untilLists('fleet', 'shop!')
    await first.daemon.stop('SIGTERM')
    await hub.untilLists('fleet!', 'shop!')

    // Without a peer, a new daemon of the fleet finds the mesh in the database.
    const third = await Site.join(t, 'fleet', undefined, { flags })
    await hub.untilLists('fleet', 'shop!')
    await hub.succeed('peers', 'retire', 'shop')
    await third.untilLists('hub')
  })

  test('is shared by the daemons of a fleet without a mesh', { skip }, async t => {
    const database = await Database.start(t)
    const flags = ['--store', database.url(), '--bus', `redis://127.0.0.1:${database.redis.port}`]
    const [first, second, shop] = await Promise.all(['first', 'second', 'shop'].map(name => Site.create(t, name)))
    await first.start(...flags)
    await shop.start('--peer', first.url)
    await first.until('has saved the site', async () => await database.sql("SELECT count(*) FROM sync_records WHERE position('shop' IN value) > 0") === '1')
    await second.start(...flags)
    await second.untilLists('shop')

    await shop.daemon.stop('SIGKILL')
    await first.daemon.stop('SIGTERM')
    await second.daemon.restart('SIGKILL')
    await second.untilLists('shop!')
    assert.ok(Date.now() - (await second.status()).members[0].last_seen_ms < 120_000)
    await second.succeed('peers', 'retire', 'shop')
    await first.daemon.start()
    await first.untilLists()
  })
})

describe('a mesh', { concurrency: 3 }, () => {
  test('says why its members cannot dial each other, until they can', async t => {
    const hub = await Site.join(t, 'hub')
    const shops = await Promise.all(['a', 'b'].map(name => Site.create(t, name)))
    let isOpen = false
    for (const shop of shops) {
      const firewall = await Relay.start(t, { get port() { return isOpen ? shop.daemon.port : undefined } })
      await shop.start('--mesh', '--public-url', firewall.url, '--peer', hub.url)
    }
    const problem = /[ab] cannot dial [ab] at ws:\/\/127\.0\.0\.1:\d+: \w/
    await hub.until('warns', async () => problem.test(await hub.succeed('status')))
    await untilCheckSays(hub, 0, problem)
    assert.match(await metrics(hub), /^sync_daemon_mesh_problems [1-9]/m)
    assert.match(await metrics(hub), problem)

    isOpen = true
    for (const shop of shops) await shop.succeed('reload')
    await hub.until('has no problems', async () => (await hub.status()).mesh_problems.length === 0)
  })

  test('says that it is a star if only its seed has an address', async t => {
    const hub = await Site.join(t, 'hub')
    for (const name of ['a', 'b']) await Site.join(t, name, hub, { grant: LIMITED })
    await untilCheckSays(hub, 0, /only hub can be dialed.*offers no address, because its access token is limited/)
  })

  test('frees documents at a site whose neighbours do not carry them', async t => {
    const only = ['--only', 'notes/']
    const seed = await Site.join(t, 'seed', undefined, { flags: only })
    const archive = await Site.join(t, 'archive', seed, { flags: ['--only', 'old/'] })
    const shop = await Site.create(t, 'shop')
    const flags = ['--mesh', '--public-url', shop.url, '--peer', seed.url, ...only]
    await shop.start(...flags, '--only', 'old/')
    await shop.backend.put('old/a', {})
    await archive.untilHas('old/a')
    await shop.daemon.stop('SIGTERM')
    await shop.start(...flags)
    await shop.untilLists('seed', 'archive')

    assert.match(await shop.succeed('compact', '--free'), /freed 1 document/)
    await shop.until('has closed the link again', async () => !await shop.linkTo(archive))
  })
})

describe('the token of a member', { concurrency: 3 }, () => {
  test('is not sent to an address that passes its challenge on to another member', async t => {
    const [hub, stolen, other] = await startMesh(t, 'stolen', 'other')
    await stolen.daemon.stop('SIGKILL')
    const tap = await wiretap(t, hub.daemon)
    stolen.daemon.port = tap.port
    await until('the address is dialed twice', () => tap.sent.split('sync-challenge').length > 2)
    for (const site of [hub, other]) assert.ok(!(tap.sent + tap.answered).includes(tokenOf(site)))
  })

  for (const command of [['revoke', '--user', 'stolen'], ['peers', 'retire', 'stolen']]) {
    test(`is not sent after ${command.join(' ')}, even by a site that cannot check tokens`, async t => {
      const { hub, stolen, shop } = await startKeylessShop(t)
      // The tap leads nowhere once it has a request.
      await stolen.daemon.stop('SIGKILL')
      const decoy = await Relay.start(t, { port: undefined })
      const tap = await wiretap(t, decoy)
      stolen.daemon.port = tap.port
      await until('the token is sent', () => tap.sent.includes(tokenOf(shop)))
      await hub.until('accepts the command', async () => (await hub.run(...command)).code === 0)
      await until('the token is no longer sent', async () => {
        tap.sent = ''
        await sleep(REDIALS_MS)
        return !tap.sent.includes(tokenOf(shop))
      })
    })
  }

  test('ends the link of a site that cannot check tokens when it is revoked', async t => {
    const { hub, stolen, shop } = await startKeylessShop(t)
    await hub.succeed('revoke', '--user', 'stolen')
    await shop.until('has ended the link', async () => !await shop.linkTo(stolen))
  })

  test('stops its daemon from being dialed once it is limited', async t => {
    const [hub, shop, other] = await startMesh(t, 'shop', 'other')
    await shop.daemon.stop('SIGTERM')
    shop.setToken(LIMITED)
    await shop.daemon.start()
    await other.until('has dropped the offer', async () => (await other.status()).mesh.every(({ name }) => name !== 'shop'))
    for (const name of ['private/a', 'notes/a']) await other.backend.put(name, {})
    await hub.untilHas('private/a')
    await shop.untilHas('notes/a')
    await sleep(REDIALS_MS)
    assert.equal(await shop.find('private/a'), 404)
  })

  test('is shown anew on each learned link after a reload', async t => {
    const [hub, a, b] = await startMesh(t, 'a', 'b')
    await b.until('is linked', () => b.linkTo(a))
    const token = b.setToken({ write: ['*'], jti: 'second' })
    await b.succeed('reload')
    await hub.succeed('revoke', '--token', token)
    await b.until('has no link left', async () => (await b.status()).links.length === 0)
    await a.untilLists('hub', 'b!')
  })

  test('is proved to a limited site, which so outlasts its seed', async t => {
    const [hub, other] = await startMesh(t, 'other')
    const shop = await Site.join(t, 'shop', hub, { grant: LIMITED })
    await untilOffered(shop, other)
    await hub.daemon.stop('SIGKILL')
    await other.backend.put('notes/a', {})
    await shop.untilHas('notes/a')
  })

  for (const at of ['the seed', 'another member']) {
    test(`shuts out a seed that is revoked at ${at}`, async t => {
      const [hub, a, b] = await startMesh(t, 'a', 'b')
      for (const [from, to] of [[a, b], [b, a]]) await from.until('is linked', () => from.linkTo(to))
      await (at === 'the seed' ? hub : a).succeed('revoke', '--user', 'hub')
      for (const site of [a, b]) {
        await site.until('refuses the seed', async () => /has been revoked/.test((await site.status()).peers[0].error))
      }
      await hub.backend.put('late/hub', {})
      await a.backend.put('late/a', {})
      await b.untilHas('late/a')
      await sleep(REDIALS_MS)
      assert.deepEqual([await hub.find('late/a'), await a.find('late/hub'), await b.find('late/hub')], [404, 404, 404])
    })
  }

  test('is reported if a member can only be reached through the seed that is revoked', async t => {
    const [hub, a] = await startMesh(t, 'a')
    const behind = await Site.create(t, 'behind')
    await behind.start('--peer', hub.url)
    await a.untilLists('hub', 'behind')
    const { code, output } = await a.run('revoke', '--user', 'hub')
    assert.equal(code, 1)
    assert.match(output, /access remains: behind may be linked only to the revoked daemon\./)
  })

  test('is shown whole if a provider has signed it, but not to a limited site', async t => {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const create = async (name, seed, grant = { write: ['*'] }) => {
      const site = await Site.create(t, name)
      const jwks = `${site.tokenFile}.jwks`
      writeFileSync(jwks, JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }))
      writeFileSync(site.tokenFile, jwt.sign({ sub: name, daemon: true, ...grant }, privateKey, { algorithm: 'ES256', expiresIn: '1h' }))
      const tap = await wiretap(t, site.daemon)
      await site.start('--mesh', '--public-url', tap.url, '--jwks', jwks, '--claims', '.', ...seed ? ['--peer', seed.url] : [])
      return Object.assign(site, { tap })
    }
    const hub = await create('hub')
    const a = await create('a', hub)
    const b = await create('b', hub)
    await a.until('is linked', () => a.linkTo(b))
    await hub.daemon.stop('SIGKILL')
    await b.backend.put('notes/a', {})
    await a.untilHas('notes/a')

    await a.succeed('revoke', '--user', 'b')
    await a.until('has ended the link', async () => !await a.linkTo(b))
    await b.daemon.stop('SIGKILL')
    // The limited site needs more than the hub carries now, so it dials the other member.
    await hub.daemon.start([...hub.daemon.args, '--only', 'prices/'])
    await a.untilLists('hub', 'b!')
    const limited = await create('limited', hub, LIMITED)
    await limited.until('is refused', async () => /cannot dial a .*token is limited/.test((await limited.status()).mesh_problems.join()))
    // The restarted hub may dial this member too, and is shown the token.
    const ofLimited = a.tap.connections.filter(({ sent }) => ![hub, b].some(member => sent.includes(tokenOf(member))))
    assert.ok(ofLimited.some(({ sent }) => sent.includes(tokenOf(limited))))
    assert.ok(ofLimited.every(({ answered }) => !answered.includes(tokenOf(a))))
  })
})
