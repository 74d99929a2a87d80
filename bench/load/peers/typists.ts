// Typists and readers share one document through real Hocuspocus providers, first on the daemon and then on Hocuspocus.
import { spawn } from 'node:child_process'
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
    typists: { type: 'string', default: '5' },
    readers: { type: 'string', default: '20' },
    /** Edits per second of each typist, at random moments. */
    rate: { type: 'string', default: '20' },
    seconds: { type: 'string', default: '10' }
  }
})
const [typists, readers, rate, seconds] = [options.typists, options.readers, options.rate, options.seconds].map(Number)
const commands: Record<string, string[]> = {
  daemon: [options.daemon, 'run'],
  hocuspocus: [process.execPath, beside('hocuspocus.mjs')]
}

async function until (what: string, holds: () => boolean | Promise<boolean>) {
  const deadline = performance.now() + 60_000
  while (!await holds()) {
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${what}`)
    await sleep(20)
  }
}

async function freePort () {
  const server = createServer().listen(0, HOST)
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

function isListening (port: number) {
  const socket = connect(port, HOST)
  return once(socket, 'connect').then(() => true, () => false).finally(() => socket.destroy())
}

/** The processor time of the threads that a process has now, in microseconds. */
function processorTime (pid: number) {
  const nanoseconds = (thread: string) => parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'))
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + nanoseconds(thread), 0) / 1000
}

/** How often the daemon has synced its log. */
async function commits (port: number) {
  const metrics = await (await fetch(`http://${HOST}:${port}/metrics`)).text()
  return Number(/commit_duration_seconds_count (\d+)/.exec(metrics)?.[1])
}

function openDocument (port: number, onMessage: () => void) {
  const websocketProvider = new HocuspocusProviderWebsocket({ url: `ws://${HOST}:${port}/hocuspocus`, WebSocketPolyfill: WebSocket })
  const provider = new HocuspocusProvider({ websocketProvider, name: 'room', document: new Y.Doc(), onMessage })
  provider.attach()
  return { provider, socket: websocketProvider, text: provider.document.getText('t') }
}

/** Types at the times of a Poisson process that depends only on `seed`, and returns the number of edits. */
async function type (text: Y.Text, seed: number) {
  const random = () => (seed = seed * 48271 % 2147483647) / 2147483647
  const start = performance.now()
  let edits = 0
  for (let due = 0; (due -= Math.log(random()) / rate) < seconds; edits++) {
    await sleep(Math.max(0, start + due * 1000 - performance.now()))
    text.insert(Math.floor(random() * text.length), 'x')
  }
  return edits
}

async function measure (server: string, pid: number, port: number) {
  let messages = 0
  const clients = Array.from({ length: typists + readers }, () => openDocument(port, () => { messages++ }))
  const isSaved = () => clients.every(({ provider }) => provider.synced && !provider.hasUnsyncedChanges)
  const counts = async () => [processorTime(pid), messages, server === 'daemon' ? await commits(port) : 0]
  try {
    await until('all clients are synced', isSaved)
    await sleep(1000) // they exchange their awareness states
    const before = await counts()
    const typed = await Promise.all(clients.slice(0, typists).map(({ text }, index) => type(text, 1_000_003 * (index + 1))))
    const edits = typed.reduce((sum, count) => sum + count)
    await until('all clients have all edits', () => isSaved() && clients.every(({ text }) => text.length === edits))
    const [time, sent, fsyncs] = (await counts()).map((count, index) => ((count - before[index]) / edits).toFixed(2))
    console.log(`| ${server} | ${edits} | ${time} | ${sent} | ${fsyncs} |`)
  } finally {
    for (const { provider, socket } of clients) {
      provider.destroy()
      provider.document.destroy()
      socket.destroy()
    }
  }
}

console.log('| server | edits | processor µs per edit | messages per edit | fsyncs per edit |\n|---|---|---|---|---|')
for (const server of options.servers.split(',')) {
  const [[program, ...args], port, folder] = [commands[server], await freePort(), mkdtempSync(join(tmpdir(), 'typists-'))]
  const child = spawn(program, [...args, '--listen', `${HOST}:${port}`, '--data-dir', folder], { stdio: 'ignore' })
  await once(child, 'spawn')
  const exited = once(child, 'exit')
  try {
    await until(`${server} listens`, () => isListening(port))
    await measure(server, child.pid!, port)
  } finally {
    child.kill('SIGKILL')
    await exited
    rmSync(folder, { recursive: true })
  }
}
