// The rows of the table of links: what the manual promises of a link between two daemons.
//
// `options` sets the link up, and `check` tries the promise on it. If a promise does not hold on some kind of link,
// `except` has the page of the manual and the sentence that say so.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Backend } from '../support/backend.mjs'
import { NEW_KEY, OLD_KEY, signToken } from '../support/mesh.mjs'
import { until } from '../support/wait.mjs'
import { hocuspocus, synced } from '../support/yjs.mjs'

/** In this time, a daemon that has lost a link dials again at least twice. */
const REDIALS_MS = 4000
const [KEPT, SECRET] = ['Agenda for Monday', 'correct horse battery staple']
const EVERYTHING = { write: ['*'] }

const IS_CONFIGURED = ['daemons/peers', 'A daemon trusts a peer that it is configured to dial with all documents, whatever that peer\'s token allows']
const HAS_NO_TOKEN = ['daemons/pairing', 'A paired device shows no access token, so neither expiry nor a new signing key ends its link.']
const IS_NOT_DIALED = ['daemons/mesh', 'A site whose token may not write all documents dials the others, but is not dialed.']
const CARRIES_LESS = ['daemons/mesh', 'A member is not dialed by those that carry more than it does.']

let written = 0

async function assertSyncs({ hub, site }) {
  for (const [from, to] of [[hub, site], [site, hub]]) {
    const name = `notes/${written++}`
    await from.backend.put(name, { from: from.name })
    await to.untilHas(name)
  }
}

async function assertShutOut({ hub, site }) {
  await hub.until('has ended the link', async () => !await hub.linkTo(site))
  await hub.backend.put('late/hub', {})
  await site.backend.put('late/site', {})
  await sleep(REDIALS_MS)
  assert.deepEqual([await site.find('late/hub'), await hub.find('late/site')], [404, 404])
}

/** One end takes the other's access away. If the command fails, it must name the other, which must indeed still sync. */
async function assertEndsOrNames(link, actor, other) {
  const { code, output } = await actor.run(...link.isPaired ? ['unpair'] : ['revoke', '--user'], other.name)
  // A daemon that shuts out its own --peer cannot know who else dials that.
  if (code === 0 || output.includes('access remains: another site may be linked only to')) return assertShutOut(link)
  assert.match(output, new RegExp(`access remains: ${other.name} `))
  await assertSyncs(link)
}

/** A link keeps the order of edits only within a lane, so a marker that has crossed is not quite enough. */
async function assertStaysAway(end, name) {
  await sleep(1000)
  assert.notEqual(await end.find(name), 200, `${name} has reached ${end.name}`)
}

async function count(end, prefix) {
  return (await end.backend.json(`docs?prefix=${prefix}`)).docs.length
}

async function attach(from, to, name, bytes) {
  await from.backend.put(name, {})
  const { body: { hash } } = await from.backend.succeed('POST', `attachments/${name}`, { 'content-type': 'application/octet-stream' }, bytes)
  const download = () => to.backend.request('GET', `attachment/${hash}/${name}`)
  await to.until('has the attachment', async () => (await download()).status === 200)
  assert.ok((await download()).body.equals(bytes))
}

/** Leaves a note that shows `KEPT`, and has had `SECRET` before it. */
async function typeAndDelete(end, name) {
  await end.succeed('edit', name, 'body', '--append', SECRET + KEPT)
  await end.succeed('edit', name, 'body', '--delete', '0', String(SECRET.length))
}

/** A short note is not compressed, so the bytes show its text. */
const textsIn = bytes => [KEPT, SECRET].filter(text => bytes.includes(text))

const enterRoom = (t, end, options) => synced(hocuspocus(t, end.daemon, 'room', { token: end.admin, ...options }))

