// Typists and readers share documents through real Hocuspocus providers, first on the daemon and then on Hocuspocus.
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import WebSocket from 'ws'
import * as Y from 'yjs'

const HOST = '127.0.0.1'
const beside = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const { values: options } = parseArgs({
  options: {
    daemon: { type: 'string', default: beside('../../../target/release/sync-daemon') },
    servers: { type: 'string', default: 'daemon,hocuspocus' },
    documents: { type: 'string', default: '1' },
    /** This and the next count the clients of each document. */
    typists: { type: 'string', default: '5' },
    readers: { type: 'string', default: '20' },
    /** Edits per second of each typist, at random moments. */
    rate: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    /** With the URLs of a PostgreSQL database and of Redis, two servers share the clients of each document. */
    store: { type: 'string' },
    bus: { type: 'string' },
  },
})
const [documents, typists, readers, rate, seconds] = [
  options.documents,
  options.typists,
  options.readers,
  options.rate,
  options.seconds,
].map(Number)
const fleet = options.store && options.bus ? ['--store', options.store, '--bus', options.bus] : undefined
if (!fleet && (options.store ?? options.bus) !== undefined)
  throw new Error('a fleet needs both --store and --bus')
const commands: Record<string, string[]> = {
  daemon: [options.daemon, 'run'],
  hocuspocus: [process.execPath, beside(fleet ? 'hocuspocus-fleet.mjs' : 'hocuspocus.mjs')],
}

type Client = ReturnType<typeof openDocument>

const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0)
const percentile = (numbers: number[], share: number) =>
  numbers.sort((a, b) => a - b)[Math.floor(share * numbers.length)].toFixed(1)
const isSaved = ({ provider }: Client) => provider.synced && !provider.hasUnsyncedChanges

async function until(what: string, holds: () => boolean | Promise<boolean>) {
  const deadline = performance.now() + 60_000
  while (!(await holds())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${what}`)
    await sleep(20)
  }
}

async function freePort() {
  const server = createServer().listen(0, HOST)
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

function isListening(port: number) {
  const socket = connect(port, HOST)
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

/** The processor time of the threads that a process has now, in microseconds. */
function processorTime(pid: number) {
  const nanoseconds = (thread: string) =>
    parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'))
  return sum(readdirSync(`/proc/${pid}/task`).map(nanoseconds)) / 1000
}

/** The processes of all PostgreSQL and Redis servers on this machine. */
function backends() {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        return /^(postgres|redis-server)$/m.test(readFileSync(`/proc/${pid}/comm`, 'utf8'))
      } catch {
        return false // it has ended
      }
    })
}

function openDocument(port: number, name: string) {
  const websocketProvider = new HocuspocusProviderWebsocket({
    url: `ws://${HOST}:${port}/hocuspocus`,
    WebSocketPolyfill: WebSocket,
  })
  const provider = new HocuspocusProvider({ websocketProvider, name, document: new Y.Doc() })
  provider.attach()
  return { provider, socket: websocketProvider, text: provider.document.getText('t') }
}

/** Types at the times of a Poisson process that depends only on `seed`, and notes the time of each edit. */
async function type(text: Y.Text, seed: number, times: number[]) {
  const random = () => (seed = (seed * 48271) % 2147483647) / 2147483647
  const start = performance.now()
  for (let due = 0; (due -= Math.log(random()) / rate) < seconds;) {
    await sleep(Math.max(0, start + due * 1000 - performance.now()))
    times.push(performance.now())
    text.insert(Math.floor(random() * text.length), 'x')
  }
}

/** Adds to `delays` how long each edit of a client waits for its acknowledgement. Returns a function that stops that. */
function timeAcknowledgements({ provider }: Client, times: number[], delays: number[]) {
  let acknowledged = times.length
  const observe = ({ number: waiting }: { number: number }) => {
    for (; acknowledged < times.length - waiting; acknowledged++)
      delays.push(performance.now() - times[acknowledged])
  }
  provider.on('unsyncedChanges', observe)
  return () => provider.off('unsyncedChanges', observe)
}

