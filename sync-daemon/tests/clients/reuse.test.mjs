// Yjs knows a document only by the name of its room, so the daemon has to keep the copies of a deleted one out.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { PROVIDERS, synced } from './support/yjs.mjs'

for (const [name, connect] of PROVIDERS) {
  test(`${name}: a reused room serves new clients, and refuses one that has the old document`, async t => {
    const daemon = await Daemon.start(t)
    const old = connect(t, daemon, 'room')
    old.doc.getText('t').insert(0, 'old')
    await until('the daemon has the text', async () => (await daemon.read('yjs/room'))?.t === 'old')
    old.close()
    old.doc.getText('t').insert(3, ' and late')
    await daemon.command('delete', 'yjs/room')
    await daemon.command('reuse', 'yjs/room')

    const [writer, reader] = [connect(t, daemon, 'room'), connect(t, daemon, 'room')]
    await synced(reader)
    writer.doc.getText('t').insert(0, 'new')
    await until('the reader has the text', () => reader.doc.getText('t').toString() === 'new')

    const { provider } = connect(t, daemon, 'room', { doc: old.doc })
    const reasons = []
    provider.on('connection-close', event => reasons.push(event?.reason))
    provider.on('close', ({ event }) => reasons.push(event.reason))
    provider.on('authenticationFailed', ({ reason }) => reasons.push(reason))
    await until('the old client is told', () => reasons.some(reason => /deleted/.test(reason)))
    assert.equal(old.doc.getText('t').toString(), 'old and late')
    assert.deepEqual(await daemon.read('yjs/room'), { t: 'new' })
  })
}
