// Deleted content is not handed out, unless `--yjs-keep-deleted` asks for it.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, test } from 'node:test'
import * as Y from 'yjs'
import { Daemon } from './support/daemon.mjs'
import { referenceServer } from './support/reference.mjs'
import { until } from './support/wait.mjs'
import { element, PROVIDERS, sameState, saved, Socket, synced } from './support/yjs.mjs'

const SECRET = 'correct horse battery staple'
const picture = () => randomBytes(150_000).toString('base64')

/** Editing sessions. At each `yield` the test waits for the server to receive the edits, so it sees content before its deletion. */
const HISTORIES = {
  * 'pasted pictures'(doc) {
    const text = doc.getText('text')
    for (let paste = 0; paste < 4; paste++) {
      yield text.insertEmbed(0, { image: picture(), alt: SECRET })
      text.delete(0, 1)
    }
    text.insert(0, 'hello')
  },
  * 'typing with corrections'(doc) {
    const text = doc.getText('text')
    for (let line = 0; line < 20; line++) {
      for (const key of `line ${line}: ${SECRET}`) text.insert(text.length, key)
      yield
      for (let key = 0; key < SECRET.length; key++) text.delete(text.length - 1, 1)
    }
  },
  * 'overwritten keys'(doc) {
    const map = doc.getMap('map')
    for (let move = 0; move < 300; move++) map.set('position', { move, note: SECRET })
    yield map.set('file', new TextEncoder().encode(SECRET))
    map.set('position', 0)
    map.delete('file')
  },
  * 'removed subtrees'(doc) {
    const body = doc.getXmlFragment('body')
    const item = index => element('item', { title: SECRET }, element('paragraph', {}, `${index} ${SECRET}`))
    yield body.push([element('heading', {}, 'kept'), element('list', {}, ...Array.from({ length: 100 }, (_, index) => item(index)))])
    body.delete(1)
  },
}

/** Plays a history at a server while a witness at `witnessAt` follows it, and returns the writer's document. */
async function write(t, connect, server, room, history, witnessAt = server) {
  const doc = new Y.Doc()
  doc.clientID = 3_000_000_000 // random ids differ in their encoded length
  const clients = [connect(t, server, room, { doc }), connect(t, witnessAt, room)]
  for (const { provider } of clients) provider.awareness.setLocalState(null)
  await Promise.all(clients.map(synced))
  const delivered = () => until('the witness has the edits', () => sameState(clients[1].doc, doc))
  for (const steps = history(doc); !steps.next().done;) await delivered()
  await delivered()
  return doc
}

/** Opens a document with a client that keeps all that it is sent, and counts the bytes of the messages. */
async function download(t, connect, server, room, original) {
  let bytes = 0
  class CountingSocket extends Socket {
    constructor(...args) {
      super(...args)
      this.on('message', message => { bytes += message.byteLength })
    }
  }
  const newcomer = connect(t, server, room, { doc: new Y.Doc({ gc: false }), WebSocketPolyfill: CountingSocket })
  newcomer.provider.awareness.setLocalState(null)
  await saved(newcomer) // the last message of the Hocuspocus handshake
  await until('the newcomer has the document', () => sameState(newcomer.doc, original))
  const hasSecret = Buffer.from(Y.encodeStateAsUpdate(newcomer.doc)).includes(SECRET)
  newcomer.close()
  return { doc: newcomer.doc, bytes, hasSecret }
}

for (const [provider, connect] of PROVIDERS) {
  describe(provider, () => {
    for (const [name, history] of Object.entries(HISTORIES)) {
      test(`after ${name}, a newcomer downloads at most 1.2 times what the reference server sends`, async t => {
        const [reference, daemon] = await Promise.all([referenceServer(t), Daemon.start(t)])
        const linked = await Daemon.start(t, '--peer', daemon.url)
        const room = name.replaceAll(' ', '-')
        const expected = await download(t, connect, reference, room, await write(t, connect, reference, room, history))
        const original = await write(t, connect, daemon, room, history, linked)
        const check = async (where, server) => {
          const { bytes, hasSecret } = await download(t, connect, server, room, original)
          assert.ok(!hasSecret, `${where} sent deleted content`)
          assert.ok(bytes <= 1.2 * expected.bytes, `${where} sent ${bytes} bytes, and the reference server ${expected.bytes}`)
        }
        await check('the daemon', daemon)
        await check('a linked daemon', linked)
        await daemon.restart('SIGTERM')
        await check('the restarted daemon', daemon)
      })
    }

    test('--yjs-keep-deleted keeps snapshots working under its prefixes, and only there', async t => {
      const daemon = await Daemon.start(t, '--yjs-keep-deleted', 'yjs/history/', '--yjs-keep-deleted', 'yjs/drafts/')
      for (const [room, isKept] of [['history/a', true], ['drafts/a', true], ['notes/a', false]]) {
        let snapshot
        const original = await write(t, connect, daemon, room, function* (doc) {
          yield doc.getText('text').insert(0, SECRET)
          snapshot = Y.snapshot(doc)
          doc.getText('text').delete(0, SECRET.length)
        })
        const { doc } = await download(t, connect, daemon, room, original)
        assert.equal(Y.createDocFromSnapshot(doc, snapshot).getText('text').toString(), isKept ? SECRET : '', room)
      }
    })
  })
}
