// An app's backend, which keeps no copy and repeats no request.
import * as Y from 'yjs'
import { request } from '../deployment.mjs'
import { editYjs } from './yjs.mjs'

export class HttpClient {
  /** `isSaved` says nothing about the edits before the last one. */
  confirmsOnlyLastEdit = true
  #options
  #token
  #status

  constructor(options) {
    this.#options = options
  }

  connect(token) {
    this.#token = token
  }

  disconnect() {}

  async edit(id, memo) {
    const { line, doc } = this.#options
    const [method, type, body] = this.#write(id, memo)
    const answer = await request(line, `/v1/doc/${doc}?wait=1`, { method, body, token: this.#token, headers: { 'content-type': type }, patienceMs: 2000 })
    this.#status = answer?.status
  }

  isSaved() {
    return this.#status === 200 || this.#status === 201
  }

  read() {
    return undefined
  }

  #write(id, memo) {
    const { doc, isNew } = this.#options
    if (doc.startsWith('yjs/')) {
      const update = new Y.Doc()
      editYjs(update, id, memo)
      return ['POST', 'application/octet-stream', Y.encodeStateAsUpdate(update)]
    }
    // Automerge stores a string as a text, with an operation for each character.
    const body = JSON.stringify({ debits: { [id]: 1 }, notes: { memo: memo.slice(0, 8) }, credits: { [id]: 1 } })
    return isNew ? ['PUT', 'application/json', body] : ['PATCH', 'application/merge-patch+json', body]
  }
}
