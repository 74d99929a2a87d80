// Writes the samples with the daemon that SYNC_DAEMON names; see README.md.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Backend } from '../../clients/support/backend.mjs'
import { Daemon } from '../../clients/support/daemon.mjs'
import { Database } from '../../clients/support/database.mjs'
import { freeze, freezeBackup, freezeJson, readTree } from '../../clients/support/samples.mjs'
import { until } from '../../clients/support/wait.mjs'
import { FILES, LARGE, pathOf } from '../content.mjs'

const AUTOMERGE = 'automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu'
const WITH_BASES = ['list', 'yjs/list', AUTOMERGE]
const MOVABLE = 'movable=/todo/*&movable=/done/*'
const FINISH_CARD = [{ op: 'move', from: '/todo/0', path: '/done/-' }]
/** A base is stored as a delta only if that is much smaller than its snapshot. */
const PADDING = Array.from({ length: 600 }, (_, n) => n).join(' ')

async function reuse(backend, name) {
  await backend.put(name, { title: 'Old' })
  await backend.succeed('DELETE', `doc/${name}`)
  await backend.succeed('POST', `reuse/${name}`)
}

async function writeFirstPart(daemon) {
  const backend = new Backend(daemon)
  const board = { todo: [{ id: 1 }, { id: 2 }, { id: 3 }], done: [] }
  for (const [name, content] of Object.entries({ board, large: { ...board, numbers: LARGE } })) {
    await backend.put(`${name}?${MOVABLE}`, content)
    await backend.patch(`${name}?${MOVABLE}`, FINISH_CARD)
    await backend.saveVersion(name, 'first')
  }
  for (const name of ['notes/a', 'notes/a', 'notes/free', 'yjs/page']) await reuse(backend, name)
  await backend.put('notes/a', { title: 'Third' })
  await backend.saveVersion('notes/a', 'first')
  await backend.succeed('PUT', pathOf(FILES.small), { 'content-type': 'text/plain' }, FILES.small)
  await backend.put('yjs/page', { page: { title: 'Second' } })
  await daemon.command('add', '--type', 'OrCounter', 'stock', '5')
}

/** Returns the content of `answers.json`. */
async function writeSecondPart(daemon) {
  const backend = new Backend(daemon)
  const bases = []
  for (const name of WITH_BASES) {
    await backend.put(name, { items: [{ n: 0 }], padding: { text: PADDING } })
    for (const n of [1, 2]) {
      const { etag } = await backend.succeed('GET', `doc/${name}?keep=true`)
      bases.push({ name, base: etag })
      await backend.patch(name, [{ op: 'add', path: '/items/0', value: { n } }])
    }
  }
  await reuse(backend, 'notes/late')
  await backend.put('notes/late', { title: 'Second' })
  for (const name of ['board', 'large']) await backend.patch(`${name}?${MOVABLE}`, FINISH_CARD)
  await daemon.command('add', 'stock', '2')

  const documents = ['board', 'notes/a', 'notes/late', 'yjs/page', 'stock'].map(name => `doc/${name}`)
  const answers = {}
  for (const path of [...documents, 'version/board?id=first', 'version/notes/a?id=first']) answers[path] = await backend.json(path)
  return { bases, answers }
}

test('write the data directory and its backup', async t => {
  const sample = new URL('embedded/', import.meta.url)
  const daemon = await Daemon.start(t)
  await writeFirstPart(daemon)
  // A large document is compacted into blocks when it is next read from the store.
  await daemon.restart('SIGTERM')
  await daemon.read('large')
  await until('nothing is left to compact', async () => {
    const response = await fetch(`http://127.0.0.1:${daemon.port}/metrics`)
    return /documents_to_compact 0/.test(await response.text())
  })
  await daemon.restart('SIGTERM')
  const answers = await writeSecondPart(daemon)
  await freezeBackup(t, sample, daemon)
  await daemon.stop('SIGKILL')
  assert.doesNotMatch(daemon.log, /ERROR/)
  freeze(new URL('data/', sample), readTree(daemon.dataDir))
  freezeJson(sample, 'answers.json', answers)
})

test('write the database', async t => {
  const sample = new URL('postgres/', import.meta.url)
  const database = await Database.start(t)
  const member = await Daemon.start(t, '--store', database.url())
  await writeFirstPart(member)
  const answers = await writeSecondPart(member)
  await member.stop('SIGTERM')
  const dump = await database.dump('--no-owner', '--no-privileges')
  // Older versions of psql do not know these commands.
  freeze(sample, [['dump.sql', dump.replace(/^\\(un)?restrict .*\n/gm, '')]])
  freezeJson(sample, 'answers.json', answers)
})
