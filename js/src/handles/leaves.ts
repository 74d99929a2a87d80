// The containers that hold only plain values. A counter, set or flag continues from a plain value of its kind under its key. Otherwise
// each reads as empty while its key holds only a value of another type.

import { checkBoolean, checkInteger, checkScalar } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected, type Leaf } from '../generated/bindings.js'
import type { Scalar } from '../types.js'
import { putOverMaps } from './deletion.js'
import { Handle } from './handle.js'

/** The type of the values that a schema allows in a container. */
export interface ValueType<Type> {
  accepts(stored: unknown): boolean
  read(stored: unknown): Type
  check(value: unknown, name: string): Type
}

const ANY_SCALAR: ValueType<Scalar> = {
  accepts: () => true,
  read: (stored) => stored as Scalar,
  check: checkScalar,
}

export abstract class LeafHandle<Content> extends Handle<Content> {
  /** @internal */
  protected readonly leaf: Leaf

  /** @internal */
  constructor(engine: Engine, address: string, leaf: Leaf) {
    super(engine, address)
    this.leaf = leaf
  }

  /** @internal */
  protected edit(value: Scalar): void {
    this.engine.raw.editLeaf(this.locator, this.leaf, value)
    this.engine.updated('local')
  }

  /** @internal */
  protected readLeaf(): unknown {
    return this.engine.raw.readLeaf(this.locator, this.leaf)
  }
}

/** A leaf with several values. It leaves out those that its schema does not allow. */
export abstract class CollectionHandle<Entry> extends LeafHandle<Entry[]> implements Iterable<Entry> {
  /** @internal */
  protected readonly type: ValueType<Entry>

  /** @internal */
  constructor(engine: Engine, address: string, leaf: Leaf, type = ANY_SCALAR as ValueType<Entry>) {
    super(engine, address, leaf)
    this.type = type
  }

  toJSON(): Entry[] {
    const entries = this.readLeaf()
    return Array.isArray(entries)
      ? entries.filter((entry) => this.type.accepts(entry)).map((entry) => this.type.read(entry))
      : []
  }

  [Symbol.iterator](): Iterator<Entry> {
    return this.toJSON().values()
  }
}

/** An integer whose concurrent changes add up. */
export class CounterHandle extends LeafHandle<number> {
  get value(): number {
    return Number(this.readLeaf() ?? 0)
  }

  add(amount = 1): void {
    this.edit(checkInteger(amount, 'amount'))
  }

  /** Sets the counter to zero, so that only concurrent additions remain. */
  reset(): void {
    this.engine.raw.resetCounter(this.locator)
    this.engine.updated('local')
  }

  toJSON(): number {
    return this.value
  }
}

/** A sorted set. If a member is added and deleted concurrently, it stays, unless this is a remove-wins set. */
export class SetHandle<Member extends Scalar = Scalar> extends CollectionHandle<Member> {
  get size(): number {
    return this.type === ANY_SCALAR ? this.engine.raw.setSize(this.locator, this.leaf) : this.toJSON().length
  }

  has(member: Member): boolean {
    return (
      this.engine.raw.setHas(this.locator, this.leaf, checkScalar(member, 'member')) &&
      this.type.accepts(member)
    )
  }

  add(member: Member): void {
    this.edit(this.type.check(member, 'member'))
  }

  delete(member: Member): void {
    this.engine.raw.setDelete(this.locator, this.leaf, checkScalar(member, 'member'))
    this.engine.updated('local')
  }
}

/** A boolean. If it is enabled and disabled concurrently, it is enabled, unless this is a disable-wins flag. */
export class FlagHandle extends LeafHandle<boolean> {
  get value(): boolean {
    return this.readLeaf() === true
  }

  set(value: boolean): void {
    this.edit(checkBoolean(value, 'value'))
  }

  toJSON(): boolean {
    return this.value
  }
}

/** The greatest or the least integer that anyone has set. */
export class ExtremeHandle extends LeafHandle<number | undefined> {
  get value(): number | undefined {
    const value = this.readLeaf()
    return value === undefined ? undefined : Number(value)
  }

  set(value: number): void {
    this.edit(checkInteger(value, 'value'))
  }

  toJSON(): number | undefined {
    return this.value
  }
}

/** Entries that can only be appended, in the order of their timestamps. */
export class LogHandle<Entry extends Scalar | Date = Scalar> extends CollectionHandle<Entry> {
  append(entry: Entry): void {
    this.edit(this.type.check(entry, 'entry') as Scalar)
  }
}

/** A register that keeps all concurrent writes until the next one. */
export class MultiValueHandle<Entry extends Scalar | Date = Scalar> extends CollectionHandle<Entry> {
  set(value: Entry): void {
    const checked = this.type.check(value, 'value') as Scalar
    this.engine.transact(() => {
      // The register then takes the place of that plain value.
      putOverMaps(this, undefined, checked)
      this.edit(checked)
    })
  }

  /** @internal */
  protected override readLeaf(): unknown {
    return this.read(Expected.MultiValue)
  }
}
