import { checkFunction, checkIndex, checkInteger, checkOptions, checkString, wrongType } from './check.js'
import type { Engine } from './engine.js'
import { copyOf, isEqual } from './equal.js'
import { Expected } from './generated/bindings.js'
import { below } from './handles/handle.js'
import { MapHandle } from './handles/nested.js'
import { shared } from './handles/shared.js'
import { ListBase } from './handles/structure.js'
import { Declaration } from './schema/declaration.js'
import { fitsInto, hasType } from './schema/fitting.js'
import { KeyedHandle, TypedListHandle, type Fields } from './schema/handles.js'
import { reachableFrom } from './schema/parts.js'
import { checkSchema, type Infer, type MapSchema, type Schema } from './schema/schema.js'
import type { Unsubscribe, Value } from './types.js'

/** A deleted record, or a deleted container around records. */
export interface Trashed<Content = Value> {
  /** Names it in the trash, on every replica. This is not the record's own field `id`. */
  id: string
  value: Content
  /** The JSON pointer of its old list or key; undefined if that is gone. */
  from: string | undefined
  /** Milliseconds since 1970. */
  deletedAt: number
  /** The id of the replica that deleted it. */
  deletedBy: string
}

/** Deleted records that an app can list and follow. */
export abstract class TrashView<Content> {
  /** @internal */
  readonly engine: Engine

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
  abstract list(): Trashed<Content>[]

  /** Calls the listener with the records, at once and after each change. That reads the trash after each edit, so subscribe only while you show it. */
  subscribe(listener: (records: Trashed<Content>[]) => void): Unsubscribe {
    return follow(this, listener, undefined)
  }
}

/** Calls the listener whenever the records differ from those that it has `known`, beginning now. */
function follow<Content>(
  view: TrashView<Content>,
  listener: (records: Trashed<Content>[]) => void,
  known: Trashed<Content>[] | undefined,
): Unsubscribe {
  checkFunction(listener, 'listener')
  const report = (): void => {
    const records = view.list()
    if (isEqual(records, known)) return
    known = records
    // The listener gets a copy, because it may change what it gets.
    listener(copyOf(records))
  }
  const unsubscribe = view.engine.onUpdate(report)
  try {
    report()
  } catch (error) {
    unsubscribe()
    throw error
  }
  return unsubscribe
}

/** The deleted records of one type. */
class TypedTrash<Content> extends TrashView<Content> {
  private readonly root: Declaration
  private readonly record: Schema<Content>

  constructor(engine: Engine, root: Declaration, record: Schema<Content>) {
    super(engine)
    this.root = root
    this.record = record
    const { parts } = record.behaviour
    if (!reachableFrom([root.outermost]).some((field) => field.parts === parts))
      throw new TypeError('record must be one of the schemas that root is made of')
  }

  list(): Trashed<Content>[] {
    const { behaviour } = this.record
    const all = this.engine.raw.trash() as Trashed[]
    const own = all.filter((entry) => hasType(entry, behaviour, this.root.outermost))
    return own.map((entry) => ({ ...entry, value: behaviour.read(entry.value) }))
  }
}

type AnyMap = MapHandle | KeyedHandle<Fields, unknown>

/** The deleted records of a declared document. They are stored and synced with it, and still receive concurrent edits. */
export class Trash extends TrashView<Value> {
  list(): Trashed[] {
    return this.engine.raw.trash() as Trashed[]
  }

  /** Like the method of a view, but a listener starts from an empty trash, so it is called at once only if there are records. */
  override subscribe(listener: (records: Trashed[]) => void): Unsubscribe {
    return follow(this, listener, [])
  }

  /** The deleted records of one type, as that type reads them. `root` is the schema of the document, and `record` a part of it. */
  of<Of extends MapSchema>(root: MapSchema, record: Of): TrashView<Infer<Of>> {
    const { behaviour } = checkSchema(root, 'root', 'an object or record schema', ['map'])
    checkSchema(record, 'record', 'an object, record or union schema', ['map'])
    const declaration = Declaration.of(behaviour, this.engine, '')
    return shared(declaration, record, '', () => new TypedTrash(this.engine, declaration, record))
  }

  /**
   * Moves a record to its old place, and throws if that is gone. With a list, it moves it there, by default to the end. With a
   * map, it moves it to a key that has no value. A typed destination refuses a record whose fields it would hide.
   */
  restore(id: string, list?: ListBase<unknown>, index?: number): void
  restore(id: string, map: MapHandle, key: string): void
  restore<Of extends Fields>(id: string, map: KeyedHandle<Of, unknown>, key: keyof Of & string): void
  restore(id: string, parent?: ListBase<unknown> | AnyMap, place?: number | string): void {
    checkString(id, 'id')
    if (parent === undefined) {
      this.engine.raw.restoreFromTrash(id)
    } else {
      if (!(parent instanceof ListBase || parent instanceof MapHandle || parent instanceof KeyedHandle))
        throw wrongType('the destination', 'the handle of a list or a map', parent)
      if (parent.engine !== this.engine) throw new RangeError('a value can move only within its document')
      if (parent instanceof ListBase)
        this.restoreToList(id, parent, checkIndex(place ?? parent.length, 'index'))
      else this.restoreToMap(id, parent, checkString(place, 'key'))
    }
    this.engine.updated('local')
  }

  private restoreToList(id: string, list: ListBase<unknown>, index: number): void {
    if (list instanceof TypedListHandle) this.checkFit(id, list.element, list.declaration)
    this.engine.raw.restoreToIndex(id, list.locator, index)
  }

  private restoreToMap(id: string, map: AnyMap, key: string): void {
    const isTyped = map instanceof KeyedHandle
    if (isTyped) this.checkFit(id, map.field(key), map.declaration)
    const storedKey = isTyped ? map.storedKey(key) : key
    // Other programs write null for an absent object.
    const occupant: unknown = this.engine.raw.get(below(map, storedKey), Expected.Any) ?? null
    if (occupant !== null)
      throw new RangeError(`the key ${JSON.stringify(key)} has a value; delete that first`)
    this.engine.raw.restoreToKey(id, map.locator, storedKey)
  }

  private checkFit(id: string, { kind, behaviour }: Schema, declaration: Declaration | undefined): void {
    const entry = this.list().find((each) => each.id === id)
    // The restore itself reports an entry that does not exist.
    if (entry === undefined || declaration === undefined) return
    // A string or a set would read a text or a list, but could not edit it.
    const isLeaf = kind === 'plain' || (kind === 'keyed' && behaviour.parts === undefined)
    if (isLeaf || !fitsInto(entry, behaviour, declaration))
      throw new TypeError('the record does not fit the schema of the destination')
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
