// `open` in a browser, with real daemons.
/* global channels, doc, errors, sockets, start */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import http from 'node:http'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual, promisify } from 'node:util'
import { ENGINE, launch, newProfile, onlyIn, servePage } from './support/browser.mjs'
import { BINARY, Daemon, daemonWithKeys, defer, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const SYNCED = { state: 'synced', unsynced: 0 }
let browser, site

before(async () => {
  ;[browser, site] = await Promise.all([launch(), servePage(new URL('pages/open.mjs', import.meta.url))])
})

after(async () => {
  await browser.close()
  site.close()
})

async function load(tab, options) {
  await tab.goto(site.origin)
  await tab.evaluate(async options => void (await start(options)), options)
  return tab
}

const openTab = async (profile, options = {}) => load(await profile.newPage(), options)
const add = (tab, item) => tab.evaluate(item => doc.set('items').add(item), item)
const items = () => doc.set('items').toJSON().sort()
const status = () => doc.status
const errorCode = () => doc.status.error?.code
const peerNames = () => [...doc.presence.peers().values()].map(({ user }) => user.name).sort()
const setName = (tab, name) => tab.evaluate(name => doc.presence.update({ user: { name } }), name)
const openSockets = () => sockets.filter(socket => socket.readyState === WebSocket.OPEN).length

/** Waits until `read` returns the value in each of the tabs. */
async function expectIn(tabs, read, expected) {
  for (const tab of tabs) {
    let actual
    await until('it is as expected', async () => isDeepStrictEqual((actual = await tab.evaluate(read)), expected), 25)
      .catch(error => assert.deepEqual(actual, expected, `${read}: ${JSON.stringify(actual)}; ${error.message}`))
  }
}

/** A profile, the address of its daemon, and a switch for its network. It can load the page while offline, as it would with a service worker. */
async function newDevice(t, daemon) {
  const profile = await newProfile(t, browser)
  if (ENGINE === 'chromium') {
    // Chromium does not count a page that was fulfilled by a route as local. Older versions have no such permission.
    await profile.grantPermissions(['local-network-access']).catch(() => {})
    await profile.route(`${site.origin}/**`, async route => {
      const response = await fetch(route.request().url())
      await route.fulfill({ contentType: response.headers.get('content-type'), body: await response.text() })
    })
    return { profile, server: daemon.url, setOffline: isOffline => profile.setOffline(isOffline) }
  }

  // The other drivers cannot take a browser offline, so the test cuts the connections and sends the browser's events.
  const wire = await Wire.start(t, daemon)
  async function setOffline(isOffline) {
    if (isOffline) wire.disconnect()
    else wire.connect()
    for (const tab of profile.pages()) await tab.evaluate(type => dispatchEvent(new Event(type)), isOffline ? 'offline' : 'online')
  }
  return { profile, server: wire.url, setOffline }
}

/** Serves what a function returns to the page, and resolves with the URL. */
async function serveTokens(t, nextToken) {
  const server = http.createServer(async (request, response) => {
    const token = await nextToken()
    response.writeHead(200, { 'access-control-allow-origin': site.origin, 'cache-control': 'no-store' }).end(token)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close())
  return `http://127.0.0.1:${server.address().port}`
}

test('a tab takes the socket from one that hangs, which catches up afterwards', onlyIn(['chromium'], 'pause a page'), async t => {
  const [daemon, profile] = await Promise.all([Daemon.start(t, '--origin', site.origin), newProfile(t, browser)])
  const leader = await openTab(profile, { server: daemon.url })
  await setName(leader, 'ada')
  await expectIn([leader], status, SYNCED)
  const other = await profile.newPage()
  // The test runs this tab's interval, so that it need not wait. Playwright's clock would affect the other tab too.
  await other.addInitScript(() => (window.setInterval = callback => ((window.tick = callback), 1)))
  await load(other, { server: daemon.url })
  await expectIn([other], peerNames, ['ada'])

  const devtools = await profile.newCDPSession(leader)
  await devtools.send('Debugger.enable')
  const paused = new Promise(resolve => devtools.once('Debugger.paused', resolve))
  await devtools.send('Debugger.pause')
  await add(other, 'milk')
  await paused
  await other.evaluate(() => Array.from({ length: 4 }, window.tick))
  await expectIn([other], status, SYNCED)
  await expectIn([other], openSockets, 1)
  await devtools.send('Debugger.resume')
  await expectIn([leader], items, ['milk'])
  await expectIn([leader], openSockets, 0)
})

test('tabs share edits without a daemon, then one socket, and lose nothing offline or when the leader closes', async t => {
  const daemon = await Daemon.create(t)
  const { profile, server, setOffline } = await newDevice(t, daemon)
  const options = { server }
  const tabs = [await openTab(profile, options), await openTab(profile, options)]
  await add(tabs[0], 'a')
  await add(tabs[1], 'b')
  await add(tabs[0], 'c')
  await expectIn(tabs, items, ['a', 'b', 'c'])
  await expectIn(tabs, status, { state: 'offline', unsynced: 3 })

  await daemon.start(['--origin', site.origin])
  await expectIn(tabs, status, SYNCED)
  assert.deepEqual((await Promise.all(tabs.map(tab => tab.evaluate(openSockets)))).sort(), [0, 1])

  await setOffline(true)
  await expectIn(tabs, status, { state: 'offline', unsynced: 0 })
  await add(tabs[0], 'd')
  await add(tabs[1], 'e')
  await load(tabs[1], options)
  await expectIn(tabs, items, [...'abcde'])
  await expectIn(tabs, status, { state: 'offline', unsynced: 2 })
  await setOffline(false)
  await expectIn(tabs, status, SYNCED)

  const [leader, follower] = (await tabs[0].evaluate(openSockets)) === 1 ? tabs : tabs.toReversed()
  await add(leader, 'f')
  await leader.close()
  await add(follower, 'g')
  await expectIn([follower], status, SYNCED)
  await daemon.restart('SIGKILL')
  assert.deepEqual((await daemon.read('notes')).items, [...'abcdefg'])
})

test('two browsers on two daemons see each other, go offline, reload and converge, also with a Rust peer', async t => {
  const first = await Daemon.start(t, '--origin', site.origin)
  const daemons = [first, await Daemon.start(t, '--origin', site.origin, '--peer', first.url)]
  const devices = [await newDevice(t, daemons[0]), await newDevice(t, daemons[1])]
  const tabs = await Promise.all(devices.map(({ profile, server }) => openTab(profile, { server })))
  await expectIn(tabs, status, SYNCED)
  const follower = await openTab(devices[0].profile, { server: devices[0].server })
  await Promise.all([setName(tabs[0], 'ada'), setName(tabs[1], 'bob'), setName(follower, 'cy')])
  await expectIn([tabs[1]], peerNames, ['ada', 'cy'])
  await expectIn([follower], peerNames, ['ada', 'bob'])
  await follower.close({ runBeforeUnload: true })
  await expectIn([tabs[1]], peerNames, ['ada'])

  // This command runs a `Peer`, which speaks the same protocol.
  await first.command('edit', 'notes', 'body', '--append', 'rust 🦀')
  await expectIn(tabs, () => doc.get('body'), 'rust 🦀')
  await Promise.all(devices.map(async ({ server, setOffline }, index) => {
    await setOffline(true)
    await expectIn([tabs[index]], peerNames, [])
    // The second edit is made while the first is being written, and the page is left in the same task.
    await tabs[index].evaluate(async index => {
      doc.text('body').insert(index * 5, `${index}`)
      await Promise.resolve().then().then()
      doc.text('body').insert(index * 5 + 1, '🙂')
      location.reload()
    }, index)
    // A call fails if it meets the page while that is replaced.
    await until('the page is reloaded', () => tabs[index].evaluate(() => 'start' in globalThis && doc === undefined).catch(() => false))
    await tabs[index].evaluate(async server => void (await start({ server })), server)
  }))
  await expectIn(tabs, status, { state: 'offline', unsynced: 2 })
  await first.command('edit', 'notes', 'body', '--append', '!')
  await Promise.all(devices.map(({ setOffline }) => setOffline(false)))
  await expectIn(tabs, () => doc.get('body'), '0🙂rust 1🙂🦀!')
  await expectIn(tabs, status, SYNCED)
  await until('Rust has the same text', async () => (await first.get('notes')).body === '0🙂rust 1🙂🦀!')
})

test('a refused origin and token are explained, an expired token is replaced, and a tab that may not write blocks nobody', async t => {
  const [{ daemon, keys, sign }, profile] = await Promise.all([daemonWithKeys(t), newProfile(t, browser)])
  const anonymous = await openTab(profile, { server: daemon.url })
  await expectIn([anonymous], errorCode, 'connection-refused')
  assert.ok((await anonymous.evaluate(status)).error.message.endsWith(`--origin ${site.origin}`))
  await daemon.stop('SIGKILL')
  await daemon.start(['--keys', keys, '--origin', site.origin])
  await expectIn([anonymous], errorCode, 'unauthorized')
  await add(anonymous, 'a')
  await anonymous.evaluate(async server => {
    await doc.close()
    await start({ server, user: 'ada', token: () => new Promise(() => {}) })
  }, daemon.url)

  const tab = await profile.newPage()
  let calls = 0
  const shortLived = () => promisify(execFile)(BINARY, ['access-token', '--keys', keys, '--write', 'notes', '--for', '2s']).then(({ stdout }) => stdout)
  const tokenUrl = await serveTokens(t, () => (++calls === 1 ? shortLived() : sign({ write: ['notes'] })))
  await load(tab, { server: daemon.url, user: 'ada', tokenUrl })
  await expectIn([tab], items, ['a'])
  // The daemon notices the expiry with the next message. The other tab may have the lock for a moment.
  await until('the token was replaced', () => add(tab, 'b').then(() => calls > 1), 200)
  await expectIn([tab, anonymous], status, SYNCED)

  await tab.evaluate(() => doc.close())
  await anonymous.evaluate(async options => {
    await doc.close()
    await (await start(options)).whenSynced()
  }, { server: daemon.url, user: 'ada', token: sign({ read: ['notes'] }) })
  await tab.evaluate(async options => {
    await start(options)
    doc.set('items').add('c')
    await doc.whenSynced()
  }, { server: daemon.url, user: 'ada', token: sign({ write: ['notes'] }) })
  await expectIn([anonymous], status, SYNCED)
})

test('a full store and a cleared one are reported, written again and compacted', onlyIn(['chromium'], 'change the quota and clear the storage'), async t => {
  const profile = await newProfile(t, browser)
  const tab = await profile.newPage()
  const devtools = await profile.newCDPSession(tab)
  await tab.goto(site.origin)
  const { origin } = site
  await devtools.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 100_000 })
  await load(tab, {})
  const failure = await tab.evaluate(() => {
    for (const key of 'vwxyz') doc.put(key, crypto.getRandomValues(new Uint8Array(60_000)))
    return doc.whenStored().catch(error => error.code)
  })
  assert.equal(failure, 'storage-full')
  await expectIn([tab], errorCode, 'storage-full')

  // Another tab has the edits, and stores them when there is room, although their own tab has gone.
  const heir = await openTab(profile)
  await expectIn([heir], () => doc.keys(), [...'vwxyz'])
  await expectIn([heir], errorCode, 'storage-full')
  await tab.evaluate(() => doc.close().catch(() => {}))
  await devtools.send('Storage.overrideQuotaForOrigin', { origin })
  await expectIn([heir], status, { state: 'offline', unsynced: 5 })

  await devtools.send('Storage.clearDataForOrigin', { origin, storageTypes: 'indexeddb' })
  await expectIn([heir], errorCode, 'storage-cleared')
  const records = await heir.evaluate(async () => {
    for (let index = 0; index < 10; index++) {
      doc.put('z', crypto.getRandomValues(new Uint8Array(60_000)))
      await doc.whenStored()
    }
    await doc.close()
    const result = request => new Promise(resolve => (request.onsuccess = () => resolve(request.result)))
    const database = await result(indexedDB.open('sync-daemon'))
    return (await result(database.transaction('values').objectStore('values').getAllKeys())).filter(key => key.includes('records')).length
  })
  assert.ok(records < 10, 'the log was compacted')
  await load(heir, {})
  assert.deepEqual(await heir.evaluate(() => [doc.keys(), doc.status]), [[...'vwxyz'], { state: 'offline', unsynced: 15 }])
})

