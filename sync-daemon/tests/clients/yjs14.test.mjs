// Yjs 14, which cannot share a process with Yjs 13.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { WebsocketProvider } from '@y/websocket'
import * as Y from '@y/y'
import WebSocket from 'ws'
import { Backend } from './support/backend.mjs'
import { defer } from './support/cleanup.mjs'
import { Daemon } from './support/daemon.mjs'
import { until } from './support/wait.mjs'

async function connect(t, daemon) {
  const doc = new Y.Doc()
  const provider = new WebsocketProvider(`${daemon.url}/yjs`, 'doc', doc, { WebSocketPolyfill: WebSocket, disableBc: true })
  defer(t, () => provider.destroy())
  await until('the provider is synced', () => provider.synced)
  return { doc, root: doc.get('root'), awareness: provider.awareness }
}

test('Yjs 14 syncs through linked daemons, and `get` shows its nodes', async t => {
  const near = await Daemon.start(t)
  const far = await Daemon.start(t, '--peer', near.url)
  const [writer, reader] = await Promise.all([connect(t, near), connect(t, far)])
  const add = (key, node) => {
    writer.root.setAttr(key, node)
    return node
  }
  add('settings', new Y.Node()).setAttr('theme', 'dark')
  add('scores', new Y.Node()).insert(0, [3, 1, 4])
  add('note', new Y.Node()).insert(0, 'a draft note')
  writer.root.getAttr('note').delete(2, 6)
  const chart = add('chart', new Y.Node('barChart'))
  chart.setAttr('unit', 'km')
  chart.insert(0, [{ height: 2 }])
  writer.awareness.setLocalStateField('user', 'ada')

  await until('the reader has the edits', () => isDeepStrictEqual(reader.root.toJSON(), writer.root.toJSON()))
  await until('the reader sees the writer', () => reader.awareness.getStates().get(writer.doc.clientID)?.user === 'ada')
  const root = { settings: { theme: 'dark' }, scores: [3, 1, 4], note: 'a note', chart: chart.toJSON() }
  assert.deepEqual(await far.get('yjs/doc'), { root })
})

test('the elements of Yjs 14 editors are read and written as ProseMirror nodes', async t => {
  const daemon = await Daemon.start(t)
  const url = `http://127.0.0.1:${daemon.port}/v1/doc/yjs/doc`
  const send = async (method, type, body) => assert.ok((await fetch(url, { method, body, headers: { 'content-type': type } })).ok)
  const put = (...content) => send('PUT', 'application/json', JSON.stringify({ root: { type: 'doc', content } }))
  const read = async () => (await (await fetch(`${url}?view=rich`)).json()).root.content
  const doc = new Y.Doc()
  const root = doc.get('root')
  const sync = async () => {
    await send('POST', 'application/octet-stream', Y.encodeStateAsUpdate(doc))
    Y.applyUpdate(doc, new Uint8Array(await (await fetch(`${url}?format=native`)).arrayBuffer()))
  }
  const text = (text, ...marks) => ({ type: 'text', text, ...(marks.length > 0 && { marks }) })
  const block = (type, ...content) => ({ type, content })
  const image = src => ({ type: 'image', attrs: { src }, marks: [{ type: 'link', attrs: { href: '/' } }] })

  // The first paragraph is written as for Yjs 13, because nothing tells the daemon otherwise.
  await put(block('paragraph', text('Old form')))
  await sync()
  root.get(0).insert(1, ' and new')
  root.insert(1, [new Y.Node('heading'), new Y.Node('paragraph')])
  root.get(1).insert(0, 'Plan')
  root.get(2).insert(0, 'Bring a tent')
  await sync()
  assert.deepEqual(await read(), [block('paragraph', text('Old form and new')), block('heading', text('Plan')), block('paragraph', text('Bring a tent'))])

  root.get(0).get(0).insert(3, 'er')
  root.get(2).insert(5, ' along')
  await put(
    block('paragraph', text('Old form and newer')),
    block('heading', text('Final plan')),
    block('paragraph', text('Bring a '), text('tent', { type: 'em' }), image('a')),
    block('paragraph', text('Added')),
  )
  await sync()
  assert.deepEqual(await read(), [
    block('paragraph', text('Older form and newer')),
    block('heading', text('Final plan')),
    block('paragraph', text('Bring along a '), text('tent', { type: 'em' }), image('a')),
    block('paragraph', text('Added')),
  ])
  assert.equal(root.get(3).length, 5, 'a new paragraph has its own characters')
})

test('a patch reaches the text of an element through `content` or through `delta`', async t => {
  const backend = new Backend(await Daemon.start(t))
  const doc = new Y.Doc()
  const paragraph = new Y.Node('paragraph')
  const heading = new Y.Node('heading')
  doc.get('root').insert(0, [paragraph])
  doc.get('page').setAttr('title', heading)
  paragraph.insert(0, 'Bring a tent')
  heading.insert(0, 'Plan')
  await backend.post('yjs/doc', Y.encodeStateAsUpdate(doc))
  const operation = (op, path, value) => ({ op, path: `/root/content/0/${path}`, value })

  // This typing survives only if the patches edit the elements in place.
  paragraph.insert(5, ' along')
  heading.insert(4, 's')
  await backend.patch('yjs/doc', [operation('replace', 'content/0/text', 'Bring a big tent')])
  await backend.patch('yjs/doc', [operation('add', 'delta', [{ insert: 'Bring a big red tent' }])])
  await backend.patch('yjs/doc', [
    operation('test', 'delta/0/insert', 'Bring a big red tent'),
    operation('replace', 'delta/0/insert', 'Bring a big red tent '),
    operation('add', 'delta/-', { insert: 'today', attributes: { em: {} } }),
  ])
  await backend.patch('yjs/doc', { page: { title: { delta: [{ insert: 'Our Plan' }] } } })
  await backend.post('yjs/doc', Y.encodeStateAsUpdate(doc))
  const { root, page } = await backend.rich('yjs/doc')
  assert.deepEqual(root.content[0].content, [
    { type: 'text', text: 'Bring along a big red tent ' },
    { type: 'text', text: 'today', marks: [{ type: 'em' }] },
  ])
  assert.deepEqual(page.title.content, [{ type: 'text', text: 'Our Plans' }])

  for (const [path, code] of [['content/0/text', 'test_failed'], ['delta/0/insert', 'test_failed'], ['delta/9', 'path_not_found']]) {
    const patch = JSON.stringify([operation('test', path, 'other')])
    const { body } = await backend.request('PATCH', 'doc/yjs/doc', { 'content-type': 'application/json-patch+json' }, patch)
    assert.equal(body.code, code, path)
  }
})

test('a merge patch removes the text of an element through `content` or through `delta`', async t => {
  const backend = new Backend(await Daemon.start(t))
  const doc = new Y.Doc()
  const heading = new Y.Node('heading')
  doc.get('page').setAttr('title', heading)
  heading.insert(0, 'Plan')
  for (const key of ['content', 'delta']) {
    const name = `yjs/${key}`
    await backend.post(name, Y.encodeStateAsUpdate(doc))
    await backend.patch(name, { page: { title: { [key]: null } } })
    const { page } = await backend.rich(name)
    assert.deepEqual(page.title, { type: 'heading' }, key)
  }
})
