// What an app's backend does over HTTP.
import assert from 'node:assert/strict'
import * as Y from 'yjs'

const BINARY = 'application/octet-stream'

export class Backend {
  #daemon
  #headers

  constructor(daemon, token) {
    this.#daemon = daemon
    this.#headers = token ? { authorization: `Bearer ${token}` } : {}
  }

  /** Returns the answer even if it is a refusal. */
  async request(method, path, headers = {}, body = undefined) {
    const url = `http://127.0.0.1:${this.#daemon.port}/v1/${path}`
    const response = await fetch(url, { method, body, headers: { ...this.#headers, ...headers } })
    const bytes = Buffer.from(await response.arrayBuffer())
    const isJson = /json/.test(response.headers.get('content-type'))
    return { status: response.status, etag: response.headers.get('etag'), body: isJson ? JSON.parse(bytes) : bytes }
  }

  /** Like `request`, but a refusal fails the test. */
  async succeed(...request) {
    const answer = await this.request(...request)
    assert.ok(answer.status < 300, `${answer.status} ${JSON.stringify(answer.body)}`)
    return answer
  }

  async json(path) {
    return (await this.succeed('GET', path)).body
  }

  /** A document in the form that its library loads. */
  async download(name) {
    return (await this.succeed('GET', `doc/${name}`, { accept: BINARY })).body
  }

  async loadYjs(name) {
    const doc = new Y.Doc()
    Y.applyUpdate(doc, await this.download(name))
    return doc
  }

  /** Posts an update, and returns the answer even if it is a refusal. */
  tryPost(name, update, headers) {
    return this.request('POST', `doc/${name}`, { 'content-type': BINARY, ...headers }, update)
  }

  post(name, update) {
    return this.succeed('POST', `doc/${name}`, { 'content-type': BINARY }, update)
  }

  /** Sends JSON with PUT, and returns the answer even if it is a refusal. */
  tryPut(name, json, headers) {
    return this.request('PUT', `doc/${name}`, { 'content-type': 'application/json', ...headers }, JSON.stringify(json))
  }

  put(name, json) {
    return this.succeed('PUT', `doc/${name}`, { 'content-type': 'application/json' }, JSON.stringify(json))
  }

  /** Sends an array as a JSON patch, and an object as a merge patch. */
  patch(name, patch) {
    const type = Array.isArray(patch) ? 'application/json-patch+json' : 'application/merge-patch+json'
    return this.succeed('PATCH', `doc/${name}`, { 'content-type': type }, JSON.stringify(patch))
  }

  rich(name) {
    return this.json(`doc/${name}?view=rich`)
  }

  saveVersion(name, version) {
    return this.succeed('POST', `versions/${name}`, { 'content-type': 'application/json' }, JSON.stringify({ name: version }))
  }

  restore(name, version) {
    return this.succeed('POST', `restore/${name}?id=${version}`)
  }
}
