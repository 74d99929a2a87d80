import { checkOptions, checkString } from './check.js'
import { crc32 } from './generated/bindings.js'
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

const IDS_PER_NAME = 0x10000

/** The ids that a daemon makes the own ids of a user whose connection greets with their wildcard. `docs/internals/formats.md` has the rule. */
export class IdFamily {
  readonly #seed = newReplicaId()
  readonly wildcard = `ffffffff-ffff${this.#seed.slice(13)}`
  /** How many ids have been made for each checksum of a name. */
  readonly #counts = new Map<number, number>()

  /** An id for a document. None is returned twice. */
  next(name: string): string {
    const sum = crc32(new TextEncoder().encode(name))
    const count = this.#counts.get(sum) ?? 0
    if (count === IDS_PER_NAME) return newReplicaId()
    this.#counts.set(sum, count + 1)
    // With a random start, the first eight bytes differ between tabs. They tell replicas apart in some places.
    const number = (parseInt(this.#seed.slice(0, 4), 16) + count) % IDS_PER_NAME
    return `${sum.toString(16).padStart(8, '0')}-${number.toString(16).padStart(4, '0')}${this.#seed.slice(13)}`
  }
}

/** The id that the options of a new document or counter ask for. It also makes sure that the module is loaded. */
export function authorOf(options: { id?: string }): string {
  requireModule()
  const { id } = checkOptions(options, ['id'])
  return id === undefined ? newReplicaId() : checkString(id, 'id')
}
