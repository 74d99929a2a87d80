import {
  checkBytes,
  checkOptions,
  checkScalar,
  checkString,
  packObject,
  packShape,
  wrongType,
} from './check.js'
import {
  initializeWith,
  rememberInitialContent,
  withdrawAfterSync,
  type InitializeOptions,
} from './creation.js'
import { Engine } from './engine.js'
import { Nested, RawDoc } from './generated/bindings.js'
import { MapHandle } from './handles/nested.js'
import { shared } from './handles/shared.js'
import { pack } from './packed.js'
import { authorOf, newReplicaId } from './replica-id.js'
import { packRules } from './schema/containers.js'
import { checkSchema, Schema, type InitOf, type MapSchema } from './schema/schema.js'
import { Trash } from './trash.js'
import type {
  Change,
  Conflict,
  Patch,
  Scalar,
  Shape,
  Storable,
  Unsubscribe,
  Value,
  Version,
} from './types.js'

export interface DocOptions {
  /** The replica id, a UUID. It is random by default. Two documents that write under one id corrupt each other. */
  id?: string
}

export interface TransactOptions {
  /** A label that listeners and undo managers see. */
  origin?: string
}

function originOf(options: TransactOptions): string {
  return checkString(checkOptions(options, ['origin']).origin ?? '', 'origin')
}

/** Checks initial content against its schema. Packs it, and the rules of the shape that the schema stands for. */
function withRules(content: unknown, schema: unknown): [Uint8Array, Uint8Array] {
  const { behaviour } = checkSchema(schema, 'schema', 'an object or record schema', ['map'])
  const checked = behaviour.check(content, 'content')
  return [pack(checked as Value), packRules(behaviour, checked)]
}

/** A JSON-like document whose values are CRDTs. It is its own outermost map. An edit outside `transact` is a transaction by itself. */
export class Doc extends MapHandle {
  constructor(options?: DocOptions)
  /** @internal */
  constructor(source: RawDoc | Engine)
  constructor(source: DocOptions | RawDoc | Engine = {}) {
    super(
      source instanceof Engine
        ? source
        : new Engine(source instanceof RawDoc ? source : new RawDoc(authorOf(source))),
      '',
    )
  }

  /** Loads the result of `save`. */
  static load(bytes: Uint8Array, options: DocOptions = {}): Doc {
    const author = authorOf(options)
    return new Doc(RawDoc.load(checkBytes(bytes, 'bytes'), author))
  }

  /** Makes a document whose first edit writes this content. For content that every replica starts from, use `initialize`. */
  static from<Data extends object>(value: Data & Storable<Data>, shape?: Shape, options?: DocOptions): Doc {
    const doc = new Doc(options)
    doc.reconcile<Data>(value, shape)
    return doc
  }

  /** The id under which this replica writes. */
  get id(): string {
    return this.engine.raw.author()
  }

  get version(): Version {
    return this.engine.raw.version() as Version
  }

  /**
   * Gives the document its initial content, and returns whether that added anything. Call it at every start: the content appears
   * once however many devices do so, and every edit of it wins. A schema or a shape names its texts, counters, flags and sets.
   * A daemon gets the content with the next edit, or at once with the option `create`.
   */
  initialize<Of extends MapSchema>(content: InitOf<Of>, schema: Of, options?: InitializeOptions): boolean
  initialize<Data extends object>(
    content: Data & Storable<Data>,
    shape?: Shape,
    options?: InitializeOptions,
  ): boolean
  initialize(content: unknown, types?: Shape | MapSchema, options: InitializeOptions = {}): boolean {
    const [value, rules] =
      types instanceof Schema ? withRules(content, types) : [packObject(content, 'content'), packShape(types)]
    const write = (): boolean => {
      const hasWritten = this.engine.raw.initialize(value, rules)
      this.engine.updated('remote')
      return hasWritten
    }
    const hasWritten = initializeWith(this.engine, options, write)
    withdrawAfterSync(this.engine, '', write)
    rememberInitialContent(this.engine, [value, rules])
    return hasWritten
  }

  /** Whether any replica has enabled moves in this document. */
  get hasMoves(): boolean {
    return this.engine.raw.hasMoves()
  }

