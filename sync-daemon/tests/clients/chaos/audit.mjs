// The record of what was confirmed, and of the disks that are known to hold it.
// An edit is a transaction that puts its id into the maps `debits` and `credits` of a document, and overwrites `notes.memo`.
import assert from 'node:assert/strict'

const keys = map => Object.keys(map ?? {}).sort()

/** The ids of the edits in a document. Throws if it has half of one. */
export function edits(content) {
  assert.deepEqual(keys(content?.debits), keys(content?.credits), 'a reader has seen half a transaction')
  return keys(content?.debits)
}

/** What a data directory or a database holds until it goes back in time, after which it counts as another disk. */
export class Disk {
  isLost = false
}

export class Audit {
  /** For each document, the disks of each confirmed edit. */
  #confirmed = new Map()
  #count = 0

  newId(author) {
    return `${author}-${this.#count++}`
  }

  get documents() {
    return [...this.#confirmed.keys()]
  }

  confirm(doc, ids, disk) {
    if (!this.#confirmed.has(doc)) this.#confirmed.set(doc, new Map())
    const disks = this.#confirmed.get(doc)
    for (const id of ids) disks.set(id, (disks.get(id) ?? new Set()).add(disk))
  }

  /** The confirmed edits that may not be missing, because a disk that held them has not been lost. */
  required(doc) {
    const all = [...this.#confirmed.get(doc) ?? []]
    return all.filter(([, disks]) => [...disks].some(disk => !disk.isLost)).map(([id]) => id)
  }
}
