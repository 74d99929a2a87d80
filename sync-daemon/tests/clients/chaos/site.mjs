// A daemon with its clock, its configuration file, and its lines to other daemons and to the database.
import { execFile } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { defer } from '../support/cleanup.mjs'
import { BINARY, Daemon, env } from '../support/daemon.mjs'
import { Disk } from './audit.mjs'
import { Clock } from './clock.mjs'

/** Runs a command of the daemon's program. */
export const command = (args, token) => promisify(execFile)(BINARY, args, { env: { ...env, ...token && { SYNC_ACCESS_TOKEN: token } }, timeout: 20_000 })

/** The store of a site that is not a member of a fleet. */
class DataDirectory {
  disk = new Disk()

  constructor(path) {
    this.path = path
  }

  /** Replaces the directory by a backup, or by an empty one. */
  async restore(backup) {
    rmSync(this.path, { recursive: true, force: true })
    if (backup) await command(['restore', backup, '--data-dir', this.path])
  }
}

export class Site {
  name
  clock
  /** A `DataDirectory` or the `Database`. */
  store
  /** The lines that a partition of this site breaks. */
  lines = []
  #daemon
  #settings
  #file
  #options
  #shouldRun = false
  #hasStarted = false

  static async create(t, name, settings, database) {
    const [site, folder] = [new Site(), settings.newFolder(name)]
    site.name = name
    site.clock = new Clock(name, folder)
    site.#settings = settings
    site.#file = join(folder, 'config.toml')
    defer(t, () => rmSync(site.#daemon.dataDir, { recursive: true, force: true }))
    site.#daemon = await Daemon.create(t)
    site.#daemon.env = { ...env, ...site.clock.env }
    site.store = database ?? new DataDirectory(site.#daemon.dataDir)
    return site
  }

  get port() {
    return this.#daemon.port
  }

  get shouldRun() {
    return this.#shouldRun
  }

  /** Starts the daemon with these flags besides those of the settings. Later starts use the same flags. */
  async start(options = this.#options) {
    this.#options = options
    this.#shouldRun = true
    await this.supervise()
  }

  /** Starts the daemon if it should run and does not, as a service manager would. A member cannot start without its database. */
  async supervise() {
    if (!this.#shouldRun || this.port !== undefined) return
    writeFileSync(this.#file, this.#settings.configuration)
    await this.#daemon.start(['--name', this.name, '--config', this.#file, ...this.#options]).catch(error => {
      if (!this.#hasStarted || this.store instanceof DataDirectory) throw error
    })
    this.#hasStarted = true
  }

  async stop(signal) {
    this.#shouldRun = false
    await this.#daemon.stop(signal)
  }

  signal(name) {
    this.#daemon.signal(name)
  }

  reload() {
    writeFileSync(this.#file, this.#settings.configuration)
    if (this.port !== undefined) this.signal('SIGHUP')
  }
}
