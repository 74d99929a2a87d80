// The latest release's daemon and the current one sync in both directions. `.ci/compatibility` builds the former and runs this file.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Backend } from './support/backend.mjs'
import { Daemon } from './support/daemon.mjs'
import { overwrite, typeAndDelete } from './support/erasure.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, sameState, synced, yWebsocket } from './support/yjs.mjs'

const RELEASED = process.env.RELEASED_DAEMON
assert.ok(RELEASED, 'set RELEASED_DAEMON to the path of a released daemon')

async function startReleased(t, ...args) {
  const daemon = await Daemon.create(t)
  daemon.binary = RELEASED
  await daemon.start(args)
  return daemon
}

const shows = (daemons, name, value) => Promise.all(daemons.map(daemon =>
  until(`${daemon.binary} shows ${name}`, async () => isDeepStrictEqual(await daemon.read(name), value))))

for (const [who, listen, dial] of [['current', startReleased, Daemon.start], ['released', Daemon.start, startReleased]]) {
  test(`documents of every kind sync both ways when the ${who} daemon dials`, async t => {
    const [first, second] = [await listen(t), await dial(t)]
    const both = [first, second]
    await first.command('put', 'notes/a', 'first=1')
    await second.command('put', 'notes/a', 'second=2')
    await second.stop('SIGTERM')
    await second.start(['--peer', first.url])
    await shows(both, 'notes/a', { first: 1, second: 2 })

    for (const [writer, text] of [[first, 'one '], [second, 'two']]) {
      await writer.command('edit', '--disks', '2', 'notes/text', 'body', '--append', text)
    }
    await shows(both, 'notes/text', { body: 'one two' })

    const texts = (await Promise.all(both.map(daemon => synced(yWebsocket(t, daemon, 'room'))))).map(({ doc }) => doc.getText('t'))
    texts[0].insert(0, 'hello world')
    await until('the second Yjs client has the text', () => texts[1].length > 0)
    texts[1].delete(0, 6)
    await until('the first Yjs client has the deletion', () => texts[0].toString() === 'world')

    const created = (await connectRepo(t, first)).repo.create({ first: 1 })
    const opened = await openDocument(t, second, created.url)
    opened.change(doc => { doc.second = 2 })
    await until('the first repo has the change', () => created.doc().second === 2)

    await first.command('delete', 'notes/a')
    await second.command('delete', 'notes/text')
    for (const name of ['notes/a', 'notes/text']) await shows(both, name, undefined)
  })

  test(`the ${who} daemon joins with a ticket of the other`, async t => {
    const maker = await listen(t, '--pair-listen', '127.0.0.1:0')
    const joiner = await dial(t, '--pair-listen', '127.0.0.1:0')
    const ticket = await maker.command('pair', '--write', 'notes/*')
    await joiner.command('join', ticket.trim())
    await maker.command('put', 'notes/a', 'maker=1')
    await joiner.command('put', 'notes/a', 'joiner=2')
    await shows([maker, joiner], 'notes/a', { maker: 1, joiner: 2 })
  })

  test(`the ${who} daemon gets a large document, and its command line works with the other`, async t => {
    const first = await listen(t)
    const content = Object.fromEntries(Array.from({ length: 2000 }, (_, n) => [`key${n}`, n]))
    await new Backend(first).put('large', content)
    await first.restart('SIGTERM')
    const second = await dial(t, '--peer', first.url)
    await shows([second], 'large', content)

    first.binary = second.binary
    await first.command('put', 'large', 'key7=edited')
    await shows([second], 'large', { ...content, key7: 'edited' })
    assert.deepEqual(await first.get('large'), { ...content, key7: 'edited' })
    await until('the cluster has converged', () => first.command('status', '--cluster').catch(() => false), 200)
  })
}

test('a released daemon converges with one that has dropped deleted Yjs content', async t => {
  const [current, released] = [await Daemon.start(t), await startReleased(t)]
  const writer = hocuspocus(t, current, 'room')
  const { doc } = hocuspocus(t, released, 'room', { doc: await typeAndDelete(writer) })
  doc.getText('text').insert(5, 'inside')
  await overwrite(writer, 20)
  await current.restart('SIGTERM')
  await released.stop('SIGTERM')
  await released.start(['--peer', current.url])
  const newcomer = yWebsocket(t, released, 'room')
  await until('all have converged', () => sameState(doc, writer.doc) && sameState(newcomer.doc, writer.doc))
  assert.equal(newcomer.doc.getText('text').toString(), '<inside>')
  assert.deepEqual(await released.read('yjs/room'), await current.read('yjs/room'))
})

test('the current daemon opens the data directory of the released one', async t => {
  const daemon = await Daemon.create(t)
  const current = daemon.binary
  daemon.binary = RELEASED
  await daemon.start()
  await daemon.command('put', 'notes/a', 'title=kept')
  daemon.binary = current
  await daemon.restart('SIGKILL')
  assert.deepEqual(await daemon.get('notes/a'), { title: 'kept' })
})