/** Keeps all writes waiting until the page ends, as a slow disk does. */
const blockStore = tab => tab.evaluate(() => new Promise(resolve => {
  indexedDB.open('sync-daemon').onsuccess = ({ target }) => {
    const values = target.result.transaction('values', 'readwrite').objectStore('values')
    const spin = () => (values.get('').onsuccess = spin)
    resolve(void spin())
  }
}))

test('edits that wait for a slow store survive a reload, without a question to the user', async t => {
  const profile = await newProfile(t, browser)
  const options = { server: (await Daemon.create(t)).url }
  const tab = await openTab(profile, options)
  for (const [item, isClosed] of [['open', false], ['closing', true]]) {
    await blockStore(tab)
    await add(tab, `${item} 1`)
    await add(tab, `${item} 2`)
    await tab.evaluate(item => addEventListener('beforeunload', event => sessionStorage.setItem(item, event.defaultPrevented)), item)
    if (isClosed) await tab.evaluate(() => void doc.close())
    else await tab.evaluate(() => document.addEventListener('visibilitychange', () => doc.set('items').add('draft')))
    await load(tab, options)
  }
  assert.deepEqual(await tab.evaluate(items), ['closing 1', 'closing 2', 'draft', 'open 1', 'open 2'])
  assert.equal(await tab.evaluate(() => doc.status.unsynced), 5)
  assert.ok(!(await tab.evaluate(() => Object.values(sessionStorage))).includes('true'), 'the page has asked the user')
  await expectIn([tab], () => localStorage.length, 0)
})

