// A backup reported the documents that a deleted prefix had just removed as missing, and failed.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'
import { newFolder, offline } from './support/samples.mjs'

test('a backup is whole while the documents of a deleted prefix are being removed', async t => {
  const daemon = await Daemon.start(t)
  const backend = new Backend(daemon)
  // A backup lists 256 names at a time, so a whole page of removed ones comes before the last document.
  for (let batch = 0; batch < 30; batch++) {
    await Promise.all(Array.from({ length: 20 }, (_, n) => backend.put(`old/${batch}/${n}`, { n })))
  }
  await backend.put('young', { kept: true })
  await backend.succeed('DELETE', 'docs?prefix=old/')

  for (let round = 0; round < 3; round++) {
    const backup = join(newFolder(t), 'backup.bin')
    await daemon.command('backup', backup)
    const restored = await Daemon.create(t)
    offline('restore', backup, '--data-dir', restored.dataDir)
    await restored.start()
    assert.deepEqual(await restored.read('young'), { kept: true })
    assert.equal((await new Backend(restored).request('GET', 'doc/old/0/0')).status, 410)
  }
  assert.doesNotMatch(daemon.log, /ERROR|damaged/)
})
