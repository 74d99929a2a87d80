// The containers that hold only plain values.

import { checkScalar } from '../check.js'
import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import { LeafEdit } from '../generated/bindings.js'
import type { Scalar } from '../types.js'
import { Handle } from './handle.js'

/** A container under a key that has a value of another type reads as empty. */
abstract class Leaf<Content> extends Handle<Content> {
  /** @internal */
  protected edit(edit: LeafEdit, value: unknown): void {
    this.engine.raw.editLeaf(this.address, edit, checkScalar(value, 'value'))
    this.engine.updated('local')
  }

  /** @internal */
  protected readArray<Element>(): Element[] {
    const value = this.read()
    return Array.isArray(value) ? (value as Element[]) : []
  }

  /** @internal */
  protected readNumber(): number | undefined {
    const value = this.read()
    return typeof value === 'number' || typeof value === 'bigint' ? Number(value) : undefined
  }
}

/** An integer whose concurrent changes add up. */
export class CounterHandle extends Leaf<number> {
  get value(): number {
    return this.readNumber() ?? 0
  }

  add(amount = 1): void {
    this.edit(LeafEdit.CounterAdd, amount)
  }

  toJSON(): number {
    return this.value
  }
}

/** A sorted set. If a member is added and deleted concurrently, it stays, unless this is a remove-wins set. */
export class SetHandle<Member extends Scalar = Scalar> extends Leaf<Member[]> implements Iterable<Member> {
  readonly #removeWins: boolean

  /** @internal */
  constructor(engine: Engine, address: string, removeWins: boolean) {
    super(engine, address)
    this.#removeWins = removeWins
  }

  get size(): number {
    return this.toJSON().length
  }

  has(member: Member): boolean {
    return this.toJSON().some((other) => isEqual(other, member))
  }

  add(member: Member): void {
    this.edit(this.#removeWins ? LeafEdit.RemoveWinsSetAdd : LeafEdit.SetAdd, member)
  }

  delete(member: Member): void {
    this.edit(this.#removeWins ? LeafEdit.RemoveWinsSetDelete : LeafEdit.SetDelete, member)
  }

  toJSON(): Member[] {
    return this.readArray()
  }

  [Symbol.iterator](): Iterator<Member> {
    return this.toJSON().values()
  }
}

/** A boolean. If it is enabled and disabled concurrently, it is enabled, unless this is a disable-wins flag. */
export class FlagHandle extends Leaf<boolean> {
  readonly #edit: LeafEdit

  /** @internal */
  constructor(engine: Engine, address: string, disableWins: boolean) {
    super(engine, address)
    this.#edit = disableWins ? LeafEdit.DisableWinsFlag : LeafEdit.Flag
  }

  get value(): boolean {
    return this.read() === true
  }

  set(value: boolean): void {
    this.edit(this.#edit, value)
  }

  toJSON(): boolean {
    return this.value
  }
}

/** The greatest or the least integer that anyone has set. */
export class ExtremeHandle extends Leaf<number | undefined> {
  readonly #edit: LeafEdit

  /** @internal */
  constructor(engine: Engine, address: string, keeps: 'max' | 'min') {
    super(engine, address)
    this.#edit = keeps === 'max' ? LeafEdit.Max : LeafEdit.Min
  }

  get value(): number | undefined {
    return this.readNumber()
  }

  set(value: number): void {
    this.edit(this.#edit, value)
  }

  toJSON(): number | undefined {
    return this.value
  }
}

/** Entries that can only be appended, in the order of their timestamps. */
export class LogHandle<Entry extends Scalar = Scalar> extends Leaf<Entry[]> implements Iterable<Entry> {
  append(entry: Entry): void {
    this.edit(LeafEdit.LogAppend, entry)
  }

  toJSON(): Entry[] {
    return this.readArray()
  }

  [Symbol.iterator](): Iterator<Entry> {
    return this.toJSON().values()
  }
}

/** A register that keeps all concurrent writes until the next one. */
export class MultiValueHandle<Entry extends Scalar = Scalar> extends Leaf<Entry[]> {
  get values(): Entry[] {
    return this.readArray()
  }

  set(value: Entry): void {
    this.edit(LeafEdit.MultiValue, value)
  }

  toJSON(): Entry[] {
    return this.values
  }
}
