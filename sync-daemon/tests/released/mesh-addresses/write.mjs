// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { offline, writeTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'

test('write the sample', async t => {
  const start = (name, ...args) => Daemon.start(t, '--name', name, '--mesh', '--cluster', 'shops', ...args)
  const seed = await start('seed')
  const toSeed = ['--peer', `ws://127.0.0.1:${seed.port}`]
  await start('whole', ...toSeed)
  await start('partial', '--only', 'jobs/', ...toSeed)
  const retired = await start('retired', ...toSeed)

  const file = join(seed.dataDir, 'mesh.json')
  const saved = () => existsSync(file) ? JSON.parse(readFileSync(file)).members : []
  await until('the seed has saved all addresses', () => saved().length === 4)
  await retired.stop('SIGTERM')
  await until('the member is missing', async () => {
    const { members } = await new Backend(seed).json('status')
    return members.some(({ name, connected }) => name === 'retired' && !connected)
  })
  offline('peers', 'retire', 'retired', '--to', `127.0.0.1:${seed.port}`)
  await until('the seed has saved the retirement', () => saved().some(member => member.is_retired))
  writeTree(fileURLToPath(new URL('./', import.meta.url)), [['mesh.json', readFileSync(file)]])
})
