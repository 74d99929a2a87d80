// A fleet of real daemons behind a load balancer, on real PostgreSQL and Redis servers.
import { LossyProxy } from './bus.mjs'
import { Daemon } from './daemon.mjs'
import { Relay } from './relay.mjs'
import { Postgres, Redis, url } from './servers.mjs'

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
