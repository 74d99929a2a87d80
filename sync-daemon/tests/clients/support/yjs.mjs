// Clients of Yjs 13. Both providers are created the same way, and are destroyed when the test ends.
import { HocuspocusProvider } from '@hocuspocus/provider'
import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { defer } from './cleanup.mjs'
import { until } from './wait.mjs'

process.setMaxListeners(0) // every provider of y-websocket listens for the exit of the process

/** Closing a socket of `ws` during its handshake emits an error, for which Hocuspocus no longer listens. */
export class Socket extends WebSocket {
  constructor(...args) {
    super(...args)
    this.on('error', () => {})
  }
}

function client(t, doc, provider) {
  let closed = false
  const close = () => {
    if (closed) return
    closed = true
    provider.destroy()
    provider.awareness?.destroy()
  }
  defer(t, close)
  return { doc, provider, close }
}

export function yWebsocket(t, server, room, { doc = new Y.Doc(), ...options } = {}) {
  const defaults = { WebSocketPolyfill: Socket, disableBc: true, maxBackoffTime: 200 }
  return client(t, doc, new WebsocketProvider(`${server.url}/yjs`, room, doc, { ...defaults, ...options }))
}

export function hocuspocus(t, server, name, { doc = new Y.Doc(), ...options } = {}) {
  const defaults = { WebSocketPolyfill: Socket, delay: 100, minDelay: 100, maxDelay: 200 }
  return client(t, doc, new HocuspocusProvider({ url: `${server.url}/hocuspocus`, name, document: doc, ...defaults, ...options }))
}

export const PROVIDERS = Object.entries({ 'y-websocket': yWebsocket, Hocuspocus: hocuspocus })

/** Waits until the provider reports that it is synced, and returns the client. */
export async function synced(client) {
  await until('the provider is synced', () => client.provider.synced)
  return client
}

/** Waits until a Hocuspocus client reports that its edits are on disk. */
export async function saved(client) {
  await until('the edits are saved', () => client.provider.synced && !client.provider.hasUnsyncedChanges)
}

/** Stores a document in a daemon through a provider, and disconnects. */
export async function upload(t, server, name, doc) {
  const client = hocuspocus(t, server, name, { doc })
  await saved(client)
  client.close()
}

/** Whether two documents have the same insertions and deletions. */
export const sameState = (a, b) => Y.equalSnapshots(Y.snapshot(a), Y.snapshot(b))

/**
 * Calls `inspect` after every update that a client receives. The returned list collects what is wrong with those states: what
 * `inspect` returns, and parts of updates that Yjs could not apply.
 */
export function watch({ doc }, inspect = () => undefined) {
  const faults = []
  doc.on('afterTransaction', transaction => {
    if (transaction.local) return
    if (doc.store.pendingStructs) faults.push('received items without the items that they depend on')
    if (doc.store.pendingDs) faults.push('received deletions of items that it does not have')
    const fault = inspect(doc)
    if (fault) faults.push(fault)
  })
  return faults
}

/** Like `watch`, for a client that types nothing: it is also a fault if Yjs changes the document, which the provider then sends. */
export function watchReader(client, inspect) {
  const faults = watch(client, inspect)
  client.doc.on('update', (update, origin) => {
    if (origin !== client.provider) faults.push('sent an edit without typing')
  })
  return faults
}

export function element(name, attributes, ...children) {
  const node = new Y.XmlElement(name)
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value)
  node.insert(0, children.map(child => typeof child === 'string' ? new Y.XmlText(child) : child))
  return node
}
