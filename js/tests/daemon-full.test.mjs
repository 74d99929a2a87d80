// While a daemon's disk was full, the status only said `syncing`. Mounting the small file system needs root on Linux.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createVault } from '@sync-daemon/crdt/vault'
import { eventually, newDirectory, openDoc, openNotes, SYNCED, test } from './support/devices.mjs'
import { daemonWithKeys, defer } from './support/index.mjs'

const skip = (process.platform !== 'linux' || process.getuid() !== 0) && 'needs root on Linux'
const DISK_MIB = 32

async function daemonOnSmallDisk(t) {
  const { daemon, sign } = await daemonWithKeys(t)
  await daemon.stop('SIGKILL')
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m`, 'tmpfs', daemon.dataDir])
  defer(t, () => execFileSync('umount', ['-l', daemon.dataDir]))
  await daemon.start()
  const ballast = join(daemon.dataDir, 'ballast')
  return {
    options: { server: daemon.url, token: sign({ sub: 'ada', write: ['notes/*', 'vaults/*'] }) },
    fill: () => assert.throws(() => writeFileSync(ballast, Buffer.alloc(DISK_MIB << 20)), { code: 'ENOSPC' }),
    makeRoom: () => rmSync(ballast),
  }
}

test('every status with waiting changes says that the disk is full, until it has room', { skip }, async t => {
  const { options, fill, makeRoom } = await daemonOnSmallDisk(t)
  const directory = newDirectory(t)
  const notes = await openNotes(t, { ...options, directory })
  const otherTab = await openNotes(t, { ...options, directory })
  const note = await notes.open('notes/a')
  const idle = await notes.open('notes/idle')
  const single = await openDoc(t, { ...options, name: 'notes/single' })
  const uploader = await openDoc(t, { ...options, name: 'notes/upload' })
  const { vault } = await createVault({ ...options, directory: newDirectory(t), name: 'Ada' })
  defer(t, () => vault.close())
  const secret = await vault.open('secret')
  const waiting = [notes, otherTab, note, single, uploader, vault, secret]
  await Promise.all(waiting.map(source => source.whenSynced()))

  fill()
  // This is larger than the log, which has its space already.
  note.put('large', randomBytes(2 << 20))
  await eventually(() => note.status.error?.code, 'daemon-full')
  single.put('title', 'Lisbon')
  secret.put('title', 'Porto')
  await uploader.attach(randomBytes(100))
  await eventually(() => waiting.map(({ status }) => `${status.state} ${status.error?.code}`), waiting.map(() => 'syncing daemon-full'))
  assert.deepEqual(idle.status, SYNCED)

  const synced = Promise.all(waiting.map(source => source.whenSynced()))
  makeRoom()
  await synced
  await eventually(() => waiting.map(({ status }) => status), waiting.map(() => SYNCED))
  note.put('title', 'Faro')
  assert.equal(note.status.error, undefined)
})
