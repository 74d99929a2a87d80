import { Listeners } from '../listeners.js'
import { Cache } from '../storage/cache.js'
import type { Partition } from '../storage/partition.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import type { AccountTabs, Interest, Right } from './messages.js'

/** No name has a control character. Without `doc`, the key is that of the whole interest. */
function keyOf({ name, isPrefix }: Interest, doc = ''): string {
  return [isPrefix ? 'prefix' : 'name', name, doc].join('\n')
}

/**
 * What daemons have last said about the user's right to write. It is shared with the other tabs, and stored for an offline start.
 * Each interest has a token of its own, so the answer for one says nothing about another.
 */
export class Rights {
  readonly #known: Cache<Right>
  readonly #tabs: AccountTabs
  readonly #changes = new Listeners<undefined>()
  readonly #saveSoon = coalesce(() => void this.#saveAndRepeat())
  /** The keys that this tab has changed, and has not begun to save. */
  readonly #unsaved = new Set<string>()
  /** The keys that have changed since the latest read began. */
  readonly #newerThanRead = new Set<string>()
  #loading: Promise<void> | undefined

  constructor(partition: Partition, tabs: AccountTabs) {
    this.#known = new Cache(partition, ['rights'])
    this.#tabs = tabs
    tabs.onMessage('rights', (rights) => {
      for (const right of rights) this.#set(right, false)
    })
  }

  /** For a prefix without `doc`, it is undefined also if the documents differ. */
  canWrite(interest: Interest, doc?: string): boolean | undefined {
    const ofAll = this.#known.values.get(keyOf(interest))?.canWrite
    return ofAll ?? this.#known.values.get(keyOf(interest, doc))?.canWrite
  }

  /** Records a daemon's answer for an interest, or for one document of a prefix whose documents differ. */
  note(interest: Interest, canWrite: boolean | undefined, doc?: string): void {
    const right = { name: keyOf(interest, doc), canWrite }
    if (!this.#set(right, true)) return
    this.#tabs.send('rights', [right])
    this.#unsaved.add(right.name)
    this.#saveSoon()
  }

  /** The listener should only schedule work. */
  onChange(listener: () => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** Resolves when the stored answers are known, or cannot be read. */
  whenLoaded(): Promise<void> {
    return (this.#loading ??= this.#load())
  }

  /** Reads again what other tabs may have heard while this one was suspended. */
  reload(): Promise<void> {
    return (this.#loading = this.#load())
  }

  save(isUrgent = false): Promise<void> {
    return this.#known.save(isUrgent)
  }

  async #load(): Promise<void> {
    this.#newerThanRead.clear()
    const stored = await this.#known.read().catch(() => [])
    for (const right of stored) {
      if (!this.#newerThanRead.has(right.name)) this.#set(right, false)
    }
    this.#known.markLoaded()
  }

  /** A tab that has started meanwhile has missed the first message, and may have read the store too early. */
  async #saveAndRepeat(): Promise<void> {
    const keys = [...this.#unsaved]
    this.#unsaved.clear()
    await this.save()
    const rights = keys.flatMap((key) => this.#known.values.get(key) ?? [])
    this.#tabs.send('rights', rights)
  }

  /** Returns whether that is news. */
  #set(right: Right, shouldSave: boolean): boolean {
    if (this.#known.values.get(right.name)?.canWrite === right.canWrite) return false
    this.#known.set(right.name, right, shouldSave)
    this.#newerThanRead.add(right.name)
    this.#changes.emit(undefined)
    return true
  }
}
