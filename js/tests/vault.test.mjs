// Vaults in Node, with real files and real daemons.
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { Doc, listUnsent, logOut, open, openWorkspace, UndoManager } from '@sync-daemon/crdt'
import { createVault, joinVault, listVaults, openVault, recoverVault } from '@sync-daemon/crdt/vault'
import { seeded } from './pages/rich-text-edits.mjs'
import { copyOf, eventually, filesIn, namesOf, newDirectory, noteName, openDoc, range, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { daemonWithKeys, defer, until } from './support/index.mjs'
import { World } from './support/vaults.mjs'

const textOf = doc => doc.text('body').toString()
const append = (doc, words) => doc.text('body').insert(textOf(doc).length, words)
const standings = vault => vault.members().map(({ name, standing }) => `${name} ${standing}`)
const idOf = (vault, name) => vault.members().find(member => member.name === name).id
const codesOf = vault => vault.problems().map(({ code }) => code)

test('members share documents, queries, presence and attachments, and see who wrote what', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'closed', 'Written before Bob came')
  const [bob, eve] = [await world.invite(ada, 'Bob'), await world.invite(ada, 'Eve', 'reader')]
  await eventually(() => titlesOf(eve), ['Written before Bob came'])
  assert.deepEqual([bob.access, eve.access, standings(eve)], ['writer', 'reader', ['Ada active', 'Bob active', 'Eve active']])

  const [hers, his] = await Promise.all([eve.open('open'), bob.open('open')])
  const authors = []
  hers.onChange(change => authors.push(...change.authors.map(id => eve.authorOf(id).name)))
  const undo = new UndoManager(his)
  append(his, 'hello')
  await eventually(() => textOf(hers), 'hello')
  undo.undo()
  await eventually(() => [textOf(hers), authors], ['', ['Bob', 'Bob']])

  hers.presence.update({ user: { name: 'claims to be Ada' } })
  await eventually(() => Array.from(his.presence.peers(), ([id, { user }]) => [bob.authorOf(id).name, user.name]), [['Eve', 'claims to be Ada']])

  for (const size of [0, 65_536, 2_200_000]) {
    const bytes = randomBytes(size)
    his.put('file', await his.attach(new Uint8Array(bytes), { type: 'image/png' }))
    await his.whenSynced()
    assert.deepEqual(his.status, SYNCED)
    await eventually(() => hers.get('file')?.size, size)
    const file = await hers.attachment(hers.get('file'))
    assert.ok(file.type === 'image/png' && bytes.equals(Buffer.from(await file.arrayBuffer())))
  }
  await hers.close()
  await eventually(() => his.presence.peers().size, 0)

  await bob.delete('closed')
  await bob.whenSynced()
  await eventually(() => [namesOf(ada.list()), namesOf(eve.list())], [['open'], ['open']])
  await Promise.all([ada, bob, eve].map(vault => vault.whenSynced()))
  assert.deepEqual([ada, bob, eve].map(vault => [vault.status, vault.problems()]), Array(3).fill([SYNCED, []]))
})

test('offline edits count as unsent, survive a crash, and are sent without being opened', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob')
  const { wire, options } = await world.device('Bob')
  wire.disconnect()
  const doc = await bob.open('trip')
  for (const title of ['one', 'two', 'three']) doc.put('title', title)
  await doc.whenStored()
  doc.put('title', 'not sealed yet')
  await doc.whenStored()
  const directory = copyOf(t, options.directory)
  assert.deepEqual([doc.status.unsynced, bob.status.unsynced, bob.unsent()], [4, 4, [{ name: 'trip', edits: 4, attachments: 0 }]])
  assert.ok(namesOf(await listUnsent({ directory })).includes('trip'))

  await assert.rejects(logOut({ directory: options.directory }), { code: 'unsent-edits' })
  await logOut({ directory: options.directory, confirm: () => true })
  await eventually(() => [doc.toJSON(), bob.list(), bob.status.error?.code], [{}, [], 'logged-out'])
  assert.deepEqual(filesIn(options.directory).filter(path => path.includes('vault')), [])

  wire.connect()
  assert.deepEqual(await listVaults({ server: options.server, directory }), [ada.id])
  const restarted = await world.on('Bob', openVault, { id: ada.id, directory })
  await restarted.whenSynced()
  await eventually(() => [titlesOf(ada), restarted.status], [['not sealed yet'], SYNCED])
})

