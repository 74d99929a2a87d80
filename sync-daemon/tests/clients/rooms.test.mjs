// A backend exchanges stateless messages with Hocuspocus providers and asks who is present, at one daemon, in a mesh and in a fleet.
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, get } from 'node:http'
import { describe, test } from 'node:test'
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import { EventSource } from 'eventsource'
import jwt from 'jsonwebtoken'
import * as Y from 'yjs'
import { connectRepo, openDocument } from './support/automerge.mjs'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon, newKeys } from './support/daemon.mjs'
import { Database } from './support/database.mjs'
import { offline } from './support/samples.mjs'
import { skip } from './support/servers.mjs'
import { until, when } from './support/wait.mjs'
import { hocuspocus, saved, Socket, synced, yWebsocket } from './support/yjs.mjs'

const MAX_PAYLOAD = 500 << 10
const { keys, sign } = newKeys()
const editor = sub => sign({ sub, write: ['yjs/*'] })
const viewer = sub => sign({ sub, read: ['yjs/*'] })
const BACKEND = sign({ sub: 'backend', write: ['yjs/*'], sync_messages: true })
const origin = daemon => `http://127.0.0.1:${daemon.port}`

/** A synced provider. `payloads` collects its stateless messages. */
async function join(t, daemon, room, token, options = {}) {
  const payloads = []
  const client = hocuspocus(t, daemon, room, { token, onStateless: ({ payload }) => payloads.push(payload), ...options })
  return { ...await synced(client), payloads }
}

/** An open stream. `messages` collects what it receives, and `ends` the reasons why it has ended. */
async function listen(t, daemon, path, token = BACKEND) {
  const url = new URL(`${origin(daemon)}/v1/${path}`)
  url.searchParams.set('access_token', token)
  const [source, messages, ends] = [new EventSource(url), [], []]
  defer(t, () => source.close())
  source.onmessage = ({ data }) => messages.push(JSON.parse(data))
  source.addEventListener('end', ({ data }) => ends.push(JSON.parse(data).reason))
  await when('the stream is open', done => { source.onopen = done })
  return { messages, ends, payloads: () => messages.map(message => message.payload) }
}

function trySend(daemon, name, message, token = BACKEND) {
  return new Backend(daemon, token).request('POST', `messages/${name}`, { 'content-type': 'application/json' }, JSON.stringify(message))
}

async function send(...args) {
  assert.equal((await trySend(...args)).status, 204)
}

const presence = (daemon, room, query = '') => new Backend(daemon, BACKEND).json(`presence/yjs/${room}${query}`)

// Each returns the daemon of the backend, and two for clients.
const DEPLOYMENTS = {
  async 'one daemon'(t) {
    return Array(3).fill(await Daemon.start(t, '--keys', keys))
  },
  async 'a mesh'(t) {
    const link = to => ['--keys', keys, '--peer', to.url, '--access-token', sign({ sub: 'daemon', write: ['*'], daemon: true })]
    const first = await Daemon.start(t, '--keys', keys)
    const second = await Daemon.start(t, ...link(first))
    const third = await Daemon.start(t, ...link(second))
    await new Backend(first, BACKEND).put('yjs/linked', { map: { a: 1 } })
    await until('the daemons are linked', async () => (await new Backend(third, BACKEND).request('GET', 'doc/yjs/linked')).status === 200)
    return [first, second, third]
  },
  async 'a fleet'(t) {
    const database = await Database.start(t)
    return Promise.all([1, 2, 3].map(() => database.member({ args: ['--keys', keys] })))
  },
}

