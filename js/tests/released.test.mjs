// What released apps stored on a device opens whole; see the samples in fixtures/.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { joinVault, openVault, recoverVault } from '@sync-daemon/crdt/vault'
import { newKeys } from '../../sync-daemon/tests/clients/support/daemon.mjs'
import { readJson, startFromBackup, thaw, writeTree } from '../../sync-daemon/tests/clients/support/samples.mjs'
import { contentOf } from './pages/released.mjs'
import { Backend, eventually, namesOf, newDirectory, openNotes, test, titlesOf, visit } from './support/devices.mjs'
import { defer } from './support/index.mjs'
import { NUMBERS, platforms, sampleOf } from './support/second-layout.mjs'
import { startApp, World } from './support/vaults.mjs'
import { Wire } from './support/wire.mjs'

const APP = new URL('pages/released.mjs', import.meta.url)

/** The documents of the samples, with the text of each attachment in place of its reference. */
const CONTENTS = {
  notes: {
    'notes/trip': { title: 'Trip', body: 'Lisbon 🙂', votes: 3, file: 'Seat 12A' },
    'notes/large': { numbers: { ...NUMBERS, 'key 7': 'changed' } },
    'notes/unsent': { title: 'Never sent', file: 'Never uploaded', last: true },
  },
  vault: {
    diary: { title: 'Diary', body: 'Dear diary, offline', file: 'A sealed letter' },
    draft: { title: 'Draft', file: 'A letter that was never uploaded' },
    guest: { title: 'By Bob' },
  },
}

const DOCUMENTS = Object.entries(CONTENTS).flatMap(([place, contents]) =>
  Object.entries(contents).map(([name, content]) => ({ place, name, content })))

for (const [platform, start] of Object.entries(platforms)) {
  test(`a workspace and a vault of the second layout open offline in ${platform}, and then send what was unsent`, async t => {
    const sample = sampleOf(platform)
    const { server: previousServer, overview } = readJson(sample, 'answers.json')
    const device = await start(t, APP)
    const thawed = thaw(sample, newDirectory(t))
    await device.restore(JSON.parse(readFileSync(join(thawed, 'stored.json'))))
    const { keys, sign } = newKeys()
    const daemon = await startFromBackup(t, sample, '--keys', keys, ...device.args)
    const wire = await Wire.start(t, daemon)

    // Nothing can come from the daemon yet. The data belongs to the port that the sample's daemon had, which is never dialed.
    wire.disconnect()
    const options = { server: wire.url, token: sign({ sub: 'ada', write: ['*'] }), ...device.options }
    await device.call('open', { ...options, previousServer })
    defer(t, () => device.call('close'))
    await eventually(() => device.call('overview', options), overview)
    for (const { place, name, content } of DOCUMENTS) {
      assert.deepEqual(await device.call('read', place, name), content, name)
      await device.call('put', place, name, 'edited', true)
    }

    await device.call('close')
    await device.call('open', options)
    wire.connect()
    await device.call('sync')
    const token = sign({ sub: 'eve', write: ['*'] })
    const backend = new Backend(daemon, token)
    assert.equal(await backend.read('notes/deleted'), 410)
    assert.equal(await backend.read('notes/deleted-offline'), 410)
    await eventually(() => device.call('read', 'notes', 'notes/forgotten'), { title: 'Forgotten' })

    // A new member has only what the daemon has, and only a device with the owner's key can admit it.
    const other = { server: daemon.url, token, directory: newDirectory(t) }
    const places = {
      notes: await openNotes(t, other),
      vault: await joinVault({ ...other, invitation: await device.call('invite', 'Eve') }),
    }
    defer(t, () => places.vault.close())
    for (const { place, name, content } of DOCUMENTS) {
      await places[place].whenSynced()
      await eventually(() => visit(places[place], name, contentOf), { ...content, edited: true })
    }
    assert.deepEqual(places.vault.problems(), [])
  })
}

test('the vault of a Rust app opens offline, and then sends what was unsent', async t => {
  const sample = new URL('fixtures/rust-vault-device/', import.meta.url)
  const world = new World(t, await startFromBackup(t, sample))
  const { wire } = await world.device('Owner')
  wire.disconnect()
  const app = await startApp(t, wire.url, thaw(new URL('device/', sample), newDirectory(t)))
  assert.equal(app.note(), '\nSent\nBy Bob\nNever sent')
  app.enter('Edited')

  wire.connect()
  const eves = await world.on('Eve', joinVault, { invitation: await app.invite('Eve') })
  await eves.whenSynced()
  const spans = () => visit(eves, 'notes', doc => doc.text('body').spans())
  await eventually(spans, [
    { text: '\n', attributes: {} },
    { text: 'Sent', attributes: { bold: true } },
    { text: '\nBy Bob\nNever sent\nEdited', attributes: {} },
  ])
  const members = eves.members().map(({ name, role, standing }) => `${name} ${role} ${standing}`)
  assert.deepEqual(members.sort(), ['Bob writer active', 'Eve writer active', 'Owner owner active'])
  assert.deepEqual(eves.problems(), [])
  await app.quit()
})

