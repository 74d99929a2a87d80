// The schemas of texts, and of the containers that hold only plain values.

import { checkBoolean, checkInteger, checkString } from '../check.js'
import { Leaf } from '../generated/bindings.js'
import {
  CounterHandle,
  ExtremeHandle,
  FlagHandle,
  LogHandle,
  MultiValueHandle,
  SetHandle,
} from '../handles/leaves.js'
import { TextHandle } from '../handles/text.js'
import { Tag, type Packer } from '../packed.js'
import type { Scalar } from '../types.js'
import { checkElements, fillSequence, noInitialContent, replaceCollection } from './containers.js'
import { checkSchema, Schema, type Behaviour, type PlainSchema } from './schema.js'

function isInteger(stored: unknown): boolean {
  return Number.isInteger(stored) || typeof stored === 'bigint'
}

function packLeaf(leaf: Leaf, writes: readonly Scalar[], out: Packer): void {
  out.byte(Tag.Leaf).byte(leaf).length(writes.length)
  for (const value of writes) out.value(value)
}

/** A string that people edit together. */
export function text(): Schema<string, string, TextHandle, 'text'> {
  return new Schema('text', {
    depth: 0,
    accepts: (stored) => typeof stored === 'string',
    read: (stored) => (typeof stored === 'string' ? stored : ''),
    check: checkString,
    open: (engine, address) => new TextHandle(engine, address),
    addRules: (_, pattern, rules) => rules.set(pattern, 'text'),
    pack: (input, out) => {
      out.byte(Tag.Text).string(input)
      return input !== ''
    },
    replace: (map, key, input) => {
      map.put(key, input, { text: [''] })
    },
    fill: fillSequence,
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
    addRules: (_, pattern, rules) => rules.set(pattern, 'counter'),
    pack: (input, out) => {
      // A counter exists only after something was added to it.
      packLeaf(Leaf.Counter, input === 0 ? [1, -1] : [input], out)
      return true
    },
    replace: (map, key, input) => {
      map.put(key, input, { counter: [''] })
    },
  })
}

/** A counter of a declared schema for which writing 0 is a reset: if two users do so concurrently, it is subtracted once. */
export function resettableCounter(): Schema<number, number, CounterHandle, 'keyed'> {
  return new Schema('keyed', { ...counter().behaviour, intent: 'resettable' })
}

type FlagSchema = Schema<boolean, boolean, FlagHandle, 'keyed'>

function flagOf(leaf: Leaf): FlagSchema {
  return new Schema('keyed', {
    depth: 0,
    accepts: (stored) => typeof stored === 'boolean',
    read: (stored) => stored === true,
    check: checkBoolean,
    open: (engine, address) => new FlagHandle(engine, address, leaf),
    addRules: (_, pattern, rules) => {
      // A shape cannot name a disable-wins flag, which continues from the plain boolean.
      if (leaf === Leaf.Flag) rules.set(pattern, 'flag')
    },
    pack: (input, out) => {
      packLeaf(leaf, input ? [true] : [], out)
      return true
    },
    // Replacing a flag would turn its merge rule into that of a plain value.
    replace: (map, key, input) => {
      const flag = leaf === Leaf.Flag ? map.flag(key) : map.disableWinsFlag(key)
      map.engine.transact(() => {
        if (map.get(key) !== (flag.value || undefined)) map.delete(key)
        flag.set(input)
      })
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
    hasNoRule: true,
    addRules: (_, pattern) => {
      throw noInitialContent(pattern, 'a max or min register')
    },
    pack: (input, out) => {
      packLeaf(leaf, [input], out)
      return true
    },
    replace: (map, key, input) => {
      const register = leaf === Leaf.Max ? map.max(key) : map.min(key)
      map.engine.transact(() => {
        map.delete(key)
        register.set(input)
      })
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

const SET_RULES = new Map<Leaf, 'addWins' | 'removeWins'>([
  [Leaf.Set, 'addWins'],
  [Leaf.RemoveWinsSet, 'removeWins'],
])

function collection<Entry extends Scalar | Date, Typed>(
  leaf: Leaf,
  entry: PlainSchema<Entry>,
  open: Behaviour<unknown, unknown, Typed>['open'],
): CollectionSchema<Entry, Typed> {
  checkSchema(entry, 'the entry', 'the schema of a plain value', ['plain'])
  const { behaviour } = entry
  const accepts = (value: unknown): boolean => behaviour.accepts(value)
  const read = (value: unknown): Entry => behaviour.read(value)
  return new Schema<Entry[], readonly Entry[], Typed, 'keyed'>('keyed', {
    depth: 0,
    accepts: Array.isArray,
    read: (stored) => {
      if (!Array.isArray(stored)) return []
      const fitting = stored.every(accepts) ? stored : stored.filter(accepts)
      return fitting.map(read)
    },
    check: (input, name) => checkElements(behaviour, input, name),
    open,
    setRule: SET_RULES.get(leaf),
    isLog: leaf === Leaf.Log,
    hasNoRule: leaf === Leaf.Log || leaf === Leaf.MultiValue,
    addRules: (input, pattern, rules) => {
      // A shape cannot name a remove-wins set, which continues from the plain list.
      if (leaf === Leaf.Set) rules.set(pattern, 'set')
      else if (leaf !== Leaf.RemoveWinsSet && input.length > 0)
        throw noInitialContent(pattern, 'a log or a multi-value register')
    },
    pack: (input, out) => {
      packLeaf(leaf, input as readonly Scalar[], out)
      return input.length > 0
    },
    replace: replaceCollection,
  })
}

function setOf<Member extends Scalar>(
  leaf: Leaf,
  member: PlainSchema<Member>,
): CollectionSchema<Member, SetHandle<Member>> {
  if (checkSchema(member, 'the entry', 'the schema of a plain value').behaviour.hasManyForms)
    throw new TypeError('a set cannot hold dates; use a list, a log, or a set of strings')
  return collection(leaf, member, (engine, address) => new SetHandle(engine, address, leaf, member.behaviour))
}

/** A sorted set. If a member is added and deleted concurrently, it stays. */
export function set<Member extends Scalar>(
  member: PlainSchema<Member>,
): CollectionSchema<Member, SetHandle<Member>> {
  return setOf(Leaf.Set, member)
}

/** A sorted set. If a member is added and deleted concurrently, it is deleted. */
export function removeWinsSet<Member extends Scalar>(
  member: PlainSchema<Member>,
): CollectionSchema<Member, SetHandle<Member>> {
  return setOf(Leaf.RemoveWinsSet, member)
}

/** Entries that can only be appended. */
export function log<Entry extends Scalar | Date>(
  entry: PlainSchema<Entry>,
): CollectionSchema<Entry, LogHandle<Entry>> {
  return collection(
    Leaf.Log,
    entry,
    (engine, address) => new LogHandle(engine, address, Leaf.Log, entry.behaviour),
  )
}

/** A register that keeps all concurrent writes until the next one. If it is created from several values, it has the last. */
export function multiValue<Entry extends Scalar | Date>(
  entry: PlainSchema<Entry>,
): CollectionSchema<Entry, MultiValueHandle<Entry>> {
  return collection(
    Leaf.MultiValue,
    entry,
    (engine, address) => new MultiValueHandle(engine, address, Leaf.MultiValue, entry.behaviour),
  )
}
