// When `logOut` without `confirm` may destroy the key of a vault.
import assert from 'node:assert/strict'
import { logOut } from '@sync-daemon/crdt'
import { eventually, filesIn, namesOf, setTitle, test, titlesOf } from './support/devices.mjs'
import { World } from './support/vaults.mjs'

const devicesOf = vault => namesOf(vault.members().flatMap(({ devices }) => devices))

async function setUp(t) {
  const world = await World.start(t)
  const ada = await world.create()
  await setTitle(ada, 'a', 'Diary')
  const laptop = await world.link(ada, 'laptop')
  await ada.whenSynced()
  const { wire, options } = await world.device('Ada')
  return { world, ada, laptop, wire, directory: options.directory }
}

for (const state of ['closed', 'closing']) {
  test(`a member with a second device logs out of a ${state} vault`, async t => {
    const { ada, laptop, directory } = await setUp(t)
    const closing = ada.close()
    if (state === 'closed') await closing
    assert.equal(await logOut({ directory }), true)
    assert.deepEqual(filesIn(directory).filter(path => path.includes('vault')), [])
    await eventually(() => devicesOf(laptop), ['laptop'])
    await eventually(() => titlesOf(laptop), ['Diary'])
  })
}

test('the key stays if the second device has logged out since the vault was closed', async t => {
  const { world, ada, laptop, directory } = await setUp(t)
  await ada.close()
  await laptop.close()
  const { options } = await world.device('laptop')
  await logOut({ directory: options.directory })
  await assert.rejects(logOut({ directory }), { code: 'last-key' })
  const back = await world.reopen('Ada', ada)
  assert.equal(back.access, 'owner')
})

test('the key stays if the second device has logged out of its closed vault with confirm', async t => {
  const { world, laptop, directory } = await setUp(t)
  await laptop.close()
  const { options } = await world.device('laptop')
  await logOut({ directory: options.directory, confirm: () => true })
  await assert.rejects(logOut({ directory }), { code: 'last-key', message: /signed in and online/ })
})

test('the key stays while no daemon can tell whether the second device is still there', async t => {
  const { ada, wire, directory } = await setUp(t)
  await ada.close()
  wire.disconnect()
  await assert.rejects(logOut({ directory }), { code: 'last-key' })
})

test('a device that has been removed logs out offline', async t => {
  const { ada, laptop, wire, directory } = await setUp(t)
  await laptop.remove(ada.device)
  await eventually(() => ada.access, 'removed')
  wire.disconnect()
  assert.equal(await logOut({ directory }), true)
})
