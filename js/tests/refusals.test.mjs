// Edits reach the daemon whoever wrote them and whatever the clocks say, or else the app is told why not.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { open } from '@sync-daemon/crdt'
import { Daemon, daemonWithKeys, defer, until } from './support/index.mjs'

function newDirectory(t) {
  const directory = mkdtempSync(join(tmpdir(), 'crdt-refusals-'))
  defer(t, () => rmSync(directory, { recursive: true, force: true }))
  return directory
}

async function openDoc(t, options) {
  const doc = await open({ name: 'notes', directory: options.directory ?? newDirectory(t), ...options })
  defer(t, () => doc.close())
  return doc
}

/** Ada leaves an unsent edit on a device, and Bob continues there. */
async function switchUsers(t, ...args) {
  const { daemon, keys, sign } = await daemonWithKeys(t)
  const options = { server: daemon.url, directory: newDirectory(t) }
  const as = sub => openDoc(t, { ...options, token: sign({ sub, write: ['*'] }) })
  const ada = await as('ada')
  ada.put('synced', true)
  await ada.whenSynced()
  await daemon.stop('SIGTERM')
  ada.put('unsent', true)
  await ada.close()
  await daemon.start(['--keys', keys, ...args])
  const bob = await as('bob')
  bob.put('bob', true)
  return { bob, openAs: sub => openDoc(t, { server: daemon.url, token: sign({ sub, write: ['*'] }) }), daemon, keys }
}

test('the next user of a device delivers the unsent edits of the previous one', async t => {
  const { bob, openAs } = await switchUsers(t)
  await bob.whenSynced()
  const reader = await openAs('carol')
  await reader.whenSynced()
  assert.deepEqual(reader.toJSON(), { bob: true, synced: true, unsent: true })
})

test('with --strict-authors, that user is told until the edits are accepted', async t => {
  const { bob, daemon, keys } = await switchUsers(t, '--strict-authors', '*')
  await assert.rejects(bob.whenSynced(), { code: 'edits-refused', message: /belongs to someone else/ })
  assert.equal(bob.status.error.code, 'edits-refused')
  await daemon.stop('SIGTERM')
  await daemon.start(['--keys', keys])
  await until('the edits are synced', () => bob.status.state === 'synced' && bob.status.error === undefined)
})

/** Makes an edit while the clock of this process is ahead. */
function putAhead(t, doc, aheadMs) {
  const clock = t.mock.method(Date, 'now', () => Math.round(performance.timeOrigin + performance.now()) + aheadMs)
  doc.put('early', true)
  clock.mock.restore()
}

test('an edit with a timestamp in the future reaches the daemon and other devices', async t => {
  const { url: server } = await Daemon.start(t)
  const [fast, other] = [await openDoc(t, { server }), await openDoc(t, { server })]
  putAhead(t, fast, 86_400_000)
  await fast.whenSynced()
  await until('the other device has the edit', () => other.has('early'))
})

test('with --max-drift-s, its sender is told until the time has come', async t => {
  const { url: server } = await Daemon.start(t, '--max-drift-s', '0')
  const doc = await openDoc(t, { server })
  await doc.whenSynced()
  putAhead(t, doc, 4000)
  await assert.rejects(doc.whenSynced(), { code: 'clock-skew' })
  await until('the edit is synced', () => doc.status.state === 'synced' && doc.status.error === undefined)
})
