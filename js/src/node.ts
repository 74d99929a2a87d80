// The entry point in Node, which adds what only Node can do to that of the browser.

import type { ClientRequest } from 'node:http'
import { gunzipSync } from 'node:zlib'
import NodeWebSocket from 'ws'

import { allowSynchronousLoading } from './init.js'
import { FileStore } from './storage/files.js'
import { setPlatform } from './sync/platform.js'

allowSynchronousLoading((base64) => gunzipSync(Buffer.from(base64, 'base64')))

setPlatform({
  client: 'node',
  store: (directory) => new FileStore(directory),
  createSocket(url) {
    const finishRequest = (request: ClientRequest) =>
      void request.on('socket', (socket) => socket.unref()).end()
    return new NodeWebSocket(url, { perMessageDeflate: false, finishRequest }) as unknown as WebSocket
  },
})

export * from './index.js'
