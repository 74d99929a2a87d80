// Compaction drops deleted Yjs content that nothing keeps, in both stores and in memory, and no client notices.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { describe, test } from 'node:test'
import * as Y from 'yjs'
import { Backend } from './support/backend.mjs'
import { Daemon, env } from './support/daemon.mjs'
import { hasSecret, overwrite, SECRET, typeAndDelete } from './support/erasure.mjs'
import { Postgres, Redis, skip, url } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, sameState, saved, synced, watchReader, yWebsocket } from './support/yjs.mjs'

const KEEP_ALL = ['--yjs-keep-deleted', 'yjs/']

/** Each starts the daemons of a writer and of a reader. `stored` is the size of a document's rows. */
const STORES = {
  async 'the embedded store'(t, ...args) {
    const daemon = await Daemon.start(t, ...args)
    const stored = async name => (await new Backend(daemon).json(`docs?prefix=${name}`)).docs[0].bytes
    const isCompacted = async () => {
      const { done, waiting } = (await new Backend(daemon).json('status')).compaction
      return done > 0 && waiting === 0
    }
    return { daemons: [daemon, daemon], store: [], stored, isCompacted }
  },
  async 'a fleet'(t, ...args) {
    const [postgres, redis] = [await Postgres.create(t), await Redis.start(t)]
    await postgres.startAsPrimary()
    const store = ['--store', url(postgres), '--bus', `redis://127.0.0.1:${redis.port}`]
    const daemons = [await Daemon.start(t, ...store, ...args), await Daemon.start(t, ...store, ...args)]
    const stored = async name => Number(await postgres.sql(`SELECT sum(length(deltas)) FROM sync_deltas WHERE name = '${name}'`))
    const isCompacted = async () => await postgres.sql('SELECT min(base_seq) FROM sync_documents') !== '0'
    return { daemons, store, stored, isCompacted }
  },
}

for (const [name, start] of Object.entries(STORES)) {
  describe(name, { skip: name === 'a fleet' && skip }, () => {
    test('replaced values do not pile up, and undo, versions and offline edits still work', async t => {
      const { daemons: [first, second], store, stored } = await start(t)
      const [writer, reader] = [hocuspocus(t, first, 'board'), await synced(yWebsocket(t, second, 'board'))]
      const [text, body] = [writer.doc.getText('text'), writer.doc.getXmlFragment('body')]
      await saved(writer)
      body.push([element('list', {}, element('item', {}, 'nested'))])
      await overwrite(writer, 1)
      await new Backend(first).saveVersion('yjs/board', 'early')
      const early = await first.read('yjs/board')
      const offline = await typeAndDelete(writer)
      offline.getText('text').insert(5, 'offline')
      const undo = new Y.UndoManager(body)
      body.delete(0)

      await until('the reader has the value', () => reader.doc.getMap('map').has('scene'))
      const faults = watchReader(reader, doc => doc.getMap('map').has('scene') ? undefined : 'saw no value')
      await overwrite(writer, 40)
      await until('the store has dropped the old values', async () => await stored('yjs/board') < 1_700_000)
      // A daemon that keeps all it gets shows what the reader's daemon has in memory.
      const witness = await Daemon.start(t, '--peer', second.url, ...KEEP_ALL)
      await until('the witness has the room', () => witness.read('yjs/board'))
      const inMemory = await new Backend(witness).download('yjs/board')
      assert.ok(inMemory.length < 700_000 && !inMemory.includes(SECRET), `${inMemory.length} bytes`)

      undo.undo()
      hocuspocus(t, second, 'board', { doc: offline })
      const late = yWebsocket(t, witness, 'board')
      await until('all have converged', () => [offline, reader.doc, late.doc].every(doc => sameState(doc, writer.doc)))
      assert.equal(text.toString(), '<offline>')
      assert.equal(late.doc.getXmlFragment('body').toString(), '<list><item>nested</item></list>')
      assert.deepEqual(faults, [])

      await saved(writer)
      const latest = await first.read('yjs/board')
      await first.stop('SIGTERM')
      await first.start([...store, ...KEEP_ALL])
      assert.deepEqual(await first.read('yjs/board'), latest)
      assert.ok(!await hasSecret(first, 'yjs/board'))
      assert.deepEqual(await new Backend(first).json('version/yjs/board?id=early'), early)
      await new Backend(first).restore('yjs/board', 'early')
      const restored = await first.read('yjs/board')
      assert.deepEqual([restored.map, restored.body], [early.map, early.body])
    })

    test('a large value is dropped when it is deleted, or after an upgrade at the next edit', async t => {
      const { daemons: [, daemon], store, stored } = await start(t, ...KEEP_ALL)
      const writers = ['before', 'after'].map(room => hocuspocus(t, daemon, room))
      for (const writer of writers) {
        writer.doc.getMap('map').set('file', new Uint8Array(randomBytes(2_000_000)))
        await saved(writer)
      }
      writers[0].doc.getMap('map').delete('file')
      await saved(writers[0])
      await daemon.stop('SIGTERM')
      await daemon.start(store)
      assert.ok(await stored('yjs/before') > 2_000_000 && await stored('yjs/after') > 2_000_000)
      writers[0].doc.getMap('map').set('title', 'edited')
      writers[1].doc.getMap('map').delete('file')
      for (const name of ['yjs/before', 'yjs/after']) await until(`${name} has shrunk`, async () => await stored(name) < 1000)
    })

    test('--yjs-keep-deleted and retention periods keep deleted content', async t => {
      const args = ['--yjs-keep-deleted', 'yjs/flag', '--retention', 'yjs/period=30d,yjs/forever=forever']
      const { daemons: [daemon], store, isCompacted } = await start(t, ...args)
      const rooms = ['flag', 'period', 'forever', 'other']
      for (const room of rooms) {
        const writer = hocuspocus(t, daemon, room)
        await typeAndDelete(writer)
        await overwrite(writer, room === 'other' ? 25 : 8)
        writer.close()
      }
      await until('the rooms are compacted', isCompacted)
      await daemon.stop('SIGTERM')
      // This command does not know the settings, so it must drop nothing.
      if (store.length === 0) execFileSync(daemon.binary, ['compact', '--data-dir', daemon.dataDir], { env, stdio: 'pipe' })
      await daemon.start([...store, ...KEEP_ALL])
      for (const room of rooms) assert.equal(await hasSecret(daemon, `yjs/${room}`), room !== 'other', room)
    })
  })
}
