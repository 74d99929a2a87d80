// The schemas of texts, and of the containers that hold only plain values.

import { checkArray, checkBoolean, checkInteger, checkString } from '../check.js'
import { Leaf } from '../generated/bindings.js'
import { CounterHandle, ExtremeHandle, FlagHandle, LogHandle, MultiValueHandle, SetHandle } from '../handles/leaves.js'
import { TextHandle } from '../handles/text.js'
import type { Scalar } from '../types.js'
import { checkSchema, Schema, type Behaviour, type PlainSchema } from './schema.js'

function isInteger(stored: unknown): boolean {
  return Number.isInteger(stored) || typeof stored === 'bigint'
}

/** A string that people edit together. */
export function text(): Schema<string, string, TextHandle, 'text'> {
  return new Schema('text', {
    depth: 0,
    accepts: (stored) => typeof stored === 'string',
    read: (stored) => (typeof stored === 'string' ? stored : ''),
    check: checkString,
    open: (engine, address) => new TextHandle(engine, address),
    fill: (handle, input) => {
      handle.insert(0, input)
    },
    replace: (map, key, input) => {
      map.put(key, input, { text: [''] })
    },
  })
}

/** An integer whose concurrent changes add up. */
export function counter(): Schema<number, number, CounterHandle, 'keyed'> {
  return new Schema('keyed', {
    depth: 0,
    accepts: isInteger,
    read: (stored) => (isInteger(stored) ? Number(stored) : 0),
    check: checkInteger,
    open: (engine, address) => new CounterHandle(engine, address, Leaf.Counter),
    fill: (handle, input) => {
      handle.add(input)
    },
    replace: (map, key, input) => {
      map.put(key, input, { counter: [''] })
    },
  })
}

type FlagSchema = Schema<boolean, boolean, FlagHandle, 'keyed'>

function flagOf(leaf: Leaf): FlagSchema {
  return new Schema('keyed', {
    depth: 0,
    accepts: (stored) => typeof stored === 'boolean',
    read: (stored) => stored === true,
    check: checkBoolean,
    open: (engine, address) => new FlagHandle(engine, address, leaf),
    fill: (handle, input) => {
      if (input) handle.set(true)
    },
    // Replacing a flag would turn its merge rule into that of a plain value.
    replace: (map, key, input, handle) => {
      if (map.get(key) !== (handle.value || undefined)) map.delete(key)
      handle.set(input)
    },
  })
}

/** A boolean. If it is enabled and disabled concurrently, it is enabled. */
export function flag(): FlagSchema {
  return flagOf(Leaf.Flag)
}

/** A boolean. If it is enabled and disabled concurrently, it is disabled. */
export function disableWinsFlag(): FlagSchema {
  return flagOf(Leaf.DisableWinsFlag)
}

type ExtremeSchema = Schema<number | undefined, number, ExtremeHandle, 'keyed'>

function extreme(leaf: Leaf): ExtremeSchema {
  return new Schema('keyed', {
    depth: 0,
    accepts: isInteger,
    read: (stored) => (isInteger(stored) ? Number(stored) : undefined),
    check: checkInteger,
    open: (engine, address) => new ExtremeHandle(engine, address, leaf),
    fill: (handle, input) => {
      handle.set(input)
    },
    replace: (map, key, input, handle) => {
      map.delete(key)
      handle.set(input)
    },
  })
}

/** The greatest integer that anyone has set. */
export function max(): ExtremeSchema {
  return extreme(Leaf.Max)
}

/** The least integer that anyone has set. */
export function min(): ExtremeSchema {
  return extreme(Leaf.Min)
}

type CollectionSchema<Entry, Typed> = Schema<Entry[], readonly Entry[], Typed, 'keyed'>

function collection<Entry, Typed>(
  entry: PlainSchema<Entry>,
  open: Behaviour<unknown, unknown, Typed>['open'],
  add: (handle: Typed, entry: Entry) => void,
): CollectionSchema<Entry, Typed> {
  checkSchema(entry, 'the entry', 'the schema of a plain value', ['plain'])
  const { behaviour } = entry
  const fill = (handle: Typed, input: readonly Entry[]): void => {
    for (const value of input) add(handle, value)
  }
  return new Schema<Entry[], readonly Entry[], Typed, 'keyed'>('keyed', {
    depth: 0,
    accepts: Array.isArray,
    read: (stored) => (Array.isArray(stored) ? stored.filter((value) => behaviour.accepts(value)).map((value) => behaviour.read(value)) : []),
    check: (input, name) => Array.from(checkArray(input, name), (value, index) => behaviour.check(value, `${name}[${String(index)}]`)),
    open,
    fill,
    replace: (map, key, input, handle) => {
      // The empty list shows only while the container has no entries.
      map.put(key, [])
      fill(handle, input)
    },
  })
}

function setOf<Member extends Scalar>(leaf: Leaf, member: PlainSchema<Member>): CollectionSchema<Member, SetHandle<Member>> {
  return collection(
    member,
    (engine, address) => new SetHandle(engine, address, leaf, member.behaviour),
    (handle, value) => {
      handle.add(value)
    },
  )
}

/** A sorted set. If a member is added and deleted concurrently, it stays. */
export function set<Member extends Scalar>(member: PlainSchema<Member>): CollectionSchema<Member, SetHandle<Member>> {
  return setOf(Leaf.Set, member)
}

/** A sorted set. If a member is added and deleted concurrently, it is deleted. */
export function removeWinsSet<Member extends Scalar>(member: PlainSchema<Member>): CollectionSchema<Member, SetHandle<Member>> {
  return setOf(Leaf.RemoveWinsSet, member)
}

/** Entries that can only be appended. */
export function log<Entry extends Scalar>(entry: PlainSchema<Entry>): CollectionSchema<Entry, LogHandle<Entry>> {
  return collection(
    entry,
    (engine, address) => new LogHandle(engine, address, Leaf.Log, entry.behaviour),
    (handle, value) => {
      handle.append(value)
    },
  )
}

/** A register that keeps all concurrent writes until the next one. If it is created from several values, it has the last. */
export function multiValue<Entry extends Scalar>(entry: PlainSchema<Entry>): CollectionSchema<Entry, MultiValueHandle<Entry>> {
  return collection(
    entry,
    (engine, address) => new MultiValueHandle(engine, address, Leaf.MultiValue, entry.behaviour),
    (handle, value) => {
      handle.set(value)
    },
  )
}
