// A Yjs client only ever sees states that some writer had: on first sync, live, after reconnecting, and across daemons.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, test } from 'node:test'
import * as Y from 'yjs'
import { Daemon, ring } from './support/daemon.mjs'
import { Relay } from './support/relay.mjs'
import { until } from './support/wait.mjs'
import { PROVIDERS, sameState, synced, upload, watchReader, yWebsocket } from './support/yjs.mjs'

const LARGE = 1_500_000

/** Replaces the whole text with one repeated letter, and records that letter and the length, in one transaction. */
function fill(doc, letter, length) {
  const text = doc.getText('text')
  doc.transact(() => {
    text.delete(0, text.length)
    text.insert(0, letter.repeat(length))
    doc.getMap('meta').set('filling', { letter, length })
  })
}

function findTear(doc) {
  const { letter, length } = doc.getMap('meta').get('filling') ?? { letter: '', length: 0 }
  const text = doc.getText('text').toString()
  if (text !== letter.repeat(length)) return `saw ${text.length} characters in place of ${length} times "${letter}"`
}

/** Lets three authors fill a document in turn. Their ids are out of order, so sending by id does not follow causality. */
function fillByThreeAuthors(doc) {
  for (const [clientID, letter] of [[20, 'a'], [30, 'b'], [10, 'c']]) {
    doc.clientID = clientID
    fill(doc, letter, LARGE)
  }
  return doc
}

const caughtUp = (readers, doc) => until('the readers have every edit', () => readers.every(reader => sameState(reader.doc, doc)))

for (const [provider, connect] of PROVIDERS) {
  describe(provider, () => {
    test('a large live transaction arrives whole at the same daemon and at a linked one', async t => {
      const near = await Daemon.start(t)
      const far = await Daemon.start(t, '--peer', near.url)
      const [writer, ...readers] = await Promise.all([near, near, far].map(daemon => synced(connect(t, daemon, 'doc'))))
      const faults = readers.map(reader => watchReader(reader, findTear))
      for (const [letter, length] of [['a', 10], ['b', LARGE], ['c', LARGE], ['d', 10]]) {
        fill(writer.doc, letter, length)
        await caughtUp(readers, writer.doc)
      }
      assert.deepEqual(faults, [[], []])
    })

    test('the first sync of a large document by several authors is whole', async t => {
      const daemon = await Daemon.start(t)
      const original = fillByThreeAuthors(new Y.Doc())
      await upload(t, daemon, 'doc', original)
      const reader = connect(t, daemon, 'doc')
      const faults = watchReader(reader, findTear)
      await caughtUp([reader], original)
      assert.deepEqual(faults, [])
    })

    test('a client that returns with an old copy receives what it missed whole', async t => {
      const daemon = await Daemon.start(t)
      const [original, copy] = [new Y.Doc(), new Y.Doc()]
      fill(original, 'z', 10)
      Y.applyUpdate(copy, Y.encodeStateAsUpdate(original))
      await upload(t, daemon, 'doc', fillByThreeAuthors(original))
      const reader = connect(t, daemon, 'doc', { doc: copy })
      const faults = watchReader(reader, findTear)
      await caughtUp([reader], original)
      assert.deepEqual(faults, [])
    })

    test('a reader sees nothing partial while its daemon catches up over a link that breaks', async t => {
      const source = await Daemon.start(t)
      const original = fillByThreeAuthors(new Y.Doc())
      await upload(t, source, 'doc', original)
      const route = { port: undefined }
      const link = await Relay.start(t, route, { latencyMs: 20 })
      const reader = connect(t, await Daemon.start(t, '--peer', link.url), 'doc')
      const faults = watchReader(reader, findTear)
      route.port = source.port
      await until('a part of the document has crossed the link', () => link.downloaded > LARGE / 4 || sameState(reader.doc, original))
      link.cut()
      await caughtUp([reader], original)
      assert.deepEqual(faults, [])
    })

    test('small transactions stay whole on a ring, and undo restores formatting', async t => {
      const daemons = await ring(t, [0, 3, 10])
      const readers = await Promise.all(daemons.map(daemon => synced(connect(t, daemon, 'doc'))))
      const faults = readers.map(reader => watchReader(reader, findTear))
      // Each session is a new author, for whom the daemons have not chosen a route yet.
      for (let session = 0; session < 6; session++) {
        const writer = await synced(connect(t, daemons[session % 2], 'doc'))
        const title = writer.doc.getText('title')
        if (session === 0) title.insert(0, 'title')
        for (const letter of 'abcdefgh') {
          fill(writer.doc, letter, 3)
          await caughtUp([readers[session % 2]], writer.doc)
        }
        title.format(0, 5, { color: `kept ${session}` })
        const history = new Y.UndoManager(title)
        title.format(0, 5, { color: 'undone' })
        await caughtUp(readers, writer.doc)
        history.undo()
        await caughtUp(readers, writer.doc)
        assert.deepEqual(faults, [[], [], []])
        assert.deepEqual(readers[2].doc.getText('title').toDelta(), [{ insert: 'title', attributes: { color: `kept ${session}` } }])
        writer.close()
      }
    })
  })
}

/** A disconnected writer that has appended 'new' to 'old', and a reader that must never see the text empty. */
async function writerWithOfflineEdit(t) {
  const daemon = await Daemon.start(t)
  const [{ doc, provider }, reader] = await Promise.all([1, 2].map(() => synced(yWebsocket(t, daemon, 'doc'))))
  const text = doc.getText('text')
  text.insert(0, 'old')
  await caughtUp([reader], doc)
  const faults = watchReader(reader, seen => seen.getText('text').length === 0 && 'saw the deletion without the earlier insertion')
  provider.disconnect()
  text.insert(3, 'new')
  return { doc, provider, text, reader, faults }
}

test('an edit made during an aborted handshake does not overtake offline edits', async t => {
  const { doc, provider, text, reader, faults } = await writerWithOfflineEdit(t)
  provider.connect()
  const socket = provider.ws
  await once(socket, 'open') // the provider has sent its state vector, and has not read the daemon's yet
  text.delete(0, 3)
  provider.disconnect()
  await once(socket, 'close')
  provider.connect()
  await caughtUp([reader], doc)
  assert.deepEqual(faults, [])
})

test('an edit made when the provider reports that it is connected does not overtake offline edits', async t => {
  const { provider, text, reader, faults } = await writerWithOfflineEdit(t)
  provider.connect()
  provider.once('status', () => text.delete(0, 3)) // before the provider sends its state vector
  await until('the reader has both edits', () => reader.doc.getText('text').toString() === 'new')
  assert.deepEqual(faults, [])
})