test('an ordinary workspace of the same user neither sends nor lists the decrypted documents', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'notes/a', 'secret')
  const notes = await world.on('Ada', openWorkspace, { prefix: 'notes/' })
  const local = await open({ name: 'notes/a', directory: (await world.device('Ada')).options.directory })
  defer(t, () => local.close())
  await Promise.all([ada.whenSynced(), notes.whenSynced()])
  assert.deepEqual([notes.list(), local.toJSON(), await world.backend.names('notes/')], [[], {}, []])
})

test('a removal that is made offline locks a member out, who is told and keeps the past', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const [bob, eve] = [await world.invite(ada, 'Bob'), await world.invite(ada, 'Eve')]
  const [hers, his] = await Promise.all([ada.open('a'), bob.open('a')])
  append(hers, 'before')
  await eventually(() => textOf(his), 'before')

  const { wire } = await world.device('Ada')
  wire.disconnect()
  await ada.remove(idOf(ada, 'Bob'))
  append(hers, ' after')
  his.text('body').insert(0, 'late ')
  await his.whenSynced()
  wire.connect()
  ada.retry()
  await eventually(() => visit(eve, 'a', textOf), 'late before after')
  await eventually(() => [codesOf(ada), bob.access, his.status.error?.code], [['removed-author'], 'removed', 'not-a-member'])
  await assert.rejects(bob.whenSynced(), { code: 'not-a-member', message: /has been removed/ })
  assert.equal(textOf(his), 'late before')

  await bob.close()
  const again = await world.invite(ada, 'Bob', 'reader')
  await eventually(() => visit(again, 'a', textOf), 'late before after')
})

test('a reader is told that edits are not sent, and can discard them', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'a', 'original')
  await ada.whenSynced()
  const eve = await world.invite(ada, 'Eve', 'reader')
  const doc = await eve.open('a')
  doc.initialize({ isDone: false })
  await doc.whenSynced()
  doc.put('title', 'defaced')
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  assert.deepEqual(eve.unsent().map(({ name, error }) => [name, error.code]), [['a', 'read-only']])
  for (const call of [() => eve.delete('a'), () => doc.attach(new Uint8Array(1))]) await assert.rejects(call, { code: 'read-only' })
  await assert.rejects(eve.invite({ role: 'reader', name: 'x' }), /only the owner/)
  await doc.discard()
  await doc.whenSynced()
  doc.merge(Doc.from({ title: 'merged' }))
  await assert.rejects(doc.whenSynced(), { code: 'read-only' })
  await doc.discard()
  await doc.whenSynced()
  assert.deepEqual([doc.get('title'), titlesOf(ada), eve.unsent()], ['original', ['original'], []])
})

