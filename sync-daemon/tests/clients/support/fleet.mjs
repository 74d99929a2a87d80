// A fleet of real daemons behind a load balancer, on real PostgreSQL and Redis servers.
import { once } from 'node:events'
import net from 'node:net'
import { defer } from './cleanup.mjs'
import { Daemon } from './daemon.mjs'
import { Relay } from './relay.mjs'
import { Postgres, Redis, url } from './servers.mjs'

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
class LossyProxy {
  port
  /** Decides whether to drop the next message. */
  drops = () => false
  dropped = 0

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
        if (/^[*>]3\r\n\$\d\r\ns?message\r\n/.test(rest) && this.drops()) this.dropped++
        else client.write(rest.slice(0, end), 'latin1')
      }
    })
  }
}

export class Fleet {
  primary
  /** A second database server, which is in the members' URL. It runs only after `startStandby`. */
  standby
  redis
  bus
  /** Sends each new connection to the next running member. */
  balancer
  /** All members, including those that have been stopped. */
  daemons = []
  #t
  #store

  static async start(t, size) {
    const fleet = new Fleet()
    fleet.#t = t
    fleet.primary = await Postgres.create(t)
    fleet.standby = await Postgres.create(t)
    fleet.#store = url(fleet.primary, fleet.standby)
    fleet.redis = await Redis.start(t)
    fleet.bus = await LossyProxy.start(t, fleet.redis)
    await fleet.primary.startAsPrimary()
    await Promise.all(Array.from({ length: size }, () => fleet.join()))
    let turn = 0
    fleet.balancer = await Relay.start(t, { get port() { return fleet.members[turn++ % fleet.members.length]?.port } })
    return fleet
  }

  get members() {
    return this.daemons.filter(({ port }) => port !== undefined)
  }

  /** Starts another member. */
  async join() {
    const member = await Daemon.start(this.#t, '--store', this.#store, '--bus', `redis://127.0.0.1:${this.bus.port}`)
    this.daemons.push(member)
    return member
  }

  /** Returns the link over which the primary replicates. */
  startStandby() {
    return this.standby.startAsStandby(this.#t, this.primary)
  }

  async failOver() {
    await this.primary.crash()
    await this.standby.promote()
    Object.assign(this, { primary: this.standby, standby: this.primary })
  }
}
