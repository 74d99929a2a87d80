// Finds deleted records by their own ids.

import { isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { idOf } from './records.js'

/** The records in the trash, also inside other ones. It is read at the first lookup, which most writes never make. */
export class TrashedRecords {
  readonly #engine: Engine
  #byId: Map<unknown, unknown> | undefined

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** The content of the latest deleted record with this id. */
  find(id: unknown): unknown {
    if (id === undefined) return undefined
    if (this.#byId === undefined) {
      this.#byId = new Map()
      for (const { value } of this.#engine.raw.trash() as { value: unknown }[]) addRecords(value, this.#byId)
    }
    return this.#byId.get(id)
  }
}

function addRecords(value: unknown, byId: Map<unknown, unknown>): void {
  if (!Array.isArray(value) && !isPlainObject(value)) return
  const id = idOf(value)
  if (id !== undefined && !byId.has(id)) byId.set(id, value)
  for (const part of Object.values(value)) addRecords(part, byId)
}