test('the deletions in a released vault count, also after their device has been replaced', async t => {
  const sample = new URL('fixtures/vault-deletions/', import.meta.url)
  const { id, phone, phrase, server: previousServer } = readJson(sample, 'answers.json')
  const world = new World(t, await startFromBackup(t, sample))
  const ada = await world.on('new', recoverVault, { phrase, name: 'new' })
  await ada.remove(phone)
  await ada.whenSynced()
  assert.deepEqual(titlesOf(ada), ['deleted offline', 'kept'])

  const files = JSON.parse(readFileSync(join(thaw(sample, newDirectory(t)), 'tablet.json')))
  const { options } = await world.device('tablet')
  writeTree(options.directory, files.map(([path, text]) => [path, Buffer.from(text, 'base64')]))
  const tablet = await world.on('tablet', openVault, { id, previousServer })
  await tablet.whenSynced()
  assert.deepEqual(titlesOf(tablet), ['kept'])
  await eventually(() => titlesOf(ada), ['kept'])
})

for (const [platform, start] of Object.entries(platforms)) {
  test(`moves, reused names and signed deletions open offline in ${platform}, and then sync`, async t => {
    const sample = new URL(`fixtures/reuse-and-deletions/${platform}/`, import.meta.url)
    const { server: previousServer } = readJson(sample, 'answers.json')
    const device = await start(t, new URL('../app.mjs', sample))
    const thawed = thaw(sample, newDirectory(t))
    await device.restore(JSON.parse(readFileSync(join(thawed, 'stored.json'))))
    const world = new World(t, await startFromBackup(t, sample, ...device.args))
    const { wire } = await world.device('Ada')
    const board = { todo: [{ id: 3 }], done: [{ id: 2 }, { id: 1 }], body: 'plan' }
    const notes = { 'notes/board': board, 'notes/reused': { title: 'New' }, 'notes/reused-offline': { title: 'New' } }

    wire.disconnect()
    await device.call('openIndexed', { server: wire.url, previousServer, ...device.options })
    defer(t, () => device.call('close'))
    assert.deepEqual(await device.call('firstRow'), { due: new Date(86_400_000), tags: ['red'], count: 2n ** 60n })
    for (const [name, content] of Object.entries(notes)) assert.deepEqual(await device.call('read', 'notes', name), content, name)
    assert.deepEqual(await device.call('names', 'vault'), ['deleted late', 'notes/board'])
    assert.deepEqual(await device.call('read', 'vault', 'notes/board'), board)

    wire.connect()
    await device.call('sync')
    for (const [name, content] of Object.entries(notes)) assert.deepEqual(await world.backend.read(name), content, name)
    assert.equal(await world.backend.read('notes/unseen'), 410)
    await eventually(() => device.call('names', 'vault'), ['notes/board'])
    const eves = await world.on('Eve', joinVault, { invitation: await device.call('invite', 'Eve') })
    await eves.whenSynced()
    assert.deepEqual(namesOf(eves.list()), ['notes/board'])
    assert.deepEqual(await visit(eves, 'notes/board', contentOf), board)
    assert.deepEqual(eves.problems(), [])
  })
}

for (const [platform, start] of Object.entries(platforms)) {
  test(`a compact record opens offline with its trash in ${platform}, and then sends what was unsent`, async t => {
    const sample = new URL(`fixtures/compact-records/${platform}/`, import.meta.url)
    const { server: previousServer, cards } = readJson(sample, 'answers.json')
    const device = await start(t, new URL('../app.mjs', sample))
    const thawed = thaw(sample, newDirectory(t))
    await device.restore(JSON.parse(readFileSync(join(thawed, 'stored.json'))))
    const world = new World(t, await startFromBackup(t, sample, ...device.args))
    const { wire } = await world.device('Ada')
    const [deleted, moved, ...others] = Array.from({ length: cards }, (_, id) => ({ id, notes: `card ${id}` }))

    wire.disconnect()
    await device.call('open', { server: wire.url, previousServer, ...device.options })
    defer(t, () => device.call('close'))
    assert.deepEqual(await device.call('read'), { todo: others, done: [moved] })

    await device.call('restoreAll')
    wire.connect()
    await device.call('sync')
    assert.deepEqual(await world.backend.read('notes/board'), { todo: [deleted, ...others], done: [moved] })
  })
}
