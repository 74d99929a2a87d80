// Yjs clients for `crdt-fuzz external live`. They edit one text, and work with any server that speaks their protocol.
import { setTimeout } from 'node:timers/promises'
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

/** The path at which the server accepts connections, such as /hocuspocus or /yjs for sync-daemon. */
const PATH = process.env.SERVER_PATH ?? ''

/** A socket of `ws` throws if it is closed while it connects and nobody listens for errors. A browser's does not. */
class Socket extends WebSocket {
  /** @param {string} url */
  constructor(url) {
    super(url)
    this.on('error', () => {})
  }
}

class Client {
  static spec = 'text'

  doc = new Y.Doc()
  text = this.doc.getText('text')

  /** @param {['insert', number, string] | ['delete', number, number]} command */
  edit(command) {
    if (command[0] === 'insert') this.text.insert(command[1], command[2])
    else this.text.delete(command[1], command[2])
  }

  view() {
    return this.text.toString()
  }
}

export class Hocuspocus extends Client {
  /** @param {number} _replica @param {number} port */
  start(_replica, port) {
    // Short pauses between attempts to connect make the runs faster.
    const pauses = { delay: 50, minDelay: 50, maxDelay: 200 }
    this.socket = new HocuspocusProviderWebsocket({ url: `ws://localhost:${port}${PATH}`, WebSocketPolyfill: Socket, ...pauses })
    this.provider = new HocuspocusProvider({ websocketProvider: this.socket, name: 'notes', document: this.doc })
    this.provider.attach()
  }

  async disconnect() {
    this.socket?.disconnect()
    // Until the socket has closed, `connect` would do nothing.
    while (this.socket?.status === 'connected') await setTimeout(1)
  }

  reconnect() {
    void this.socket?.connect()
  }

  /** This is what an app shows as "Saved". */
  saved() {
    return this.provider?.hasUnsyncedChanges === false
  }

  kill() {
    this.socket?.destroy()
    this.provider?.destroy()
  }
}

/** This protocol has no acknowledgements, so the client never reports an edit as saved. */
export class YWebsocket extends Client {
  /** @param {number} _replica @param {number} port */
  start(_replica, port) {
    // Without `disableBc`, the clients in this process would also sync through a BroadcastChannel.
    const options = { WebSocketPolyfill: /** @type {any} */ (Socket), disableBc: true, maxBackoffTime: 200 }
    this.provider = new WebsocketProvider(`ws://localhost:${port}${PATH}`, 'notes', this.doc, options)
  }

  disconnect() {
    this.provider?.disconnect()
  }

  reconnect() {
    this.provider?.connect()
  }

  kill() {
    this.provider?.destroy()
  }
}
