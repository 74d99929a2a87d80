// The network between a device and a daemon, which a test can measure, cut, and stop after an exact number of bytes.
import { once } from 'node:events'
import net from 'node:net'
import { defer, until } from './index.mjs'

export class Wire {
  /** The bytes that have passed in each direction. */
  passed = { up: 0, down: 0 }
  /** How many WebSocket connections were made, and how many of them are open. */
  sockets = { made: 0, open: 0 }
  /** It is added to each request, as a browser would do. */
  cookie
  #limits = { up: Infinity, down: Infinity }
  #isConnected = true
  #ends = new Set()
  #server

  static async start(t, daemon) {
    const wire = new Wire()
    wire.#server = net.createServer({ noDelay: true }, client => wire.#accept(client, daemon.port))
    await once(wire.#server.listen(0, '127.0.0.1'), 'listening')
    defer(t, () => {
      wire.#server.close()
      wire.disconnect()
    })
    return wire
  }

  get url() {
    return `ws://127.0.0.1:${this.#server.address().port}`
  }

  /** Breaks the open connections, and refuses new ones. */
  disconnect() {
    this.#isConnected = false
    for (const end of this.#ends) end.destroy()
  }

  /** Accepts connections again, without a limit. */
  connect() {
    this.#isConnected = true
    this.#limits = { up: Infinity, down: Infinity }
  }

  /** Lets this many more bytes pass `up` or `down`, and resolves when they have. Later ones are lost, so `disconnect` must follow. */
  async stallAfter(direction, bytes) {
    const limit = (this.#limits[direction] = this.passed[direction] + bytes)
    await until(`${bytes} bytes have gone ${direction}`, () => this.passed[direction] >= limit)
  }

  #accept(client, port) {
    if (!this.#isConnected || port === undefined) return client.destroy()
    const server = net.connect({ port, host: '127.0.0.1', noDelay: true })
    client.once('data', request => {
      if (!/^upgrade: websocket/im.test(request.toString('latin1'))) return
      this.sockets.made++
      this.sockets.open++
      client.on('close', () => this.sockets.open--)
    })
    this.#forward(client, server, 'up')
    this.#forward(server, client, 'down')
  }

  #forward(from, to, direction) {
    this.#ends.add(from)
    from.on('data', chunk => {
      if (this.cookie) chunk = Buffer.from(chunk.toString('latin1').replace(/^[A-Z]+ \S+ HTTP\/1\.1\r\n/, `$&cookie: ${this.cookie}\r\n`), 'latin1')
      const part = chunk.subarray(0, Math.min(chunk.length, this.#limits[direction] - this.passed[direction]))
      this.passed[direction] += part.length
      if (!to.write(part) || part.length < chunk.length) from.pause()
    })
    to.on('drain', () => from.resume())
    from.on('error', () => {}).on('close', () => {
      this.#ends.delete(from)
      to.destroySoon()
    })
  }
}
