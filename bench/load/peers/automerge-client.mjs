// An automerge-repo client for `crdt-fuzz external live`. It keeps its document in memory.
import * as Automerge from '@automerge/automerge'
import { Repo } from '@automerge/automerge-repo'
import { WebSocketClientAdapter } from '@automerge/automerge-repo-network-websocket'

/** All clients start from the same first change of the same document. */
const DOCUMENT = /** @type {import('@automerge/automerge-repo').DocumentId} */ ('3yB3otF243FM2wvhDKg7mvFmiEdS')
const EMPTY = Automerge.save(Automerge.change(Automerge.init({ actor: '00' }), { time: 0 }, doc => { doc.text = '' }))

export class AutomergeRepo {
  static spec = 'text'

  repo = new Repo({})
  handle = this.repo.import(EMPTY, { docId: DOCUMENT })
  url = ''

  /** @param {number} _replica @param {number} port */
  start (_replica, port) {
    this.url = `ws://127.0.0.1:${port}${process.env.SERVER_PATH ?? ''}`
    this.reconnect()
  }

  /** @param {['insert', number, string] | ['delete', number, number]} command */
  edit ([verb, at, what]) {
    this.handle.change(doc => verb === 'insert' ? Automerge.splice(doc, ['text'], at, 0, what) : Automerge.splice(doc, ['text'], at, what))
  }

  view () {
    return this.handle.doc().text
  }

  disconnect () {
    if (this.adapter === undefined) return
    // A socket of `ws` throws if it is closed while it connects and nobody listens for errors.
    this.adapter.socket?.on('error', () => {})
    this.repo.networkSubsystem.removeNetworkAdapter(this.adapter)
    this.adapter = undefined
  }

  reconnect () {
    this.adapter = new WebSocketClientAdapter(this.url, 200)
    // The adapter itself throws for most errors of its socket, and it connects again in any case.
    this.adapter.onError = () => {}
    this.repo.networkSubsystem.addNetworkAdapter(this.adapter)
  }

  /** Whether the heads that the server has announced for its storage include this client's. */
  saved () {
    const storage = this.adapter?.remotePeerId && this.repo.getStorageIdOfPeer(this.adapter.remotePeerId)
    const stored = (storage && this.handle.getSyncInfo(storage)?.lastHeads) || []
    return this.handle.heads().every(head => stored.includes(head))
  }

  kill () {
    this.disconnect()
  }
}