/**
 * Types for one round. Returns the number of edits, and the times until each other client had them and until they were
 * acknowledged.
 */
async function play(rooms: Client[][]) {
  const delays: number[] = []
  const acknowledgements: number[] = []
  const typed = await Promise.all(
    rooms.map(async (clients, room) => {
      const { length } = clients[0].text
      // Each edit is one character, so a client's clock counts its edits.
      const times = new Map(
        clients.map(({ provider: { document } }) => [
          document.clientID,
          new Array<number>(Y.getState(document.store, document.clientID)),
        ]),
      )
      const observe = (_: unknown, { local, beforeState, afterState }: Y.Transaction) => {
        for (const [id, to] of local ? [] : afterState) {
          for (const time of times.get(id)!.slice(beforeState.get(id) ?? 0, to))
            delays.push(performance.now() - time)
        }
      }
      for (const { text } of clients) text.observe(observe)
      const timers = clients.map((client) =>
        timeAcknowledgements(client, times.get(client.provider.document.clientID)!, acknowledgements),
      )
      await Promise.all(
        clients.slice(0, typists).map(({ text, provider }, index) => {
          return type(
            text,
            (1_000_003 * (room * typists + index + 1)) % 2147483647,
            times.get(provider.document.clientID)!,
          )
        }),
      )
      const total = [...times.values()].reduce((count, { length }) => count + length, 0)
      await until('all clients have all edits', () =>
        clients.every((client) => isSaved(client) && client.text.length === total),
      )
      for (const { text } of clients) text.unobserve(observe)
      for (const stop of timers) stop()
      return total - length
    }),
  )
  return { edits: sum(typed), delays, acknowledgements }
}

async function measure(server: string, pids: number[], ports: number[]) {
  const rooms = Array.from({ length: documents }, (_, room) => {
    const name = randomUUID()
    return Array.from({ length: typists + readers }, (_, index) =>
      openDocument(ports[(room + index) % ports.length], name),
    )
  })
  try {
    await until('all clients are synced', () => rooms.flat().every(isSaved))
    await play(rooms) // Node compiles the code of a server as it runs
    const counts = () => [pids, fleet ? backends() : []].map((group) => sum(group.map(processorTime)))
    const before = counts()
    const { edits, delays, acknowledgements } = await play(rooms)
    const times = counts().map((count, index) => ((count - before[index]) / edits).toFixed(0))
    const percentiles = [percentile(delays, 0.5), percentile(delays, 0.99), percentile(acknowledgements, 0.5)]
    console.log(`| ${[server, edits, ...times, ...percentiles].join(' | ')} |`)
  } finally {
    for (const { provider, socket } of rooms.flat()) {
      provider.destroy()
      provider.document.destroy()
      socket.destroy()
    }
  }
}

console.log(
  '| server | edits | servers, µs per edit | PostgreSQL and Redis, µs per edit | p50, ms | p99, ms | acknowledged, p50, ms |\n|---|---|---|---|---|---|---|',
)
for (const server of options.servers.split(',')) {
  const [[program, ...args], folder] = [commands[server], mkdtempSync(join(tmpdir(), 'typists-'))]
  const [children, ports, exits]: [ChildProcess[], number[], Array<Promise<unknown>>] = [[], [], []]
  try {
    while (ports.length < (fleet ? 2 : 1)) {
      const port = await freePort()
      const child = spawn(
        program,
        [...args, '--listen', `${HOST}:${port}`, ...(fleet ?? ['--data-dir', folder])],
        { stdio: 'ignore' },
      )
      await once(child, 'spawn')
      children.push(child)
      ports.push(port)
      exits.push(once(child, 'exit'))
      await until(`${server} listens`, () => isListening(port))
    }
    await measure(
      server,
      children.map(({ pid }) => pid!),
      ports,
    )
  } finally {
    for (const child of children) child.kill('SIGKILL')
    await Promise.all(exits)
    rmSync(folder, { recursive: true })
  }
}
