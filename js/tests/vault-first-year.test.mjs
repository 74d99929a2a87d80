// Vaults with replaced devices, removed members, restored daemons, logouts and expired invitations.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { logOut } from '@sync-daemon/crdt'
import { createVault, dropVault, joinVault, listVaults, recoverVault, vaultIdOf } from '@sync-daemon/crdt/vault'
import { eventually, filesIn, namesOf, openDoc, range, setTitle, SYNCED, test, titlesOf, visit } from './support/devices.mjs'
import { World } from './support/vaults.mjs'

const devicesOf = vault => namesOf(vault.members().flatMap(({ devices }) => devices))

async function leave(vault) {
  await vault.whenSynced()
  await vault.close()
}

for (const end of ['is removed', 'logs out']) {
  test(`a deletion still counts after its device ${end}`, async t => {
    const world = await World.start(t)
    const old = await world.create()
    for (const name of ['keep', 'drop']) await setTitle(old, name, name)
    await old.whenSynced()
    const tablet = await world.link(old, 'tablet')
    await tablet.close()
    await old.delete('drop')
    await old.whenSynced()
    const phone = await world.link(old, 'phone')
    if (end === 'is removed') {
      await phone.remove(old.device)
    } else {
      await logOut({ directory: (await world.device('Ada')).options.directory })
      await eventually(() => devicesOf(phone).sort(), ['phone', 'tablet'])
    }
    await leave(phone)

    const back = await world.reopen('tablet', tablet)
    await back.whenSynced()
    assert.deepEqual(titlesOf(back), ['keep'])
  })
}

for (const limit of ['documents=2', 'bytes=30000']) {
  test(`a deletion makes room in a full quota of ${limit}`, async t => {
    const world = await World.start(t, '--quota', `vaults/* ${limit}`)
    const fill = doc => doc.put('scan', new Uint8Array(randomBytes(20_000)))
    const ada = await world.create()
    const bob = await world.invite(ada, 'Bob')
    await visit(ada, 'old', fill)
    await eventually(() => namesOf(bob.list()), ['old'])
    await visit(bob, 'new', fill)
    await assert.rejects(bob.whenSynced(), { code: 'edits-refused' })

    await ada.delete('old')
    for (const vault of [ada, bob]) await eventually(() => [namesOf(vault.list()), vault.status], [['new'], SYNCED])
  })
}

test('what a removed member deletes is restored', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'budget', 'rent')
  const bob = await world.invite(ada, 'Bob')
  const { wire } = await world.device('Bob')
  wire.disconnect()
  await bob.delete('budget')
  await ada.remove(bob.device)
  await ada.whenSynced()
  wire.connect()
  bob.retry()
  await eventually(() => bob.status.unsynced, 0)

  const laptop = await world.link(ada, 'laptop')
  for (const vault of [ada, laptop]) await eventually(() => [titlesOf(vault), vault.status], [['rent'], SYNCED])
})

for (const isRestarted of [false, true]) {
  test(`a recovered device reads what was written after the backup${isRestarted ? ', also after a restart' : ''}`, async t => {
    const world = await World.start(t)
    const { vault: lost, phrase } = await world.on('lost', createVault, { name: 'Ada' })
    await lost.whenSynced()
    const restore = await world.backUp()
    const bob = await world.invite(lost, 'Bob')
    await setTitle(bob, 'a', 'after the backup')
    await Promise.all([bob, lost].map(leave))
    await restore()

    let ada = await world.on('new', recoverVault, { phrase, name: 'new' })
    await ada.remove(lost.device)
    await ada.whenSynced()
    if (isRestarted) ada = await world.reopen('new', ada)
    await world.reopen('Bob', bob)
    await eventually(() => titlesOf(ada), ['after the backup'])
    await ada.whenSynced()
  })
}

test('a device that has read an attachment gives it to a restored daemon', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob')
  const restore = await world.backUp()
  await setTitle(bob, 'a', 'trip')
  const file = await visit(bob, 'a', doc => doc.attach(new Blob(['photo'])))
  await leave(bob)
  const read = async doc => (await doc.attachment(file)).text()
  await visit(ada, 'a', read)
  await restore()

  const eve = await world.invite(ada, 'Eve', 'reader')
  await eventually(() => visit(eve, 'a', read).catch(String), 'photo')
})

test('a restored note gets back the attachments that its restorer has never read', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const bob = await world.invite(ada, 'Bob')
  await setTitle(bob, 'a', 'trip')
  const file = await visit(bob, 'a', doc => doc.attach(new Blob(['photo'])))
  await leave(bob)
  await eventually(() => titlesOf(ada), ['trip'])
  await world.backend.delete((await world.carriers(ada))[0])
  const laptop = await world.link(ada, 'laptop')
  await eventually(() => titlesOf(laptop), ['trip'])

  await world.reopen('Bob', bob)
  assert.equal(await visit(laptop, 'a', async doc => (await doc.attachment(file)).text()), 'photo')
})