for (const [name, start] of Object.entries(DEPLOYMENTS)) {
  test(name, { skip: name === 'a fleet' && skip }, async t => {
    const [home, a, b] = await start(t)

    await t.test('messages reach the clients of their room once, in order and unchanged', async t => {
      const clients = await Promise.all([join(t, a, 'news', editor('ada')), join(t, b, 'news', viewer('bob'))])
      const outsider = await join(t, a, 'news/other', editor('eve'))
      const payloads = ['', 'two\nlines \0 \u{2028} 🙂', 'x'.repeat(MAX_PAYLOAD), ...Array.from({ length: 30 }, (_, n) => `${n}`), 'last']
      for (const payload of payloads) await send(home, 'yjs/news', { payload })
      await send(home, 'yjs/news/other', { payload: 'other' })
      await until('all have the last message', () => clients.every(client => client.payloads.includes('last')) && outsider.payloads.length > 0)
      for (const client of clients) assert.deepEqual(client.payloads, payloads)
      assert.deepEqual(outsider.payloads, ['other'])
    })

    await t.test('a backend hears who has sent what, and chooses who gets its answer', async t => {
      const streams = [await listen(t, home, 'messages'), await listen(t, home, 'messages/yjs/chat'), await listen(t, b, 'messages?prefix=yjs/ch')]
      const [ada, adaAgain, bob] = await Promise.all([join(t, a, 'chat', editor('ada')), join(t, b, 'chat', editor('ada')), join(t, b, 'chat', viewer('bob'))])
      const burst = ['two\nlines \u{85} 🙂', 'x'.repeat(MAX_PAYLOAD), ...Array.from({ length: 200 }, (_, n) => `${n}`)]
      for (const payload of burst) ada.provider.sendStateless(payload)
      await until('the burst has arrived', () => streams.every(stream => stream.payloads().includes('199')))
      bob.provider.sendStateless('from bob')
      await until('all streams have everything', () => streams.every(stream => stream.payloads().includes('from bob')))
      assert.deepEqual(streams[0].payloads(), [...burst, 'from bob'])
      for (const stream of streams) assert.deepEqual(stream.messages, streams[0].messages)
      assert.equal(new Set(streams[0].messages.map(message => message.id)).size, burst.length + 1)
      const [fromAda, fromBob] = [streams[0].messages[0], streams[0].messages.at(-1)]
      assert.equal(fromAda.doc, 'yjs/chat')
      assert.deepEqual(fromAda.connection, { id: fromAda.connection.id, protocol: 'hocuspocus', subject: 'ada', read_only: false })
      assert.deepEqual(fromBob.connection, { id: fromBob.connection.id, protocol: 'hocuspocus', subject: 'bob', read_only: true })

      await send(home, 'yjs/chat', { payload: 'sender', connection: fromAda.connection.id })
      await send(home, 'yjs/chat', { payload: 'user', subject: 'ada' })
      await send(home, 'yjs/chat', { payload: 'others', except: fromAda.connection.id })
      await send(home, 'yjs/chat', { payload: 'all' })
      await until('all have the last message', () => [ada, adaAgain, bob].every(client => client.payloads.includes('all')))
      assert.deepEqual(ada.payloads, ['sender', 'user', 'all'])
      assert.deepEqual(adaAgain.payloads, ['user', 'others', 'all'])
      assert.deepEqual(bob.payloads, ['others', 'all'])
    })

    await t.test('a stream hears of a room that its daemon has never used', async t => {
      const stream = await listen(t, home, 'messages?prefix=yjs/team/a/b')
      const { provider } = await join(t, b, 'team/a/b/c', editor('ada'))
      provider.sendStateless('hello')
      assert.equal((await until('the message arrives', () => stream.messages[0])).doc, 'yjs/team/a/b/c')
    })

    await t.test('the version of a message covers the edits before it', async t => {
      const stream = await listen(t, home, 'messages/yjs/draft')
      const client = await join(t, b, 'draft', editor('ada'))
      await saved(client)
      for (let n = 1; n <= 10; n++) {
        client.doc.getText('text').insert(0, 'x')
        client.provider.sendStateless(`${n}`)
      }
      await until('all messages have arrived', () => stream.messages.length === 10)
      assert.equal(new Set(stream.messages.map(message => message.version)).size, 10)
      const read = await new Backend(home, BACKEND).json(`doc/yjs/draft?wait=60&covers=${stream.messages.at(-1).version}`)
      assert.deepEqual(read, { text: 'x'.repeat(10) })
    })

    await t.test('presence has every connection and state, until the client leaves', async t => {
      const ada = await join(t, a, 'hall', editor('ada'))
      const bob = await synced(yWebsocket(t, b, 'hall', { params: { access_token: viewer('bob') } }))
      const silent = await join(t, b, 'hall', editor('cy'), { awareness: null })
      ada.provider.awareness.setLocalState({ name: 'Ada' })
      bob.provider.awareness.setLocalState({ name: 'Bob' })
      const seen = client => [...client.provider.awareness.getStates().values()].filter(state => state.name).length
      await until('they see each other', () => seen(ada) === 2 && seen(bob) === 2)

      // The backend's daemon has not had anything to do with the room yet.
      const { connections, awareness } = await presence(home, 'hall', '?wait=3')
      const rows = connections.map(({ subject, protocol, read_only }) => [subject, protocol, read_only])
      assert.deepEqual(rows.sort(), [['ada', 'hocuspocus', false], ['bob', 'y-websocket', true], ['cy', 'hocuspocus', false]])
      assert.deepEqual(awareness.sort((x, y) => x.subject.localeCompare(y.subject)), [
        { yjs_client: ada.doc.clientID, subject: 'ada', state: { name: 'Ada' } },
        { yjs_client: bob.doc.clientID, subject: 'bob', state: { name: 'Bob' } },
      ])
      for (const client of [ada, bob, silent]) client.close()
      await until('the room is empty', async () => Object.values(await presence(home, 'hall')).flat().length === 0)
    })
  })
}

