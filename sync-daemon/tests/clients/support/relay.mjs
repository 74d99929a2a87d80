// A TCP relay on loopback, which gives a server a stable address and a network with latency and limited bandwidth.
import { once } from 'node:events'
import net from 'node:net'
import { defer } from './cleanup.mjs'

const TICK_MS = 10

/** Copies one direction of a connection. */
function forward(from, to, { latencyMs, bytesPerSecond = Infinity }) {
  const perTick = Math.ceil(bytesPerSecond * TICK_MS / 1000)
  if (latencyMs > 0) {
    from.on('data', chunk => setTimeout(() => to.write(chunk), latencyMs))
  } else if (perTick < Infinity) {
    const timer = setInterval(() => {
      const chunk = from.read(Math.min(perTick, from.readableLength))
      if (chunk) to.write(chunk)
    }, TICK_MS)
    from.on('close', () => clearInterval(timer))
  } else {
    from.on('data', chunk => to.write(chunk))
  }
  from.on('close', () => setTimeout(() => to.end(), latencyMs))
}

export class Relay {
  /** The bytes that the server has sent through this relay. */
  downloaded = 0
  #server
  #sockets = new Set()

  /**
   * Relays to `target.port`, which is read for each connection. While that is undefined, connections are dropped.
   * A relay has either a latency, which applies to each direction, or a limited upload rate.
   */
  static async start(t, target, { latencyMs = 0, uploadBytesPerSecond = Infinity } = {}) {
    const relay = new Relay()
    const [up, down] = [{ latencyMs, bytesPerSecond: uploadBytesPerSecond }, { latencyMs }]
    relay.#server = net.createServer({ noDelay: true }, client => relay.#accept(client, target.port, up, down))
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    defer(t, () => relay.close())
    return relay
  }

  get port() {
    return this.#server.address()?.port
  }

  get url() {
    return `ws://127.0.0.1:${this.port}`
  }

  /** Stops reading from the open connections, which stay open. */
  stall() {
    for (const socket of this.#sockets) socket.pause()
  }

  /** Breaks the open connections; data in flight is lost. */
  cut() {
    for (const socket of this.#sockets) socket.destroy()
  }

  close() {
    this.#server.close()
    this.cut()
  }

  #accept(client, port, up, down) {
    if (port === undefined) {
      client.destroy()
      return
    }
    const server = net.connect({ port, host: '127.0.0.1', noDelay: true })
    for (const socket of [client, server]) {
      this.#sockets.add(socket)
      socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket))
    }
    server.on('data', chunk => { this.downloaded += chunk.length })
    forward(client, server, up)
    forward(server, client, down)
  }
}
