// Throwaway PostgreSQL and Redis servers on loopback, started from the programs that are installed.
import { execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, chownSync, existsSync, mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { defer } from './cleanup.mjs'
import { Relay } from './relay.mjs'
import { until } from './wait.mjs'

/** Debian keeps PostgreSQL's programs off PATH. */
const DEBIAN = '/usr/lib/postgresql'
const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => b - a) : []
const folders = [...process.env.PATH.split(delimiter), ...versions.map(version => join(DEBIAN, version, 'bin'))]
const find = program => folders.map(folder => join(folder, program)).find(existsSync)
const [INITDB, REDIS] = [find('initdb'), find('redis-server') ?? find('valkey-server')]
/** PostgreSQL refuses to run as root, which then uses the account `nobody`. */
const OWNER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {}

/** Why tests that need the servers are skipped, if they are. */
export const skip = !(INITDB && REDIS) && 'needs PostgreSQL and Redis: apt install postgresql redis-server'
if (skip && process.env.SYNC_REQUIRE_FLEET) throw new Error(`this test ${skip}`)

/** A free port below those of outgoing connections, so that it stays free while its server is down. */
async function freePort() {
  for (;;) {
    const [port, probe] = [randomInt(10_000, 32_000), net.createServer()]
    const isFree = await once(probe.listen(port, '127.0.0.1'), 'listening').then(() => true, () => false)
    if (isFree) return new Promise(resolve => probe.close(() => resolve(port)))
  }
}

/** Starts a server, and waits until it prints that it is ready. Returns a function that ends it with the signal `crash`. */
async function serve(program, args, { ready, crash, ...options }) {
  const child = spawn(program, args, options)
  const [closed, kill] = [once(child, 'close'), () => child.kill(crash)]
  process.on('exit', kill)
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { log += text })
  await until(`${program} is ready`, () => {
    if (child.exitCode !== null) throw new Error(`${program} has exited:\n${log}`)
    return ready.test(log)
  })
  return async () => {
    kill()
    process.off('exit', kill)
    await closed
  }
}

export class Redis {
  port
  #crash

  static async start(t) {
    const redis = new Redis()
    redis.port = await freePort()
    defer(t, () => redis.crash())
    await redis.start()
    return redis
  }

  async start() {
    const args = ['--bind', '127.0.0.1', '--port', this.port, '--save', '']
    this.#crash = await serve(REDIS, args, { ready: /Ready to accept/, crash: 'SIGKILL', cwd: tmpdir() })
  }

  async crash() {
    await this.#crash?.()
  }
}

export class Postgres {
  port
  #dir = mkdtempSync(join(tmpdir(), 'sync-postgres-'))
  #data = join(this.#dir, 'data')
  #crash

  /** A server that has a port, but no data yet. */
  static async create(t) {
    const postgres = new Postgres()
    postgres.port = await freePort()
    if (OWNER.uid) chownSync(postgres.#dir, OWNER.uid, OWNER.gid)
    defer(t, async () => {
      await postgres.crash()
      rmSync(postgres.#dir, { recursive: true })
    })
    return postgres
  }

  async startAsPrimary() {
    await this.#run('initdb', '--username=sync', '--auth=trust', '--encoding=UTF8', '--no-locale', '--no-sync')
    appendFileSync(join(this.#data, 'postgresql.conf'), "listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\n")
    await this.start()
  }

  /** Replaces the data by a copy of `primary`, whose commits wait for this server if it is synchronous. Returns the link between the two. */
  async startAsStandby(t, primary, { isSynchronous = true } = {}) {
    const link = await Relay.start(t, primary)
    rmSync(this.#data, { recursive: true, force: true })
    await this.#run('pg_basebackup', '--write-recovery-conf', '--checkpoint=fast', '--no-sync', '-D', this.#data, '-d', url(link))
    appendFileSync(join(this.#data, 'postgresql.auto.conf'), "synchronous_standby_names = ''\nwal_retrieve_retry_interval = 100\n")
    await this.start()
    if (!isSynchronous) return link
    await primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
    await primary.sql('SELECT pg_reload_conf()')
    await until('the standby is synchronous', () => primary.sql("SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"))
    return link
  }

  async start() {
    // SIGQUIT is PostgreSQL's immediate shutdown, after which it recovers as from a crash.
    const options = { ready: /ready to accept/, crash: 'SIGQUIT', ...this.#options }
    this.#crash = await serve(program('postgres'), ['-p', this.port], options)
  }

  async crash() {
    await this.#crash?.()
  }

  async promote() {
    await this.#run('pg_ctl', 'promote')
  }

  sql(statement) {
    return this.#run('psql', '-XAtq', '-d', url(this), '-c', statement)
  }

  async dump(file) {
    await promisify(execFile)(program('pg_dump'), ['--no-sync', '-f', file, '-d', url(this)])
  }

  async load(file) {
    await promisify(execFile)(program('psql'), ['-Xq', '-v', 'ON_ERROR_STOP=1', '-f', file, '-d', url(this)])
  }

  get #options() {
    return { ...OWNER, cwd: this.#dir, env: { PATH: process.env.PATH, PGDATA: this.#data, LC_ALL: 'C' } }
  }

  async #run(name, ...args) {
    return (await promisify(execFile)(program(name), args, this.#options)).stdout.trim()
  }
}

const program = name => join(dirname(realpathSync(INITDB)), name)

/** The URL of the database on one of these servers. */
export const url = (...servers) => `postgres://sync@${servers.map(({ port }) => `127.0.0.1:${port}`)}/postgres`
