import { isPlainObject } from '../check.js'
import { applyPatch, keysOf } from '../patch.js'
import type { Patch, Value } from '../types.js'
import { share } from './share.js'

type Container = Record<string, Value>

/** Applies patches to a value without changing it. Only the objects and arrays on their paths are copied, each once. */
export class Draft {
  readonly #original: unknown
  readonly #holder: Container
  readonly #copies = new Set<unknown>()

  constructor(value: unknown) {
    this.#original = value
    this.#holder = { value: value as Value }
  }

  /** The path starts at the value. Returns false if the patch does not fit, or leaves nothing. */
  apply(patch: Patch, path: string): boolean {
    const whole = `/value${path}`
    let parent = this.#holder
    for (const key of keysOf(whole).slice(0, -1)) {
      const child = Object.hasOwn(parent, key) ? parent[key] : undefined
      if (!Array.isArray(child) && !isPlainObject(child)) break
      if (!this.#copies.has(child)) this.#copies.add((parent[key] = Array.isArray(child) ? child.slice() : { ...child }))
      parent = parent[key] as Container
    }
    try {
      applyPatch(this.#holder, { ...patch, path: whole })
    } catch (error) {
      if (error instanceof RangeError) return false
      throw error
    }
    return this.#holder.value !== undefined
  }

  /** The new value, which shares all unchanged parts with the original. */
  finish(): unknown {
    return share(this.#original, this.#holder.value)
  }
}
