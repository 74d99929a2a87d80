// Real daemons, each with a temporary data directory and a port that the operating system chooses.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import jwt from 'jsonwebtoken'
import { defer } from './cleanup.mjs'
import { Relay } from './relay.mjs'
import { until } from './wait.mjs'

export const BINARY = process.env.SYNC_DAEMON ?? fileURLToPath(new URL('../../../../target/debug/sync-daemon', import.meta.url))
/** A developer's own SYNC_PEERS or SYNC_CONFIG must not reach the daemons under test. */
export const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('SYNC_')))
const scratch = mkdtempSync(join(tmpdir(), 'sync-daemon-clients-'))
const running = new Set()
/** These lie above the ports of the manual's examples, and below those that the system picks. */
const FIXED_PORTS = { first: 30_100, count: 2500 }

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

export class Daemon {
  /** The program that `start` and `command` run. */
  binary = BINARY
  /** The environment of the process that `start` runs. */
  env = env
  /** The port of the running process. It changes with every start; `url` does not. */
  port
  /** Everything that the daemon has printed. */
  log = ''
  #dataDir = mkdtempSync(join(scratch, 'data-'))
  #args = []
  #child
  #front

  /** A daemon that has an address but is not running yet. It is killed when the test `t` ends, and fails the test if it panicked. */
  static async create(t) {
    const daemon = new Daemon()
    daemon.#front = await Relay.start(t, daemon)
    defer(t, async () => {
      await daemon.stop('SIGKILL')
      if (!t.passed) for (const line of daemon.log.match(/.*(WARN|ERROR).*/g)?.slice(-10) ?? []) t.diagnostic(line)
      assert.doesNotMatch(daemon.log, /panicked|overflowed its stack/)
    })
    return daemon
  }

  /** A running daemon with these arguments for `run`. */
  static async start(t, ...args) {
    const daemon = await Daemon.create(t)
    await daemon.start(args)
    return daemon
  }

  get url() {
    return this.#front.url
  }

  get dataDir() {
    return this.#dataDir
  }

  /** The arguments of its last start. */
  get args() {
    return this.#args
  }

  /** Starts the process, by default with the arguments of its last start. */
  async start(args = this.#args) {
    this.#args = args
    if (!args.includes('--public-url')) return this.#run(0)
    // The banner then names that URL instead of the port, so the port is chosen here. Another program may have it.
    for (;;) {
      const logStart = this.log.length
      try {
        return await this.#run(FIXED_PORTS.first + randomInt(FIXED_PORTS.count))
      } catch (error) {
        if (!/in use/.test(this.log.slice(logStart))) throw error
      }
    }
  }

  async #run(fixedPort) {
    const args = this.#args
    const store = args.includes('--store') ? [] : ['--data-dir', this.#dataDir]
    const child = spawn(this.binary, ['run', '--listen', `127.0.0.1:${fixedPort}`, ...store, ...args], { env: this.env })
    await once(child, 'spawn')
    this.#child = child
    running.add(child)
    const logStart = this.log.length
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { this.log += text })
    child.on('close', () => {
      running.delete(child)
      this.port = undefined
    })
    const [, port] = await until('the daemon is ready', () => {
      if (!running.has(child)) throw new Error(`the daemon exited:\n${this.log}`)
      return /ready at wss?:\/\/127\.0\.0\.1:(\d+)\s/.exec(this.log.slice(logStart))
    })
    this.port = fixedPort || Number(port)
  }

  /** Sends the signal at once, and waits for the process to end. */
  async stop(signal) {
    this.port = undefined
    this.#child?.kill(signal)
    await until('the daemon has exited', () => !running.has(this.#child))
  }

  /** Sends a signal that does not end the process. */
  signal(name) {
    this.#child.kill(name)
  }

  /** Replaces some text in the database of a stopped daemon, as a faulty disk would. */
  damage(text, replacement) {
    const file = join(this.#dataDir, 'store.redb')
    const content = readFileSync(file, 'latin1')
    assert.ok(content.includes(text))
    writeFileSync(file, content.replaceAll(text, replacement), 'latin1')
  }

  async restart(signal) {
    await this.stop(signal)
    await this.start()
  }

  /** Runs a command of the command line against this daemon, and returns its output. */
  async command(name, ...args) {
    const words = [name, '--to', `127.0.0.1:${this.port}`, ...args]
    const { stdout } = await promisify(execFile)(this.binary, words, { env, maxBuffer: Infinity })
    return stdout
  }

  /** A document as `sync-daemon get` prints it. */
  async get(name) {
    return JSON.parse(await this.command('get', name))
  }

  /** A document as the HTTP API returns it, or undefined if the daemon does not have it. */
  async read(name) {
    const response = await fetch(`http://127.0.0.1:${this.port}/v1/doc/${encodeURIComponent(name)}`)
    const body = await response.text()
    return response.ok ? JSON.parse(body) : undefined
  }
}

/** Starts a ring with one daemon for each latency, which is that of its link to the next daemon. */
export async function ring(t, latenciesMs) {
  const daemons = await Promise.all(latenciesMs.map(() => Daemon.create(t)))
  await Promise.all(daemons.map(async (daemon, index) => {
    const link = await Relay.start(t, daemons[(index + 1) % daemons.length], { latencyMs: latenciesMs[index] })
    await daemon.start(['--peer', link.url])
  }))
  return daemons
}

/** Writes a key file, whose path is `keys`. `sign` makes a token, as an app's backend would. */
export function newKeys() {
  const key = 'the-signing-key-of-the-client-tests-0123456789'
  const file = join(mkdtempSync(join(scratch, 'keys-')), 'keys')
  writeFileSync(file, `${key}\n`, { mode: 0o600 })
  return { keys: file, sign: grant => jwt.sign(grant, key, { expiresIn: '1h' }) }
}

/** Starts a daemon that requires tokens, and returns it with the result of `newKeys`. */
export async function daemonWithKeys(t) {
  const { keys, sign } = newKeys()
  return { daemon: await Daemon.start(t, '--keys', keys), keys, sign }
}