test('an invitation waits for the owner, works once, and never replaces the key of a member', async t => {
  const world = await World.start(t)
  let ada = await world.create()
  const invitation = await ada.invite({ role: 'writer', name: 'Bob', url: 'https://app.example/#/join' })
  const [expiring, cancelled] = [await ada.invite({ role: 'reader', name: 'Dan', lifetimeMs: 1 }), await ada.invite({ role: 'reader', name: 'Eve' })]
  await ada.remove(idOf(ada, 'Eve'))
  assert.match(invitation, /^https:\/\/app\.example\/#\/join\/vault1-[0-9a-f]+$/)
  await ada.whenSynced()
  await ada.close()
  await assert.rejects(world.on('Ada', joinVault, { invitation }), /member of the vault already/)

  let bob = await world.on('Bob', joinVault, { invitation })
  await bob.close()
  const { device } = bob
  bob = await world.on('Bob', joinVault, { invitation })
  const opening = bob.open('a')
  assert.deepEqual([bob.access, bob.device, bob.query().get().isComplete], ['waiting', device, false])
  ada = await world.on('Ada', openVault, { id: ada.id })
  await opening

  for (const [name, code, message] of [['thief', invitation, /another device has used it/], ['Dan', expiring, /expired/], ['Eve', cancelled, /cancelled/]]) {
    await assert.rejects((await world.on(name, joinVault, { invitation: code })).whenAdmitted(), { code: 'not-a-member', message })
  }
  assert.deepEqual(standings(ada), ['Ada active', 'Bob active'])
  await assert.rejects(world.on('x', joinVault, { invitation: invitation.slice(0, -1) }), /incomplete or mistyped/)
  await assert.rejects(world.on('x', openVault, { id: ada.id }), { code: 'not-a-member' })
})

test('a member adds a device while the owner is away, and the phrase recovers the vault', async t => {
  const world = await World.start(t)
  const { vault: ada, phrase } = await world.on('Ada', createVault, { name: 'Ada' })
  const bob = await world.invite(ada, 'Bob')
  await ada.whenSynced()
  await ada.close()
  const phone = await world.on('phone', joinVault, { invitation: await bob.inviteDevice({ name: 'phone' }) })
  await setTitle(phone, 'a', 'from the phone')
  await phone.whenSynced()
  await Promise.all([bob.close(), phone.close()])

  const recovered = await world.on('new', recoverVault, { phrase: phrase.toUpperCase().replaceAll(' ', '\r\n'), name: 'new laptop' })
  await recovered.remove(ada.device)
  await recovered.whenSynced()
  assert.deepEqual([recovered.access, titlesOf(recovered)], ['owner', ['from the phone']])
  const devices = recovered.members().map(member => member.devices.map(({ name, standing }) => `${name} ${standing}`))
  assert.deepEqual(devices, [['Ada removed', 'new laptop active'], ['Bob active', 'phone active']])
  assert.ok(!inspect([recovered, ada], { depth: 9, showHidden: true }).includes(phrase.split(' ').slice(0, 2).join(' ')))
  await assert.rejects(world.on('x', recoverVault, { phrase, name: '', prefix: 'other/' }), /has no vault/)
})

test('80 documents reach a new device, and a restart sends none of them again', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  for (const index of range(80)) await setTitle(ada, noteName(index), `Note ${index}`)
  await ada.whenSynced()
  const bob = await world.on('Bob', joinVault, { invitation: await ada.invite({ role: 'writer', name: 'Bob' }) })
  const totals = new Set()
  bob.query().subscribe(({ isComplete, total }) => isComplete && totals.add(total))
  await bob.whenSynced()
  assert.deepEqual([[...totals], bob.list().filter(doc => doc.isDownloaded).length], [[80], 80])

  await bob.forget(noteName(0))
  const { wire } = await world.device('Bob')
  await bob.close()
  const before = wire.passed.up
  const again = await world.reopen('Bob', bob)
  assert.deepEqual([again.query().get().total, again.query().get().isComplete], [79, true])
  await again.whenSynced()
  assert.ok(wire.passed.up - before < 5000, `${wire.passed.up - before} bytes`)
  assert.equal(await visit(again, noteName(0), doc => doc.whenSynced().then(() => doc.get('title'))), 'Note 0')
})

test('the carrier is compacted, and a new device starts from the snapshot', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const doc = await ada.open('a')
  for (const index of range(60)) {
    doc.put('title', `${index} ${randomBytes(1000).toString('hex')}`)
    await doc.whenSynced()
  }
  const [carrier] = await world.carriers(ada)
  assert.ok(Object.keys((await world.backend.read(carrier)).log).length < 20)
  assert.deepEqual(titlesOf(await world.invite(ada, 'Bob')), [doc.get('title')])
})

test('a daemon that alters, replays, swaps, withholds and rolls back entries adds and destroys nothing', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const [bob, eve] = [await world.invite(ada, 'Bob'), await world.invite(ada, 'Eve', 'reader')]
  const docs = await Promise.all([ada, bob, eve].map(vault => vault.open('a')))
  await setTitle(ada, 'other', 'other')
  await ada.whenSynced()
  const [otherName] = await world.carriers(ada)
  append(docs[0], '_')
  await docs[0].whenSynced()
  const name = (await world.carriers(ada)).find(it => it !== otherName)
  const [relay, other] = await Promise.all([name, otherName].map(name => openDoc(t, { name, server: world.daemon.url })))
  await Promise.all([relay.whenSynced(), other.whenSynced()])

  let written = '_'
  for (const doc of docs) {
    let shown = textOf(doc)
    doc.onChange(() => {
      assert.ok([...shown].every(it => textOf(doc).includes(it)) && [...textOf(doc)].every(it => written.includes(it)))
      shown = textOf(doc)
    })
  }
  const [log, seen, random] = [relay.map('log'), [], seeded(1)]
  const pick = list => list[random(list.length)]
  const plant = bytes => log.put(createHash('sha256').update(bytes).digest('hex').slice(0, 16), bytes)
  const altered = key => log.get(key).map((byte, index) => (index === 40 ? byte ^ 1 : byte))
  const attacks = [
    key => log.put(key, altered(key)),
    key => plant(altered(key)),
    () => plant(pick(seen)),
    () => plant(Object.values(other.get('log'))[0]),
    key => log.put(key, pick(seen)),
    key => log.remove(key),
    () => (relay.remove('log'), plant(seen[0])),
    () => (relay.remove('log'), relay.text('log').insert(0, 'no map')),
  ]
  for (const [index, letter] of [...'abcdefghijklmnop'].entries()) {
    written += letter
    append(docs[index % 2], letter)
    await docs[index % 2].whenSynced()
    const key = await until('the relay has an entry', () => pick(log.keys()))
    seen.push(log.get(key))
    attacks[index % attacks.length](key)
    await relay.whenSynced()
  }
  await eventually(() => docs.map(doc => [...textOf(doc)].sort().join('')), Array(3).fill(written))
  assert.deepEqual([ada, eve].map(vault => codesOf(vault).includes('skipped')), [true, true])
  const dan = await world.invite(ada, 'Dan')
  await eventually(() => visit(dan, 'a', textOf), textOf(docs[0]))
})

