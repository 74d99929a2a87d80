// Workspaces, users and attachments in a browser, with several tabs and real daemons.
/* global crdt, doc, docs, editors, listRenders, noise, noteRenders, notes, progress, render, result, rowCalls, setTitle, shown, sockets, start, undo */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { after, before } from 'node:test'
import { launch, newProfile, onlyIn, servePage } from './support/browser.mjs'
import { Backend, eventually, noteName, openDoc, range, SYNCED, test } from './support/devices.mjs'
import { OLD_CONTENTS, OLD_UNSENT, oldRecordsOf } from './support/first-layout.mjs'
import { Daemon, daemonWithKeys, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const MIB = 1 << 20
let browser, site

before(async () => {
  ;[browser, site] = await Promise.all([launch(), servePage(new URL('pages/workspace.mjs', import.meta.url))])
})

after(async () => {
  await browser?.close()
  site?.close()
})

/** A daemon, and a browser that reaches it over a wire. */
async function setUp(t, ...args) {
  const daemon = await Daemon.start(t, '--origin', site.origin, ...args)
  const wire = await Wire.start(t, daemon)
  return { daemon, wire, server: wire.url, backend: new Backend(daemon), profile: await newProfile(t, browser) }
}

/** Like `setUp`, with a daemon on which Ada and Bob may write everything. */
async function setUpUsers(t) {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  await daemon.stop('SIGKILL')
  await daemon.start(['--keys', keys, '--origin', site.origin])
  const wire = await Wire.start(t, daemon)
  const [ada, bob] = ['ada', 'bob'].map(sub => ({ server: wire.url, token: sign({ sub, write: ['*'] }) }))
  return { wire, sign, ada, bob, backend: new Backend(daemon, sign({ write: ['*'] })), profile: await newProfile(t, browser) }
}

/** A new tab, with a workspace if there are options for one. */
async function newTab(profile, options) {
  const tab = await profile.newPage()
  await tab.goto(site.origin)
  if (options) await tab.evaluate(options => start(options), options)
  return tab
}

async function expectIn(tabs, read, expected) {
  for (const tab of tabs) await eventually(() => tab.evaluate(read), expected)
}

const status = () => notes.status
const titles = () => result.rows.map(({ title }) => title)
const text = () => document.querySelector('main').textContent
const show = (tab, component, props) => tab.evaluate(([component, props]) => render(component, props), [component, props])
const openIn = (tab, options) => tab.evaluate(async options => void (globalThis.doc = await crdt.open({ name: 'notes/a', ...options })), options)

/** The keys of everything that the origin has stored. */
async function storedKeys() {
  const resultOf = request => new Promise(resolve => (request.onsuccess = () => resolve(request.result)))
  const database = await resultOf(indexedDB.open('sync-daemon'))
  const keys = await resultOf(database.transaction('values').objectStore('values').getAllKeys())
  database.close()
  return keys.map(key => key.replaceAll('\0', ' '))
}

test('two tabs share one socket, the rows and the status', async t => {
  const { wire, server, backend, profile } = await setUp(t)
  await backend.fill(2)
  const tabs = [await newTab(profile, { server }), await newTab(profile, { server })]
  await expectIn(tabs, () => [notes.status, result.total, result.isComplete], [SYNCED, 2, true])
  await tabs[1].evaluate(() => setTitle('notes/002', 'from the second tab'))
  await expectIn(tabs, titles, ['Note 0', 'Note 1', 'from the second tab'])
  await expectIn(tabs, status, SYNCED)
  assert.deepEqual([await backend.read('notes/002'), wire.sockets], [{ title: 'from the second tab' }, { made: 1, open: 1 }])

  wire.disconnect()
  await tabs[0].evaluate(() => setTitle('notes/000', 'offline'))
  await tabs[1].evaluate(() => notes.delete('notes/001'))
  await expectIn(tabs, titles, ['offline', 'from the second tab'])
  await expectIn(tabs, () => [notes.status.state, notes.status.unsynced, notes.unsent().map(({ name }) => name)], ['offline', 2, ['notes/000', 'notes/001']])
  // Each tab stores the rows that it has computed a second later. A longer timer in that tab fires after it.
  await Promise.all(tabs.map(tab => tab.evaluate(() => notes.whenIndexed().then(() => new Promise(resolve => setTimeout(resolve, 1500))))))
  const third = await newTab(profile, { server })
  assert.deepEqual(await third.evaluate(() => [result.names, result.isComplete, rowCalls]), [['notes/000', 'notes/002'], true, 0])
  wire.connect()
  await expectIn([...tabs, third], status, SYNCED)
  assert.deepEqual([await backend.read('notes/000'), await backend.read('notes/001'), wire.sockets.open], [{ title: 'offline' }, 410, 1])
})

test('another tab goes on when the connected one is closed in the middle of a first sync, or of sending edits', async t => {
  const { wire, server, backend, profile } = await setUp(t)
  const count = 120
  await backend.fill(count, index => ({ title: `Note ${index}`, padding: range(30).map(at => createHash('sha512').update(`${index} ${at}`).digest('base64')).join() }))
  const closeConnectedOf = async tabs => {
    const isConnected = await Promise.all(tabs.map(tab => tab.evaluate(() => sockets.some(socket => socket.readyState === WebSocket.OPEN))))
    await tabs[isConnected.indexOf(true)].close()
    wire.disconnect()
    wire.connect()
    return tabs[isConnected.indexOf(false)]
  }

  const hasStalled = wire.stallAfter('down', 150_000)
  const tabs = [await newTab(profile, { server }), await newTab(profile, { server })]
  await hasStalled
  await expectIn(tabs, () => [result.total > 0, result.isComplete], [true, false])
  assert.ok(await tabs[0].evaluate(() => result.total) < count)
  const second = await closeConnectedOf(tabs)
  await second.evaluate(() => notes.whenSynced())
  assert.deepEqual(await second.evaluate(titles), range(count).map(index => `Note ${index}`))
  assert.deepEqual(await second.evaluate(() => [notes.status, result.isComplete, notes.list().every(it => it.isDownloaded)]), [SYNCED, true, true])

  const third = await newTab(profile, { server })
  const names = range(40).map(noteName)
  wire.disconnect()
  for (const tab of [second, third]) {
    await tab.evaluate(names => Promise.all(names.map(async name => {
      const doc = await notes.open(name)
      doc.counter('edits').add(1)
      doc.list('files').push(noise(4000))
      await doc.close()
    })), names)
  }
  wire.connect()
  await wire.stallAfter('up', 150_000)
  const last = await closeConnectedOf([second, third])
  await last.evaluate(() => notes.whenSynced())
  const contents = await Promise.all(names.map(name => backend.read(name)))
  assert.deepEqual([contents.map(({ edits, files }) => [edits, files.length]), await last.evaluate(status)], [names.map(() => [2, 2]), SYNCED])
})

test('300 documents that are opened one by one all sync, over one socket', async t => {
  const { wire, server, backend, profile } = await setUp(t)
  const [tab, names] = [await newTab(profile), range(300).map(noteName)]
  await tab.evaluate(async ([server, names]) => {
    globalThis.docs = await Promise.all(names.map(name => crdt.open({ name, server })))
    for (const doc of docs) doc.put('title', doc.name)
    await Promise.all(docs.map(doc => doc.whenSynced()))
  }, [server, names])
  assert.deepEqual([await backend.names(), wire.sockets.made], [names, 1])
  await backend.put(names.at(-1), { title: 'theirs' })
  await expectIn([tab], () => [docs.at(-1).get('title'), docs.every(doc => doc.status.state === 'synced')], ['theirs', true])
})

test('logout in one tab empties a second and a frozen third, and nothing returns', async t => {
  const { wire, ada, backend, profile } = await setUpUsers(t)
  await backend.put('notes/a', { title: 'private' })
  const tabs = [await newTab(profile, ada), await newTab(profile, ada), await newTab(profile, ada)]
  const [first, second, frozen] = tabs
  for (const tab of tabs) await tab.evaluate(async () => void (await (globalThis.doc = await notes.open('notes/a')).whenSynced()))
  wire.disconnect()
  await second.evaluate(async () => doc.put('file', await doc.attach(noise(100))))
  await expectIn(tabs, () => notes.status.unsynced, 2)
  await frozen.evaluate(() => document.dispatchEvent(new Event('freeze')))

  const asked = await first.evaluate(() => new Promise((resolve, reject) => {
    let asked
    crdt.logOut({ confirm: unsent => Boolean((asked = unsent)) }).then(() => resolve(asked), reject)
  }))
  assert.deepEqual(asked.map(({ name, edits, attachments }) => [name, edits, attachments]), [['notes/a', 1, 1]])
  const state = () => [doc.toJSON(), doc.status.error?.code, notes.status.error?.code, notes.list(), result.rows]
  const loggedOut = [{}, 'logged-out', 'logged-out', [], []]
  await expectIn([first, second], state, loggedOut)
  wire.connect()
  await frozen.evaluate(() => {
    document.dispatchEvent(new Event('resume'))
    doc.put('title', 'typed after the logout')
  })
  await expectIn([frozen], state, loggedOut)
  await eventually(() => wire.sockets.open, 0)

  for (const tab of tabs) await tab.reload()
  assert.deepEqual((await first.evaluate(storedKeys)).map(key => key.split(' ')[0]), ['ended'])
  assert.deepEqual(await backend.read('notes/a'), { title: 'private' })
})

test("a read-only user's tab does not write through the tab of another user", async t => {
  const { sign, ada, backend, profile } = await setUpUsers(t)
  const [writer, reader] = [await newTab(profile, ada), await newTab(profile, { ...ada, token: sign({ sub: 'eve', read: ['*'] }) })]
  await expectIn([writer, reader], status, SYNCED)
  await reader.evaluate(() => setTitle('notes/eve', 'by Eve'))
  await expectIn([reader], () => notes.status.error?.code, 'read-only')
  await writer.evaluate(() => setTitle('notes/ada', 'by Ada'))
  await expectIn([reader], titles, ['by Ada', 'by Eve'])
  await expectIn([writer], status, SYNCED)
  assert.deepEqual([await writer.evaluate(titles), await backend.names()], [['by Ada'], ['notes/ada']])
})

test('databases of the first layout move into a workspace, also after a move that was cut short', async t => {
  const { wire, server, backend, profile } = await setUp(t)
  const tab = await newTab(profile)
  const writeOld = name => tab.evaluate(([name, records]) => new Promise(resolve => {
    const request = indexedDB.open(`sync-daemon:${name}`, 1)
    request.onupgradeneeded = () => {
      const [store] = ['records', 'damaged'].map(it => request.result.createObjectStore(it))
      for (const [key, bytes] of records) store.put(new Uint8Array(bytes), key)
    }
    request.onsuccess = () => resolve(request.result.close())
  }), [name, oldRecordsOf(name)])
  const databases = async () => (await indexedDB.databases()).map(({ name }) => name)

  wire.disconnect()
  for (const name of Object.keys(OLD_CONTENTS)) await writeOld(name)
  assert.deepEqual(await tab.evaluate(() => crdt.listUnsent()), OLD_UNSENT)
  await openIn(tab, { server })
  assert.deepEqual(await tab.evaluate(() => doc.toJSON()), OLD_CONTENTS['notes/a'])
  await tab.reload()
  await writeOld('notes/a')

  await tab.evaluate(options => start(options), { server })
  await expectIn([tab], titles, ['Trip', 'Sent', 'Never sent'])
  assert.deepEqual([await tab.evaluate(() => notes.unsent()), await tab.evaluate(databases)], [OLD_UNSENT, ['sync-daemon']])
  wire.connect()
  await tab.evaluate(() => notes.whenSynced())
  for (const [name, content] of Object.entries(OLD_CONTENTS)) assert.deepEqual(await backend.read(name), content)

  await writeOld('notes/b')
  await tab.evaluate(() => crdt.logOut())
  assert.deepEqual(await tab.evaluate(databases), ['sync-daemon'])
})

test('a 200 MB attachment crosses two daemons, and resumes after interruptions in both directions', { skip: !process.env.SLOW && 'needs SLOW=1' }, async t => {
  const size = 200_000_000
  const near = await setUp(t)
  const far = await setUp(t, '--peer', near.daemon.url)
  const interrupt = async ({ wire }, tab) => {
    await tab.close()
    wire.disconnect()
    wire.connect()
  }

  let tab = await newTab(near.profile, { server: near.server })
  const hasStalled = near.wire.stallAfter('up', size / 4)
  const file = await tab.evaluate(async size => {
    const doc = await notes.open('notes/a')
    doc.put('video', await doc.attach(new Blob([noise(size)], { type: 'video/mp4' })))
    await doc.close()
    return doc.get('video')
  }, size)
  await hasStalled
  await interrupt(near, tab)
  tab = await newTab(near.profile, { server: near.server })
  await near.wire.stallAfter('up', size / 4)
  const { upload } = await tab.evaluate(status)
  assert.ok(upload.size === size && upload.sent > 0.45 * size && upload.sent < size, JSON.stringify(upload))
  await near.daemon.restart('SIGKILL')
  near.wire.disconnect()
  near.wire.connect()
  await tab.evaluate(() => notes.whenSynced())
  assert.ok(near.wire.passed.up < size + 20 * MIB, `${near.wire.passed.up} bytes went up`)
  await tab.close()

  const startDownload = async () => {
    const tab = await newTab(far.profile)
    await openIn(tab, { server: far.server })
    await tab.evaluate(async () => {
      await doc.whenSynced()
      globalThis.video = doc.attachment(doc.get('video'), { onProgress: step => (globalThis.progress = step) })
    })
    return tab
  }
  await until('the other daemon has the file', async () => (await far.backend.fileStatus('notes/a', file)) === 200, 100)
  const hasStalledAgain = far.wire.stallAfter('down', size / 2)
  tab = await startDownload()
  await hasStalledAgain
  await tab.waitForFunction(least => globalThis.progress?.received > least, 0.48 * size)
  await interrupt(far, tab)
  tab = await startDownload()
  const received = await tab.evaluate(async () => {
    const blob = await globalThis.video
    const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', await blob.arrayBuffer()))
    return { hash: Array.from(hash, byte => byte.toString(16).padStart(2, '0')).join(''), size: progress.received, type: blob.type }
  })
  assert.deepEqual(received, { hash: file.hash, size, type: 'video/mp4' })
  assert.ok(far.wire.passed.down < size + 20 * MIB, `${far.wire.passed.down} bytes came down`)
})

for (const kind of ['codemirror', 'tiptap']) {
  test(`discard in another tab returns an open ${kind} editor to the daemon's text, and typing goes on`, async t => {
    const { daemon, server, profile } = await setUp(t, '--quota', '* bytes=20KiB')
    const [tab, other] = [await newTab(profile), await newTab(profile)]
    for (const each of [tab, other]) await openIn(each, { server })
    await tab.evaluate(kind => void (globalThis.shown = editors[kind](doc.text('body'))), kind)
    const type = async words => {
      await tab.click('[contenteditable=true]')
      await tab.keyboard.press('Control+End')
      await tab.keyboard.type(words)
    }
    await type('kept')
    await tab.evaluate(() => doc.whenSynced())

    for (const discarding of [other, tab]) {
      await tab.evaluate(() => doc.put('photo', noise(100_000)))
      await type(' refused')
      await expectIn([tab, other], () => [doc.status.error?.code, doc.text('body').toString().includes('kept refused')], ['edits-refused', true])
      await discarding.evaluate(() => doc.discard())
      await expectIn([tab], () => [shown(), doc.status], ['kept', SYNCED])
      await tab.keyboard.press('Control+z')
      assert.equal(await tab.evaluate(() => shown()), 'kept')
    }
    await type(' and more')
    await tab.evaluate(() => doc.whenSynced())
    const device = await openDoc(t, { server: daemon.url })
    await device.whenSynced()
    assert.deepEqual([device.keys(), device.text('body').toString().trim(), await tab.evaluate(() => shown())], [['body'], 'kept and more', 'kept and more'])
  })
}

test('hooks follow a query, the keys of a document and its undo steps, and close what they have opened', async t => {
  const { wire, server, backend, profile } = await setUp(t)
  await backend.fill(12)
  const [tab, options] = [await newTab(profile), { server }]
  assert.equal(await show(tab, 'Notes', { options }), ' of 0 so far')
  await expectIn([tab], text, 'Note 0,Note 1 of 12')
  assert.equal(await show(tab, 'Notes', { options, contains: '1', name: 'notes/005' }), 'Note 1,Note 10 of 3loading')
  const note = () => document.querySelector('p').textContent
  await expectIn([tab], note, 'title||')
  await tab.evaluate(() => doc.put('isDone', true))
  await expectIn([tab], note, 'isDone,title|undo|')
  await tab.evaluate(() => undo.undo())
  await expectIn([tab], note, 'title||redo')
  await tab.evaluate(() => undo.redo())
  await expectIn([tab], note, 'isDone,title|undo|')

  // Neither the page of the query nor the keys change.
  const renders = () => [listRenders, noteRenders]
  const before = await tab.evaluate(renders)
  await tab.evaluate(() => (doc.put('title', 'Five'), notes.whenSynced()))
  assert.deepEqual(await tab.evaluate(renders), before)
  await backend.put('notes/002', { title: 'A 1' })
  await expectIn([tab], text, 'A 1,Note 1 of 4isDone,title|undo|')

  await show(tab, 'Notes', { options, name: 'notes/006' })
  await expectIn([tab], text, 'A 1,Five of 12title||')
  await tab.evaluate(() => notes.forget('notes/005'))
  await expectIn([tab], text, 'A 1,Note 0 of 11title||')
  assert.equal(wire.sockets.made, 1)
  await show(tab)
  await eventually(() => wire.sockets.open, 0)
})

test('useOpen keeps its document for a renewed token, and leaves it for another user or for none', async t => {
  const { wire, sign, ada, bob, backend, profile } = await setUpUsers(t)
  const tab = await newTab(profile)
  await show(tab, 'Content', { options: ada })
  await expectIn([tab], text, '|synced')
  await tab.evaluate(() => (doc.put('byAda', 1), doc.whenSynced()))
  assert.match(await show(tab, 'Content', { options: { ...ada, token: sign({ sub: 'ada', write: ['*'], jti: 'renewed' }) } }), /^byAda\|/)

  wire.disconnect()
  await tab.evaluate(() => doc.put('unsent', 1))
  assert.equal(await show(tab, 'Content', { options: { ...ada, token: null } }), 'loading')
  wire.connect()
  await expectIn([tab], text, '|unauthorized')
  await tab.evaluate(() => doc.put('byNobody', 1))

  await show(tab, 'Content', { options: bob })
  await expectIn([tab], text, 'byAda|synced')
  await tab.evaluate(() => (doc.put('byBob', 1), doc.whenSynced()))
  assert.deepEqual([await backend.read('notes/a'), (await backend.authors('notes/a')).sort()], [{ byAda: 1, byBob: 1 }, ['ada', 'bob']])

  assert.equal(await show(tab, 'Content', { options: ada }), 'loading')
  await expectIn([tab], text, 'byAda,byBob,unsent|synced')
  await tab.evaluate(() => crdt.logOut({ user: 'ada' }))
  await expectIn([tab], text, 'logged-out')
  await show(tab, 'Content', { options: bob })
  await expectIn([tab], text, 'byAda,byBob,unsent|synced')
})

test('useWorkspace follows another user with a token function, and a new token after a logout', async t => {
  const { sign, ada, bob, backend, profile } = await setUpUsers(t)
  const tab = await newTab(profile)
  const showWithFunction = ({ token, ...options }) =>
    tab.evaluate(([options, token]) => {
      let calls = 0
      render('Notes', { options: { ...options, token: () => (calls++ === 0 ? Promise.reject(new Error('not yet')) : token) }, name: 'notes/a' })
    }, [options, token])
  for (const [user, options] of Object.entries({ ada, bob })) {
    await tab.evaluate(() => (globalThis.before = globalThis.doc))
    await showWithFunction({ ...options, user })
    await tab.waitForFunction(() => globalThis.doc && globalThis.doc !== globalThis.before)
    await tab.evaluate(title => (doc.put('title', title), doc.whenSynced()), user)
  }
  assert.deepEqual((await backend.authors('notes/a')).sort(), ['ada', 'bob'])

  await show(tab, 'Notes', { options: ada })
  await expectIn([tab], text, 'bob of 1')
  await showWithFunction(bob)
  await expectIn([tab], text, 'user-required')
  await show(tab, 'Notes', { options: ada })
  await expectIn([tab], text, 'bob of 1')
  await tab.evaluate(() => crdt.logOut())
  await expectIn([tab], text, 'logged-out')
  await show(tab, 'Notes', { options: { ...ada, token: sign({ sub: 'ada', write: ['*'], jti: 'again' }) } })
  await expectIn([tab], text, 'bob of 1')
})

test("useWorkspace never shows the previous user's rows, and reports a logout", async t => {
  const { wire, ada, bob, profile } = await setUpUsers(t)
  const tab = await newTab(profile)
  wire.disconnect()
  await show(tab, 'Notes', { options: ada, name: 'notes/a' })
  await expectIn([tab], text, ' of 0 so far||')
  await tab.evaluate(() => doc.put('title', 'private'))
  await expectIn([tab], text, 'private of 1 so fartitle|undo|')
  assert.equal(await show(tab, 'Notes', { options: bob, name: 'notes/a' }), ' of 0 so farloading')
  wire.connect()
  await expectIn([tab], text, ' of 0||')
  await show(tab, 'Notes', { options: ada, name: 'notes/a' })
  await expectIn([tab], text, 'private of 1title||')
  await (await newTab(profile)).evaluate(() => crdt.logOut({ confirm: () => true }))
  await expectIn([tab], text, 'logged-out')
})

test('useAttachment waits for its file, never makes a page of it, and revokes its URL', async t => {
  const { daemon, server, profile } = await setUp(t)
  const [tab, sender] = [await newTab(profile), await openDoc(t, { server: daemon.url })]
  const fetched = url => tab.evaluate(url => fetch(url).then(async response => [response.headers.get('content-type'), await response.text()], () => 'revoked'), url)
  const nextUrl = previous => until('a new URL is shown', () => tab.evaluate(text).then(url => url.startsWith('blob:') && url !== previous && url))
  assert.equal(await show(tab, 'Attachment', { options: { server } }), 'nothing')
  sender.put('file', { hash: createHash('sha256').update('Seat 12A').digest('hex'), size: 8, type: 'text/plain' })
  await expectIn([tab], text, 'waiting')
  await sender.attach(new Blob(['Seat 12A'], { type: 'text/plain' }))
  const ticket = await nextUrl()
  assert.deepEqual(await fetched(ticket), ['text/plain', 'Seat 12A'])

  sender.put('file', await sender.attach(new Blob(['<h1>Hi</h1>'], { type: 'text/html' })))
  const page = await nextUrl(ticket)
  assert.deepEqual([await fetched(page), await fetched(ticket)], [['application/octet-stream', '<h1>Hi</h1>'], 'revoked'])

  const gone = await sender.attach(new Blob(['gone']))
  await sender.whenSynced()
  await sender.deleteAttachment(gone)
  await sender.whenSynced()
  sender.put('file', gone)
  await expectIn([tab], text, 'deleted')
  assert.equal(await fetched(page), 'revoked')
})

test('the connected tab sends the edits of a closed document that another tab has found no room for', onlyIn(['chromium'], 'change the quota'), async t => {
  const { wire, server, backend, profile } = await setUp(t)
  const leader = await profile.newPage()
  const devtools = await profile.newCDPSession(leader)
  await leader.goto(site.origin)
  await devtools.send('Storage.overrideQuotaForOrigin', { origin: site.origin, quotaSize: 1 })
  await leader.evaluate(options => start(options), { server })
  await expectIn([leader], status, SYNCED)
  const writer = await newTab(profile, { server })
  wire.disconnect()
  assert.equal(await writer.evaluate(() => setTitle('notes/a', 'No room').catch(error => error.code)), 'storage-full')
  await expectIn([leader, writer], () => notes.unsent().map(({ name, error }) => [name, error?.code]), [['notes/a', 'storage-full']])
  wire.connect()
  await eventually(() => backend.read('notes/a'), { title: 'No room' })
  await expectIn([leader, writer], () => notes.unsent(), [])

  // The user may leave the page in spite of the question.
  wire.disconnect()
  await expectIn([leader], () => notes.status.state, 'offline')
  await writer.evaluate(() => setTitle('notes/b', 'No room').catch(() => {}))
  await expectIn([leader], () => notes.status.unsynced, 1)
  await writer.close()
  await expectIn([leader], () => notes.unsent().map(({ name, error }) => [name, /are lost/.test(error?.message)]), [['notes/b', true]])
})

test('after the site data is cleared, every tab reports the lost changes, and the rest is downloaded again', onlyIn(['chromium'], 'clear the storage'), async t => {
  const { wire, server, backend, profile } = await setUp(t)
  await backend.put('notes/old', { title: 'Old' })
  const first = await newTab(profile, { server })
  await expectIn([first], titles, ['Old'])
  wire.disconnect()
  await first.evaluate(() => notes.update('notes/new', async doc => doc.put('file', await doc.attach(noise(100)))))
  const devtools = await profile.newCDPSession(first)
  await devtools.send('Storage.clearDataForOrigin', { origin: site.origin, storageTypes: 'indexeddb' })
  const losses = () => notes.unsent().map(({ name, edits, attachments, error }) => [name, edits, attachments, error?.code])
  await expectIn([first], losses, [['notes/new', 1, 1, 'storage-cleared']])
  await expectIn([first], () => result.isComplete, false)

  wire.connect()
  await expectIn([first], titles, ['Old'])
  const second = await newTab(profile, { server })
  await expectIn([second], losses, [['notes/new', 1, 1, 'storage-cleared']])
  await second.evaluate(() => notes.discard('notes/new'))
  await expectIn([first, second], status, SYNCED)
})
