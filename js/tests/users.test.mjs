// Whose local data is whose, logout, and the move from the first layout, in Node with real files and real daemons.
import assert from 'node:assert/strict'
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { listUnsent, logOut } from '@sync-daemon/crdt'
import { createVault, listVaults } from '@sync-daemon/crdt/vault'
import { Backend, copyOf, eventually, filesIn, namesOf, newDirectory, openDoc, openNotes, restarted, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { FIRST_LAYOUT, OLD_CONTENTS, OLD_UNSENT, oldDirectoryOf } from './support/first-layout.mjs'
import { Daemon, daemonWithKeys } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

/** A daemon on which Ada and Bob may write everything, and a device that they share. */
async function setUp(t) {
  const { daemon, sign } = await daemonWithKeys(t)
  const wire = await Wire.start(t, daemon)
  const device = { server: wire.url, directory: newDirectory(t) }
  const [ada, bob] = ['ada', 'bob'].map(sub => ({ ...device, token: sign({ sub, write: ['*'] }) }))
  return { wire, sign, backend: new Backend(daemon, sign({ write: ['*'] })), device, ada, bob }
}

/** Options for a device whose daemon is not running. */
async function offlineDevice(t) {
  return { server: (await Daemon.create(t)).url, directory: newDirectory(t) }
}

async function write(t, options, content) {
  const doc = await openDoc(t, options)
  for (const [key, value] of Object.entries(content)) doc.put(key, value)
  await doc.close()
}

async function read(t, options) {
  const doc = await openDoc(t, options)
  await doc.close()
  return doc.toJSON()
}

const errorOf = source => source.status.error?.code
const unsent = (name, edits, attachments = 0) => ({ name, edits, attachments })

/** Logout leaves only the marks that block late writes. */
function assertNothingRemains(directory) {
  assert.deepEqual(filesIn(directory).map(path => relative(directory, path)).filter(path => !path.startsWith(join('store', 'ended'))), [])
  assert.deepEqual(readdirSync(directory, { recursive: true }).filter(path => /notes|ada/.test(path.replace(/^store.(ended|data).[^/\\]*/, ''))), [])
  for (const path of filesIn(directory)) assert.match(readFileSync(path, 'utf8'), /^[a-z0-9]+-\d+$/)
}

test("the next user neither sees nor sends the previous user's edits", async t => {
  const { wire, sign, backend, ada, bob } = await setUp(t)
  wire.disconnect()
  await write(t, ada, { byAda: true })
  const directory = await restarted(t, ada.directory)
  wire.connect()

  const notes = await openNotes(t, { ...bob, directory })
  assert.deepEqual([notes.list(), notes.unsent(), notes.status.unsynced], [[], [], 0])
  await visit(notes, 'notes/a', doc => doc.put('byBob', true))
  await notes.whenSynced()
  assert.deepEqual([await backend.read('notes/a'), await backend.authors('notes/a')], [{ byBob: true }, ['bob']])
  assert.deepEqual([await listUnsent({ directory, user: 'ada' }), await listUnsent({ directory, user: 'bob' })], [[unsent('notes/a', 1)], []])

  // Another token of the same user finds the same data.
  const doc = await openDoc(t, { ...ada, directory, token: sign({ sub: 'ada', write: ['notes/*'] }) })
  assert.deepEqual(doc.toJSON(), { byAda: true })
  await doc.whenSynced()
  assert.deepEqual([await backend.read('notes/a'), (await backend.authors('notes/a')).sort()], [{ byAda: true, byBob: true }, ['ada', 'bob']])
})

test('a user who may only read does not write through the connection of another', async t => {
  const { sign, backend, device, ada } = await setUp(t)
  const [writer, reader] = [await openDoc(t, ada), await openDoc(t, { ...device, token: sign({ sub: 'eve', read: ['*'] }) })]
  await Promise.all([writer.whenSynced(), reader.whenSynced()])
  reader.put('byEve', true)
  await assert.rejects(reader.whenSynced(), { code: 'read-only' })
  writer.put('byAda', true)
  await eventually(() => [reader.toJSON(), writer.status], [{ byAda: true, byEve: true }, SYNCED])
  assert.deepEqual([writer.toJSON(), await backend.read('notes/a')], [{ byAda: true }, { byAda: true }])
})

test('two servers have separate copies of a name', async t => {
  const [staging, production] = await Promise.all([Daemon.create(t), Daemon.start(t)])
  const directory = newDirectory(t)
  await write(t, { directory, server: staging.url }, { from: 'staging' })
  const doc = await openDoc(t, { directory, server: production.url })
  await doc.whenSynced()
  assert.deepEqual([doc.toJSON(), doc.status, await production.read('notes/a')], [{}, SYNCED, undefined])
  assert.deepEqual([await listUnsent({ directory, server: staging.url }), await listUnsent({ directory, server: production.url })], [[unsent('notes/a', 1)], []])
  assert.deepEqual(await read(t, { directory, server: `${staging.url}/other` }), {})
  assert.deepEqual(await read(t, { directory, server: `${staging.url.replace('ws', 'http')}/sync` }), { from: 'staging' })
})

test('the option user keeps the users of opaque tokens apart, without waiting for the token', async t => {
  const device = await offlineDevice(t)
  const never = () => new Promise(() => {})
  for (const user of ['ada', 'bob']) await write(t, { ...device, user, token: `secret-of-${user}` }, { user })
  for (const token of ['renewed', never, undefined]) {
    for (const user of ['ada', 'bob']) assert.deepEqual(await read(t, { ...device, user, token }), { user })
  }
  assert.deepEqual(await read(t, device), {})
  assert.ok(filesIn(device.directory).every(path => !readFileSync(path).includes('secret-of')), 'no token is stored')
})

test('a token function or an opaque token is refused without the option user, before anything is stored', async t => {
  const device = await offlineDevice(t)
  const starts = [options => openDoc(t, options), options => openNotes(t, options), options => createVault({ ...options, name: 'Ada' }), listVaults]
  for (const start of starts) {
    for (const token of ['opaque', () => assert.fail('it is not asked')]) await assert.rejects(start({ ...device, token }), { code: 'user-required', message: /option user/ })
  }
  assert.deepEqual(readdirSync(device.directory), [])
})

test('what was stored without the option user goes to its subject, however slow the token is', async t => {
  const { wire, backend, device, ada, bob } = await setUp(t)
  wire.disconnect()
  await write(t, ada, { user: 'ada' })
  await write(t, bob, { user: 'bob' })
  const directory = await restarted(t, device.directory)
  const renamed = copyOf(t, directory)
  const never = () => new Promise(() => {})
  assert.deepEqual(await read(t, { ...device, directory, user: 'eve', token: never }), {})
  assert.deepEqual(await read(t, { ...device, directory, user: 'ada', token: never }), { user: 'ada' })

  // Another name than the subject finds the data once a daemon has accepted a token.
  wire.connect()
  const slow = { ...device, directory: renamed, user: 'Robert', token: () => sleep(1200, bob.token) }
  await (await openDoc(t, slow)).whenSynced()
  await (await openDoc(t, slow)).whenSynced()
  assert.deepEqual([await backend.read('notes/a'), await backend.authors('notes/a')], [{ user: 'bob' }, ['bob']])
})

test('what was stored under tokens that name nobody goes to the first user, and to no later one', async t => {
  const { wire, sign, device } = await setUp(t)
  const doc = await openDoc(t, { ...device, token: sign({ write: ['*'] }) })
  await doc.whenSynced()
  wire.disconnect()
  doc.put('unsent', true)
  await doc.close()
  const offline = { ...device, directory: await restarted(t, device.directory), token: () => Promise.reject(new Error('offline')) }
  assert.deepEqual([await read(t, { ...offline, user: 'ada' }), await read(t, { ...offline, user: 'bob' })], [{ unsent: true }, {}])
})

test("a user is refused with another's token, and takes none of the other's data", async t => {
  const { wire, device, ada, bob } = await setUp(t)
  wire.disconnect()
  await write(t, ada, { user: 'ada' })
  await write(t, bob, { user: 'bob' })
  await assert.rejects(openDoc(t, { ...bob, user: 'ada' }), { code: 'wrong-user' })
  for (const user of ['ada', 'bob']) assert.deepEqual(await read(t, { ...device, user }), { user })
})

test("without a server, only the user gets the user's copy", async t => {
  const { device: { directory }, ada, bob } = await setUp(t)
  await write(t, ada, { byAda: true })
  for (const options of [{}, { user: 'bob' }, { token: bob.token }]) assert.deepEqual(await read(t, { directory, ...options }), {})
  for (const options of [{ user: 'ada' }, { token: ada.token }]) assert.deepEqual(await read(t, { directory, ...options }), { byAda: true })

  await write(t, { directory, name: 'local' }, { byNobody: true })
  assert.deepEqual([await read(t, { directory, name: 'local', user: 'bob' }), await read(t, { directory, name: 'local', user: 'ada' })], [{ byNobody: true }, {}])
})

test("a guest's tab is closed when a user takes over its data", async t => {
  const device = await offlineDevice(t)
  const guest = await openDoc(t, device)
  await write(t, { ...device, user: 'ada' }, { byAda: true })
  await eventually(() => [errorOf(guest), guest.toJSON()], ['wrong-user', {}])
})

test("the next user is not told the names of the previous user's unsent documents", async t => {
  const device = await offlineDevice(t)
  for (const user of ['ada', 'bob']) await write(t, { ...device, user, name: `notes/${user}` }, { user })
  assert.deepEqual(namesOf(await listUnsent(device)).toSorted(), ["(another user's document)", 'notes/bob'])
  await assert.rejects(logOut(device), error => error.code === 'unsent-edits' && !error.message.includes('ada'))
})

test('a token function that changes its user does not send the open copy', async t => {
  const { wire, backend, device, ada, bob } = await setUp(t)
  let token = ada.token
  const doc = await openDoc(t, { ...device, user: 'ada', token: () => token })
  await doc.whenSynced()
  wire.disconnect()
  token = bob.token
  doc.put('byAda', true)
  await eventually(() => errorOf(doc), 'wrong-user')
  wire.connect()
  await assert.rejects(doc.whenSynced(), { code: 'wrong-user' })
  assert.equal(await backend.read('notes/a'), 404)
  token = ada.token
  doc.retry()
  await doc.whenSynced()
  assert.deepEqual(await backend.authors('notes/a'), ['ada'])
})

test("a guest's data goes to the first user who signs in, and to no later one", async t => {
  const { backend, device, ada, bob } = await setUp(t)
  const guest = await openDoc(t, device)
  guest.put('byGuest', true)
  await assert.rejects(guest.whenSynced(), { code: 'unauthorized' })
  await (await openNotes(t, ada)).whenSynced()
  assert.deepEqual([await backend.read('notes/a'), await backend.authors('notes/a')], [{ byGuest: true }, ['ada']])
  await eventually(() => errorOf(guest), 'wrong-user')

  assert.deepEqual(await read(t, device), {})
  await write(t, { ...device, name: 'notes/b' }, { byLaterGuest: true })
  const notes = await openNotes(t, bob)
  await notes.whenSynced()
  assert.deepEqual([namesOf(notes.list()), await backend.read('notes/b')], [['notes/a'], 404])
})

test('a document without a server moves to the first one, with its attachments and while it is open', async t => {
  const { backend, device, ada, bob } = await setUp(t)
  const local = await openDoc(t, { directory: device.directory })
  const file = await local.attach(new Blob(['ticket']))
  local.put('title', 'local')
  await local.whenStored()
  const notes = await openNotes(t, ada)
  await notes.whenSynced()
  assert.deepEqual([await backend.read('notes/a'), await backend.fileStatus('notes/a', file)], [{ title: 'local' }, 200])
  local.put('title', 'later')
  await eventually(() => backend.read('notes/a'), { title: 'later' })
  assert.deepEqual(await read(t, { ...bob, server: (await Daemon.create(t)).url }), {})
})

test('logOut says first what is unsent, and then leaves nothing of the user', async t => {
  const { wire, backend, device, ada } = await setUp(t)
  const { directory } = device
  await backend.put('notes/synced', { title: 'private' })
  const notes = await openNotes(t, ada)
  await notes.whenSynced()
  wire.disconnect()
  await setTitle(notes, 'notes/closed', 'private')
  const [doc, plain] = [await notes.open('notes/open'), await openDoc(t, { ...ada, name: 'notes/synced' })]
  await doc.attach(new Blob(['private']))
  doc.put('title', 'private')
  let shown
  notes.query().subscribe(({ rows }) => (shown = rows))
  const waiting = assert.rejects(notes.whenSynced(), { code: 'logged-out' })

  const expected = [unsent('notes/closed', 1), unsent('notes/open', 1, 1)]
  assert.deepEqual([await listUnsent({ directory }), notes.unsent()], [expected, expected])
  await assert.rejects(logOut({ directory }), { code: 'unsent-edits', message: /notes\/closed, notes\/open/ })
  assert.equal(await logOut({ directory, confirm: async () => false }), false)
  await assert.rejects(logOut({ directory, confirm: () => assert.fail('no dialog') }), /no dialog/)
  assert.deepEqual([doc.get('title'), await listUnsent({ directory })], ['private', expected])

  // An edit while the question is on the screen causes another question.
  const questions = []
  const confirm = list => {
    if (questions.push(list) === 1) doc.put('late', true)
    return true
  }
  assert.equal(await logOut({ directory, confirm }), true)
  assert.deepEqual(questions, [expected, [expected[0], unsent('notes/open', 2, 1)]])
  await waiting
  await eventually(() => [doc.toJSON(), plain.toJSON(), shown, notes.list(), [doc, plain, notes].map(errorOf)], [{}, {}, [], [], Array(3).fill('logged-out')])
  await assert.rejects(notes.open('notes/open'), { code: 'logged-out' })
  await assert.rejects(doc.attach(new Blob(['late'])), { code: 'logged-out' })
  doc.put('title', 'after the logout')
  await Promise.all([doc, plain, notes].map(it => it.close()))
  assertNothingRemains(directory)

  wire.connect()
  const again = await openNotes(t, ada)
  assert.deepEqual([again.list(), again.query().get().isComplete], [[], false])
  await again.whenSynced()
  assert.deepEqual([titlesOf(again), await backend.names()], [['private'], ['notes/synced']])
})

test('logOut in the middle of a first sync asks nothing, and leaves nothing', async t => {
  const { wire, backend, device, ada } = await setUp(t)
  await backend.fill(100)
  const notes = await openNotes(t, ada)
  await new Promise(resolve => notes.onRow(resolve))
  assert.equal(await logOut({ directory: device.directory, confirm: () => assert.fail('nothing is unsent') }), true)
  await notes.close()
  await eventually(() => wire.sockets.open, 0)
  assertNothingRemains(device.directory)
})

test('logOut removes only the selected user and server', async t => {
  const [first, { server }] = [await offlineDevice(t), await offlineDevice(t)]
  const { directory } = first
  const owners = [{ ...first, user: 'ada' }, { ...first, user: 'bob' }, { directory, server, user: 'ada' }, { directory, server, user: 'bob' }]
  for (const owner of owners) await write(t, owner, { isKept: true })
  const kept = () => Promise.all(owners.map(async owner => (await read(t, owner)).isKept === true))
  for (const [selection, expected] of [[{ user: 'eve' }, [1, 1, 1, 1]], [owners[0], [0, 1, 1, 1]], [{ user: 'ada' }, [0, 1, 0, 1]], [{ server }, [0, 1, 0, 0]], [{}, [0, 0, 0, 0]]]) {
    await logOut({ directory, ...selection, confirm: () => true })
    assert.deepEqual(await kept(), expected.map(Boolean))
  }
  await assert.rejects(logOut({ directory, confirm: true }), /confirm/)
  await assert.rejects(listUnsent({ directory, token: 'x' }), /token/)
})

test('copies of the first layout move to the first user who opens them, with their unsent edits', async t => {
  const { wire, backend, device, ada, bob } = await setUp(t)
  cpSync(FIRST_LAYOUT, device.directory, { recursive: true })
  assert.deepEqual((await listUnsent(device)).map(({ edits }) => edits), [2, 1])
  wire.disconnect()
  for (const [name, content] of Object.entries(OLD_CONTENTS)) {
    const doc = await openDoc(t, { ...ada, name })
    assert.deepEqual([doc.toJSON(), doc.isDownloaded], [content, name !== 'notes/c'])
    await doc.close()
  }
  assert.deepEqual([readdirSync(device.directory), await listUnsent(device), await read(t, bob)], [['store'], OLD_UNSENT, {}])
  wire.connect()
  await (await openNotes(t, { ...ada, directory: await restarted(t, device.directory) })).whenSynced()
  for (const [name, content] of Object.entries(OLD_CONTENTS)) assert.deepEqual(await backend.read(name), content)
})

test('a workspace moves the old copies whose names the daemon tells it, and reports the others', async t => {
  const { backend, device, ada } = await setUp(t)
  cpSync(FIRST_LAYOUT, device.directory, { recursive: true })
  await backend.put('notes/a', { theirs: true })
  const notes = await openNotes(t, ada)
  await eventually(() => backend.read('notes/a'), { ...OLD_CONTENTS['notes/a'], theirs: true })
  await eventually(() => existsSync(join(device.directory, oldDirectoryOf('notes/a'))), false)

  await assert.rejects(notes.whenSynced(), { code: 'unsent-edits' })
  assert.equal(notes.status.state, 'syncing')
  for (const name of Object.keys(OLD_CONTENTS).filter(name => name.startsWith('notes/'))) await visit(notes, name, () => {})
  await notes.whenSynced()
  assert.deepEqual(notes.status, SYNCED)
})

test('a move that was cut short is finished, and loses or doubles nothing', async t => {
  const moved = await offlineDevice(t)
  const old = oldDirectoryOf('notes/a')
  const files = readdirSync(join(FIRST_LAYOUT, old)).sort()
  cpSync(join(FIRST_LAYOUT, old), join(moved.directory, old), { recursive: true })
  await read(t, moved)
  const cuts = {
    'before the removal': () => {},
    'during the removal': directory => rmSync(join(directory, old, files[0])),
    'during the writes': directory => filesIn(join(directory, 'store')).filter(path => path.endsWith(files[0]) || path.endsWith(files.at(-1))).forEach(path => rmSync(path)),
  }
  for (const [when, cut] of Object.entries(cuts)) {
    const directory = copyOf(t, moved.directory)
    cpSync(join(FIRST_LAYOUT, old), join(directory, old), { recursive: true })
    cut(directory)
    const doc = await openDoc(t, { ...moved, directory })
    assert.deepEqual([doc.toJSON(), doc.status.unsynced, errorOf(doc), readdirSync(directory)], [OLD_CONTENTS['notes/a'], 2, undefined, ['store']], when)
    await doc.close()
  }
})

test('logOut asks about the unsent edits in old copies, and removes these copies', async t => {
  const directory = copyOf(t, FIRST_LAYOUT)
  await assert.rejects(logOut({ directory }), { code: 'unsent-edits' })
  assert.equal(await logOut({ directory, confirm: list => list.length === 2 }), true)
  assertNothingRemains(directory)
})

test('without a token, a document merges into one of another name', async t => {
  const notes = await openNotes(t, await offlineDevice(t))
  const [a, b] = [await notes.open('notes/a'), await notes.open('notes/b')]
  a.put('title', 'Trip')
  b.put('owner', 'Ada')
  b.merge(a)
  assert.deepEqual(b.toJSON(), { owner: 'Ada', title: 'Trip' })
})

test("each opening of a user's documents has an id that the user owns, so that any two merge", async t => {
  const { backend, ada } = await setUp(t)
  const notes = await openNotes(t, ada)
  await visit(notes, 'notes/a', doc => doc.text('long').insert(0, 'Hello'))
  const [a, b] = [await notes.open('notes/a'), await notes.open('notes/b')]
  a.text('long').insert(5, ' world')
  b.text('short').insert(0, 'ab')
  await notes.whenSynced()
  assert.deepEqual(await backend.roles('notes/a'), ['owner', 'owner'])

  b.merge(a)
  a.apply(b.save())
  await notes.whenSynced()
  for (const name of ['notes/a', 'notes/b']) assert.deepEqual(await backend.read(name), { long: 'Hello world', short: 'ab' })
})

test('a user copies the document of another, who is connected', async t => {
  const { backend, ada, bob } = await setUp(t)
  const [adas, bobs] = [await openNotes(t, ada), await openNotes(t, bob)]
  const written = await bobs.open('notes/template')
  written.put('title', 'Minutes')
  await written.whenSynced()
  const [template, copy] = [await adas.open('notes/template'), await adas.open('notes/copy')]
  await eventually(() => template.toJSON(), { title: 'Minutes' })
  copy.merge(template)
  await copy.whenSynced()
  assert.deepEqual(await backend.read('notes/copy'), { title: 'Minutes' })
})

const ERROR_PAGE = '<h1>Bad Gateway</h1>'

for (const user of ['ada', undefined]) {
  const naming = user ? 'with' : 'without'

  test(`an error page in place of the first token does not lock out a user who returns ${naming} the option user`, async t => {
    const { backend, device, ada } = await setUp(t)
    const first = await openDoc(t, { ...device, user: 'ada', token: () => ERROR_PAGE })
    first.put('title', 'Crash')
    await assert.rejects(first.whenSynced(), { code: 'unauthorized' })
    await first.close()
    const doc = await openDoc(t, { ...ada, user, directory: await restarted(t, device.directory) })
    await doc.whenSynced()
    assert.deepEqual(await backend.read('notes/a'), { title: 'Crash' })
  })

  test(`an error page in place of a later token leaves open the data that was stored ${naming} the option user`, async t => {
    const { backend, device, ada } = await setUp(t)
    const first = await openDoc(t, { ...ada, user })
    first.put('title', 'Crash')
    await first.whenSynced()
    await first.close()
    let token = ERROR_PAGE
    const doc = await openDoc(t, { ...device, user: 'ada', token: () => token, directory: await restarted(t, device.directory) })
    assert.equal(doc.get('title'), 'Crash')
    doc.put('title', 'Mended')
    await assert.rejects(doc.whenSynced(), { code: 'unauthorized' })
    token = ada.token
    await eventually(() => backend.read('notes/a'), { title: 'Mended' })
  })

  test(`a device that an earlier release has bound to an error page is repaired, ${naming} the option user`, async t => {
    const { wire, backend, device, ada } = await setUp(t)
    wire.disconnect()
    await write(t, { ...device, user }, { title: 'Crash' })
    const directory = await restarted(t, device.directory)
    const [account] = filesIn(join(directory, 'store', 'accounts'))
    writeFileSync(account, JSON.stringify({ ...JSON.parse(readFileSync(account, 'utf8')), subject: '' }))
    wire.connect()
    const doc = await openDoc(t, { ...ada, user, directory })
    await doc.whenSynced()
    assert.deepEqual(await backend.read('notes/a'), { title: 'Crash' })
  })
}

test('the subject of a refused token does not bind the data of a user, but that of an accepted one does', async t => {
  const { sign, backend, device, ada, bob } = await setUp(t)
  let token = `${sign({ sub: 'login-7', write: ['*'] })}x`
  const doc = await openDoc(t, { ...device, user: 'Ada', token: () => token })
  doc.put('title', 'Crash')
  await assert.rejects(doc.whenSynced(), { code: 'unauthorized' })
  token = ada.token
  await eventually(() => backend.read('notes/a'), { title: 'Crash' })
  await doc.whenSynced()
  token = bob.token
  doc.retry()
  await eventually(() => errorOf(doc), 'wrong-user')
})

test('the data of an accepted token without a subject does not go to the next user, also after an upgrade', async t => {
  const { sign, device, ada } = await setUp(t)
  const doc = await openDoc(t, { ...device, token: sign({ write: ['*'] }) })
  doc.put('title', 'Private')
  await doc.whenSynced()
  await doc.close()
  const directory = await restarted(t, device.directory)
  const upgraded = copyOf(t, directory)
  const [account] = filesIn(join(upgraded, 'store', 'accounts'))
  writeFileSync(account, JSON.stringify({ ...JSON.parse(readFileSync(account, 'utf8')), isAccepted: undefined }))
  for (const each of [directory, upgraded]) assert.equal((await openDoc(t, { ...ada, directory: each })).isDownloaded, false)
})

test('a token function that gets no answer is no error while the daemon gives none either', async t => {
  const { wire, device } = await setUp(t)
  const { port } = await Daemon.create(t)
  wire.disconnect()
  const doc = await openDoc(t, { ...device, user: 'ada', token: () => fetch(`http://127.0.0.1:${port}/token`) })
  await eventually(() => doc.status, { state: 'offline', unsynced: 0 })
  wire.connect()
  await eventually(() => errorOf(doc), 'token-failed')
})

test("a valid anonymous token does not lock the user out of the user's own data", async t => {
  const { sign, backend, device, ada } = await setUp(t)
  let token = sign({ sub: 'anonymous', read: ['public/*'] })
  const doc = await openDoc(t, { ...device, user: 'Ada', token: () => token })
  doc.put('title', 'Crash')
  await assert.rejects(doc.whenSynced(), { code: 'forbidden' })
  token = ada.token
  await eventually(() => backend.read('notes/a'), { title: 'Crash' })
})
