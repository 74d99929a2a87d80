// A fleet whose database goes back in time, or is copied.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { test } from 'node:test'
import { connectRepo, savedOnServer } from './support/automerge.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { Database, call, hasStatus, shows, write } from './support/database.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, saved, synced } from './support/yjs.mjs'

const WENT_BACK = /ERROR.*gone back in time/
const acquire = (member, holder) => call(member, 'POST', `lease/job?holder=${holder}&ttl=600`)
const changes = (member, cursor) => call(member, 'GET', `changes?cursor=${cursor}`)
const stopAll = (...daemons) => Promise.all(daemons.map(daemon => daemon.stop('SIGKILL')))

/** A cursor that is past the last change of a document. */
function cursorAfter(member, name) {
  return until(`the feed has ${name}`, async () => {
    const { body } = await call(member, 'GET', 'changes')
    return body.changes.some(change => change.doc === name) && body.cursor
  })
}

async function type(client, text) {
  client.doc.getText('t').insert(client.doc.getText('t').length, text)
  await saved(client)
}

// Members confirmed commits that built on lost ones, so nobody else could read them.
for (const way of ['a promoted standby', 'a restored snapshot', 'a restored dump']) {
  test(`members store again what is missing from ${way}, after its commit numbers were used again`, { skip }, async t => {
    const database = await Database.start(t)
    const member = await database.member()
    const edge = await Daemon.start(t, '--only', 'shop/', '--peer', member.url)
    const [typist, repo] = [await synced(hocuspocus(t, member, 'page')), await connectRepo(t, member)]
    const board = repo.repo.create({ cards: ['kept'] })
    await Promise.all([type(typist, 'kept '), savedOnServer(repo, board), write(member, 'doomed', { kept: 1 })])
    const goBack = await database[way]()

    board.change(doc => doc.cards.push('lost'))
    await Promise.all([type(typist, 'lost '), savedOnServer(repo, board)])
    await edge.command('put', '--disks', '2', '--timeout', '60', 'shop/till', 'lost=1')
    const lease = await until('the lease is granted', async () => (await acquire(member, 'ada')).body.fence)
    await write(member, 'note', { lost: 1 })
    const cursor = await cursorAfter(member, 'note')
    assert.equal((await call(member, 'DELETE', 'doc/doomed')).status, 200)
    member.disconnect()
    await goBack()

    const other = await database.member()
    for (const n of [1, 2, 3]) await write(other, 'note', { other: n })
    assert.equal((await changes(other, cursor)).status, 410)
    assert.ok((await acquire(other, 'bob')).body.fence > lease)
    typist.doc.getText('t').insert(10, 'pending ')
    member.reconnect()
    await type(typist, 'later')
    assert.match(member.log, WENT_BACK)
    await shows(other, 'note', { lost: 1, other: 3 })
    await shows(other, 'shop/till', { lost: 1 })
    await shows(other, board.url, { cards: ['kept', 'lost'] })
    await hasStatus(other, '/v1/doc/doomed', 410)
    assert.equal((await call(member, 'PATCH', `doc/note?lease=job&fence=${lease}`, { late: 1 })).body.code, 'fenced')

    await stopAll(member, other, edge)
    const visitor = await synced(hocuspocus(t, await database.member(), 'page'))
    assert.equal(visitor.doc.getText('t').toString(), 'kept lost pending later')
  })
}

test('a member that no longer has a lost edit gets it from an edge, and does not reuse its id', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member({ args: ['--cache-mb', '0'] })
  const [online, offline] = await Promise.all(['a/', 'b/'].map(folder => Daemon.start(t, '--only', folder, '--peer', member.url)))
  for (const name of ['a/old', 'b/old']) await write(member, name, { n: 1 })
  const goBack = await database['a restored dump']()
  for (const [edge, name] of [[online, 'a/old'], [online, 'a/new'], [offline, 'b/old'], [offline, 'b/new']]) {
    await write(member, name, { n: 2, lost: 1 })
    await shows(edge, name, { n: 2, lost: 1 })
  }
  await offline.stop('SIGTERM')
  member.disconnect()
  await goBack()
  member.reconnect()
  const other = await database.member()
  for (const name of ['a/old', 'a/new']) await shows(other, name, { n: 2, lost: 1 })
  for (const name of ['b/old', 'b/new']) await write(member, name, { later: 1 })
  await offline.start()
  for (const name of ['b/old', 'b/new']) {
    for (const daemon of [offline, other]) await shows(daemon, name, { n: 2, lost: 1, later: 1 })
  }
})

test('a conditional write that was waiting is committed together with the lost edits that it builds on', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  await write(member, 'note', { kept: 1 })
  const goBack = await database['a promoted standby']()
  await write(member, 'note', { lost: 1 })
  const { etag } = await call(member, 'GET', 'doc/note')
  await database.hold('BEGIN; LOCK sync_writers')
  const answer = call(member, 'PATCH', 'doc/note?wait=60', { waiting: 1 }, { 'If-Match': etag })
  await until('the commit waits', () => database.sql('SELECT 1 FROM pg_locks WHERE NOT granted'))
  await goBack()
  assert.equal((await answer).status, 200)
  await stopAll(member)
  await shows(await database.member(), 'note', { kept: 1, lost: 1, waiting: 1 })
})