export const PROMISES = {
  'a revocation ends it, and an undo brings it back': {
    async check(link) {
      const { hub, site, isPaired } = link
      await assertSyncs(link)
      const target = isPaired ? ['--device', (await site.status()).device] : ['--user', site.name]
      await hub.succeed('revoke', '--here-only', ...target)
      await assertShutOut(link)

      await hub.succeed('revoke', '--undo', ...target)
      await site.untilHas('late/hub')
    },
  },

  'revocations of users cross it': {
    async check({ hub, site }) {
      await hub.succeed('revoke', '--user', 'ada')
      await site.until('has the revocation', async () => JSON.stringify(await site.backend.json('revocations')).includes('ada'))
    },
  },

  'the hub shuts the site out, or its command fails and says what remains': {
    check: link => assertEndsOrNames(link, link.hub, link.site),
  },

  'the site shuts the hub out, or its command fails and says what remains': {
    check: link => assertEndsOrNames(link, link.site, link.hub),
  },

  'with a limited site, a revoked user is refused at both ends, or the command fails and says what remains': {
    options: { grant: { write: ['notes/*'] } },
    except: { 'learned by the hub': IS_NOT_DIALED },
    async check({ hub, site }) {
      for (const [actor, other] of [[site, hub], [hub, site]]) {
        const user = `user-of-${actor.name}`
        const token = signToken({ sub: user, read: ['notes/*'] })
        const statusAt = async end => (await new Backend(end.daemon, token).request('GET', 'doc/notes/none')).status
        assert.equal(await statusAt(other), 404)
        const { code, output } = await actor.run('revoke', '--user', user)
        // Nothing waits here, because the command has.
        assert.deepEqual([await statusAt(actor), await statusAt(other)], [401, code === 0 ? 401 : 404], output)
        if (code !== 0) assert.match(output, /access remains: hub takes no revocations/)
      }
    },
  },

  'it ends when the token expires': {
    except: { configured: IS_CONFIGURED, paired: HAS_NO_TOKEN },
    async check(link) {
      const { hub, site } = link
      // On a busy machine, a short token may expire before the link is up.
      for (let seconds = 5, isUp = false; !isUp; seconds *= 2) {
        await site.daemon.stop('SIGTERM')
        await hub.until('has lost the link', async () => !await hub.linkTo(site))
        site.setToken(EVERYTHING, { expiresIn: seconds })
        const expiry = Date.now() + 1000 * seconds
        await site.daemon.start()
        await hub.until('has the link or is too late', async () => (isUp = Boolean(await hub.linkTo(site))) || Date.now() > expiry)
      }
      await assertShutOut(link)
    },
  },

  'it ends when the key is dropped': {
    except: { configured: IS_CONFIGURED, paired: HAS_NO_TOKEN },
    async check(link) {
      const { hub } = link
      hub.setKeys(NEW_KEY, OLD_KEY)
      await hub.until('accepts the new key', async () => await hub.find('notes/none') === 404)
      hub.setKeys(NEW_KEY)
      hub.setToken(EVERYTHING)
      await hub.succeed('reload')
      await assertShutOut(link)
    },
  },

  'it outlasts a rotation of the key': {
    async check(link) {
      const steps = [end => end.setKeys(OLD_KEY, NEW_KEY), end => { end.setKeys(NEW_KEY, OLD_KEY); end.setToken(EVERYTHING) }, end => end.setKeys(NEW_KEY)]
      for (const step of steps) {
        for (const end of [link.hub, link.site]) {
          step(end)
          await end.succeed('reload')
        }
        await assertSyncs(link)
      }
    },
  },

  'a grant limits it to some prefixes': {
    options: { grant: { write: ['notes/*'] } },
    except: { configured: IS_CONFIGURED, 'learned by the hub': IS_NOT_DIALED },
    async check(link) {
      await link.hub.backend.put('private/hub', {})
      await link.site.backend.put('private/site', {})
      await assertSyncs(link)
      await assertStaysAway(link.site, 'private/hub')
      await assertStaysAway(link.hub, 'private/site')
    },
  },

  'a grant to read lets documents flow one way': {
    options: { grant: { write: ['notes/*'], read: ['prices/*'] } },
    except: { configured: IS_CONFIGURED, 'learned by the hub': IS_NOT_DIALED },
    async check(link) {
      const { hub, site } = link
      await hub.backend.put('prices/tea', { price: 2 })
      await site.untilHas('prices/tea')
      // A paired device refuses these itself.
      await site.backend.tryPut('prices/tea', { price: 0 })
      await site.backend.tryPut('prices/rum', { price: 0 })
      await assertSyncs(link)
      await assertStaysAway(hub, 'prices/rum')
      assert.deepEqual(await hub.backend.json('doc/prices/tea'), { price: 2 })
    },
  },

  'a reader behind it gets no deleted text': {
    async check({ hub, site }) {
      await typeAndDelete(hub, 'notes/a')
      await site.untilHas('notes/a')
      await site.until('has the deletion', async () => (await site.backend.json('doc/notes/a')).body === KEPT)
      const reader = new Backend(site.daemon, signToken({ sub: 'eve', read: ['notes/*'] }))
      assert.deepEqual(textsIn(await reader.download('notes/a')), [KEPT])
    },
  },

  'a site with a limited grant gets no deleted text': {
    options: { grant: { write: ['notes/*'], read: ['prices/*'] } },
    except: { configured: IS_CONFIGURED, 'learned by the hub': IS_NOT_DIALED },
    async check(link) {
      const { hub, site } = link
      const names = ['notes/a', 'prices/a']
      await link.whileApart({ atHub: () => Promise.all(names.map(name => typeAndDelete(hub, name))) })
      for (const name of names) await site.untilHas(name)
      await site.daemon.stop('SIGTERM')
      const files = readdirSync(site.daemon.dataDir, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
      assert.deepEqual(textsIn(Buffer.concat(files.map(file => readFileSync(join(file.parentPath, file.name))))), [KEPT])
    },
  },

  'quotas count what arrives on it, and refuse none of that': {
    options: { hub: ['--quota', 'full/* documents=2', '--subject-quota', 'site documents=1 edits=1'] },
    async check({ hub, site }) {
      const names = ['full/a', 'full/b', 'full/c']
      for (const name of names) await site.backend.put(name, {})
      for (const name of names) await hub.untilHas(name)
      // A fleet adds its totals up once a second.
      await hub.until('refuses a client', async () => (await hub.backend.tryPut(`full/${written++}`, {})).status === 403)
    },
  },

  'a write concern counts the disk behind it': {
    async check({ hub, site }) {
      for (const end of [hub, site]) {
        const { status, body } = await end.backend.tryPut(`two/${end.name}?disks=2&wait=30`, {}, { accept: 'application/json' })
        assert.deepEqual([status, body.disks], [201, 2])
      }
      await hub.daemon.stop('SIGKILL')
      assert.equal((await site.backend.tryPut('two/alone?disks=2&wait=0.5', {})).status, 202)
    },
  },

  '--only keeps other documents off it': {
    options: { site: ['--only', 'notes/'] },
    except: { 'learned by the hub': CARRIES_LESS },
    async check(link) {
      await link.hub.backend.put('other/a', {})
      await assertSyncs(link)
      await assertStaysAway(link.site, 'other/a')
      assert.equal((await link.site.status()).documents, 2)
    },
  },

  'a site frees what the other end has stored': {
    except: { 'learned by the hub': CARRIES_LESS },
    async check(link) {
      const { hub, site } = link
      await site.backend.put('old/a?disks=2&wait=30', { total: 1 })
      await site.daemon.stop('SIGTERM')
      await site.daemon.start([...site.daemon.args, '--only', 'notes/'])
      await link.untilUp()
      assert.match(await site.succeed('compact', '--free'), /freed 1 document/)
      assert.deepEqual(await hub.backend.json('doc/old/a'), { total: 1 })
    },
  },

  'a deletion crosses it, and the edits that it drops are kept': {
    async check(link) {
      const { hub, site } = link
      await hub.backend.put('orders/1', { table: 4 })
      await site.untilHas('orders/1')
      await link.whileApart({
        atHub: () => hub.backend.succeed('DELETE', 'doc/orders/1'),
        atSite: () => site.backend.patch('orders/1', { paid: true }),
      })
      await site.until('has the deletion', async () => await site.find('orders/1') === 410)
      await site.until('keeps a copy', async () => (await site.status()).dropped_copies === 1)
      assert.deepEqual(JSON.parse(await site.succeed('dropped', 'export', 'orders/1')), { table: 4, paid: true })
      // The check gets no status from a paired device.
      const asked = link.isPaired ? site : hub
      assert.match((await asked.run('status', '--cluster')).output, /warning from site: deletions have dropped edits in orders\/1/)
    },
  },

  'the deletion of a prefix crosses it both ways, and the edits that it drops are kept': {
    async check(link) {
      const { hub, site } = link
      for (const name of ['orders/1', 'orders/2', 'drafts/1']) {
        await hub.backend.put(name, { table: 4 })
        await site.untilHas(name)
      }
      await link.whileApart({
        atHub: () => hub.succeed('delete', '--prefix', 'orders/'),
        atSite: () => site.backend.put('orders/3', { table: 5 }),
      })
      await site.until('keeps a copy', async () => (await site.status()).dropped_copies > 0)
      await site.until('has removed the documents', async () => (await site.status()).documents === 1)
      assert.deepEqual((await site.backend.json('docs?dropped=true')).copies.map(({ name }) => name), ['orders/3'])
      assert.equal((await site.backend.tryPut('orders/4', {})).status, 410)

      await site.succeed('delete', '--prefix', 'drafts/')
      await hub.until('has the deletion', async () => await hub.find('drafts/1') === 410)
      await site.succeed('reuse', '--prefix', 'orders/')
      await site.backend.put('orders/1', { table: 6 })
      await hub.untilHas('orders/1')
      assert.deepEqual(await hub.backend.json('doc/orders/1'), { table: 6 })
      assert.equal(await count(hub, ''), 1)
    },
  },

  'attachments cross it': {
    async check({ hub, site }) {
      await attach(hub, site, 'files/down', randomBytes(300_000))
      await attach(site, hub, 'files/up', randomBytes(300_000))
    },
  },

  'the edits and the messages of a Yjs room cross it': {
    async check({ hub, site }, t) {
      const messages = []
      const near = await enterRoom(t, hub, { onStateless: ({ payload }) => messages.push(payload) })
      const far = await enterRoom(t, site)
      near.doc.getText('text').insert(0, 'hub')
      await until('the site has the text', () => far.doc.getText('text').toString() === 'hub')
      far.doc.getText('text').insert(3, ' and site')
      await until('the hub has the text', () => near.doc.getText('text').toString() === 'hub and site')

      await site.backend.succeed('POST', 'messages/yjs/room', { 'content-type': 'application/json' }, JSON.stringify({ payload: 'hello' }))
      await until('the message arrives', () => messages.includes('hello'))
    },
  },

  'presence crosses it, and ends with its client': {
    async check({ hub, site }, t) {
      const clients = [await enterRoom(t, hub), await enterRoom(t, site)]
      const names = client => [...client.provider.awareness.getStates().values()].flatMap(state => state.name ?? []).sort().join()
      clients[0].provider.setAwarenessField('name', 'ada')
      clients[1].provider.setAwarenessField('name', 'bob')
      await until('both see each other', () => clients.every(client => names(client) === 'ada,bob'))
      assert.equal((await hub.backend.json('presence/yjs/room?wait=5')).connections.length, 2)

      clients[1].close()
      await until('the presence ends', () => names(clients[0]) === 'ada')
    },
  },

  '--send-first puts a prefix before the backlog': {
    options: { site: ['--send-first', 'alarms/', '--bandwidth-limit', '10kB'] },
    async check(link) {
      const { hub, site } = link
      const [logs, alarms] = [200, 10]
      const writeBacklog = async () => {
        for (let n = 0; n < logs; n++) await site.backend.put(`logs/${n}`, { noise: randomBytes(2000).toString('base64') })
        for (let n = 0; n < alarms; n++) await site.backend.put(`alarms/${n}`, { noise: randomBytes(500).toString('base64') })
      }
      await link.whileApart({ atSite: writeBacklog })
      await hub.until('has the alarms', async () => await count(hub, 'alarms/') === alarms)
      assert.ok(await count(hub, 'logs/') < logs * 0.7)
    },
  },

  'a bandwidth limit at one end holds in both directions': {
    options: { hub: ['--bandwidth-limit', '100kB'] },
    async check({ hub, site }) {
      for (const [from, to] of [[hub, site], [site, hub]]) {
        const began = performance.now()
        await attach(from, to, `files/${from.name}`, randomBytes(400_000))
        // Only the burst of about 80 KiB may go faster. A slow machine cannot make this fail.
        assert.ok(performance.now() - began > 2500)
      }
    },
  },
}
