// y-websocket and Hocuspocus.
import { HocuspocusProvider } from '@hocuspocus/provider'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { Socket, watch } from '../../support/yjs.mjs'

/** How long an app shows a refusal before it tries again. */
const RETRY_MS = 1000
/** The type of y-websocket's message that denies a permission. */
const AUTH = 2

export function editYjs(doc, id, memo) {
  doc.transact(() => {
    doc.getMap('debits').set(id, 1)
    doc.getMap('notes').set('memo', memo)
    doc.getMap('credits').set(id, 1)
  })
}

class YjsClient {
  doc = new Y.Doc()
  provider
  #faults = watch(this, doc => doc.getMap('debits').size !== doc.getMap('credits').size && 'received half a transaction')

  constructor(options) {
    this.options = options
    this.room = options.doc.slice('yjs/'.length)
  }

  disconnect() {
    this.provider?.destroy()
    this.provider?.awareness.destroy()
    this.provider = undefined
  }

  edit(id, memo) {
    editYjs(this.doc, id, memo)
    this.provider?.awareness.setLocalStateField('cursor', id)
  }

  get isSynced() {
    return this.provider.synced
  }

  read() {
    this.#faults.splice(0).forEach(this.options.onFault)
    return Object.fromEntries(['debits', 'credits', 'notes'].map(name => [name, this.doc.getMap(name).toJSON()]))
  }

  /** Reports a refusal, and calls `reconnect` later unless the provider has been replaced. */
  refused(reason, reconnect) {
    const { provider } = this
    this.options.onRefusal(reason)
    setTimeout(() => provider && provider === this.provider && reconnect(), RETRY_MS)
  }
}

export class YWebsocketClient extends YjsClient {
  connect(token) {
    const options = { WebSocketPolyfill: Socket, disableBc: true, maxBackoffTime: 300, params: token ? { access_token: token } : {} }
    const provider = this.provider = new WebsocketProvider(`${this.options.line.url}/yjs`, this.room, this.doc, options)
    provider.on('closed', ({ code, reason }) => this.refused(`${code} ${reason}`, () => provider.connect()))
    provider.messageHandlers[AUTH] = () => this.options.onRefusal('permission denied')
  }

  /** The protocol has no confirmations. */
  isSaved() {
    return false
  }
}

export class HocuspocusClient extends YjsClient {
  connect(token) {
    const options = { url: `${this.options.line.url}/hocuspocus`, WebSocketPolyfill: Socket, delay: 100, minDelay: 100, maxDelay: 300 }
    const provider = this.provider = new HocuspocusProvider({ ...options, name: this.room, document: this.doc, token })
    provider.on('authenticationFailed', ({ reason }) => this.refused(reason, () => provider.configuration.websocketProvider.webSocket?.close()))
  }

  isSaved() {
    return this.provider.synced && !this.provider.hasUnsyncedChanges
  }
}
