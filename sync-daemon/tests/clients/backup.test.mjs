// Yjs and automerge-repo clients find their documents on a daemon that was restored from a backup.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, sameState, saved, yWebsocket } from './support/yjs.mjs'

test('clients continue on a restored daemon, and bring the edits that the backup lacks', async t => {
  const scratch = mkdtempSync(join(tmpdir(), 'sync-daemon-backup-'))
  defer(t, () => rmSync(scratch, { recursive: true }))
  const file = join(scratch, 'backup')
  const daemon = await Daemon.start(t)
  const writer = hocuspocus(t, daemon, 'page')
  const text = writer.doc.getText('text')
  text.insert(0, 'saved, and deleted')
  text.delete(5, 13)
  writer.doc.getXmlFragment('body').push([element('heading', { level: 1 }, 'Title 🚀')])
  await saved(writer)
  const { repo } = await connectRepo(t, daemon)
  const board = repo.create({ cards: ['saved'] })
  await until('the daemon has the board', async () => (await daemon.read(board.url))?.cards)
  const page = await daemon.read('yjs/page')

  await daemon.command('backup', file)
  text.insert(5, ' and later')
  board.change(doc => doc.cards.push('later'))
  await saved(writer)
  await until('the daemon has the later card', async () => (await daemon.read(board.url)).cards.length === 2)
  await daemon.stop('SIGKILL')

  // A daemon that these clients do not know shows what the backup has.
  const restore = target => execFileSync(target.binary, ['restore', file, '--data-dir', target.dataDir], { stdio: 'pipe' })
  const copy = await Daemon.create(t)
  restore(copy)
  await copy.start()
  assert.deepEqual(await copy.read('yjs/page'), page)
  assert.deepEqual([...(await openDocument(t, copy, board.url)).doc().cards], ['saved'])

  rmSync(daemon.dataDir, { recursive: true })
  restore(daemon)
  await daemon.start()
  const reader = yWebsocket(t, daemon, 'page')
  await until('a new client has all edits', () => sameState(reader.doc, writer.doc))
  assert.equal(reader.doc.getText('text').toString(), 'saved and later')
  await until('the later card is back', async () => (await daemon.read(board.url)).cards.length === 2)
})