test('the user is asked before leaving changes that wait for a slow store and would not survive', onlyIn(['chromium'], 'show the question'), async t => {
  const options = { server: (await Daemon.create(t)).url }
  const cannotBeKept = {
    edits: () => [...Array(100).keys()].forEach(key => doc.put(String(key), crypto.getRandomValues(new Uint8Array(60_000)))),
    file: () => void doc.attach(new Uint8Array(3)),
  }
  for (const [what, change] of Object.entries(cannotBeKept)) {
    const other = await openTab(await newProfile(t, browser), options)
    const asked = other.waitForEvent('dialog')
    await blockStore(other)
    await other.evaluate(change)
    await other.mouse.click(1, 1) // a browser asks only users who have used the page
    await other.close({ runBeforeUnload: true })
    assert.equal((await asked).type(), 'beforeunload', what)
    await (await asked).dismiss()
  }
})

test('a worker syncs for a page without a server, which catches up after it was frozen', async t => {
  const [daemon, profile] = await Promise.all([Daemon.start(t, '--origin', site.origin), newProfile(t, browser)])
  const tab = await openTab(profile)
  await add(tab, 'page')
  await tab.evaluate(() => doc.whenStored().then(() => document.dispatchEvent(new Event('freeze'))))
  // The event does not stop the page's timers, so its pending check of the store must run before the worker writes.
  await tab.evaluate(() => new Promise(resolve => setTimeout(resolve, 1100)).then(() => doc.whenStored()))
  const seen = await tab.evaluate(server => new Promise((resolve, reject) => {
    const worker = Object.assign(new Worker('/app.js', { type: 'module' }), { onmessage: ({ data }) => resolve(data), onerror: reject })
    worker.postMessage({ server })
  }), daemon.url)
  assert.deepEqual([seen, (await daemon.read('notes')).items], [['page', 'worker'], ['page', 'worker']])
  assert.deepEqual(await tab.evaluate(items), ['page'])
  await tab.evaluate(() => document.dispatchEvent(new Event('resume')))
  await expectIn([tab], items, ['page', 'worker'])
  await tab.evaluate(() => {
    for (const name of channels) {
      const channel = new BroadcastChannel(name)
      for (const fields of [{ delta: new Uint8Array(3) }, { version: new Uint8Array([9]) }, { note: null }]) {
        channel.postMessage({ from: 'other', type: 'update', facts: [], messages: [['edits', { name: 'notes', epoch: '000000', ...fields }], ['written', 1]] })
      }
      channel.postMessage(null)
    }
  })
  await add(tab, 'later')
  await expectIn([tab], items, ['later', 'page', 'worker'])
  await expectIn([tab], status, { state: 'offline', unsynced: 0 })
})