  /**
   * Lets maps, lists and texts move to other lists and keys, for good and on all replicas. The first move does this too. Programs
   * that predate moves refuse the document from then on, and report that.
   */
  enableMoves(): void {
    this.engine.raw.enableMoves(this.locator, Nested.Map)
    this.engine.updated('local')
  }

  /** The deleted records. Only a declared schema or shape gives a document a trash. */
  get trash(): Trash {
    return shared(this.engine, Trash, '', () => new Trash(this.engine))
  }

  /** The first map that has this id in a field. This reads the whole document, so keep the handle, which follows the record. */
  findRecord(id: Scalar, field = 'id'): MapHandle | undefined {
    const address = this.engine.raw.findRecord(checkString(field, 'field'), checkScalar(id, 'id'))
    return address === undefined ? undefined : new MapHandle(this.engine, address)
  }

  /** Groups edits, so that listeners, undo and other replicas see all of them or none. If `edits` throws, the edits so far stay. */
  transact<Result>(edits: () => Result, options: TransactOptions = {}): Result {
    return this.engine.transact(edits, originOf(options))
  }

  /** Like `transact`, but if `edits` throws, the document is as before. The first call copies the document as a backup. */
  tryTransact<Result>(edits: () => Result, options: TransactOptions = {}): Result {
    return this.engine.transact(edits, originOf(options), true)
  }

  /** Like `transact`, but returns the delta of these edits, for `apply` on another replica. It cannot be nested in a transaction. */
  deltaOf(edits: () => unknown, options: TransactOptions = {}): Uint8Array {
    return this.engine.deltaOf(edits, originOf(options))
  }

  /** Calls the listener after each transaction, undo and merge that has changed something visible or caused a conflict. */
  onChange(listener: (change: Change) => void): Unsubscribe {
    return this.engine.onChange(listener)
  }

  /** The concurrent writes that have lost. Each is listed until someone writes its value again. */
  conflicts(): Conflict[] {
    return this.engine.raw.conflicts() as Conflict[]
  }

  /** A snapshot with all that merging needs. Rust's `Doc::load` reads it too. */
  save(): Uint8Array {
    return this.engine.raw.save()
  }

  /** Like `save`, but it copies the past instead of encoding it again, so equal documents may give different bytes. */
  saveQuickly(): Uint8Array {
    return this.engine.raw.saveQuickly()
  }

  /** What a replica at this version lacks; by default, everything. */
  deltaSince(version: Version = {}): Uint8Array {
    return this.engine.raw.deltaSince(packObject(version, 'version'))
  }

  /**
   * Applies a delta or a snapshot, in any order and any number of times. Returns false if the delta builds on edits that have not
   * arrived. It then waits in memory, and is applied after them.
   *
   * If garbage collection prevents the merge, the error's `code` says who has edits that are too old: `behind` for this
   * document, and `late` for the delta.
   */
  apply(delta: Uint8Array): boolean {
    const isApplied = this.engine.raw.apply(checkBytes(delta, 'delta'))
    this.engine.updated('remote')
    return isApplied
  }

  /** Applies the edits of another document in this program. */
  merge(other: Doc): void {
    if (!(other instanceof Doc)) throw wrongType('other', 'a Doc', other)
    if (other.engine === this.engine) return
    this.engine.raw.merge(other.engine.raw)
    this.engine.updated('remote')
  }

  /** A copy that can be edited separately and merged later. */
  fork(options: DocOptions = {}): Doc {
    return new Doc(this.engine.raw.fork(authorOf(options)))
  }

  /** Keeps the history from now on, for `at` and `diff`. It is stored and replicated with the next edit, and cannot be turned off. */
  keepHistory(): void {
    this.engine.raw.keepHistory()
  }

  /** A copy of the document as it was at a version. */
  at(version: Version): Doc {
    return new Doc(this.engine.raw.at(packObject(version, 'version'), newReplicaId()))
  }

  /** The patches that lead from one version to another, which may also be earlier or concurrent. */
  diff(from: Version, to: Version = this.version): Patch[] {
    return this.engine.raw.diff(packObject(from, 'from'), packObject(to, 'to')) as Patch[]
  }
}
