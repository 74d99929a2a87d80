// The entry point in Node, which adds what only Node can do to that of the browser.

import { gunzipSync } from 'node:zlib'
import NodeWebSocket from 'ws'

import { allowSynchronousLoading } from './init.js'
import { FileStore } from './storage/files.js'
import { setPlatform } from './sync/platform.js'

allowSynchronousLoading((base64) => gunzipSync(Buffer.from(base64, 'base64')))

setPlatform({
  client: 'node',
  createStore: (name, directory) => new FileStore(name, directory),
  createSocket: (url) => new NodeWebSocket(url, { perMessageDeflate: false }) as unknown as WebSocket,
})

export * from './index.js'
