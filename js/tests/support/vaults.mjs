// The devices of a vault in Node.
import { createVault, joinVault, openVault } from '@sync-daemon/crdt/vault'
import { Backend, newDirectory, TITLES } from './devices.mjs'
import { Daemon, defer } from './index.mjs'
import { Wire } from './wire.mjs'

/** A daemon, and a device for each name, with a directory and a wire of its own. */
export class World {
  #t
  #devices = new Map()

  static async start(t, ...args) {
    return new World(t, await Daemon.start(t, ...args))
  }

  constructor(t, daemon) {
    this.#t = t
    this.daemon = daemon
    this.backend = new Backend(daemon)
  }

  async device(name) {
    if (!this.#devices.has(name)) {
      const wire = await Wire.start(this.#t, this.daemon)
      this.#devices.set(name, { wire, options: { server: wire.url, directory: newDirectory(this.#t), index: TITLES } })
    }
    return this.#devices.get(name)
  }

  /** Calls a function that opens a vault with the options of a device. The vault is closed when the test ends. */
  async on(name, opener, more) {
    const result = await opener({ ...(await this.device(name)).options, ...more })
    defer(this.#t, () => (result.vault ?? result).close())
    return result
  }

  async create(more) {
    return (await this.on('Ada', createVault, { name: 'Ada', ...more })).vault
  }

  async invite(by, name, role = 'writer', more = {}) {
    const vault = await this.on(name, joinVault, { invitation: await by.invite({ role, name }), ...more })
    await vault.whenSynced()
    return vault
  }

  async reopen(name, vault) {
    await vault.close()
    return this.on(name, openVault, { id: vault.id })
  }

  /** The names under which the daemon has the documents of a vault. */
  async carriers(vault) {
    return (await this.backend.names(`vaults/${vault.id}/`)).filter(name => /\/[0-9a-f]{32}$/.test(name))
  }
}