test('a fenced write that was waiting is refused, and its document stays in use', { skip }, async t => {
  const database = await Database.start(t)
  const member = await database.member()
  const edge = await Daemon.start(t, '--peer', member.url)
  await write(member, 'note', { kept: 1 })
  const goBack = await database['a promoted standby']()
  const { fence } = (await acquire(member, 'ada')).body
  await write(member, 'note', { lost: 1 })
  await shows(edge, 'note', { kept: 1, lost: 1 })
  await database.hold('BEGIN; LOCK sync_writers')
  const answer = call(member, 'PATCH', `doc/note?wait=60&lease=job&fence=${fence}`, { refused: 1 })
  await until('the commit waits', () => database.sql('SELECT 1 FROM pg_locks WHERE NOT granted'))
  await goBack()
  assert.ok((await answer).status >= 400)
  await write(member, 'note', { later: 1 })
  for (const daemon of [edge, await database.member()]) await shows(daemon, 'note', { kept: 1, lost: 1, later: 1 })
})

test('a daemon without a bus stores what it holds even if another one has become active', { skip }, async t => {
  const database = await Database.start(t)
  const first = await database.member({ hasBus: false })
  await write(first, 'note', { kept: 1 })
  const second = await database.member({ hasBus: false })
  const goBack = await database['a promoted standby']()
  await write(first, 'note', { lost: 1 })
  first.disconnect()
  await goBack()
  await hasStatus(second, '/readyz', 200)
  first.reconnect()
  await shows(second, 'note', { kept: 1, lost: 1 })
  await hasStatus(first, '/readyz', 503)
  assert.match(first.log, WENT_BACK)
})

test('a restart of the database keeps leases, cursors and pending writes', { skip }, async t => {
  const database = await Database.start(t)
  const [a, b] = [await database.member(), await database.member()]
  const { fence } = (await acquire(a, 'ada')).body
  await write(a, 'note', { before: 1 })
  const cursor = await cursorAfter(a, 'note')
  const [typist, reader] = [await synced(hocuspocus(t, a, 'page')), await synced(hocuspocus(t, b, 'page'))]
  await database.server.crash()
  await hasStatus(a, '/readyz', 503)
  assert.equal((await call(a, 'PATCH', 'doc/note?wait=0', { pending: 1 })).status, 202)
  await database.server.start()
  await shows(b, 'note', { before: 1, pending: 1 })
  assert.equal((await acquire(b, 'ada')).body.fence, fence)
  await until('the old cursor shows the write', async () => (await changes(b, cursor)).body.changes.length === 1)
  // Only the bus carries presence.
  typist.provider.setAwarenessField('name', 'Ada')
  await until('presence arrives', () => reader.provider.awareness.getStates().get(typist.doc.clientID)?.name)
  assert.doesNotMatch(a.log + b.log, /lost commits/)
})

/** Subscribes to all channels. Returns the messages so far, and a function that publishes one. */
async function tap(t, { port }) {
  const [listener, publisher, messages] = [net.connect(port, '127.0.0.1'), net.connect(port, '127.0.0.1'), []]
  defer(t, () => { for (const socket of [listener, publisher]) socket.destroy() })
  listener.setEncoding('latin1').write('PSUBSCRIBE *\r\n')
  await once(listener, 'data')
  listener.on('data', text => {
    for (const part of text.split('*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n').slice(1)) {
      const [, channel, message] = /^\$\d+\r\n(.*?)\r\n\$\d+\r\n(.*)\r\n$/s.exec(part)
      messages.push({ channel, message })
    }
  })
  const publish = (...words) => {
    publisher.write(`*3\r\n${['PUBLISH', ...words].map(word => `$${word.length}\r\n${word}\r\n`).join('')}`, 'latin1')
    return once(publisher, 'data')
  }
  return { messages, publish }
}

// A staging copy on the same bus edited and deleted the documents of production.
test('copies of a database have other channels, and their messages count for nothing', { skip }, async t => {
  const database = await Database.start(t)
  await write(await database.member(), 'note', { n: 0 })
  const production = await database.member()
  const dump = await database.dump()
  await database.sql('CREATE DATABASE loaded')
  await database.sql(dump, { name: 'loaded' })
  await database.sql('CREATE DATABASE cloned TEMPLATE loaded')
  await database.sql(`CREATE SCHEMA staging; ${dump.replaceAll('public.', 'staging.')}`)
  const copies = [{ name: 'loaded' }, { name: 'cloned' }, { query: '?options=-c%20search_path%3Dstaging,public' }]
  const { messages, publish } = await tap(t, database.redis)
  const commitsOf = () => messages.filter(({ channel, message }) => channel.endsWith(':doc:note') && message.includes('copy'))
  for (const where of copies) await write(await database.member(where), 'note', { copy: 1 })
  await until('all copies have published', () => commitsOf().length === copies.length)

  const foreign = commitsOf()
  await shows(production, 'note', { n: 0 })
  const isOwn = ({ channel }) => channel.endsWith(':doc:note') && foreign.every(other => other.channel !== channel)
  const own = await until('production has a channel of its own', () => messages.find(isOwn))
  assert.equal(new Set(foreign.map(({ channel }) => channel)).size, copies.length)
  for (const { message } of foreign) await publish(own.channel, message)
  await write(production, 'note', { n: 1 })
  assert.deepEqual(await production.read('note'), { n: 1 })
})

test('a second schema is a second fleet, and a missing one is refused', { skip }, async t => {
  const database = await Database.start(t)
  const [first, staging] = [await database.member(), { query: '?options=-c%20search_path%3Dstaging,public' }]
  await assert.rejects(database.member(staging), /first schema of the search path staging,public does not exist/)
  await database.sql('CREATE SCHEMA staging')
  await write(await database.member(staging), 'note', { n: 1 })
  assert.equal((await call(first, 'GET', 'doc/note')).status, 404)
})
