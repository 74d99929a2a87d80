// The content of the samples store-format-11 and database-format-2, and the steps that write it. It includes the documents,
// versions and leases of store-format-10, so that the same checks serve all three.
import { createHash } from 'node:crypto'
import { connectRepo, savedOnServer } from '../clients/support/automerge.mjs'
import { Backend } from '../clients/support/backend.mjs'
import { newKeys } from '../clients/support/daemon.mjs'
import { adminToken } from '../clients/support/samples.mjs'
import { hocuspocus, saved } from '../clients/support/yjs.mjs'

const MIB = 1 << 20
const numbered = Array.from({ length: 4000 }, (_, n) => [`key ${n}`, n])

/** It is large enough to be stored in blocks, and for its saved version to be stored apart from its record. */
export const LARGE = Object.fromEntries(numbered)

/** The attachments of `notes/a`. A file is stored in pieces of 1 MiB, and only the first piece of `unfinished` was uploaded. */
export const FILES = {
  small: Buffer.from('Seat 12A'),
  large: Buffer.alloc(MIB + 100, 'two pieces '),
  unfinished: Buffer.alloc(MIB + 100, 'half of it '),
  deleted: Buffer.from('a deleted file'),
}

/** A write that leaves an idempotency key in the store. */
const ORDER = [{ op: 'add', path: '/items/-', value: 'tea' }]
const ORDER_HEADERS = { 'content-type': 'application/json-patch+json', 'idempotency-key': 'order-1' }

export const pathOf = file => `attachment/${createHash('sha256').update(file).digest('hex')}/notes/a`

/** The arguments for a request that uploads the bytes of a file from `start` up to `end`. */
function uploadOf(file, start = 0, end = file.length) {
  const headers = { 'content-type': 'text/plain', 'content-range': `bytes ${start}-${end - 1}/${file.length}` }
  return ['PUT', pathOf(file), headers, file.subarray(start, end)]
}

export const REST_OF_UPLOAD = uploadOf(FILES.unfinished, MIB)

/** Writes the content under the tokens of two subjects. */
export class Writer {
  /** The arguments with which the daemon must run. A quota makes it record who owns each document. */
  args
  admin
  #t
  #daemon
  #ada
  #bob
  #repo
  #board
  #fence
  #cursor

  constructor(t, daemon) {
    const { keys, sign } = newKeys()
    this.#t = t
    this.#daemon = daemon
    this.#ada = sign({ sub: 'ada', write: ['*'] })
    this.#bob = sign({ sub: 'bob', write: ['*'] })
    this.admin = adminToken(keys)
    this.args = ['--keys', keys, '--subject-quota', '* documents=100']
  }

  async writeFirstPart() {
    await this.#run(this.#ada, 'put', 'notes/a', 'city=Zürich', 'count=3')
    await this.#run(this.#ada, 'edit', 'notes/a', 'body', '--append', 'in the tables')
    await this.#run(this.#ada, 'add', '--type', 'counter', 'likes/a', '5')
    await this.#run(this.#bob, 'add', '--type', 'set', 'tags/a', 'red', 'green')
    await this.#run(this.#bob, 'put', 'notes/deleted', 'secret=gone')
    await this.#run(this.#bob, 'put', 'notes/deleted-in-log', 'secret=gone')
    await this.#run(this.#bob, 'delete', 'notes/deleted')
    await this.#type(this.#ada, text => text.insert(0, 'a draft in the tables'))
    const server = { url: `${this.#daemon.url}/automerge-repo?access_token=${this.#ada}&path=` }
    this.#repo = await connectRepo(this.#t, server, { enableRemoteHeadsGossiping: true })
    this.#board = this.#repo.repo.create({ cards: ['in the tables'] })
    await savedOnServer(this.#repo, this.#board)
    await this.#backend.put('large', LARGE)
    for (const name of [...this.#versioned, 'large']) await this.#backend.saveVersion(name, 'first')
    await this.#run(this.admin, 'revoke', '--user', 'eve')
    const { fence } = await this.#send('POST', 'lease/jobs/mail?holder=bob&ttl=60')
    await this.#send('DELETE', `lease/jobs/mail?fence=${fence}`)

    await this.#send(...uploadOf(FILES.large))
    await this.#send(...uploadOf(FILES.unfinished, 0, MIB))
    await this.#send(...uploadOf(FILES.deleted))
    await this.#send('DELETE', pathOf(FILES.deleted))
    await this.#backend.put('orders', { items: [] })
  }

  async writeSecondPart() {
    await this.#run(this.#bob, 'put', 'notes/a', 'count=4')
    await this.#run(this.#bob, 'put', 'notes/log', 'only=log')
    await this.#run(this.#bob, 'add', 'likes/a', '2')
    await this.#type(this.#bob, text => {
      text.delete(0, 8)
      text.insert(text.length, ' and in the log')
    })
    this.#board.change(doc => { doc.cards.push('in the log') })
    await savedOnServer(this.#repo, this.#board)
    await this.#backend.saveVersion('notes/a', 'second')
    const lease = await this.#send('POST', 'lease/jobs/mail?holder=ada&ttl=60')
    this.#fence = lease.fence

    await this.#send(...uploadOf(FILES.small))
    await this.#backend.patch('large', { 'key 7': 'changed' })
    await this.#send('PATCH', 'doc/orders', ORDER_HEADERS, JSON.stringify(ORDER))
    const feed = await this.#backend.json('changes')
    this.#cursor = feed.cursor
  }

  /** Makes the last change, and returns the content of `answers.json`. */
  async finish() {
    const names = ['notes/a', 'notes/log', 'likes/a', 'tags/a', 'yjs/page', this.#board.url, 'orders']
    const paths = [
      ...names.flatMap(name => [`doc/${name}`, `authors/${name}`]),
      ...this.#versioned.map(name => `versions/${name}`),
      'attachments/notes/a',
      'revocations',
    ]
    const answers = {}
    for (const path of paths) answers[path] = await this.#backend.json(path)
    // A data directory moves a deletion into its tables a second later, so it comes last.
    await this.#run(this.#bob, 'delete', 'notes/deleted-in-log')
    return { board: this.#board.url, fence: this.#fence, cursor: this.#cursor, answers }
  }

  get #backend() {
    return new Backend(this.#daemon, this.admin)
  }

  get #versioned() {
    return ['notes/a', 'yjs/page', this.#board.url]
  }

  #run(token, ...words) {
    return this.#daemon.command(...words, '--access-token', token)
  }

  async #send(...request) {
    const { body } = await this.#backend.succeed(...request)
    return body
  }

  async #type(token, edit) {
    const client = hocuspocus(this.#t, this.#daemon, 'page', { token })
    await saved(client)
    edit(client.doc.getText('text'))
    await saved(client)
    client.close()
  }
}
