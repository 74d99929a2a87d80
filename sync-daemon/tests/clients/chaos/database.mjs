// The PostgreSQL servers of a fleet: a primary, and a second server that takes over from it.
import { Postgres, url } from '../support/servers.mjs'
import { until } from '../support/wait.mjs'
import { Disk } from './audit.mjs'
import { command } from './site.mjs'

export class Database {
  disk = new Disk()
  primary
  #spare
  #t

  static async start(t) {
    const database = new Database()
    database.#t = t
    database.primary = await Postgres.create(t)
    database.#spare = await Postgres.create(t)
    await database.primary.startAsPrimary()
    return database
  }

  /** Both servers, which the members list in their URL. */
  get servers() {
    return [this.primary, this.#spare]
  }

  /** Starts a standby, and returns the link over which the primary replicates. */
  startStandby(isSynchronous) {
    return this.#spare.startAsStandby(this.#t, this.primary, { isSynchronous })
  }

  /** Calls `meanwhile` while there is no primary. */
  async failOver(meanwhile = () => {}) {
    await this.primary.crash()
    await meanwhile()
    await this.#spare.promote()
    ;[this.primary, this.#spare] = [this.#spare, this.primary]
  }

  /** Replaces the tables by a backup of the daemon, or by the output of `pg_dump`. */
  async restore(backup) {
    // A daemon that was killed behind a silently broken line has left its sessions open.
    const sessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'sync-daemon'"
    await until('the sessions of the daemons have ended', async () => !await this.primary.sql(sessions))
    await this.primary.sql('DROP SCHEMA public CASCADE; CREATE SCHEMA public')
    if (backup.endsWith('.sql')) await this.primary.load(backup)
    else await command(['restore', backup, '--store', url(this.primary)])
  }
}
