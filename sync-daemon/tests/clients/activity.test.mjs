// The feed, its stream, webhooks and the listing say when a document was changed, and by whom.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { describe, test } from 'node:test'
import { EventSource } from 'eventsource'
import * as Y from 'yjs'
import { PROVIDERS, ROOM, append, keys, open, repoOf, shows, sign, startWith, text, value } from './support/authors.mjs'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Database } from './support/database.mjs'
import { skip } from './support/servers.mjs'
import { until } from './support/wait.mjs'
import { synced } from './support/yjs.mjs'

const start = startWith()
/** The writers in an entry, followed by a question mark if there may be others. */
const writers = entry => [...entry.changed_by, ...entry.changed_by_others ? ['?'] : []].join(' ')
const backend = daemon => new Backend(daemon, sign('backend'))

async function send(daemon, sub, method, name, body, headers) {
  headers = { authorization: `Bearer ${sign(sub)}`, 'content-type': 'application/json', ...headers }
  const response = await fetch(`http://127.0.0.1:${daemon.port}/v1/doc/${name}`, { method, headers, body: JSON.stringify(body) })
  assert.ok(response.ok, await response.text())
}

let counter = 0
const put = (daemon, sub, name) => send(daemon, sub, 'PUT', name, { n: counter++ })

/** Returns a function that reads on until the feed has the current version of a document, and returns its writers. */
function follow(daemon) {
  let cursor = ''
  return async name => {
    const [named, { version, changed_ms }] = [new Set(), await until('the document is on disk', async () => {
      const info = await backend(daemon).json(`docs/${name}`)
      return info.durable === info.events && info
    })]
    const last = await until(`the feed has ${name}`, async () => {
      const page = await backend(daemon).json(`changes?cursor=${cursor}`)
      cursor = page.cursor
      const entry = page.changes.find(change => change.doc === name)
      for (const writer of entry ? writers(entry).split(' ') : []) named.add(writer)
      return entry?.version === version && entry
    })
    assert.ok(last.changed_ms >= changed_ms && Math.abs(last.changed_ms - Date.now()) < 600_000, JSON.stringify(last))
    return [...named].join(' ')
  }
}

/** Clients write to `near`, and the feed of `far` is read. */
async function everyProtocol(t, near, far) {
  const next = follow(far)
  for (const [library, connect] of PROVIDERS) {
    const [writer, eraser] = [await synced(connect(t, near, `${library}-writer`)), await synced(connect(t, near, `${library}-eraser`))]
    append(writer, 'hello')
    await shows(far, 'hello')
    assert.equal(await next(ROOM), `${library}-writer`)
    await until('the eraser has the text', () => text(eraser).length === 5)
    text(eraser).delete(0, 5)
    await until('the text is gone', async () => !(await value(far, ROOM)).t?.length)
    assert.equal(await next(ROOM), `${library}-eraser`)
  }
  const posted = new Y.Doc()
  posted.getText('t').insert(0, 'posted')
  await new Backend(near, sign('poster')).post(ROOM, Y.encodeStateAsUpdate(posted))
  await shows(far, 'posted')
  assert.equal(await next(ROOM), 'poster')

  const { url } = (await repoOf(t, near, 'ada')).create({ n: 1 })
  await until('the board is there', async () => (await value(far, url)).n && (await value(near, url)).n)
  assert.equal(await next(url), 'ada')
  ;(await open(t, near, 'bob', url)).change(board => { delete board.n })
  await until('the key is gone', async () => !(await value(far, url)).n)
  assert.equal(await next(url), 'bob')

  await send(near, 'ada', 'PUT', 'note', { a: 1, b: 2 })
  await send(near, 'bob', 'PUT', 'note', { a: 1 })
  await send(near, undefined, 'PUT', 'note', { c: 3 })
  await until('the note is there', async () => (await value(far, 'note')).c)
  assert.deepEqual((await next('note')).split(' ').sort(), ['?', 'ada', 'bob'])
}

async function deletionsAndRestarts(daemon) {
  const [live, late] = [follow(daemon), follow(daemon)]
  for (const [name, headers] of [['plain', {}], ['conditional', { 'if-match': '*' }]]) {
    await put(daemon, 'ada', name)
    assert.equal(await live(name), 'ada')
    await send(daemon, 'eve', 'DELETE', name, undefined, headers)
    assert.equal(await live(name), 'eve')
  }
  assert.equal(await late('conditional'), 'ada eve')

  for (const signal of ['SIGKILL', 'SIGTERM']) {
    await put(daemon, 'ada', 'kept')
    await put(daemon, signal, 'kept')
    const { docs } = await backend(daemon).json('docs?prefix=kept')
    assert.equal(writers(docs[0]), signal)
    await daemon.restart(signal)
    assert.deepEqual((await backend(daemon).json('docs?prefix=kept')).docs, docs)
    assert.equal(await live('kept'), `ada ${signal}`)
  }
  assert.equal(await late('kept'), 'SIGKILL ada SIGTERM')
  assert.equal(writers(await backend(daemon).json('docs/plain')), 'eve')

  const users = Array.from({ length: 33 }, (_, n) => `user${n}`)
  for (const user of users) {
    await put(daemon, user, 'kept')
    if (user === users[0]) assert.equal(await live('kept'), user)
  }
  assert.equal(await live('kept'), users.slice(1).join(' '))
  assert.equal(await late('kept'), `${users.slice(1).join(' ')} ?`)
}

