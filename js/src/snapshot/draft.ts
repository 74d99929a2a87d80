import { isPlainObject } from '../check.js'
import { applyPatch, keysOf } from '../patch.js'
import type { Patch, Value } from '../types.js'
import { copyOfMap, forgetKeys, inheritKeys, isLarge } from './keys.js'
import { share } from './share.js'

type Container = Record<string, Value>

/** A map from which another was copied, and the only keys under which the two may differ. */
export interface MapEdit {
  original: Container
  keys: Set<string>
}

/** Applies patches to a value without changing it. Only the objects and arrays on their paths are copied, each once. */
export class Draft {
  readonly #original: unknown
  readonly #holder: Container
  readonly #copies = new Set<unknown>()
  /** For each copy of a map that still has the keys of its original, that original and the keys that patches have gone through. */
  readonly #edited = new Map<unknown, MapEdit>()
  /** The edited maps of the previous draft. Nothing refers to their originals any more, so this draft can reuse them. */
  readonly #spares: Map<unknown, MapEdit> | undefined

  constructor(value: unknown, previous?: Draft) {
    this.#spares = previous === undefined ? undefined : previous.#edited
    this.#original = value
    this.#holder = { value: value as Value }
  }

  /** The path starts at the value. Returns false if the patch does not fit, or leaves nothing. */
  apply(patch: Patch, path: string): boolean {
    const whole = `/value${path}`
    const steps = this.#copyAlong(keysOf(whole))
    try {
      applyPatch(this.#holder, { ...patch, path: whole })
    } catch (error) {
      if (error instanceof RangeError) return false
      throw error
    }
    for (const [parent, key] of steps) if (!Object.hasOwn(parent, key)) this.#edited.delete(parent)
    return this.#holder.value !== undefined
  }

  /** The new value, which shares all unchanged parts with the original. */
  finish(): unknown {
    return this.#settle(this.#original, this.#holder.value)
  }

  /** How a map of the new value differs from its original, if it has the same keys. */
  editOf(map: object): MapEdit | undefined {
    return this.#edited.get(map)
  }

  /** The objects and arrays that it has written to. Some may have been parts of an earlier value. */
  get copies(): Iterable<object> {
    return this.#copies as Set<object>
  }

  /** Copies a map. For a large one, this reuses its previous version, and updates only the entries that have changed since. */
  #copyOf(map: Container, mayBeShared: boolean): Container {
    const spare = this.#spares?.get(map)
    if (spare === undefined || mayBeShared || !isLarge(map)) return copyOfMap(map)
    this.#spares?.delete(map)
    const { original, keys } = spare
    forgetKeys(original)
    for (const key of keys) original[key] = map[key] as Value
    return original
  }

  /** Returns each container on the path with its key. */
  #copyAlong(keys: string[]): [Container, string][] {
    const steps: [Container, string][] = []
    let parent = this.#holder
    // Equal elements of a list may be one object.
    let isInList = false
    for (const key of keys) {
      steps.push([parent, key])
      isInList ||= Array.isArray(parent)
      const child = Object.hasOwn(parent, key) ? parent[key] : undefined
      if (child === undefined) this.#edited.delete(parent)
      else this.#edited.get(parent)?.keys.add(key)
      if (steps.length === keys.length || (!Array.isArray(child) && !isPlainObject(child))) break
      if (!this.#copies.has(child)) {
        parent[key] = Array.isArray(child) ? child.slice() : this.#copyOf(child, isInList)
        this.#copies.add(parent[key])
        if (!Array.isArray(child)) this.#edited.set(parent[key], { original: child, keys: new Set() })
      }
      parent = parent[key] as Container
    }
    return steps
  }

  /** Like `share`, but it does not look at the entries of a map that no patch has gone through. */
  #settle(old: unknown, next: unknown): unknown {
    const edited = this.#edited.get(next)
    if (edited === undefined || edited.original !== old) return share(old, next)
    const [{ original, keys }, copy] = [edited, next as Record<string, unknown>]
    inheritKeys(copy, original)
    for (const key of keys) copy[key] = this.#settle(original[key], copy[key])
    return [...keys].every((key) => Object.is(original[key], copy[key])) ? old : next
  }
}
