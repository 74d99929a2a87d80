// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { freezeJson, writeTree } from '../../clients/support/samples.mjs'

const SAMPLE = new URL('./', import.meta.url)

test('write the sample', async t => {
  const daemons = {}
  for (const name of ['desktop', 'laptop']) daemons[name] = await Daemon.start(t, '--name', name, '--pair-listen', '127.0.0.1:0')
  const printed = await daemons.desktop.command('pair', '--write', 'notes/*', '--read', 'news/*')
  const ticket = printed.trim()
  await daemons.laptop.command('join', ticket)

  const answers = { ticket }
  for (const [name, daemon] of Object.entries(daemons)) {
    const { devices } = await new Backend(daemon).json('devices')
    answers[name] = devices.map(({ id, name, read, write, mirrored }) => ({ id, name, read, write, mirrored }))
    await daemon.stop('SIGTERM')
    const saved = readFileSync(join(daemon.dataDir, 'devices.json'))
    writeTree(import.meta.dirname, [[`${name}/devices.json`, saved]])
  }
  freezeJson(SAMPLE, 'answers.json', answers)
})
