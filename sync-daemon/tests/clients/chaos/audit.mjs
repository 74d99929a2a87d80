// The record of what was confirmed, and of the disks that are known to hold it.
// An edit is a transaction that puts its id into the maps `debits` and `credits` of a document, and overwrites `notes.memo`.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'

const keys = map => Object.keys(map ?? {}).sort()

/** The ids of the edits in a document. Throws if it has half of one. */
export function edits(content) {
  assert.deepEqual(keys(content?.debits), keys(content?.credits), 'a reader has seen half a transaction')
  return keys(content?.debits)
}

export const hashOf = file => createHash('sha256').update(file).digest('hex')

/** Every token allows these documents, but only one user's clients subscribe to them and edit them. */
export const ownPrefix = user => `own/${user}/`
export const ownDocuments = user => ['a', 'b'].map(name => ownPrefix(user) + name)
export const ownerOf = doc => /^own\/(.+)\//.exec(doc)?.[1]

/** What a data directory or a database holds until it goes back in time, after which it counts as another disk. */
export class Disk {
  isLost = false
}

export class Audit {
  /** For each document, the disks of each confirmed edit and file. An edit is its id, and a file is an object `{ hash, size }`. */
  #confirmed = new Map()
  #count = 0

  newId(author) {
    return `${author}-${this.#count++}`
  }

  get documents() {
    return [...this.#confirmed.keys()]
  }

  confirm(doc, items, disk) {
    if (!this.#confirmed.has(doc)) this.#confirmed.set(doc, new Map())
    const disks = this.#confirmed.get(doc)
    for (const item of items) disks.set(item, (disks.get(item) ?? new Set()).add(disk))
  }

  /** The confirmed edits that may not be missing, because a disk that held them has not been lost. */
  required(doc) {
    return this.#held(doc).filter(item => typeof item === 'string')
  }

  /** The same for files. With a disk, only those that it holds. */
  requiredFiles(doc, disk) {
    return this.#held(doc, disk).filter(item => typeof item !== 'string')
  }

  #held(doc, only) {
    const all = [...this.#confirmed.get(doc) ?? []]
    return all.filter(([, disks]) => [...disks].some(disk => !disk.isLost && disk === (only ?? disk))).map(([item]) => item)
  }
}