test('an entry without a key is an error, and stays on the daemon until it is erased', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'a', 'precious')
  await ada.whenSynced()
  const [name] = await world.carriers(ada)
  const relay = await openDoc(t, { name, server: world.daemon.url })
  // The header must be valid, or the entry counts as damaged. Random bytes are not always a valid varint for the signer.
  const [format, kind, signer] = [1, 0, 0]
  const unknownEpoch = Buffer.alloc(8, 7)
  const ciphertextAndSignature = Buffer.alloc(140, 7)
  const unknownKey = Uint8Array.of(format, kind, ...unknownEpoch, signer, ...ciphertextAndSignature)
  relay.map('log').put(createHash('sha256').update(unknownKey).digest('hex').slice(0, 16), unknownKey)
  await relay.whenSynced()
  await eventually(() => ada.status.error, { code: 'incomplete', message: 'a: an entry cannot be read, because its key has not arrived' })
  await ada.dismissProblems()
  await ada.whenSynced()
  const countEntries = async () => Object.keys((await world.backend.read(name)).log).length
  assert.equal(await countEntries(), 2)

  await ada.eraseUnreadable()
  await ada.whenSynced()
  assert.equal(await countEntries(), 1)
})

test('a reader keeps what a daemon deletes, and a writer restores it with its attachments', async t => {
  const world = await World.start(t)
  let ada = await world.create()
  await setTitle(ada, 'a', 'precious')
  const file = await visit(ada, 'a', doc => doc.attach(new Blob(['scan'])))
  const eve = await world.invite(ada, 'Eve', 'reader')
  await ada.close()

  const [name] = await world.carriers(ada)
  await world.backend.delete(name)
  await eventually(() => eve.status.state, 'syncing')
  await assert.rejects(eve.whenSynced(), { code: 'incomplete', message: /not by a writer/ })
  await assert.rejects(eve.forget('a'), { code: 'incomplete' })

  ada = await world.reopen('Ada', ada)
  await ada.whenSynced()
  await eventually(() => eve.status, SYNCED)
  const bob = await world.invite(ada, 'Bob')
  assert.deepEqual(titlesOf(bob), ['precious'])
  assert.equal(await visit(bob, 'a', async doc => (await doc.attachment(file)).text()), 'scan')
  await assert.rejects(visit(bob, 'b', doc => doc.attachment(file)), /belongs to another document/)

  await setTitle(bob, 'a', 'edited')
  await eventually(() => titlesOf(eve), ['edited'])
  await bob.delete('a')
  await eventually(() => [ada, eve].map(titlesOf), [[], []])
  await Promise.all([ada, bob, eve].map(vault => vault.whenSynced()))
})

test('edits are not discarded offline, where the daemon may have lost the document', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'a', 'precious')
  await ada.whenSynced()
  const { wire } = await world.device('Ada')
  wire.disconnect()
  await until('the vault is offline', () => ada.status.state === 'offline')
  await visit(ada, 'a', doc => doc.put('isDone', true))
  await assert.rejects(ada.discard('a'), { code: 'incomplete', message: /connected/ })
  assert.deepEqual(titlesOf(ada), ['precious'])
})

test('a deletion whose proof cannot be sent is an error', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  for (const name of ['a', 'b']) await setTitle(ada, name, name)
  await ada.delete('a')
  await ada.whenSynced()
  await world.backend.delete(`vaults/${ada.id}/members`)
  await ada.delete('b')
  await assert.rejects(ada.whenSynced(), { code: 'deleted', message: /^the list of members/ })
})

test('one document of a vault merges into another', async t => {
  const ada = await (await World.start(t)).create()
  const [a, b] = [await ada.open('a'), await ada.open('b')]
  a.put('title', 'Trip')
  b.put('owner', 'Ada')
  b.merge(a)
  await ada.whenSynced()
  assert.deepEqual(b.toJSON(), { owner: 'Ada', title: 'Trip' })
})

