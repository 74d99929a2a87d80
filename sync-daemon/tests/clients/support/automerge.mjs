// Clients of automerge-repo.
import { Repo } from '@automerge/automerge-repo'
import { WebSocketClientAdapter } from '@automerge/automerge-repo-network-websocket'
import { defer } from './cleanup.mjs'
import { until, when } from './wait.mjs'

/** The stock adapter, except that it survives a reset connection as it does in a browser; in Node it throws. */
export class Adapter extends WebSocketClientAdapter {
  /** How often the connection was lost. */
  drops = 0
  #closed = false
  onError = () => {}

  constructor(url) {
    super(url, 500)
    this.on('peer-disconnected', () => this.drops++)
  }

  connect(...args) {
    if (this.#closed) return
    const previous = this.socket
    super.connect(...args)
    this.socket.on('error', () => {})
    previous?.terminate()
  }

  send(message) {
    if (this.socket?.readyState === this.socket?.OPEN) super.send(message)
  }

  close() {
    this.#closed = true
    if (this.socket) this.disconnect()
  }
}

/** A repo that is connected to the server until the test ends. */
export async function connectRepo(t, server, options = {}) {
  const adapter = new Adapter(`${server.url}/automerge-repo`)
  const repo = new Repo({ network: [adapter], ...options })
  defer(t, () => adapter.close())
  await until('the repo has a peer', () => repo.peers.length > 0)
  return { repo, adapter }
}

/** Opens a document in a new repo, once the daemon has it. */
export async function openDocument(t, daemon, url) {
  await until('the daemon has the document', () => daemon.read(url))
  const { repo } = await connectRepo(t, daemon)
  return repo.find(url)
}

export const sameHeads = (a, b) => `${a.heads().toSorted()}` === `${b.heads().toSorted()}`

/** Resolves at the moment when the server of `connectRepo` has confirmed all changes of a document. */
export function savedOnServer({ repo, adapter }, handle) {
  return when('the changes are saved', done => {
    const check = () => {
      const saved = handle.getSyncInfo(repo.getStorageIdOfPeer(adapter.remotePeerId))?.lastHeads ?? []
      if (handle.heads().every(head => saved.includes(head))) done()
    }
    handle.on('remote-heads', check)
    check()
  })
}
