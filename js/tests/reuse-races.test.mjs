// A tombstone reaches a connection that is still loading the document, and does not know its version.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { RawSession } from '../dist/generated/bindings.js'
import { Catalogue } from '../dist/storage/catalogue.js'
import { Log } from '../dist/storage/log.js'
import { Backend, openDoc, test } from './support/devices.mjs'
import { Daemon, defer, until } from './support/index.mjs'
import { Wire } from './support/wire.mjs'

const NAME = 'notes/a'

/** A device writes offline while the name is reused. It connects with a stale entry, and cannot read until the daemon has answered. */
async function race(t, { hasOldDocument }) {
  const daemon = await Daemon.start(t)
  const [wire, backend] = [await Wire.start(t, daemon), new Backend(daemon)]
  const record = t.mock.method(Catalogue.prototype, 'record')
  await backend.put(NAME, { title: 'old' })
  if (!hasOldDocument) wire.disconnect()
  const doc = await openDoc(t, { server: wire.url })
  if (hasOldDocument) await doc.whenSynced()
  wire.disconnect()
  doc.put('pinned', true)
  const file = await doc.attach(randomBytes(100))
  await doc.whenStored()
  await backend.delete(NAME)
  await backend.request(`reuse/${NAME}`, { method: 'POST' })
  await backend.put(NAME, { title: 'new' })

  const [{ read }, { receive }] = [Log.prototype, RawSession.prototype]
  let mayRead = false
  defer(t, () => (mayRead = true))
  t.mock.method(Log.prototype, 'read', async function () {
    await until('the daemon has announced the tombstone', () => mayRead)
    return read.call(this)
  })
  t.mock.method(RawSession.prototype, 'receive', function (...args) {
    receive.apply(this, args)
    mayRead ||= this.isNameReused(NAME)
  })
  // Two copies that write at the same time also leave a record that the entry does not describe.
  record.mock.calls[0].this.record({ name: NAME, added: ['undescribed'], removed: [] })
  wire.connect()
  return { backend, doc, file }
}

test('a new device with a stale entry adds what it has written to the document that has the name now', async t => {
  const { backend, doc, file } = await race(t, { hasOldDocument: false })
  await doc.whenSynced()
  assert.deepEqual(await backend.read(NAME), { pinned: true, title: 'new' })
  assert.equal(await backend.fileStatus(NAME, file), 200)
})

test('a copy of the deleted document with a stale entry stays out of the new one', async t => {
  const { backend, doc, file } = await race(t, { hasOldDocument: true })
  await assert.rejects(doc.whenSynced(), { code: 'deleted' })
  assert.deepEqual(await backend.read(NAME), { title: 'new' })
  assert.equal(await backend.fileStatus(NAME, file), 404)
})
