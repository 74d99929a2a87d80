// Daemons that require tokens, and clients of named users.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import jwt from 'jsonwebtoken'
import { readAuthMessage } from 'y-protocols/auth'
import { messageAuth } from 'y-websocket'
import { connectRepo } from './automerge.mjs'
import { Daemon } from './daemon.mjs'
import { Relay } from './relay.mjs'
import { until } from './wait.mjs'
import { hocuspocus, sameState, yWebsocket } from './yjs.mjs'

const KEY = 'the-signing-key-of-the-tests-of-authors'
const scratch = mkdtempSync(join(tmpdir(), 'sync-daemon-authors-'))
export const keys = join(scratch, 'keys')
writeFileSync(keys, KEY, { mode: 0o600 })
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))

export const sign = (sub, claims) => jwt.sign({ sub, write: ['*'], ...claims }, KEY)

/** A function that starts daemons with tokens and these arguments, each linked to `peer` if there is one. */
export const startWith = (...args) => (t, peer) => {
  const link = peer ? ['--peer', peer.url, '--access-token', sign('daemon', { daemon: true })] : []
  return Daemon.start(t, '--keys', keys, ...link, ...args)
}

async function get(daemon, path) {
  const response = await fetch(`http://127.0.0.1:${daemon.port}${path}`, { headers: { authorization: `Bearer ${sign('operator')}` } })
  const body = await response.text()
  return response.ok ? body : undefined
}

export const value = async (daemon, name) => JSON.parse(await get(daemon, `/v1/doc/${name}`) ?? '{}')
export const authors = async (daemon, name) => JSON.parse(await get(daemon, `/v1/authors/${name}`) ?? '{"authors":[]}').authors
export const roles = async (daemon, name) => (await authors(daemon, name)).map(({ subject, role }) => `${subject} ${role}`).sort()
export const refusals = async daemon => Number(/refusals\w*\{[^}]*"author"\} (\d+)/.exec(await get(daemon, '/metrics'))?.[1] ?? 0)

/** Runs `attempt`, and waits until the daemon has counted a refusal. */
export async function refused(daemon, attempt) {
  const before = await refusals(daemon)
  await attempt()
  await until('the daemon counts a refusal', async () => await refusals(daemon) > before)
}

/** An address that leads to one daemon, and after `moveTo` to another. */
export async function address(t, daemon) {
  const relay = await Relay.start(t, { get port() { return daemon.port } })
  return {
    url: relay.url,
    moveTo(other) {
      daemon = other
      relay.cut()
    },
  }
}

/** Makes a function for a daemon that has these roles of `live` and then loses touch with it, like one that was restored from a backup. */
export const lagBehind = start => async (t, live, name, expected) => {
  const link = await Relay.start(t, live)
  const copy = await start(t, link)
  await until('the copy has the document', async () => `${await roles(copy, name)}` === `${expected}`)
  link.close()
  return copy
}

export const PROVIDERS = Object.entries({
  'y-websocket': (t, server, sub, options) => yWebsocket(t, server, 'room', { params: { access_token: sign(sub) }, ...options }),
  Hocuspocus: (t, server, sub, options) => hocuspocus(t, server, 'room', { token: sign(sub), ...options }),
})
export const ROOM = 'yjs/room'
export const text = ({ doc }) => doc.getText('t')
export const append = (client, string) => text(client).insert(text(client).length, string)
export const shows = (daemon, expected) => until(`the daemon has ${expected}`, async () => (await value(daemon, ROOM)).t === expected)

/** Two clients type in turns, each after the other's character, and delete some of them. */
export async function takeTurns(ada, bob, rounds) {
  for (let turn = 0; turn < 2 * rounds; turn++) {
    const writer = [ada, bob][turn % 2]
    append(writer, 'ab'[turn % 2])
    if (turn % 3 === 2) text(writer).delete(text(writer).length - 2, 1)
    await until('both have the edit', () => sameState(ada.doc, bob.doc))
  }
}

/** The query goes after the path that `connectRepo` appends. */
export async function repoOf(t, server, sub, options) {
  const { repo, adapter } = await connectRepo(t, { url: `${server.url}/automerge-repo?access_token=${sign(sub)}&path=` }, options)
  return Object.assign(repo, { adapter })
}

export async function open(t, server, sub, url, options) {
  return (await repoOf(t, server, sub, options)).find(url)
}

/** Collects the refusals that the app of a Yjs client is told of. */
export function reasonsFor({ provider }) {
  const reasons = []
  const collect = (_, decoder) => readAuthMessage(decoder, provider.doc, (_, reason) => reasons.push(reason))
  if (provider.messageHandlers) provider.messageHandlers[messageAuth] = collect
  else provider.on('authenticationFailed', ({ reason }) => reasons.push(reason))
  return reasons
}

/** Collects the ephemeral messages of an automerge document. */
export function noticesFor(handle) {
  const notices = []
  handle.on('ephemeral-message', ({ message }) => notices.push(message))
  return notices
}
