// Clients of every kind that write to ledgers. A transaction puts its id into the maps `debits` and `credits`.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import http from 'node:http'
import net from 'node:net'
import { connectRepo, savedOnServer } from './automerge.mjs'
import { defer } from './cleanup.mjs'
import { BINARY, env } from './daemon.mjs'
import { until, when } from './wait.mjs'
import { hocuspocus, synced, watch } from './yjs.mjs'

const keys = map => Object.keys(map ?? {}).sort()

/** The ids of the transactions in a ledger. Throws if it has half of one. */
export function entries(ledger) {
  assert.deepEqual(keys(ledger?.debits), keys(ledger?.credits), 'a reader has seen half a transaction')
  return keys(ledger?.debits)
}

/** Returns what is wrong with a ledger, if anything. */
const tear = ledger => `${keys(ledger?.debits)}` !== `${keys(ledger?.credits)}` && `half a transaction in ${JSON.stringify(ledger)}`

const yjsLedger = doc => ({ debits: doc.getMap('debits').toJSON(), credits: doc.getMap('credits').toJSON() })

function bookInYjs(doc, id, memo = '') {
  doc.transact(() => {
    doc.getMap('debits').set(id, 1)
    doc.getMap('notes').set('memo', memo)
    doc.getMap('credits').set(id, 1)
  })
}

// Residents stay connected. Each has `book(id, memo)`, `read()`, `close()`, and the `faults` in the states that it has seen.

export async function yjsResident(t, server, connect) {
  const client = await synced(connect(t, server, 'ledger'))
  const faults = watch(client, doc => tear(yjsLedger(doc)))
  return { doc: 'yjs/ledger', faults, close: client.close, book: (id, memo) => bookInYjs(client.doc, id, memo), read: () => yjsLedger(client.doc) }
}

/** Creates a ledger unless its `url` is given. */
export async function automergeResident(t, server, url) {
  const [client, faults] = [await connectRepo(t, server), []]
  const handle = url ? await client.repo.find(url) : client.repo.create({ debits: {}, credits: {} })
  if (!url) await savedOnServer(client, handle)
  handle.on('change', ({ doc }) => faults.push(...[tear(doc)].filter(Boolean)))
  const book = (id, memo) => handle.change(doc => {
    doc.debits[id] = 1
    doc.memo = Uint8Array.from(Buffer.from(memo))
    doc.credits[id] = 1
  })
  return { doc: handle.url, faults, book, close: () => client.adapter.close(), read: () => handle.doc() }
}

/** A user of the HTTP API of an edge, whose `Peer` syncs with the fleet. */
export function edgeResident(edge, doc) {
  const book = async (id, memo) => {
    const body = JSON.stringify({ debits: { [id]: 1 }, memo, credits: { [id]: 1 } })
    const headers = { 'Content-Type': 'application/merge-patch+json' }
    const response = await fetch(`http://127.0.0.1:${edge.port}/v1/doc/${doc}`, { method: 'PATCH', headers, body })
    assert.ok(response.ok, await response.text())
    entries(await edge.read(doc))
  }
  return { doc, faults: [], book, close: () => edge.stop('SIGKILL'), read: () => edge.read(doc) }
}

/** `sync-daemon watch`, which is an app with a `Peer`. It only reads. */
export function watchingResident(t, server, doc) {
  const child = spawn(BINARY, ['watch', doc, '--json', '--to', server.url], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  const close = () => child.kill('SIGKILL')
  defer(t, close)
  let output = ''
  child.stdout.setEncoding('utf8').on('data', text => { output += text })
  const map = name => Object.fromEntries([...output.matchAll(new RegExp(`/${name}/([\\w-]+)`, 'g'))].map(([, id]) => [id, 1]))
  return { doc, faults: [], close, read: () => ({ debits: map('debits'), credits: map('credits') }) }
}

/** A proxy that serves only WebSocket connections, so that `put` writes with a `Peer` of its own instead of HTTP. */
async function onlyWebSockets(target) {
  const proxy = http.createServer((request, response) => response.writeHead(404).end())
  proxy.on('upgrade', ({ url, headers }, client) => {
    const server = net.connect(new URL(target.url).port, '127.0.0.1')
    for (const [one, other] of [[client, server], [server, client]]) one.on('error', () => {}).on('close', () => other.destroy())
    server.write([`GET ${url} HTTP/1.1`, ...Object.entries(headers).map(header => header.join(': ')), '', ''].join('\r\n'))
    client.pipe(server).pipe(client)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return proxy
}

/**
 * Visitors write one transaction to a document that nobody else opens, and leave at the moment when it is acknowledged, so no
 * client can send it again. Each resolves to the name of its document.
 */
export const VISITORS = {
  async Hocuspocus(t, server, id) {
    const client = hocuspocus(t, server, id)
    await until('a visitor is synced', () => client.provider.synced && !client.provider.hasUnsyncedChanges)
    bookInYjs(client.doc, id)
    await when('the edit is saved', done => {
      client.provider.on('unsyncedChanges', ({ number }) => number === 0 && client.provider.synced && done())
    })
    client.close()
    return `yjs/${id}`
  },

  async 'automerge-repo'(t, server, id) {
    const client = await connectRepo(t, server)
    const handle = client.repo.create({ debits: { [id]: 1 }, credits: { [id]: 1 } })
    await savedOnServer(client, handle)
    client.adapter.close()
    return handle.url
  },

  /** Resolves to undefined if the command has ended without an acknowledgement. */
  async Peer(t, server, id) {
    const proxy = await onlyWebSockets(server)
    const args = ['put', id, `debits/${id}=1`, `credits/${id}=1`, '--to', `127.0.0.1:${proxy.address().port}`]
    const error = await new Promise(resolve => execFile(BINARY, args, { env }, resolve))
    proxy.close()
    return error ? undefined : id
  },
}
