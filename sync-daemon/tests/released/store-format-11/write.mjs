// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { freeze, freezeBackup, freezeJson, readTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'
import { Writer } from '../content.mjs'

const SAMPLE = new URL('./', import.meta.url)

test('write the sample', async t => {
  const daemon = await Daemon.create(t)
  const writer = new Writer(t, daemon)
  await daemon.start([...writer.args, '--retention', 'notes/=36500d'])
  await writer.writeFirstPart()

  // A large document is compacted into blocks when it is next read from the store.
  await daemon.restart('SIGTERM')
  await new Backend(daemon, writer.admin).json('doc/large')
  await until('nothing is left to compact', async () => {
    const headers = { authorization: `Bearer ${writer.admin}` }
    const response = await fetch(`http://127.0.0.1:${daemon.port}/metrics`, { headers })
    return /documents_to_compact 0/.test(await response.text())
  })

  // With a period, the daemon would move the log into the tables by itself.
  await daemon.stop('SIGTERM')
  await daemon.start(writer.args)
  await writer.writeSecondPart()
  const answers = await writer.finish()
  await freezeBackup(t, SAMPLE, daemon, '--access-token', writer.admin)
  await daemon.stop('SIGKILL')

  const files = readTree(daemon.dataDir)
  const tables = new Map(files).get('store.redb')
  assert.ok(!tables.includes('notes/log'), 'the log has been moved into the tables')
  freeze(new URL('data/', SAMPLE), files)
  freezeJson(SAMPLE, 'answers.json', answers)
})