describe('who and when', { concurrency: 3 }, () => {
  test('the writers of every protocol are named, also at another daemon', async t => {
    const near = await start(t)
    await everyProtocol(t, near, await start(t, near))
  })

  test('a writer is named for certain although others are reading the document', async t => {
    const near = await start(t)
    const far = await start(t, near)
    const next = follow(far)
    let isWriting = true
    const read = async () => {
      while (isWriting) await value(far, ROOM)
    }
    const readers = Promise.all([1, 2, 3, 4].map(read))
    try {
      for (let length = 1; length <= 40; length++) {
        const posted = new Y.Doc()
        posted.getText('t').insert(0, 'x')
        await new Backend(near, sign('poster')).post(ROOM, Y.encodeStateAsUpdate(posted))
        await shows(far, 'x'.repeat(length))
        assert.equal(await next(ROOM), 'poster')
      }
    } finally {
      isWriting = false
      await readers
    }
  })

  test('a reader is told of all writers since its cursor, across restarts and deletions', async t => {
    await deletionsAndRestarts(await start(t))
  })

  test('a fleet names the same writers', { skip }, async t => {
    const database = await Database.start(t)
    const [near, far] = await Promise.all([1, 2].map(() => database.member({ args: ['--keys', keys] })))
    await everyProtocol(t, near, far)
    await deletionsAndRestarts(far)

    // The reader passes Ada's change while an open transaction hides the document behind Bob's.
    await put(near, 'ada', 'hidden')
    await put(near, 'ada', 'visible')
    const release = await database.hold('BEGIN; SELECT pg_current_xact_id()')
    await put(near, 'bob', 'hidden')
    const next = follow(far)
    await next('visible')
    release()
    assert.equal(await next('hidden'), 'ada bob')
  })

  test('edits that are delivered under the id of another user name their sender, and say that there may be others', async t => {
    const [daemon, [[, connect]]] = [await start(t), PROVIDERS]
    const [ada, next] = [await synced(connect(t, daemon, 'ada')), follow(daemon)]
    append(ada, 'a')
    await shows(daemon, 'a')
    assert.equal(await next(ROOM), 'ada')
    ada.close()
    append(ada, 'b')
    await new Backend(daemon, sign('bob')).post(ROOM, Y.encodeStateAsUpdate(ada.doc))
    assert.equal(await next(ROOM), 'bob ?')
  })

  test('a user who only reconnects is not named for the deletions that Yjs makes by itself', async t => {
    const daemon = await start(t)
    const next = follow(daemon)
    for (const sub of ['ada', 'bob']) {
      const doc = new Y.Doc()
      doc.getMap('m').set('key', new Y.Text(sub))
      await new Backend(daemon, sign(sub)).post(ROOM, Y.encodeStateAsUpdate(doc))
    }
    await next(ROOM)
    const events = async () => (await backend(daemon).json(`docs/${ROOM}`)).events
    const before = await events()
    const { provider } = await synced(PROVIDERS[0][1](t, daemon, 'eve'))
    provider.disconnect()
    provider.connect()
    await until('her client has reported the entry that lost', async () => await events() > before)
    assert.doesNotMatch(await next(ROOM), /eve/)
  })

  test('the stream names each writer, and a webhook all whose changes it joins, with the rich view', async t => {
    const [requests, events] = [[], []]
    let status = 500
    const server = createServer(async (request, response) => {
      requests.push({ status, ...(await json(request)).data })
      response.writeHead(requests.at(-1).status).end()
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    defer(t, () => server.close().closeAllConnections())
    const daemon = await startWith('--webhook', `http://127.0.0.1:${server.address().port}`, '--webhook-rich', '--webhook-debounce', '10ms')(t)
    const source = new EventSource(`http://127.0.0.1:${daemon.port}/v1/changes?access_token=${sign('backend')}`)
    source.onmessage = ({ data }) => events.push(JSON.parse(data))
    defer(t, () => source.close())

    for (const [index, user] of ['ada', 'bob'].entries()) {
      const doc = new Y.Doc()
      doc.getText('t').insert(0, user, { bold: true })
      await new Backend(daemon, sign(user)).post(ROOM, Y.encodeStateAsUpdate(doc))
      await until('the change is announced', () => events.length > index && requests.length > 0)
    }
    assert.deepEqual(events.map(writers), ['ada', 'bob'])
    await daemon.restart('SIGKILL')
    status = 204
    const accepted = () => requests.filter(request => request.status === 204)
    const last = await until('both are reported', () => accepted().find(request => request.changed_ms === events[1].changed_ms))
    assert.deepEqual(new Set(accepted().flatMap(request => writers(request).split(' '))), new Set(['ada', 'bob']))
    assert.deepEqual(last.content, await backend(daemon).json(`doc/${ROOM}?view=rich`))
    assert.notDeepEqual(last.content, await value(daemon, ROOM))
  })
})
