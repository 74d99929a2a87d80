// A Redis server whose messages can get lost.
import { once } from 'node:events'
import net from 'node:net'
import { defer } from '../support/cleanup.mjs'

/** Where the value of Redis's protocol that starts at `start` ends, or undefined if it is incomplete. */
function endOfValue(text, start) {
  const lineEnd = text.indexOf('\r\n', start)
  if (lineEnd < 0) return undefined
  const [type, length] = [text[start], Number(text.slice(start + 1, lineEnd))]
  let end = lineEnd + 2
  if ('$=!'.includes(type) && length >= 0) end += length + 2
  const parts = { '*': length, '>': length, '~': length, '%': 2 * length }[type] ?? 0
  for (let part = 0; part < parts && end !== undefined; part++) end = endOfValue(text, end)
  return end <= text.length ? end : undefined
}

/** A proxy for Redis that can drop published messages without closing any connection. */
export class LossyProxy {
  port
  /** Decides whether to drop the next message. */
  drops = () => false

  static async start(t, redis) {
    const proxy = new LossyProxy()
    const server = net.createServer({ noDelay: true }, client => proxy.#accept(client, redis.port))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    proxy.port = server.address().port
    defer(t, () => { server.close() })
    return proxy
  }

  #accept(client, port) {
    const server = net.connect({ port, host: '127.0.0.1', noDelay: true })
    for (const [one, other] of [[client, server], [server, client]]) one.on('error', () => {}).on('close', () => other.destroy())
    client.pipe(server)
    let rest = ''
    server.setEncoding('latin1').on('data', text => {
      rest += text
      for (let end; (end = endOfValue(rest, 0)); rest = rest.slice(end)) {
        const isMessage = /^[*>]3\r\n\$\d\r\ns?message\r\n/.test(rest)
        if (!(isMessage && this.drops())) client.write(rest.slice(0, end), 'latin1')
      }
    })
  }
}
