// A local network of namespaces that a bridge joins. It has no route to anything else, so multicast stays inside it.
import { execFile, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { defer } from './cleanup.mjs'
import { BINARY, env } from './daemon.mjs'
import { until } from './wait.mjs'

const environment = Object.fromEntries(Object.entries({ ...env, PATH: `${env.PATH}:/usr/sbin:/sbin` }).filter(([name]) => !/_proxy$/i.test(name)))

/** Starts a program that is killed when the test ends. Its `output` grows as it prints. */
function start(t, [program, ...args], variables = {}) {
  const child = spawn(program, args, { env: { ...environment, ...variables } })
  const process = { pid: child.pid, output: '', stop: () => (child.kill('SIGKILL'), closed) }
  const closed = new Promise(resolve => child.on('close', resolve).on('error', resolve))
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', text => { process.output += text })
  defer(t, process.stop)
  return process
}

class Namespace {
  #t
  #holder

  /** `prefix` creates the namespaces. A process holds them until the test ends. */
  async open(t, prefix) {
    this.#t = t
    this.#holder = start(t, [...prefix, 'sh', '-c', 'echo ready; exec cat'])
    await until('the namespace exists', () => {
      if (/nsenter|unshare/.test(this.#holder.output)) throw new Error(`cannot create a network namespace: ${this.#holder.output}`)
      return this.#holder.output.includes('ready')
    })
    await this.sh('ip link set lo up')
    return this
  }

  get pid() {
    return this.#holder.pid
  }

  get prefix() {
    return ['nsenter', '--target', String(this.pid), '--user', '--net', '--mount', '--preserve-credentials']
  }

  async run(...command) {
    const [program, ...args] = [...this.prefix, ...command]
    return (await promisify(execFile)(program, args, { env: environment })).stdout
  }

  sh(script) {
    return this.run('sh', '-ec', script)
  }

  start(command, variables) {
    return start(this.#t, [...this.prefix, ...command], variables)
  }
}

class Machine extends Namespace {
  folder
  daemon

  constructor(name, folder) {
    super()
    this.name = name
    this.folder = folder
  }

  async startDaemon(flags = [], variables = {}) {
    const daemon = this.start([BINARY, 'run', '--name', this.name, '--data-dir', join(this.folder, 'data'), ...flags], variables)
    await until(`${this.name} is ready`, () => daemon.output.includes('ready at'))
    this.daemon = daemon
  }

  /** Runs a command against the machine's daemon. */
  async command(...args) {
    return (await this.run(BINARY, ...args)).trim()
  }

  async status() {
    return JSON.parse(await this.command('status', '--json'))
  }

  moveTo(number) {
    return this.sh(`ip -4 address flush dev eth0; ip address add 10.9.0.${number}/24 dev eth0; ip route add 224.0.0.0/4 dev eth0`)
  }

  /** Drops the incoming packets that match an nftables rule. */
  block(rule) {
    return this.sh(`nft add table inet test; nft add chain inet test input '{ type filter hook input priority 0; }'; nft add rule inet test input ${rule} drop`)
  }

  setHosts(lines) {
    writeFileSync(join(this.folder, 'hosts'), ['127.0.0.1 localhost', ...lines, ''].join('\n'))
  }
}

/** Returns machines with these names, and the addresses 10.9.0.1, 10.9.0.2 and so on. They have no IPv6. */
export async function lan(t, ...names) {
  const scratch = mkdtempSync(join(tmpdir(), 'sync-daemon-lan-'))
  defer(t, () => rmSync(scratch, { recursive: true }))
  const hub = await new Namespace().open(t, ['unshare', '--map-root-user', '--net', '--mount'])
  await hub.sh('ip link add bridge0 type bridge mcast_snooping 0; ip link set bridge0 up')
  const machines = []
  for (const [index, name] of names.entries()) {
    const machine = await new Machine(name, mkdtempSync(join(scratch, name))).open(t, [...hub.prefix, 'unshare', '--net', '--mount'])
    await hub.sh(`ip link add port${index} type veth peer name eth0 netns ${machine.pid}; ip link set port${index} master bridge0 up`)
    await machine.sh('ip link set eth0 addrgenmode none; ip link set eth0 up')
    await machine.moveTo(index + 1)
    machine.setHosts([])
    await machine.run('mount', '--bind', join(machine.folder, 'hosts'), '/etc/hosts')
    machines.push(machine)
  }
  return machines
}