test('without Web Locks each tab connects, and without IndexedDB it works online', async t => {
  const [daemon, profile] = await Promise.all([Daemon.start(t, '--origin', site.origin), newProfile(t, browser)])
  const tabs = [await profile.newPage(), await profile.newPage()]
  for (const tab of tabs) {
    await tab.goto(site.origin)
    await tab.evaluate(async server => {
      delete Navigator.prototype.locks
      delete globalThis.indexedDB
      await start({ server })
    }, daemon.url)
  }
  await add(tabs[0], 'a')
  await setName(tabs[0], 'ada')
  await expectIn([tabs[1]], peerNames, ['ada'])
  await expectIn(tabs, () => [doc.get('items'), doc.status.state, [...errors]], [['a'], 'synced', ['storage-unavailable']])
  await expectIn(tabs, openSockets, 1)
})

test('all tabs know whether the user may write, also offline, and follow a review and a new token', async t => {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, '--origin', site.origin])
  const { profile, server, setOffline } = await newDevice(t, daemon)
  let rights = { read: ['notes'] }
  const options = { server, user: 'ada', tokenUrl: await serveTokens(t, () => sign({ sub: 'ada', ...rights })) }
  const canWrite = () => doc.status.canWrite
  const tabs = await Promise.all([openTab(profile, options), openTab(profile, options)])
  await expectIn(tabs, canWrite, false)
  await tabs[1].evaluate(() => ['kept', 'dropped'].forEach(item => doc.set('items').add(item)))
  await expectIn(tabs, errorCode, 'read-only')
  await tabs[1].evaluate(() => doc.reviewUnsent().then(({ edits, keep }) => keep(edits.filter(({ value }) => value === 'kept'))))
  await expectIn(tabs, items, ['kept'])
  rights = { write: ['notes'] }
  await tabs[1].evaluate(() => doc.retry())
  await expectIn(tabs, canWrite, true)
  await expectIn(tabs, status, SYNCED)

  await setOffline(true)
  for (const tab of tabs) await tab.evaluate(() => doc.close())
  assert.equal(await (await load(tabs[0], options)).evaluate(canWrite), true)
})
