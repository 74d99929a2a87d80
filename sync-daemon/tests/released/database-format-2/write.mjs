// Writes the sample with the daemon that SYNC_DAEMON names; see README.md.
import { test } from 'node:test'
import { Daemon } from '../../clients/support/daemon.mjs'
import { Database, write } from '../../clients/support/database.mjs'
import { freeze, freezeJson } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'
import { Writer } from '../content.mjs'

const SAMPLE = new URL('./', import.meta.url)

test('write the sample', async t => {
  const database = await Database.start(t)
  const store = ['--store', database.url()]

  // A member replaces 512 commits to a document by one snapshot.
  const member = await Daemon.start(t, ...store)
  for (let n = 0; n < 515; n++) await write(member, 'compacted', { n })
  const isCompacted = "SELECT 1 FROM sync_documents WHERE name = 'compacted' AND base_seq > 0"
  await until('the document is compacted', () => database.sql(isCompacted))
  await write(member, 'compacted', { after: true })
  await member.stop('SIGTERM')

  const writer = new Writer(t, member)
  await member.start([...store, ...writer.args, '--retention', 'notes/=36500d'])
  await writer.writeFirstPart()
  // A restart of the database begins a second epoch.
  await member.stop('SIGTERM')
  await database.server.crash()
  await database.server.start()
  await member.start()
  await writer.writeSecondPart()
  const answers = await writer.finish()
  await member.stop('SIGTERM')

  const dump = await database.dump('--no-owner', '--no-privileges')
  // Older versions of psql do not know these commands.
  const portable = dump.replace(/^\\(un)?restrict .*\n/gm, '')
  freeze(SAMPLE, [['dump.sql', portable]])
  freezeJson(SAMPLE, 'answers.json', answers)
})
