// Limits sit above what apps send. Passing one is logged, and costs that message or document but not the connection.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import * as Automerge from '@automerge/automerge'
import { cbor, generateAutomergeUrl, parseAutomergeUrl } from '@automerge/automerge-repo'
import { HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import * as Y from 'yjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'
import { element, hocuspocus, PROVIDERS, sameState, saved, Socket, synced, yWebsocket } from './support/yjs.mjs'

const nested = depth => Array.from({ length: depth }).reduce(inner => ({ inner }), 'core')

/** Waits for a warning that is logged after this call. */
function nextWarning(daemon) {
  const start = daemon.log.length
  return () => until('the daemon logs a warning', () => /WARN.*/.exec(daemon.log.slice(start))?.[0])
}

/** Counts the connections that a provider loses from now on. */
function countDrops(provider) {
  const drops = { count: 0 }
  provider.on('status', ({ status }) => { if (status === 'disconnected') drops.count++ })
  return drops
}

test('both providers, a linked daemon and `get` agree on long and unusual room names', async t => {
  const daemon = await Daemon.start(t)
  const linked = await Daemon.start(t, '--peer', daemon.url)
  const names = ['n'.repeat(512), 'é'.repeat(256), '/org/team/doc/', 'minutes 2024: 50% done', '文書🗒', 'example.com:80/a+b']
  for (const name of names) {
    const [writer, reader] = [yWebsocket(t, daemon, name), hocuspocus(t, linked, name)]
    writer.doc.getText('text').insert(0, name)
    await until(`the room ${name} syncs`, () => sameState(reader.doc, writer.doc))
    assert.deepEqual(await linked.get(`yjs/${name}`), { text: name })
  }
})

const CONTENT = {
  'a value nested 256 deep': doc => doc.getMap('map').set('key', nested(256)),
  'an embed nested 256 deep': doc => doc.getText('text').insertEmbed(0, nested(256), { mark: nested(256) }),
  'types nested 256 deep': doc => Array.from({ length: 256 }).reduce(map => map.set('key', new Y.Map()), doc.getMap('map')),
  'every plain value': doc => doc.getArray('list').push([null, true, -0, 0.1, NaN, { a: undefined, b: -(2n ** 63n) }, new Uint8Array(2)]),
  'a subdocument': doc => doc.getMap('map').set('key', new Y.Doc({ meta: nested(100) })),
  'an XML hook': doc => doc.getXmlFragment('xml').push([element('p', {}, 'text', new Y.XmlHook('hook'))]),
}

for (const [name, edit] of Object.entries(CONTENT)) {
  test(`linked daemons carry ${name}`, async t => {
    const daemon = await Daemon.start(t)
    const writer = await synced(yWebsocket(t, daemon, 'doc'))
    const drops = countDrops(writer.provider)
    writer.doc.transact(() => edit(writer.doc))
    writer.doc.getText('later').insert(0, 'a later edit')
    const reader = hocuspocus(t, await Daemon.start(t, '--peer', daemon.url), 'doc')
    await until('the reader has both edits', () => drops.count > 0 || sameState(reader.doc, writer.doc))
    assert.equal(drops.count, 0, 'the writer was disconnected')
    assert.deepEqual(Y.encodeStateAsUpdate(reader.doc), Y.encodeStateAsUpdate(writer.doc))
  })
}

for (const [provider, connect] of PROVIDERS) {
  test(`an oversized awareness state of ${provider} is logged, and costs only that message`, async t => {
    const daemon = await Daemon.start(t)
    const [user, other] = await Promise.all([1, 2].map(() => synced(connect(t, daemon, 'doc'))))
    const [drops, warning] = [countDrops(user.provider), nextWarning(daemon)]
    user.provider.awareness.setLocalState({ video: 'x'.repeat(4 << 20) })
    assert.match(await warning(), /awareness/)
    user.provider.awareness.setLocalState({ cursor: 1 })
    await until('the next state arrives', () => other.provider.awareness.getStates().get(user.doc.clientID)?.cursor === 1)
    assert.equal(drops.count, 0)
  })
}

/** One Hocuspocus connection, and a function that opens a document on it. */
function multiplex(t, daemon) {
  const websocketProvider = new HocuspocusProviderWebsocket({ url: `${daemon.url}/hocuspocus`, WebSocketPolyfill: Socket })
  defer(t, () => websocketProvider.destroy())
  const open = name => {
    const client = hocuspocus(t, daemon, name, { websocketProvider, awareness: null })
    client.provider.attach()
    return client
  }
  return { open, drops: countDrops(websocketProvider) }
}

const OFFENCES = {
  'a name that is too long': open => open('n'.repeat(5000)),
  'a value that is nested too deeply': open => open('deep').doc.getMap('map').set('key', nested(2500)),
}

for (const [name, offend] of Object.entries(OFFENCES)) {
  test(`${name} is logged, and the other documents of a Hocuspocus connection go on`, async t => {
    const daemon = await Daemon.start(t)
    const { open, drops } = multiplex(t, daemon)
    const [bystander, warning] = [await synced(open('doc')), nextWarning(daemon)]
    offend(open)
    await warning()
    bystander.doc.getText('text').insert(0, 'still here')
    await saved(bystander)
    assert.deepEqual(await daemon.read('yjs/doc'), { text: 'still here' })
    assert.equal(drops.count, 0)
  })
}

test('one Hocuspocus connection syncs 1,500 documents', async t => {
  const { open, drops } = multiplex(t, await Daemon.start(t))
  let denials = 0
  const clients = Array.from({ length: 1500 }, (_, index) => open(`page/${index}`))
  for (const { provider } of clients) provider.on('authenticationFailed', () => denials++)
  await until('every document is synced', () => denials + drops.count > 0 || clients.every(({ provider }) => provider.synced))
  assert.deepEqual({ denials, drops: drops.count }, { denials: 0, drops: 0 })
})

// automerge-repo never closes a document. A repo takes minutes to open this many, so the test sends the messages itself.
test('one automerge-repo connection gets answers for 17,000 documents', async t => {
  // On a busy machine, this takes longer than a new connection may stay silent.
  const unanswered = new Set(Array.from({ length: 17_000 }, () => parseAutomergeUrl(generateAutomergeUrl()).documentId))
  const socket = new Socket(`${(await Daemon.start(t)).url}/automerge-repo`)
  defer(t, () => socket.terminate())
  await once(socket, 'open')
  const send = message => socket.send(cbor.encode({ senderId: 'app', ...message }))
  socket.on('message', message => unanswered.delete(cbor.decode(message).documentId))
  const [, data] = Automerge.generateSyncMessage(Automerge.init(), Automerge.initSyncState())
  send({ type: 'join', supportedProtocolVersions: ['1'] })
  for (const documentId of unanswered) send({ type: 'request', documentId, data })
  for (let left = unanswered.size; left > 0 && socket.readyState === Socket.OPEN; left = unanswered.size) {
    await until('another request is answered', () => unanswered.size < left || socket.readyState !== Socket.OPEN)
  }
  assert.equal(socket.readyState, Socket.OPEN, `the connection was closed with ${unanswered.size} requests unanswered`)
})
