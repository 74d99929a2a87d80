// Apps of this package and of the released one in the folder RELEASED sync through either daemon, and load each other's files.
// `.ci/compatibility apps` runs this file.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as current from '@sync-daemon/crdt'
import { newKeys } from '../../../sync-daemon/tests/clients/support/daemon.mjs'
import { Backend, eventually, newDirectory, range, setTitle, SYNCED, test, TITLES, titlesOf } from '../support/devices.mjs'
import { BINARY, Daemon, defer } from '../support/index.mjs'

const released = await import(`${process.env.RELEASED}/dist/node.js`)
const BINARIES = { current: BINARY, released: process.env.RELEASED_DAEMON }

function boardOf({ schema: s }, doc) {
  const Card = s.object({ id: s.string(), notes: s.text(), votes: s.counter() })
  return doc.as(s.declared(s.object({ todo: s.list(Card), done: s.list(Card) })))
}

/** Adds cards, and then moves, edits and deletes some, so that the document has a history. */
function fill(board, count) {
  for (const n of range(count)) board.at('todo').push({ id: `card ${n}`, notes: `note ${n}`, votes: n })
  board.at('done').moveHere(0, board.at('todo').at(1))
  board.at('done').at(0).at('notes').delete(0, 2)
  board.at('todo').delete(2)
}

/** Calls a function of each package with the options of a new device. */
function onBoth(t, opener, options) {
  return Promise.all([current, released].map(async crdt => {
    const opened = await crdt[opener]({ directory: newDirectory(t), ...options })
    defer(t, () => opened.close())
    return opened
  }))
}

for (const [build, binary] of Object.entries(BINARIES)) {
  async function startDaemon(t, ...args) {
    const daemon = Object.assign(await Daemon.create(t), { binary })
    await daemon.start(args)
    return daemon
  }

  test(`offline edits, presence and attachments of both packages pass the ${build} daemon`, async t => {
    const { keys, sign } = newKeys()
    const daemon = await startDaemon(t, '--keys', keys)
    const [ada, bob] = await onBoth(t, 'open', { name: 'board', server: daemon.url, token: sign({ sub: 'ada', write: ['*'] }) })
    const [hers, his] = [boardOf(current, ada), boardOf(released, bob)]
    hers.at('todo').push({ id: 'a', notes: 'milk' })
    await eventually(() => his.get('todo').length, 1)

    await daemon.stop('SIGKILL')
    hers.at('done').moveHere(0, hers.at('todo').at(0))
    hers.at('done').at(0).at('votes').add(1)
    his.at('todo').at(0).at('notes').insert(0, 'oat ')
    his.at('todo').at(0).at('votes').add(2)
    await daemon.start()
    for (const board of [hers, his]) await eventually(() => [board.get('todo'), board.get('done')], [[], [{ id: 'a', notes: 'oat milk', votes: 3 }]])

    for (const [from, to] of [[ada, bob], [bob, ada]]) {
      let seen
      to.presence.subscribe(peers => { seen = [...peers.values()] })
      const bytes = randomBytes(100_000)
      const file = await from.attach(bytes)
      from.presence.update({ shows: file.hash })
      await from.whenSynced()
      await eventually(() => seen, [{ shows: file.hash }])
      assert.ok(bytes.equals(await (await to.attachment(file)).bytes()))
    }
  })

  test(`new devices of both packages get a large document from the ${build} daemon, and edit it`, async t => {
    const daemon = await startDaemon(t)
    const doc = new released.Doc()
    fill(boardOf(released, doc), 500)
    await new Backend(daemon).merge('board', doc.save())
    await daemon.restart('SIGTERM')
    const devices = await onBoth(t, 'open', { name: 'board', server: daemon.url })
    for (const [n, device] of devices.entries()) {
      await device.whenSynced()
      for (const replica of [device, doc]) replica.list('todo').map(n).text('notes').insert(0, 'edited ')
    }
    for (const device of devices) await eventually(() => device.toJSON(), doc.toJSON())

    const download = await new Backend(daemon).request('doc/board', { headers: { accept: 'application/octet-stream' } })
    const bytes = await download.bytes()
    for (const { Doc } of [current, released]) assert.deepEqual(Doc.load(bytes).toJSON(), doc.toJSON())
  })

  test(`workspaces of both packages share new and deleted documents through the ${build} daemon`, async t => {
    const daemon = await startDaemon(t)
    const both = await onBoth(t, 'openWorkspace', { prefix: 'notes/', index: TITLES, server: daemon.url })
    const [ada, bob] = both
    for (const name of ['a', 'b', 'old/c']) await setTitle(ada, `notes/${name}`, name)
    await setTitle(bob, 'notes/d', 'd')
    for (const notes of both) await eventually(() => [titlesOf(notes).sort(), notes.status], [['a', 'b', 'd', 'old/c'], SYNCED])

    await bob.delete('notes/a')
    await ada.delete('notes/d')
    await daemon.command('delete', '--prefix', 'notes/old/', '--yes')
    for (const notes of both) await eventually(() => [titlesOf(notes), notes.status], [['b'], SYNCED])
  })
}

// The format of a file depends on its number of events. These have less than 1,024, more than that, and more than 16,384.
for (const count of [5, 200, 2000]) {
  for (const [build, writer, reader] of [['current', current, released], ['released', released, current]]) {
    test(`the other package loads and continues the ${build} one's file of ${count} cards`, () => {
      const doc = new writer.Doc()
      fill(boardOf(writer, doc), count)
      const loaded = reader.Doc.load(doc.save())
      assert.deepEqual([loaded.toJSON(), loaded.trash.list()], [doc.toJSON(), doc.trash.list()])

      boardOf(reader, loaded).at('done').at(0).at('notes').insert(0, 'reader ')
      boardOf(writer, doc).at('done').at(0).at('notes').insert(4, ' writer')
      loaded.apply(doc.deltaSince(loaded.version))
      assert.equal(writer.Doc.load(loaded.save()).toJSON().done[0].notes, 'reader te 1 writer')
    })
  }
}
