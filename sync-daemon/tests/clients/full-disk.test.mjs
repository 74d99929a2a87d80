// A daemon whose disk fills up and gets room again. Mounting the small file system needs root on Linux.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, synced } from './support/yjs.mjs'

const skip = (process.platform !== 'linux' || process.getuid() !== 0) && 'needs root on Linux'

test('Hocuspocus: edits made on a full disk are acknowledged once it has room', { skip }, async t => {
  const daemon = await Daemon.start(t)
  const dir = daemon.dataDir
  await daemon.stop('SIGKILL')
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16m', 'tmpfs', dir])
  defer(t, () => execFileSync('umount', ['-l', dir]))
  await daemon.start()
  const writer = await synced(hocuspocus(t, daemon, 'room'))
  const reader = await synced(hocuspocus(t, daemon, 'room'))
  await saved(writer)

  assert.throws(() => writeFileSync(join(dir, 'ballast'), Buffer.alloc(16 << 20)), { code: 'ENOSPC' })
  // This is larger than the log, which has its space already.
  writer.doc.getMap('map').set('large', new Uint8Array(randomBytes(2 << 20)))
  await until('the disk is full', () => daemon.log.includes('the disk is full'))
  writer.doc.getText('text').insert(0, 'typed meanwhile')
  await until('the edit is relayed', () => reader.doc.getText('text').length > 0)
  assert.ok(writer.provider.hasUnsyncedChanges)

  rmSync(join(dir, 'ballast'))
  await saved(writer)
  await until('the recovery is logged', () => daemon.log.includes('the disk has room again'))
  writer.close()
  reader.close()
  await daemon.restart('SIGKILL')
  const later = await synced(hocuspocus(t, daemon, 'room'))
  assert.equal(later.doc.getText('text').toString(), 'typed meanwhile')
})
