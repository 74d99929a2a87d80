// A Rust app with a `Peer` and a data directory. peer.rs is its source, which `cargo build --examples` builds.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { BINARY, env } from '../../support/daemon.mjs'

const PROGRAM = process.env.CHAOS_PEER ?? join(dirname(BINARY), 'examples/chaos-peer')

export class PeerClient {
  #options
  #child
  #answers
  #closed

  constructor(options) {
    this.#options = options
  }

  async connect(token) {
    const { line, doc, folder, clock, onFault } = this.#options
    this.#child = spawn(PROGRAM, [line.url, doc, join(folder, 'data'), ...token ? [token] : []], { env: { ...env, ...clock.env } })
    await once(this.#child, 'spawn')
    this.#closed = once(this.#child, 'close')
    this.#child.stdin.on('error', () => {})
    this.#child.stderr.setEncoding('utf8').on('data', onFault)
    this.#answers = createInterface(this.#child.stdout)[Symbol.asyncIterator]()
  }

  async disconnect() {
    this.#child?.stdin.end()
    await this.#closed
  }

  async edit(id, memo) {
    await this.#ask(`edit ${id} ${memo}`)
  }

  isSaved() {
    return this.#ask('saved')
  }

  read() {
    return this.#ask('read')
  }

  async #ask(line) {
    this.#child.stdin.write(`${line}\n`)
    const { done, value } = await this.#answers.next()
    if (done) throw new Error('the Rust app has exited')
    const { result, refusal } = JSON.parse(value)
    if (refusal) this.#options.onRefusal(refusal)
    return result
  }
}
