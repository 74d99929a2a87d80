// A quota refuses writes with a reason, keeps readers connected, and loses nothing that a client holds.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import * as Y from 'yjs'
import { connectRepo } from './support/automerge.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, PROVIDERS, sameState, synced, upload, yWebsocket } from './support/yjs.mjs'

const noise = bytes => randomBytes(bytes / 2).toString('hex')

/** The reasons that the daemon gives a provider for ending its document or its connection. */
function refusals({ provider }) {
  const reasons = []
  provider.on('authenticationFailed', ({ reason }) => reasons.push(reason))
  provider.on('connection-close', event => reasons.push(`${event?.code} ${event?.reason}`))
  return reasons
}

for (const [name, connect] of PROVIDERS) {
  test(`${name}: a write over the quota is refused, and a client that only resends deletions stays`, async t => {
    const daemon = await Daemon.start(t)
    const doc = new Y.Doc()
    doc.getText('text').insert(0, noise(2000))
    doc.getText('text').delete(5, 5)
    await upload(t, daemon, 'room', doc)
    await daemon.stop('SIGTERM')
    await daemon.start(['--quota', 'yjs/* bytes=1kB'])

    const reader = connect(t, daemon, 'room', { doc })
    const readerRefusals = refusals(reader)
    await synced(reader)
    const writer = await synced(connect(t, daemon, 'room'))
    const writerRefusals = refusals(writer)
    writer.doc.getText('text').insert(0, 'more')
    assert.match(await until('the writer is told', () => writerRefusals[0]), /quota exceeded: at most 1000 bytes for yjs\/\*/)
    assert.equal((await daemon.read('yjs/room')).text.length, 1995)
    assert.deepEqual(readerRefusals, [])
  })

  test(`${name}: a client above the rate of edits is slowed down and loses nothing`, async t => {
    const daemon = await Daemon.start(t, '--quota', '* edits=100')
    const [writer, reader] = await Promise.all([connect(t, daemon, 'room'), connect(t, daemon, 'room')].map(synced))
    const reasons = refusals(writer)
    for (let i = 0; i < 200; i++) writer.doc.getText('text').insert(i, 'x')
    await until('the daemon slows the client down', () => daemon.log.includes('at most 100 edits per second'))
    writer.doc.getText('text').insert(0, 'last')
    await until('the reader has everything', () => sameState(reader.doc, writer.doc))
    assert.deepEqual(reasons, [])
  })
}

test('a connection over the quota is told why, and gets in when another leaves', async t => {
  const daemon = await Daemon.start(t, '--quota', 'yjs/*/* connections=1')
  const first = await synced(hocuspocus(t, daemon, 'a/1'))
  await synced(yWebsocket(t, daemon, 'b/1'))
  const second = yWebsocket(t, daemon, 'a/2')
  const reasons = refusals(second)
  assert.equal(await until('the client is told', () => reasons[0]), '1013 quota exceeded: at most 1 connections for yjs/a/*')
  first.close()
  await synced(second)
})

for (const limit of ['documents=1', 'bytes=6kB']) {
  test(`automerge-repo: a document over ${limit} arrives once another is deleted`, async t => {
    const daemon = await Daemon.start(t, '--quota', `* ${limit}`)
    const { repo, adapter } = await connectRepo(t, daemon)
    const errors = []
    adapter.socket.on('message', message => errors.push(.../quota exceeded: at most \d+ \w+/.exec(Buffer.from(message)) ?? []))
    const first = repo.create({ bytes: new Uint8Array(randomBytes(4000)) })
    await until('the daemon has the first document', () => daemon.read(first.url))
    const second = repo.create({ bytes: new Uint8Array(randomBytes(4000)) })
    await until('the client is told', () => errors[0])
    assert.equal((await daemon.read(second.url))?.bytes, undefined)
    first.change(doc => { doc.small = 1 })
    await until('the first document still syncs', async () => (await daemon.read(first.url)).small)
    assert.equal(errors.length, 1)

    await daemon.command('delete', first.url)
    await until('the second document arrives', async () => (await daemon.read(second.url))?.bytes)
  })
}
