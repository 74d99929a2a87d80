// Runs the manual's shell examples as a reader would. In an example, `#>` marks a line of output, and `…` any text.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { defer } from './cleanup.mjs'
import { BINARY } from './daemon.mjs'

const PORT = /\b(74[23]\d|9090)\b/g

// These ports lie below the range from which the system picks, so no other daemon gets them before an example starts.
// Test files that run at the same time have different process ids, and so different blocks of ports.
let nextPort = 10_000 + (process.pid % 400) * 50

// A shell is killed when this process exits, and the default action of a signal would skip that.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

async function freePort() {
  const port = nextPort++
  const server = createServer().listen(port, '127.0.0.1')
  const isFree = await once(server, 'listening').catch(() => false)
  await new Promise(done => server.close(done))
  return isFree ? port : freePort()
}

/** Replaces the manual's ports in a text with free ones. */
export async function withFreePorts(text) {
  const ports = new Map()
  for (const port of new Set(text.match(PORT))) ports.set(port, await freePort())
  return text.replace(PORT, port => ports.get(port))
}

/** The reason to skip a test if one of its tools is missing. In CI, the test fails instead. */
export function skipWithout(tools) {
  const missing = tools.filter(tool => spawnSync(tool, ['--help']).error)
  return missing.length > 0 && !process.env.CI && `needs ${missing.join(', ')}`
}

/** The lines of output that an example shows. */
export function promisedLines(commands) {
  return commands.match(/(?<=^#> ).*/gm) ?? []
}

/** Matches output that has these lines in this order, with any others in between. */
export function patternOf(lines) {
  const escaped = lines.map(line => line.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  const patterns = escaped.map(line => `^${line.replaceAll('…', '.*')}$`)
  return new RegExp(patterns.join('[^]*'), 'm')
}

/** A Bash script that runs with a new home directory and the daemon on its `PATH`. It is killed when the test ends. */
export class Shell {
  home = mkdtempSync(join(tmpdir(), 'sync-daemon-manual-'))
  #process

  constructor(t, script, cwd = this.home) {
    defer(t, () => rmSync(this.home, { recursive: true, maxRetries: 5 }))
    const bin = join(this.home, 'bin')
    mkdirSync(bin)
    symlinkSync(resolve(BINARY), join(bin, 'sync-daemon'))
    const file = join(this.home, 'script.sh')
    writeFileSync(file, script)

    const log = openSync(join(this.home, 'output'), 'a')
    const env = { HOME: this.home, PATH: bin + delimiter + process.env.PATH }
    this.#process = spawn('bash', ['-u', file], { cwd, env, detached: true, stdio: ['ignore', log, log] })
    closeSync(log)

    const kill = () => this.#signalGroup('SIGKILL')
    process.on('exit', kill)
    defer(t, () => {
      kill()
      process.off('exit', kill)
    })
  }

  get output() {
    return readFileSync(join(this.home, 'output'), 'utf8')
  }

  get hasEnded() {
    return this.#process.exitCode !== null || this.#process.signalCode !== null
  }

  get hasSucceeded() {
    return this.#process.exitCode === 0
  }

  /** Whether the script or anything that it has started is still running. */
  get hasProcesses() {
    return this.#signalGroup(0)
  }

  #signalGroup(signal) {
    try {
      return process.kill(-this.#process.pid, signal)
    } catch {
      return false
    }
  }
}