test('dropVault does not destroy the last copy of what the daemon has lost', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const laptop = await world.link(ada, 'laptop')
  await laptop.close()
  await setTitle(ada, 'a', 'only here')
  await leave(ada)
  await world.backend.delete((await world.carriers(ada))[0])

  const { options } = await world.device('Ada')
  await eventually(() => dropVault({ ...options, id: ada.id, confirm: () => false }), true)
  const back = await world.reopen('laptop', laptop)
  await back.whenSynced()
  assert.deepEqual(titlesOf(back), ['only here'])
})

test('a new member gets neither deleted text nor overwritten values', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const doc = await ada.open('house')
  doc.text('body').insert(0, 'PIN-48151623 Feed the cat')
  doc.text('body').mark(0, 3, 'link', 'https://a.example/PIN-48151623', 'none')
  doc.put('title', 'PIN-48151623')
  await doc.whenSynced()
  doc.text('body').delete(0, 13)
  doc.put('title', 'House')

  await leave(await world.invite(ada, 'Sitter', 'reader'))
  const { options } = await world.device('Sitter')
  const stored = Buffer.concat(filesIn(options.directory).map(path => readFileSync(path)))
  assert.ok(stored.includes('Feed the cat'))
  assert.ok(!stored.includes('PIN-48151623'))
})

test('a typed note takes at most three times its plain size and two kilobytes', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const doc = await ada.open('a')
  for (const index of range(40)) {
    doc.text('body').insert(4 * index, 'pack')
    await doc.whenSynced()
  }
  const [name] = await world.carriers(ada)
  const carrier = await openDoc(t, { name, server: world.daemon.url })
  await carrier.whenSynced()
  await eventually(() => carrier.save().length <= 3 * doc.save().length + 2000, true)
})

test('logOut and dropVault ask before they destroy the last key, and dropVault spares other vaults', async t => {
  const world = await World.start(t)
  const [kept, dropped] = [await world.create(), await world.create()]
  await setTitle(kept, 'a', 'kept')
  await setTitle(dropped, 'a', 'ten years')
  await Promise.all([kept.whenSynced(), dropped.whenSynced()])
  const { server, directory } = (await world.device('Ada')).options
  const options = { server, directory, id: dropped.id }
  await assert.rejects(logOut({ directory }), { code: 'last-key' })
  await assert.rejects(dropVault(options), { code: 'last-key' })
  assert.equal(await dropVault({ ...options, confirm: () => false }), false)

  const laptop = await world.link(dropped, 'laptop')
  assert.equal(await dropVault(options), true)
  assert.deepEqual(await listVaults({ server, directory }), [kept.id])
  assert.deepEqual(filesIn(directory).filter(path => readFileSync(path).includes('ten years')), [])
  await eventually(() => devicesOf(laptop), ['laptop'])
  await kept.whenSynced()
  assert.deepEqual([kept, laptop].map(titlesOf), [['kept'], ['ten years']])
})

test('whenAdmitted rejects when the invitation expires', async t => {
  const world = await World.start(t)
  const ada = await world.create()
  const invitation = await ada.invite({ role: 'writer', name: 'Bob', lifetimeMs: 2000 })
  await leave(ada)
  const bob = await world.on('Bob', joinVault, { invitation })
  await assert.rejects(bob.whenAdmitted(), { code: 'not-a-member', message: /expired/ })
})

test('a link and a phrase tell the id of their vault, and errors have codes', async t => {
  const world = await World.start(t)
  const { vault: ada, phrase } = await world.on('Ada', createVault, { name: 'Ada' })
  const invitation = await ada.invite({ role: 'reader', name: 'Eve', url: 'https://app.example/join' })
  assert.equal(await vaultIdOf({ invitation }), ada.id)
  assert.equal(await vaultIdOf({ phrase }), ada.id)

  const bob = await world.invite(ada, 'Bob')
  await assert.rejects(vaultIdOf({ invitation: 'vault1-00' }), { code: 'bad-invitation' })
  await assert.rejects(vaultIdOf({ phrase: 'one two' }), { code: 'bad-phrase' })
  await assert.rejects(world.on('Ada', joinVault, { invitation }), { code: 'already-member' })
  await assert.rejects(bob.remove(ada.device), { code: 'not-owner' })
  await assert.rejects(ada.remove('0'.repeat(64)), { code: 'not-found' })
  await assert.rejects(ada.invite({ role: 'king', name: 'x' }), { code: 'invalid-argument' })
  await assert.rejects(ada.open(''), { code: 'invalid-argument' })
})
