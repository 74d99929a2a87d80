// The initial content, rights and deleted prefix that a released app stored still count; see fixtures/rights-and-initial-content.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { newKeys } from '../../sync-daemon/tests/clients/support/daemon.mjs'
import { readJson, startFromBackup, thaw } from '../../sync-daemon/tests/clients/support/samples.mjs'
import { Backend, eventually, newDirectory, test } from './support/devices.mjs'
import { defer } from './support/index.mjs'
import { platforms } from './support/second-layout.mjs'
import { Wire } from './support/wire.mjs'

const APP = new URL('fixtures/rights-and-initial-content/app.mjs', import.meta.url)

/** Starts the daemon of a sample. Its device is not connected yet. */
async function startDaemon(t, sample, device) {
  const { keys, sign } = newKeys()
  const daemon = await startFromBackup(t, sample, '--keys', keys, ...device.args)
  const wire = await Wire.start(t, daemon)
  wire.disconnect()
  const token = sign(readJson(sample, 'answers.json').grant)
  return { wire, backend: new Backend(daemon, token), options: { server: wire.url, token, ...device.options } }
}

for (const [platform, start] of Object.entries(platforms)) {
  const sample = new URL(`${platform}/`, APP)
  const { server: previousServer, boards, names, unsent, canWrite } = readJson(sample, 'answers.json')

  test(`boards with initial content and rights open offline in ${platform}, and then send what was unsent`, async t => {
    const device = await start(t, APP)
    await device.restore(JSON.parse(readFileSync(join(thaw(sample, newDirectory(t)), 'stored.json'))))
    const { wire, backend, options } = await startDaemon(t, sample, device)
    await device.call('open', { ...options, previousServer })
    defer(t, () => device.call('close'))

    assert.deepEqual(await device.call('names'), names)
    await eventually(() => device.call('unsent'), unsent)
    for (const [name, right] of Object.entries(canWrite)) assert.equal(await device.call('canWrite', name), right, name)
    for (const [kind, board] of Object.entries(boards)) {
      assert.deepEqual(await device.call('read', `notes/own/${kind}`), board, kind)
      assert.deepEqual(await device.call('board', kind), board, `${kind}, initialized again`)
    }
    assert.equal(await device.call('attached', 'notes/own/ticket'), 'Seat 12A')
    assert.deepEqual(await device.call('read', 'notes/own/old/edited'), { name: 'notes/own/old/edited', late: true })

    await device.call('discard', 'notes/own/old/edited')
    wire.connect()
    await device.call('sync')
    for (const [kind, board] of Object.entries(boards)) assert.deepEqual(await backend.read(`notes/own/${kind}`), board, kind)
    const { file } = await backend.read('notes/own/ticket')
    assert.equal(await (await backend.request(`attachment/${file.hash}/notes/own/ticket`)).text(), 'Seat 12A')
    assert.deepEqual(await backend.names(), names)
  })
}

test('a new device with a declared schema shows the initial cards of each released board once', async t => {
  const sample = new URL('node/', APP)
  const device = await platforms.node(t, APP)
  const { wire, options } = await startDaemon(t, sample, device)
  await device.call('open', options)
  defer(t, () => device.call('close'))
  const { boards } = readJson(sample, 'answers.json')
  for (const kind of Object.keys(boards)) await device.call('declaredBoard', kind)

  wire.connect()
  await device.call('sync')
  for (const [kind, board] of Object.entries(boards)) {
    // The daemon lacks what the sample's device has typed offline.
    await eventually(() => device.call('declaredBoard', kind), { ...board, todo: [{ ...board.todo[0], notes: 'tea' }] })
  }
})
