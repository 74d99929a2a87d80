// A Yjs document with more client ids than 16 bits can count. `npm test` leaves this file out because it is slow:
//   node --test --test-force-exit many-writers.by-hand.mjs
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as Y from 'yjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { synced, upload, yWebsocket } from './support/yjs.mjs'

const WRITERS = Number(process.env.WRITERS ?? 70_000)

/** A document in which each of many clients has set one key. The update is built directly, as Yjs takes time for every client in each transaction. */
function documentWithWriters(count) {
  const bytes = []
  const number = n => {
    for (; n > 127; n >>>= 7) bytes.push(n & 127 | 128)
    bytes.push(n)
  }
  number(count)
  for (let client = count; client > 0; client--) {
    const key = Buffer.from(`${client}`)
    bytes.push(1)
    number(client)
    // Clock 0, then an item with a key in the root "m", whose content is the one value `true`.
    bytes.push(0, 0x28, 1, 1, 0x6d, key.length, ...key, 1, 120)
  }
  bytes.push(0)
  const doc = new Y.Doc()
  Y.applyUpdate(doc, Uint8Array.from(bytes))
  assert.equal(doc.store.clients.size, count)
  return doc
}

test('a document with many past clients is stored, replicated and edited with small messages', async t => {
  const daemon = await Daemon.start(t)
  await upload(t, daemon, 'old', documentWithWriters(WRITERS))
  await daemon.restart('SIGTERM')
  const linked = await Daemon.start(t, '--peer', daemon.url)
  const [writer, reader] = await Promise.all([daemon, linked].map(server => synced(yWebsocket(t, server, 'old'))))
  await until('the reader has every key', () => reader.doc.store.clients.size === WRITERS)
  let received = 0
  reader.provider.ws.on('message', data => { received += data.byteLength })
  for (let typed = 1; typed <= 10; typed++) {
    writer.doc.getText('text').insert(0, 'x')
    await until('the keystroke arrives', () => reader.doc.getText('text').length === typed)
  }
  t.diagnostic(`${received} bytes for 10 keystrokes`)
  assert.ok(received < 1000, `${received} bytes`)
  assert.equal(Object.keys((await linked.get('yjs/old')).m).length, WRITERS)
})
