import { checkIndex, checkInteger, checkOptions, checkString, wrongType } from './check.js'
import type { Engine } from './engine.js'
import { isEqual } from './equal.js'
import { ListBase } from './handles/structure.js'
import type { Unsubscribe, Value } from './types.js'

/** A deleted record, or a deleted container around records. */
export interface Trashed {
  /** Names it in the trash, on every replica. This is not the record's own field `id`. */
  id: string
  value: Value
  /** The JSON pointer of its old list or key; undefined if that is gone. */
  from: string | undefined
  /** Milliseconds since 1970. */
  deletedAt: number
  /** The id of the replica that deleted it. */
  deletedBy: string
}

/** The deleted records of a declared document. They are stored and synced with it, and still receive concurrent edits. */
export class Trash {
  private readonly engine: Engine

  /** @internal */
  constructor(engine: Engine) {
    this.engine = engine
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Trash'
  }

  /** The records, latest first. */
  list(): Trashed[] {
    return this.engine.raw.trash() as Trashed[]
  }

  /** Calls the listener with the records whenever they have changed. That reads the trash after each edit, so subscribe only while you show it. */
  subscribe(listener: (records: Trashed[]) => void): Unsubscribe {
    if (typeof listener !== 'function') throw wrongType('listener', 'a function', listener)
    let known = this.list()
    return this.engine.onUpdate(() => {
      const records = this.list()
      if (isEqual(records, known)) return
      known = records
      listener(records)
    })
  }

  /** Moves a record to its old place, and throws if that is gone. With a list, it moves it there, by default to the end. */
  restore(id: string, list?: ListBase<unknown>, index?: number): void {
    checkString(id, 'id')
    if (list === undefined) {
      this.engine.raw.restoreFromTrash(id)
    } else {
      if (!(list instanceof ListBase)) throw wrongType('list', 'the handle of a list', list)
      if (list.engine !== this.engine) throw new RangeError('a value can move only within its document')
      this.engine.raw.restoreToIndex(id, list.locator, checkIndex(index ?? list.length, 'index'))
    }
    this.engine.updated('local')
  }

  /** Deletes a record for good. */
  delete(id: string): void {
    this.engine.raw.deleteFromTrash(checkString(id, 'id'))
    this.engine.updated('local')
  }

  /** Deletes all records for good, or those that have been here for longer than `olderThanMs`. Returns how many there were. */
  empty(options: { olderThanMs?: number } = {}): number {
    const { olderThanMs } = checkOptions(options, ['olderThanMs'])
    const age = olderThanMs === undefined ? undefined : checkInteger(olderThanMs, 'olderThanMs')
    if (age !== undefined && age < 0) throw new RangeError(`olderThanMs must not be negative: ${String(age)}`)
    const count = this.engine.raw.emptyTrash(age === undefined ? Infinity : Date.now() - age)
    this.engine.updated('local')
    return count
  }
}
