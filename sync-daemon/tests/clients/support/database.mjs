// A database that an ordinary role owns, and the ways in which it can go back in time.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual, promisify } from 'node:util'
import { defer } from './cleanup.mjs'
import { Daemon } from './daemon.mjs'
import { Relay } from './relay.mjs'
import { Postgres, Redis } from './servers.mjs'
import { until } from './wait.mjs'

const run = promisify(execFile)

export class Database {
  /** The primary. */
  server
  redis
  #t
  #programs

  static async start(t) {
    const database = new Database()
    database.#t = t
    ;[database.server, database.redis] = await Promise.all([Postgres.create(t), Redis.start(t)])
    await database.server.startAsPrimary()
    await database.server.sql('CREATE ROLE app LOGIN CREATEDB')
    await database.server.sql('CREATE DATABASE app OWNER app')
    database.#programs = await database.server.sql("SELECT setting FROM pg_config WHERE name = 'BINDIR'")
    return database
  }

  url({ port = this.server.port, name = 'app', role = 'app' } = {}) {
    return `postgres://${role}@127.0.0.1:${port}/${name}`
  }

  /** Runs statements as the owner, each in its own transaction, and returns their output. */
  async sql(script, where) {
    const done = run(join(this.#programs, 'psql'), ['-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', this.url(where)])
    done.child.stdin.end(script)
    return (await done).stdout.trim()
  }

  /** Runs statements in a session that stays open until the test ends, or the returned function is called. */
  async hold(script) {
    const session = spawn(join(this.#programs, 'psql'), ['-XAtq', '-d', this.url()])
    defer(this.#t, () => session.kill())
    session.stdin.write(`${script}; SELECT 'done';\n`)
    await once(session.stdout, 'data')
    return () => session.kill()
  }

  async dump(...options) {
    return (await run(join(this.#programs, 'pg_dump'), [...options, this.url()], { maxBuffer: Infinity })).stdout
  }

  /** Starts a member. `disconnect` and `reconnect` cut and restore its line to the primary. */
  async member({ hasBus = true, name, query = '', binary, args = [] } = {}) {
    let isConnected = true
    const portOf = () => isConnected ? this.server.port : undefined
    const line = await Relay.start(this.#t, { get port() { return portOf() } })
    const member = await Daemon.create(this.#t)
    member.binary = binary ?? member.binary
    const bus = hasBus ? ['--bus', `redis://127.0.0.1:${this.redis.port}`] : []
    await member.start(['--store', this.url({ port: line.port, name }) + query, ...bus, ...args])
    const disconnect = () => {
      isConnected = false
      line.cut()
    }
    return Object.assign(member, { disconnect, reconnect: () => { isConnected = true } })
  }

  // Each of the following methods marks the present state, and returns a function that takes the database back to it.

  async 'a promoted standby'() {
    const standby = await Postgres.create(this.#t)
    await standby.startAsStandby(this.#t, this.server)
    await this.server.sql('ALTER SYSTEM RESET synchronous_standby_names')
    await this.server.sql('SELECT pg_reload_conf()')
    await standby.promote()
    return async () => {
      await this.server.crash()
      this.server = standby
    }
  }

  async 'a restored snapshot'() {
    const [data, folder] = [await this.server.sql('SHOW data_directory'), mkdtempSync(join(tmpdir(), 'sync-snapshot-'))]
    defer(this.#t, () => rmSync(folder, { recursive: true }))
    const copy = async (from, to) => {
      await this.server.crash()
      rmSync(to, { recursive: true, force: true })
      await run('cp', ['-a', from, to])
      await this.server.start()
    }
    await copy(data, join(folder, 'data'))
    return () => copy(join(folder, 'data'), data)
  }

  async 'a restored dump'() {
    const dump = await this.dump('--clean')
    return () => this.sql(dump)
  }
}

/** One request to the HTTP API. A body is sent as JSON, or as a merge patch. */
export async function call(daemon, method, path, body, headers = {}) {
  const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
  const request = body ? { body: JSON.stringify(body), headers: { 'Content-Type': type, ...headers } } : { headers }
  const response = await fetch(`http://127.0.0.1:${daemon.port}/v1/${path}`, { method, ...request })
  const text = await response.text()
  return { status: response.status, etag: response.headers.get('etag'), body: /^[[{\d]/.test(text) ? JSON.parse(text) : text }
}

/** Merges values into a document, and returns once that is durable. */
export async function write(daemon, name, values) {
  await until(`${name} is written`, async () => {
    const { status } = await call(daemon, 'PATCH', `doc/${name}`, values)
    return status === 200 || status === 404 && (await call(daemon, 'PUT', `doc/${name}`, values)).status === 201
  }, 100)
}

export async function shows(daemon, name, value) {
  let last
  const isShown = async () => isDeepStrictEqual(last = await daemon.read(name), value)
  await until(`${name} is ${JSON.stringify(value)}`, isShown, 50).catch(error => {
    throw new Error(`${error.message}; it is ${JSON.stringify(last)}`)
  })
}

export const hasStatus = (daemon, path, status) => until(`${path} has status ${status}`, async () =>
  (await fetch(`http://127.0.0.1:${daemon.port}${path}`, { method: 'HEAD' })).status === status, 50)
