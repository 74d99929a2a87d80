// Yjs 14, which cannot share a process with Yjs 13.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { WebsocketProvider } from '@y/websocket'
import * as Y from '@y/y'
import WebSocket from 'ws'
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
