// How an edit gets from a Yjs client to the other clients of its room, and to the disk.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { PROVIDERS, hocuspocus, sameState, saved, synced, watchReader, yWebsocket } from './support/yjs.mjs'

const text = client => client.doc.getText('text')
const allHave = (clients, writer) => until('all have the edits', () => clients.every(({ doc }) => sameState(doc, writer.doc)))

for (const [name, connect] of PROVIDERS) {
  // It took four: to apply the edit, to wait for the disk, to encode the change, and to wait for the next change.
  test(`${name}: an edit asks its lane for one turn`, async t => {
    const EDITS = 100
    const daemon = await Daemon.start(t, '--log-level', 'info,sync_daemon::lane=trace')
    const [writer, ...readers] = await Promise.all([1, 2, 3].map(() => synced(connect(t, daemon, 'room'))))
    const turns = () => daemon.log.match(/a turn begins.*asked=true/g).length
    // A busy machine makes some edits slow, and the lane hands those to another thread.
    const turnsOfEdits = []
    for (let edit = 0; edit < EDITS; edit++) {
      const before = turns()
      text(writer).insert(0, 'x')
      await allHave(readers, writer)
      if (connect === hocuspocus) await saved(writer)
      turnsOfEdits.push(turns() - before)
    }
    const median = turnsOfEdits.sort((a, b) => a - b)[EDITS / 2]
    assert.equal(median, 1)
  })

  // The lane writes to the clients of a small room, and leaves a large one to their tasks.
  for (const size of [3, 40]) {
    test(`${name}: each of ${size} clients gets the edits of two typists in order`, async t => {
      const daemon = await Daemon.start(t)
      const clients = await Promise.all(Array.from({ length: size }, () => synced(connect(t, daemon, 'room'))))
      const faults = clients.slice(2).map(reader => watchReader(reader))
      for (let edit = 0; edit < 20; edit++) {
        const typist = clients[edit % 2]
        text(typist).insert(edit, 'x')
        await allHave(clients.slice(0, 2), typist)
      }
      await allHave(clients, clients[0])
      assert.deepEqual(faults.flat(), [])
    })
  }
}

test('a client that does not read holds up no other, and gets everything once it reads again', async t => {
  const daemon = await Daemon.start(t)
  const direct = { url: `ws://127.0.0.1:${daemon.port}` }
  const [writer, reader, stalled] = await Promise.all([1, 2, 3].map(() => synced(yWebsocket(t, direct, 'room'))))
  const faults = watchReader(stalled)
  stalled.provider.ws.pause()
  // Each change is small enough for the lane to send, and together they are more than the socket takes.
  for (let edit = 0; edit < 200; edit++) {
    writer.doc.getArray('files').push([new Uint8Array(randomBytes(50_000))])
    await allHave([reader], writer)
  }
  stalled.provider.ws.resume()
  await allHave([stalled], writer)
  assert.deepEqual(faults, [])
})

test('Hocuspocus: keystrokes of many rooms that share commits are on disk when they are acknowledged', async t => {
  const daemon = await Daemon.start(t)
  const rooms = Array.from({ length: 10 }, (_, index) => `room-${index}`)
  const writers = await Promise.all(rooms.map(room => synced(hocuspocus(t, daemon, room))))
  await Promise.all(writers.map(async writer => {
    for (const letter of 'keystrokes') {
      text(writer).insert(text(writer).length, letter)
      await saved(writer)
    }
  }))
  await daemon.stop('SIGKILL')
  for (const writer of writers) writer.close()
  await daemon.start()
  const later = await Promise.all(rooms.map(room => synced(hocuspocus(t, daemon, room))))
  assert.deepEqual(later.map(client => text(client).toString()), rooms.map(() => 'keystrokes'))
})
