// The servers that come with the providers, running in this process.
import { once } from 'node:events'
import { Hocuspocus } from '@hocuspocus/server'
import { setupWSConnection } from '@y/websocket-server/utils'
import { WebSocketServer } from 'ws'
import { defer } from './cleanup.mjs'

/** Serves y-websocket and Hocuspocus under the same paths as a daemon. The two do not share documents. */
export async function referenceServer(t) {
  const hocuspocus = new Hocuspocus({ quiet: true })
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  server.on('connection', (socket, request) => {
    if (request.url.startsWith('/yjs/')) return setupWSConnection(socket, request)
    const connection = hocuspocus.handleConnection(socket, new Request(`http://127.0.0.1${request.url}`))
    socket.on('message', message => connection.handleMessage(new Uint8Array(message)))
    socket.on('close', (code, reason) => connection.handleClose({ code, reason: String(reason) }))
  })
  await once(server, 'listening')
  defer(t, () => {
    for (const socket of server.clients) socket.terminate()
    server.close()
  })
  return { url: `ws://127.0.0.1:${server.address().port}` }
}
