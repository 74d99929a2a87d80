// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { shows } from '../../clients/support/database.mjs'
import { freezeJson, writeTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'

const SAMPLE = new URL('./', import.meta.url)
/** The id of a device that never existed. */
const LOST = 'a'.repeat(52)

const read = (daemon, file) => readFileSync(join(daemon.dataDir, file))

test('write the sample', async t => {
  const start = name => Daemon.start(t, '--name', name, '--pair-listen', '127.0.0.1:0')
  const desktop = await start('desktop')
  const laptop = await start('laptop')
  const ticket = await desktop.command('pair', '--write', 'notes/*', '--write', 'drafts/*', '--read', 'news/*')
  const { port } = JSON.parse(read(desktop, 'devices.json'))
  await laptop.command('join', ticket.trim(), '--address', `127.0.0.1:${port}`)
  await desktop.command('share', 'laptop', '--withdraw', 'drafts/*')
  await desktop.command('share', 'laptop', '--write', 'photos/*')
  await laptop.command('share', 'desktop', '--write', 'photos/*')
  await desktop.command('put', 'photos/first', 'n=1')
  await shows(laptop, 'photos/first', { n: 1 })
  await laptop.command('revoke', '--device', LOST)
  await desktop.command('revoke', '--user', 'eve')
  await until('the laptop has stored the revocation', () => read(laptop, 'revocations.json').includes('"eve"'))

  const answers = { revocations: await new Backend(laptop).json('revocations') }
  for (const [name, daemon] of Object.entries({ desktop, laptop })) {
    const { devices } = await new Backend(daemon).json('devices')
    answers[name] = devices.map(({ id, name, read, write, mirrored, paired_ms }) => ({ id, name, read, write, mirrored, paired_ms }))
    await daemon.stop('SIGTERM')
    writeTree(import.meta.dirname, [[`${name}/devices.json`, read(daemon, 'devices.json')]])
  }
  writeTree(import.meta.dirname, [['laptop/revocations.json', read(laptop, 'revocations.json')]])
  freezeJson(SAMPLE, 'answers.json', answers)
})
