// The counters that stand alone, outside a document. Their bytes are those of Rust's `Replica` and `Change`.

import { checkBytes, checkFunction, checkInteger, packObject, checkString, wrongType } from './check.js'
import { CounterKind, RawCounter } from './generated/bindings.js'
import { Listeners } from './listeners.js'
import { authorOf } from './replica-id.js'
import type { Unsubscribe, Version } from './types.js'

export interface CounterOptions {
  /** The replica id, a UUID. It is random by default. Two counters that write under one id lose edits. */
  id?: string
}

function checkAmount(amount: number): number {
  if (checkInteger(amount, 'amount') < 0)
    throw new RangeError(`amount must not be negative: ${String(amount)}`)
  return amount
}

/** One replica of a counter. Its deltas may be lost, repeated or reordered on their way to the others. */
export abstract class ReplicatedCounter {
  /** @internal */
  protected readonly raw: RawCounter
  readonly #kind: CounterKind
  readonly #listeners = new Listeners<undefined>()

  /** @internal */
  protected constructor(kind: CounterKind, options: CounterOptions) {
    const author = authorOf(options)
    this.raw = new RawCounter(kind, author)
    this.#kind = kind
  }

  /** Loads the result of `save`. Pass the old id only if these bytes hold all that was written under it, and no other copy runs. */
  static load<Counter extends ReplicatedCounter>(
    this: new (options: CounterOptions) => Counter,
    bytes: Uint8Array,
    options: CounterOptions = {},
  ): Counter {
    const counter = new this(options)
    counter.raw.load(checkBytes(bytes, 'bytes'))
    return counter
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'ReplicatedCounter'
  }

  /** The id under which this replica writes. */
  get id(): string {
    return this.raw.author()
  }

  /** The count. It is rounded beyond 2^53. */
  get value(): number {
    return this.raw.value()
  }

  get version(): Version {
    return this.raw.version() as Version
  }

  toJSON(): number {
    return this.value
  }

  /** Calls the listener with the count, at once and after each change of it. */
  subscribe(listener: (value: number) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    let last: number | undefined
    const refresh = (): void => {
      if (this.value !== last) listener((last = this.value))
    }
    const unsubscribe = this.#listeners.add(refresh)
    try {
      refresh()
    } catch (error) {
      unsubscribe()
      throw error
    }
    return unsubscribe
  }

  /** A snapshot. It holds neither the id nor the kind of the counter. */
  save(): Uint8Array {
    return this.raw.save()
  }

  /** What a replica at this version lacks; by default, everything. */
  deltaSince(version: Version = {}): Uint8Array {
    return this.raw.deltaSince(packObject(version, 'version'))
  }

  /** Applies a delta or a snapshot of a counter of the same kind. It must come from a source that you trust. */
  apply(delta: Uint8Array): void {
    this.raw.apply(checkBytes(delta, 'delta'))
    this.updated()
  }

  /** Applies the edits of another counter in this program. */
  merge(other: this): void {
    if (!(other instanceof ReplicatedCounter) || other.#kind !== this.#kind)
      throw wrongType('other', 'a counter of the same kind', other)
    this.apply(other.deltaSince(this.version))
  }

  /** @internal */
  protected updated(): void {
    this.#listeners.emit(undefined)
  }
}

/** A count that only grows. */
export class GCounter extends ReplicatedCounter {
  constructor(options: CounterOptions = {}) {
    super(CounterKind.Grow, options)
  }

  add(amount = 1): void {
    this.raw.add(checkAmount(amount))
    this.updated()
  }
}

/** A count that grows and shrinks. */
export class PnCounter extends ReplicatedCounter {
  constructor(options: CounterOptions = {}) {
    super(CounterKind.UpDown, options)
  }

  /** The amount may be negative. */
  add(amount = 1): void {
    this.raw.add(checkInteger(amount, 'amount'))
    this.updated()
  }
}

/**
 * A count that never falls below zero, even offline, because each replica can subtract only as much as it has rights to. The rights
 * belong to the id. To keep them across a reload, store the result of `save` before you act on an edit or send it.
 */
export class BoundedCounter extends ReplicatedCounter {
  constructor(options: CounterOptions = {}) {
    super(CounterKind.Bounded, options)
  }

  /** How much this replica may take or transfer. */
  get rights(): number {
    return this.rightsOf(this.id)
  }

  /** The rights of any replica, as far as this one knows. */
  rightsOf(id: string): number {
    return this.raw.rights(checkString(id, 'id'))
  }

  /**
   * How much more was taken than added, which `value` does not show. It is positive after rights were spent twice, and while a
   * delta has overtaken the one that brought its rights. Later additions pay it off.
   */
  get overspent(): number {
    return this.raw.overspent()
  }

  /** How many more rights a replica has spent than it had. This shows the excess even while other replicas hold rights. */
  debtOf(id: string): number {
    return this.raw.debt(checkString(id, 'id'))
  }

  /** Adds to the count, and gives this replica as many rights. */
  add(amount = 1): void {
    this.raw.add(checkAmount(amount))
    this.updated()
  }

  /** Subtracts from the count. It throws a RangeError, and changes nothing, if this replica has too few rights. */
  take(amount = 1): void {
    this.raw.spend(checkAmount(amount))
    this.updated()
  }

  /** Passes rights to the replica with the id `to`. It fails like `take`. */
  transfer(amount: number, to: string): void {
    this.raw.spend(checkAmount(amount), checkString(to, 'to'))
    this.updated()
  }
}