describe('stateless messages', { concurrency: 3 }, () => {
  test('the examples of the manual work as printed', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const [ada, bob] = await Promise.all([join(t, daemon, 'page', editor('ada')), join(t, daemon, 'page', viewer('bob'))])
    const manual = readFileSync(new URL('../../../docs/clients/rooms.md', import.meta.url), 'utf8')
    const code = [...manual.matchAll(/^```js\n(.*?)^```/gms)].map(([, block]) => block).join('')
    const body = code.replace(/^import .*/m, '').replace('http://127.0.0.1:7420', origin(daemon))
    const run = new (async () => {}).constructor('token', 'EventSource', `${body}; return { source, connections, awareness }`)
    const { source, connections, awareness } = await run(BACKEND, EventSource)
    defer(t, () => source.close())
    assert.deepEqual(connections.map(connection => connection.subject).sort(), ['ada', 'bob'])
    assert.ok(Array.isArray(awareness))
    await until('the stream is open', () => source.readyState === EventSource.OPEN)
    ada.provider.sendStateless('publish')
    await until('both are told', () => ada.payloads.length === 2 && bob.payloads.length === 2)
    assert.deepEqual(ada.payloads, ['published', 'accepted'])
    assert.deepEqual(bob.payloads, ['published', 'ada has published the page'])
  })

  test('one that is sent before the token arrives only if the token is accepted', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const stream = await listen(t, daemon, 'messages')
    const greet = (token, payload) => {
      const { provider } = hocuspocus(t, daemon, 'room', { token })
      provider.on('open', () => provider.sendStateless(payload))
      return provider
    }
    const refused = greet(sign({ sub: 'eve', write: ['yjs/elsewhere'] }), 'refused')
    await when('the client is refused', done => refused.on('authenticationFailed', done))
    refused.sendStateless('refused again')
    greet(editor('ada'), 'hello')
    await until('the greeting arrives', () => stream.messages.length > 0)
    assert.deepEqual(stream.payloads(), ['hello'])
  })

  test('a stream can start with those that had no listener, and they name a short version', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const updates = Array.from({ length: 100 }, () => {
      const doc = new Y.Doc()
      doc.getText('text').insert(0, 'x')
      return Y.encodeStateAsUpdate(doc)
    })
    await new Backend(daemon, BACKEND).post('yjs/room', Y.mergeUpdates(updates))
    const ada = await join(t, daemon, 'room', editor('ada'))
    ada.provider.sendStateless('early')
    ada.provider.document.getText('text').insert(0, 'y')
    await until('the daemon has the later edit', async () => (await new Backend(daemon, BACKEND).json('doc/yjs/room')).text.includes('y'))

    const first = await listen(t, daemon, 'messages?missed=true')
    await until('the early message arrives', () => first.messages.length > 0)
    const second = await listen(t, daemon, 'messages?missed=true')
    ada.provider.sendStateless('late')
    await until('both have the late one', () => first.messages.length === 2 && second.messages.length > 0)
    assert.deepEqual(first.payloads(), ['early', 'late'])
    assert.deepEqual(second.payloads(), ['late'])
    assert.match(first.messages[0].version, /^sum\./)
  })

  test('a fleet without its bus does not call a room empty', { skip }, async t => {
    const database = await Database.start(t)
    const member = await database.member({ args: ['--keys', keys] })
    await database.redis.crash()
    await until('the outage is noticed', async () => (await new Backend(member, BACKEND).request('GET', 'presence/yjs/room?wait=0')).status === 503)
    assert.equal((await trySend(member, 'yjs/room', { payload: 'lost' })).status, 503)
  })

  test('the rooms of one connection are kept apart', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const stream = await listen(t, daemon, 'messages')
    const websocketProvider = new HocuspocusProviderWebsocket({ url: `${daemon.url}/hocuspocus`, WebSocketPolyfill: Socket })
    defer(t, () => websocketProvider.destroy())
    const received = []
    const providers = ['a', 'b'].map(name => {
      const provider = new HocuspocusProvider({ websocketProvider, name, token: editor(name), onStateless: ({ payload }) => received.push([name, payload]) })
      defer(t, () => provider.destroy())
      provider.attach()
      return provider
    })
    await until('both are synced', () => providers.every(provider => provider.synced))
    providers[1].sendStateless('up')
    await send(daemon, 'yjs/a', { payload: 'down' })
    await until('both messages arrive', () => received.length > 0 && stream.messages.length > 0)
    assert.deepEqual(received, [['a', 'down']])
    assert.deepEqual(stream.messages.map(({ doc, connection }) => [doc, connection.subject]), [['yjs/b', 'b']])
    providers[0].detach()
    await until('the first room is empty', async () => (await presence(daemon, 'a')).connections.length === 0)
    assert.equal((await presence(daemon, 'b')).connections.length, 1)
  })

  test('they travel between daemons together with the broadcasts of automerge-repo', async t => {
    const first = await Daemon.start(t)
    const second = await Daemon.start(t, '--peer', first.url)
    const sender = (await connectRepo(t, first)).repo.create({ title: 'whiteboard' })
    const broadcasts = []
    const handle = await openDocument(t, second, sender.url)
    handle.on('ephemeral-message', ({ message }) => broadcasts.push(message))
    const client = await join(t, second, 'room')
    await until('both kinds arrive', async () => {
      sender.broadcast('x'.repeat(20_000)) // too long to travel as presence
      await send(first, 'yjs/room', { payload: 'hello' })
      return broadcasts.length > 0 && client.payloads.length > 0
    }, 100)
  })

  test('a stream has only the rooms that its token may write and list, and ends with the token', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const token = sign({ sub: 'team', write: ['yjs/own/*'], read: ['yjs/read/*'], sync_edit: ['yjs/unlisted/*'], sync_messages: true })
    const [all, own] = [await listen(t, daemon, 'messages'), await listen(t, daemon, 'messages', token)]
    const rooms = ['read/a', 'unlisted/a', 'foreign/a', 'own/a']
    for (const room of rooms) {
      const { provider } = await join(t, daemon, room, editor('ada'))
      provider.sendStateless(room)
      await until('the message has arrived', () => all.payloads().includes(room))
    }
    await daemon.command('revoke', '--access-token', sign({ sync_admin: true }), '--user', 'team')
    await until('the stream has ended', () => own.ends.length > 0)
    assert.deepEqual(own.payloads(), ['own/a'])
    assert.match(own.ends[0], /revoked/)
  })

  // Whoever could edit a room could also speak as its backend, and hear what the other clients told that.
  test('they take the right to write the room and a right of their own, however a token is checked', async t => {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const jwks = `${keys}.jwks`
    writeFileSync(jwks, JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }))
    const provide = claims => jwt.sign(claims, privateKey, { algorithm: 'ES256', expiresIn: '1h' })
    // This app's tokens are the answers that it gives for them.
    const app = createServer((request, response) => response.end(Buffer.from(request.headers.authorization.slice('Bearer '.length), 'hex')))
    await once(app.listen(0, '127.0.0.1'), 'listening')
    defer(t, () => { app.close() })
    const ways = [
      [['--keys', keys], sign],
      [['--jwks', jwks], provide],
      [['--jwks', jwks, '--claims', 'sync'], ({ sync_messages, sync_edit, ...rest }) => provide({ sync: { ...rest, edit: sync_edit, messages: sync_messages } })],
      [['--auth-url', `http://127.0.0.1:${app.address().port}`], claims => Buffer.from(JSON.stringify(claims)).toString('hex')],
    ]
    const statuses = async (daemon, token) => {
      const listenTo = path => new Backend(daemon, token).request('GET', `${path}?wait=0`)
      const answers = [await trySend(daemon, 'yjs/a', { payload: 'a' }, token), await listenTo('messages/yjs/a'), await listenTo('messages')]
      return answers.map(({ status, body }) => /--messages.*sync_messages/.test(body.detail) ? `${status} with advice` : status)
    }
    const [served, advised] = [[204, 200, 200], Array(3).fill('403 with advice')]
    for (const [flags, issue] of ways) {
      const daemon = await Daemon.start(t, ...flags)
      for (const [claims, expected] of [
        [{ write: ['yjs/a'] }, advised],
        [{ write: ['*'] }, advised],
        [{ write: ['*'], sync_messages: 'true' }, advised],
        [{ write: ['yjs/a'], sync_messages: true }, served],
        [{ sync_edit: ['yjs/a'], sync_messages: true }, [204, 200, 403]],
        [{ read: ['yjs/a'], sync_messages: true }, [403, 403, 403]],
      ]) {
        assert.deepEqual(await statuses(daemon, issue(claims)), expected, `${flags} ${JSON.stringify(claims)}`)
      }
    }

    const daemon = await Daemon.start(t, '--keys', keys)
    const issue = (...flags) => offline('access-token', '--keys', keys, ...flags).trim()
    assert.deepEqual(await statuses(daemon, issue('--write', 'yjs/a')), advised)
    for (const flag of ['--messages', '--admin', '--daemon']) assert.deepEqual(await statuses(daemon, issue('--write', 'yjs/a', flag)), served, flag)
    assert.throws(() => issue('--read', 'yjs/a', '--messages'), /--write or --edit/)
  })

  test('a revoked client gets none', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const [ada, eve] = await Promise.all(['ada', 'eve'].map(user => join(t, daemon, 'room', editor(user))))
    const closed = when('the connection is closed', done => eve.provider.on('close', done))
    await daemon.command('revoke', '--access-token', sign({ sync_admin: true }), '--user', 'eve')
    await send(daemon, 'yjs/room', { payload: 'secret' })
    assert.deepEqual((await presence(daemon, 'room')).connections.map(connection => connection.subject), ['ada'])
    await closed
    await until('the other client has it', () => ada.payloads.length > 0)
    assert.deepEqual(eve.payloads, [])
  })

  test('bad requests are refused with their cause', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const root = sign({ sub: 'root', write: ['*'], sync_messages: true })
    await new Backend(daemon, root).put('yjs/deleted', { map: { a: 1 } })
    await new Backend(daemon, root).succeed('DELETE', 'doc/yjs/deleted')
    const read = (path, token = root) => new Backend(daemon, token).request('GET', path)
    const stranger = sign({ sub: 'eve', write: ['yjs/elsewhere'] })
    const refusals = [
      [trySend(daemon, 'yjs/a', { payload: 'a' }, viewer('bob')), 403, /not write/],
      [trySend(daemon, 'yjs/a', { payload: 'a' }, stranger), 421, /does not allow/],
      [trySend(daemon, 'page', { payload: 'a' }, root), 409, /yjs\/page/],
      [trySend(daemon, 'yjs/deleted', { payload: 'a' }), 410, /deleted/],
      [trySend(daemon, 'yjs/a', { payload: { a: 1 } }), 400, /expected a string/],
      [trySend(daemon, 'yjs/a', { payload: 'a', user: 'ada' }), 400, /unknown field `user`/],
      [trySend(daemon, 'yjs/a', { payload: 'x'.repeat(MAX_PAYLOAD + 1) }), 413, /the limit is 512000/],
      [trySend(daemon, 'yjs/a', { payload: 'a', subject: 'x'.repeat(600_000) }), 413, /recipients/],
      [read('messages/yjs/a', viewer('bob')), 403, /right to write/],
      [read('messages', viewer('bob')), 403, /may not write/],
      [read('messages?prefix=notes/'), 400, /yjs\//],
      [read('messages/yjs/a?wait=soon'), 400, /`wait`/],
      [read('presence/yjs/a', stranger), 421, /does not allow/],
      [read('presence/yjs/deleted'), 410, /deleted/],
    ]
    for (const [request, status, cause] of refusals) {
      const answer = await request
      assert.equal(answer.status, status, answer.body.detail)
      assert.match(answer.body.detail, cause)
    }
    assert.deepEqual(await presence(daemon, 'unused'), { connections: [], awareness: [] })
    assert.equal((await read('doc/yjs/unused')).status, 404)
  })

  test('one that is too long or malformed is dropped, and the client goes on', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const stream = await listen(t, daemon, 'messages')
    const { provider } = await join(t, daemon, 'a', editor('ada'))
    provider.sendStateless('x'.repeat(MAX_PAYLOAD + 1))
    provider.configuration.websocketProvider.webSocket.send(Uint8Array.of(1, 97, 5, 9, 33))
    provider.sendStateless('next')
    await until('the next message arrives', () => stream.messages.length > 0)
    assert.deepEqual(stream.payloads(), ['next'])
    await until('both are logged', () => daemon.log.includes('the limit is 512000') && daemon.log.includes('malformed'))
  })

  test('they count towards the rate of edits', async t => {
    const daemon = await Daemon.start(t, '--keys', keys, '--quota', 'yjs/up edits=100', '--quota', 'yjs/down edits=1')
    const stream = await listen(t, daemon, 'messages')
    const { provider } = await join(t, daemon, 'up', viewer('bob'))
    for (let n = 0; n < 300; n++) provider.sendStateless(`${n}`)
    await until('the daemon slows the client down', () => daemon.log.includes('at most 100 edits per second'))
    await until('nothing is lost', () => stream.messages.length === 300)
    await until('the backend is refused', async () => (await trySend(daemon, 'yjs/down', { payload: 'a' })).status === 429)
  })

  test('a stream that is not read ends, and holds up no other', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const [stalled] = await once(get(`${origin(daemon)}/v1/messages?access_token=${BACKEND}`), 'response')
    const stream = await listen(t, daemon, 'messages')
    const { provider } = await join(t, daemon, 'room', editor('ada'))
    for (let n = 1; n <= 60; n++) {
      provider.sendStateless('x'.repeat(MAX_PAYLOAD))
      await until('the message has arrived', () => stream.messages.length === n)
    }
    assert.match(Buffer.concat(await stalled.toArray()).toString().slice(-200), /event: end\ndata: .*too slowly/)
  })

  test('a stream ends after `wait`, or when the daemon stops', async t => {
    const daemon = await Daemon.start(t, '--keys', keys)
    const { body } = await new Backend(daemon, BACKEND).succeed('GET', 'messages/yjs/a?wait=0')
    assert.match(body.toString(), /event: end\ndata: .*`wait`/)
    const stream = await listen(t, daemon, 'messages')
    await daemon.stop('SIGTERM')
    assert.equal(await until('the stream has ended', () => stream.ends[0]), 'the daemon is stopping')
  })
})
