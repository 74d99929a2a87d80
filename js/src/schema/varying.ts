// The depth and the rules of a value whose schema varies: with a union or a lazy schema inside, only the value tells them.

import { checkValue } from '../check.js'
import type { Rules } from '../handles/deletion.js'
import type { Handle } from '../handles/handle.js'
import { keysOf } from '../patch.js'
import { below, partsOf, TOP, type Position } from './parts.js'
import { canHold, type Field } from './records.js'

/**
 * Throws if input for a place some levels below a handle would nest too deeply. Rust refuses that too, but only after the first
 * steps of a write, such as deleting the old record.
 */
export function checkDepth(
  handle: Handle<unknown>,
  levels: number,
  field: Field,
  input: unknown,
  name: string,
): void {
  if (field.varies !== true) return
  const checked = field.check(input, name)
  const depth = keysOf(handle.path ?? '').length + levels
  // A container needs a level for its content.
  checkValue(checked, name, depth + 1)
}

/** The parts that ask for one rule with one pattern. */
interface Demand {
  readonly rule: string[]
  readonly pattern: string
  readonly pointers: string[]
}

/**
 * The rules that give a value in its stored form the types of its schema. If `/blocks/*` has a text in one variant and a plain
 * string under the same key in another, each text gets a rule of its own. Rust applies a pattern faster, so the others keep theirs.
 */
export function rulesOfValue(field: Field, value: unknown, isDeclared: boolean): Rules {
  return rulesByParts(field, value, (part, content) => ownRules(part, content, isDeclared))
}

/** Gives patterns to the rules that `rulesOf` returns for each part of a value. */
export function rulesByParts(
  field: Field,
  value: unknown,
  rulesOf: (part: Field, content: unknown) => Rules,
): Rules {
  const demands = new Map<string, Demand>()
  visitParts(field, value, TOP, (part, content, { pointer, pattern }) => {
    for (const rule of rulesOf(part, content)) {
      const key = JSON.stringify([rule, pattern])
      const demand = demands.get(key) ?? { rule, pattern, pointers: [] }
      demand.pointers.push(pointer)
      demands.set(key, demand)
    }
  })
  return [...demands.values()].flatMap(({ rule: [name = '', ...rest], pattern, pointers }) => {
    const fitsAll = countSelected(value, keysOf(pattern)) === pointers.length
    return (fitsAll ? [pattern] : pointers).map((selector) => [name, selector, ...rest])
  })
}

function visitParts(
  field: Field,
  value: unknown,
  at: Position,
  visit: (field: Field, value: unknown, at: Position) => void,
): void {
  // The rows of a tree that are about to be written have no ids yet, and so are not accepted.
  if (field.hasNoRule !== true && !canHold(field, value)) return
  visit(field, value, at)
  const parts = partsOf(field, value)
  if (parts === undefined) return
  for (const [key, content] of Object.entries(value as object)) {
    const part = parts.at(key)
    if (part !== undefined) visitParts(part, content, below(at, parts, key), visit)
  }
}

/** The rules for a part itself, without their patterns. */
function ownRules(field: Field, value: unknown, isDeclared: boolean): Rules {
  if (field.hasNoRule === true) return []
  const types = new Map<string, string>()
  if (field.parts === undefined) field.addRules(value, '', types)
  const rules = Array.from(types.values(), (rule) => [rule])
  const tag = field.parts?.variants?.tag
  if (tag !== undefined && Object.hasOwn(value as object, tag)) rules.push(['tag', tag])
  if (isDeclared && field.intent !== undefined) rules.push([field.intent])
  return rules
}

function countSelected(value: unknown, [key, ...rest]: string[]): number {
  if (key === undefined) return 1
  let count = 0
  for (const part of selectedIn(value, key)) count += countSelected(part, rest)
  return count
}

/** What one key of a pattern selects in a value. */
export function selectedIn(value: unknown, key: string): unknown[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return []
  if (key === '*') return Object.values(value)
  return Object.hasOwn(value, key) ? [(value as Record<string, unknown>)[key]] : []
}