test('edits that meet a deletion stay until they are discarded', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'a', 'first')
  await ada.whenSynced()
  const bob = await world.invite(ada, 'Bob')
  const { wire } = await world.device('Bob')
  wire.disconnect()
  await setTitle(bob, 'a', 'offline')
  await ada.delete('a')
  await ada.whenSynced()
  wire.connect()
  bob.retry()
  await assert.rejects(bob.whenSynced(), { code: 'deleted' })
  await eventually(() => bob.unsent().map(({ name, error }) => [name, error?.code]), [['a', 'deleted']])
  assert.equal(await visit(bob, 'a', doc => doc.get('title')), 'offline')
  await bob.discard('a')
  await bob.whenSynced()
  assert.deepEqual([bob.list(), bob.status], [[], SYNCED])
})

test('tokens and quotas apply to a vault, and their refusals name the document', async t => {
  const { daemon, sign, keys } = await daemonWithKeys(t)
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys, '--quota', 'vaults/* bytes=40000'])
  const world = new World(t, daemon)
  const ada = await world.create({ token: sign({ sub: 'ada', write: ['vaults/*'] }) })
  await setTitle(ada, 'a', 'small')
  const token = sign({ sub: 'eve', read: [`vaults/${ada.id}/*`], write: [`vaults/${ada.id}/members`] })
  const eve = await world.invite(ada, 'Eve', 'reader', { token })
  await eventually(() => titlesOf(eve), ['small'])

  const stranger = await world.on('Dan', joinVault, { invitation: await ada.invite({ role: 'reader', name: 'Dan' }), token: sign({ sub: 'dan', read: ['*'] }) })
  await assert.rejects(stranger.whenAdmitted(), { code: 'read-only' })
  await setTitle(ada, 'large', randomBytes(50_000).toString('hex'))
  await assert.rejects(ada.whenSynced(), { code: 'edits-refused', message: /^large: .*quota/ })
  await ada.discard('large')
  await ada.whenSynced()
  await sleep(600) // a repair would begin by then
  assert.deepEqual([namesOf(ada.list()), ada.status], [['a'], SYNCED])

  const doc = await ada.open('a')
  for (const bytes of [300_000, 45_000]) {
    doc.put('scan', new Uint8Array(randomBytes(bytes)))
    await assert.rejects(doc.whenSynced(), { code: 'edits-refused' })
    doc.delete('scan')
    doc.put('title', `without ${bytes} bytes`)
    await eventually(() => [titlesOf(eve), doc.status], [[`without ${bytes} bytes`], SYNCED])
  }

  const file = await doc.attach(new Uint8Array(100_000))
  await assert.rejects(doc.whenSynced())
  await doc.discard()
  await assert.rejects(doc.attachment(file), { code: 'deleted' })
})

test('the example of the manual runs', async t => {
  const [world, directory] = [await World.start(t), newDirectory(t)]
  const [, code] = /^```js\n(.*?)^```/ms.exec(readFileSync(new URL('../../docs/apps/vaults.md', import.meta.url), 'utf8'))
  const log = t.mock.method(console, 'log', () => {})
  const local = code
    .replace('@sync-daemon/crdt/vault', import.meta.resolve('@sync-daemon/crdt/vault'))
    .replace('ws://127.0.0.1:7420', world.daemon.url)
    .replace("name: 'Ada'", `$&, directory: ${JSON.stringify(directory)}`)
    .replace('bob-data', `${directory}/bob`)
  await import(`data:text/javascript,${encodeURIComponent(local)}`)
  assert.deepEqual(namesOf(log.mock.calls[0].arguments[0]), ['diary/today'])
})

for (const [kind, write] of [['edits', doc => doc.put('title', 'draft')], ['only initial content', doc => doc.initialize({ body: 'x' })]]) {
  test(`deleting a draft with ${kind} spares an unrelated document, and can be taken back`, async t => {
    const world = await World.start(t)
    const ada = await world.create()
    const bob = await world.invite(ada, 'Bob')
    const { wire } = await world.device('Bob')
    wire.disconnect()
    await setTitle(ada, 'a', 'precious')
    await ada.whenSynced()
    await visit(bob, 'a', write)
    await bob.delete('a')
    wire.connect()
    bob.retry()
    await assert.rejects(bob.whenSynced(), { code: 'edits-refused' })

    await bob.discard('a')
    await eventually(() => titlesOf(bob), ['precious'])
    assert.deepEqual(titlesOf(ada), ['precious'])
  })
}
