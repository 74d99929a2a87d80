import { hashOf } from '../hash.js'
import { unref, type Timer } from '../tasks.js'
import type { Partition } from './partition.js'
import { parseAll, type Key } from './store.js'

/** Reading a value from IndexedDB costs far more than parsing it, so many documents share one. */
const BUCKETS = 128
const SAVE_AFTER_MS = 1000

/**
 * A value for each document, in memory and in the store. It is saved a moment after a change, and tabs may overwrite each other's
 * changes, so whoever reads a value must be able to tell that it is out of date, and to work it out again.
 */
export class Cache<Value extends { readonly name: string }> {
  readonly #partition: Partition
  readonly #key: Key
  readonly #values = new Map<string, Value>()
  #unsaved = new Set<number>()
  /** The names in each bucket. They are sorted out only when something is saved. */
  #buckets: Set<string>[] | undefined
  #timer: Timer | undefined
  #saving: Promise<unknown> = Promise.resolve()
  #isLoaded = false

  constructor(partition: Partition, key: Key) {
    this.#partition = partition
    this.#key = key
  }

  get values(): ReadonlyMap<string, Value> {
    return this.#values
  }

  /** The stored values. Those that are wanted must be `set`, and then `markLoaded` must follow. */
  async read(): Promise<Value[]> {
    return parseAll<Value[]>(await this.#partition.texts(this.#key)).flat()
  }

  /** Allows saving, which before would overwrite the values that are not known yet. */
  markLoaded(): void {
    this.#isLoaded = true
    if (this.#unsaved.size > 0) this.#saveLater()
  }

  /** A value that has come from the store or from another tab need not be saved. */
  set(name: string, value: Value | undefined, shouldSave: boolean): void {
    if (value !== undefined) this.#values.set(name, value)
    else if (!this.#values.delete(name)) return
    this.#buckets?.[bucketOf(name)]?.add(name)
    if (!shouldSave) return
    this.#unsaved.add(bucketOf(name))
    this.#saveLater()
  }

  /** Resolves when the changes so far are saved, or have failed to be. */
  async save(isUrgent = false): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#isLoaded && this.#unsaved.size > 0) {
      const changes = Array.from(this.#unsaved, (bucket) => ({
        key: [...this.#key, String(bucket)],
        value: this.#encode(bucket),
        isCache: true,
      }))
      this.#unsaved = new Set()
      const write = () => this.#partition.write(changes, { isUrgent }).catch(() => undefined)
      // An earlier write must not overtake this one.
      this.#saving = isUrgent ? Promise.all([this.#saving, write()]) : this.#saving.then(write)
    }
    await this.#saving
  }

  #saveLater(): void {
    this.#timer ??= unref(setTimeout(() => void this.save(), SAVE_AFTER_MS))
  }

  #encode(bucket: number): string | undefined {
    if (this.#buckets === undefined) {
      this.#buckets = Array.from({ length: BUCKETS }, () => new Set())
      for (const name of this.#values.keys()) this.#buckets[bucketOf(name)]?.add(name)
    }
    const values = [...(this.#buckets[bucket] ?? [])].flatMap((name) => this.#values.get(name) ?? [])
    return values.length === 0 ? undefined : JSON.stringify(values)
  }
}

function bucketOf(name: string): number {
  return hashOf(name) % BUCKETS
}
