// The server of automerge-repo, as a child process whose storage is in memory. It sends its parent their URLs and its port.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'

import { free, from, save } from '@automerge/automerge'
import {
  generateAutomergeUrl,
  parseAutomergeUrl,
  Repo,
  type Chunk,
  type StorageAdapterInterface,
} from '@automerge/automerge-repo'
import { WebSocketServerAdapter } from '@automerge/automerge-repo-network-websocket'
import { WebSocketServer } from 'ws'

import { noteOf } from './notes.js'

// Creating thousands of documents in a repo takes many minutes, so their snapshots are put into its storage.
const snapshots = new Map<string | undefined, Chunk[]>()
const urls = Array.from({ length: Number(process.argv[2]) }, (_, index) => {
  const [url, doc] = [generateAutomergeUrl(), from({ ...noteOf(index) })]
  const { documentId } = parseAutomergeUrl(url)
  snapshots.set(documentId, [{ key: [documentId, 'snapshot', 'first'], data: save(doc) }])
  free(doc)
  return url
})
const ignore = () => Promise.resolve(undefined)
const storage: StorageAdapterInterface = {
  loadRange: ([id, kind]) => Promise.resolve((kind === 'snapshot' ? snapshots.get(id) : undefined) ?? []),
  load: ignore,
  save: ignore,
  remove: ignore,
  removeRange: ignore,
}

const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
await once(server, 'listening')
new Repo({
  storage,
  network: [new WebSocketServerAdapter(server as never)],
  sharePolicy: () => Promise.resolve(false),
})
process.send?.({ urls, port: (server.address() as AddressInfo).port })
