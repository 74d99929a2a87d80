import { checkOptions, checkString } from './check.js'
import { requireModule } from './init.js'

/** A random version 4 UUID. `crypto.randomUUID` is missing on pages without HTTPS. */
export function newReplicaId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16))
  const hex = Array.from(bytes, (byte, index) => {
    const marked = index === 6 ? (byte & 0x0f) | 0x40 : index === 8 ? (byte & 0x3f) | 0x80 : byte
    return marked.toString(16).padStart(2, '0')
  })
  return hex.join('').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/** Ids that differ only in their first four bytes. A daemon makes them the own ids of a user whose connection greets with their wildcard. */
export class IdFamily {
  readonly #first = newReplicaId()
  readonly wildcard = `ffffffff${this.#first.slice(8)}`
  #count = 0

  /** No id is returned twice. */
  next(): string {
    const start = (parseInt(this.#first.slice(0, 8), 16) + this.#count++) % 0xffffffff
    return start.toString(16).padStart(8, '0') + this.#first.slice(8)
  }
}

/** The id that the options of a new document or counter ask for. It also makes sure that the module is loaded. */
export function authorOf(options: { id?: string }): string {
  requireModule()
  const { id } = checkOptions(options, ['id'])
  return id === undefined ? newReplicaId() : checkString(id, 'id')
}
