// Finds deleted records by their own ids.

import { isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { idOf, type IdScope } from '../ids.js'

/** The records in the trash, also inside other ones. It is read at the first lookup, which most writes never make. */
export class TrashedRecords {
  readonly #engine: Engine
  readonly #scope: IdScope
  #byId: Map<unknown, object[]> | undefined

  constructor(engine: Engine, scope: IdScope) {
    this.#engine = engine
    this.#scope = scope
  }

  /** The content of the deleted record that has the id and the type of this one, unless there are several. */
  find(record: unknown): unknown {
    const id = idOf(record, this.#scope)
    if (id === undefined) return undefined
    if (this.#byId === undefined) {
      this.#byId = new Map()
      for (const { value } of this.#engine.raw.trash() as { value: unknown }[]) this.#add(value, this.#byId)
    }
    const namesakes = this.#byId.get(id) ?? []
    // A card and a column may both have the id 1.
    const fitting =
      namesakes.length > 1 ? namesakes.filter((old) => isAlike(old, record as object)) : namesakes
    return fitting.length === 1 ? fitting[0] : undefined
  }

  #add(value: unknown, byId: Map<unknown, object[]>): void {
    if (!Array.isArray(value) && !isPlainObject(value)) return
    const id = idOf(value, this.#scope)
    if (id !== undefined) {
      const namesakes = byId.get(id) ?? []
      namesakes.push(value)
      byId.set(id, namesakes)
    }
    for (const part of Object.values(value)) this.#add(part, byId)
  }
}

/** Whether a new record has most of the fields of an old one. */
function isAlike(old: object, record: object): boolean {
  const keys = Object.keys(old)
  return 2 * keys.filter((key) => Object.hasOwn(record, key)).length > keys.length
}
