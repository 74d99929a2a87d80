// A network path that can break.
import { Relay } from '../support/relay.mjs'

export class Line {
  #relay
  #target
  #isBroken = false

  static async start(t, target) {
    const line = new Line()
    line.#target = target
    line.#relay = await Relay.start(t, { get port() { return line.#isBroken ? undefined : line.#target.port } })
    return line
  }

  get port() {
    return this.#relay.port
  }

  get url() {
    return this.#relay.url
  }

  /** Refuses new connections. The open ones are reset, or stay open and carry nothing if the break is silent. */
  break(isSilent) {
    this.#isBroken = true
    if (isSilent) this.#relay.stall()
    else this.#relay.cut()
  }

  mend() {
    this.#isBroken = false
    this.#relay.cut()
  }

  redirect(target) {
    this.#target = target
    this.#relay.cut()
  }
}
