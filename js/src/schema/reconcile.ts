// Changes a typed map or list to a new value with few edits.
//
// Rust first carries the app's changes over to the stored value, and then finds the edits and the moves that lead there. It knows no
// schema, so a plan in between names the containers, and takes out those that no rule of a shape can create.

import { isPlainObject, isScalar } from '../check.js'
import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import { Expected } from '../generated/bindings.js'
import { holdsMaps, type Rules } from '../handles/deletion.js'
import { segment } from '../handles/handle.js'
import { MapHandle } from '../handles/nested.js'
import { idOf, scopeOfLists, type IdScope } from '../ids.js'
import { Locator } from '../locator.js'
import { pack, setEntry } from '../packed.js'
import { keysOf } from '../patch.js'
import type { Scalar, Value } from '../types.js'
import { applyChanges, readerOf, readingOf, type Overlap } from './changes.js'
import { below, partsOf, TOP, type Position } from './parts.js'
import {
  canHold,
  declaredRules,
  hidesMaps,
  isRecord,
  needsReconciling,
  scopeOf,
  type Field,
} from './records.js'
import type { Parts, Records, Variants } from './schema.js'
import { addMembers, startsRemoveWinsSet } from './sets.js'
import { noteVariants, type VariantChange } from './variant-notes.js'
import { rulesOfValue } from './varying.js'

type Entries = Record<string, unknown>

type Kind = string | Parts | undefined

/** The records of a value that may move, by their kinds and identities. */
type RecordIndex = Map<Kind, Map<string, unknown[]>>

/** A declared shape that takes nothing inside the value for a record, not even the rows of a tree. */
const NO_RECORDS_INSIDE: Rules = [['movable', ''], ['declared'], ['placed']]

/** Writes checked input to a map or list. `base` is the checked value from which a form has started. */
export function reconcile(
  engine: Engine,
  locator: Locator,
  field: Field,
  input: unknown,
  records?: Records,
  base?: unknown,
): Overlap[] {
  // Not even the declaration is written then, which a user who may only read could not send.
  if (base !== undefined && isEqual(input, base)) return []
  const { raw } = engine
  const stored: unknown = raw.get(locator, Expected.Any)
  const { value, overlaps } = applyChanges(field, stored, input, base, records !== undefined)
  // A form that has changed nothing leaves a missing value, or one of another type, as it is.
  if (base !== undefined && !field.accepts(value)) return overlaps
  const plan = new Plan(field, value, stored, records)
  engine.transact(() => {
    if (records !== undefined && !raw.isDeclared()) raw.declare(locator)
    raw.reconcile(locator, pack(plan.value as Value), pack(plan.rules), readerOf(field))
    const top = raw.pointer(locator) ?? ''
    for (const change of plan.variantChanges) noteVariants(engine, top, change)
    for (const { map, key, field, input, isNew } of plan.replacements) {
      // A record that has come back may have kept a value of another type, which the app has read as this map.
      if (isNew && records !== undefined && isInPlainValue(engine, top + map)) continue
      const parent = new MapHandle(engine, raw.addressAt(top + map))
      // A record that has come back from the trash has brought its own container, with the edits of others.
      const isBack = records !== undefined && isNew && parent.has(key)
      if (isBack) continue
      if (records !== undefined && hidesMaps(field, parent.get(key), input)) parent.delete(key)
      if (startsRemoveWinsSet(field, parent.get(key), input)) addMembers(parent, key, input)
      else if (field.isLog !== true || !appendToLog(parent, key, input as Scalar[]))
        field.replace(parent, key, input)
      // Rust must count this edit as part of the write, or a drag that removes the original next would not find its copy.
      if (records !== undefined && parent.has(key))
        raw.adopt(new Locator(parent.address + segment(key)), pack(NO_RECORDS_INSIDE))
    }
  })
  return overlaps
}

/** Whether a pointer leads to or into a plain value, even one in a set or a log. */
function isInPlainValue({ raw }: Engine, pointer: string): boolean {
  const valueAt = (path: string): unknown => raw.get(new Locator(raw.addressAt(path)), Expected.Any)
  // The entries of a set or a log have no addresses, so it takes the value around them to find out.
  for (let path = pointer; path !== ''; path = path.slice(0, path.lastIndexOf('/'))) {
    const value = valueAt(path)
    if (value === undefined) continue
    const [index] = keysOf(pointer.slice(path.length))
    if (Array.isArray(value)) return index !== undefined && isScalar(value[Number(index)])
    return value !== null && isScalar(value)
  }
  return false
}

/** Appends the entries that a log lacks, which keeps those that others append. Returns false if the new value changes others. */
function appendToLog(map: MapHandle, key: string, entries: Scalar[]): boolean {
  const stored = map.get(key) ?? []
  // A log would hide a list that another release has stored.
  const isList = map.engine.raw.get(new Locator(map.address + segment(key)), Expected.List) !== undefined
  if (isList || !Array.isArray(stored) || entries.length <= stored.length) return false
  const log = map.log(key)
  // Another release may have a set here, which would hide the log.
  if (!isEqual(log.toJSON(), stored) || !isEqual(entries.slice(0, stored.length), stored)) return false
  for (const entry of entries.slice(stored.length)) log.append(entry)
  return true
}

/** The rules with which a declared schema would write a new value. */
export function rulesFor(field: Field, value: unknown, records: Records): Rules {
  return new Plan(field, value, undefined, records).rules
}

/** Two lists may describe their records by equal schemas instead of by one, and Rust moves a record between those too. */
function kindOf({ parts }: Field): Kind {
  if (parts === undefined || parts.areAlike) return parts
  const keys = (parts.variants?.all ?? [parts]).flatMap((variant) => variant.keys)
  return JSON.stringify(keys.sort())
}

/** The id of a record, or else its content. */
function identityOf(field: Field, value: unknown, scope: IdScope): string {
  const content = field.read(value)
  const id = idOf(value, scope) === undefined ? undefined : idOf(content, scope)
  return JSON.stringify(id ?? content ?? null, (_, part: unknown) =>
    typeof part === 'bigint' ? String(part) : part,
  )
}

/** The stored element that each new one continues, if any. */
function matchElements(element: Field, inputs: unknown[], stored: unknown[]): unknown[] {
  const scope = scopeOfLists(inputs, stored)
  const indices = new Map<string, number[]>()
  for (let index = stored.length - 1; index >= 0; index--) {
    const identity = identityOf(element, stored[index], scope)
    const equals = indices.get(identity) ?? []
    equals.push(index)
    indices.set(identity, equals)
  }
  const matches = inputs.map((input) => indices.get(identityOf(element, input, scope))?.pop())
  const taken = new Set(matches)

  // An element without an id that has been edited is recognized by its place after the previous match.
  let next = 0
  return matches.map((match, index) => {
    const isEdited = !taken.has(next) && idOf(inputs[index], scope) === undefined
    const source = match ?? (isEdited ? next : undefined)
    if (source === undefined) return undefined
    taken.add(source)
    next = source + 1
    return stored[source]
  })
}

/** What one reconciliation writes. */
class Plan {
  readonly value: unknown
  /** The changed containers that no shape can name. They are written afterwards, each in the map at a pointer. */
  readonly replacements: { map: string; key: string; field: Field; input: unknown; isNew: boolean }[] = []
  readonly variantChanges: VariantChange[] = []
  readonly #types = new Map<string, string>()
  readonly #movablePatterns = new Set<string>()
  readonly #storedRecords: RecordIndex = new Map()
  /** Only a write that moves a record needs these. */
  #writtenRecords: RecordIndex | undefined
  /** Whether a stored value of another type may stay in a place that a pattern selects. */
  #hasForeignValues = false
  readonly #field: Field
  readonly #input: unknown
  readonly #scope: IdScope
  readonly #stored: unknown
  readonly #declared: Records | undefined

  constructor(field: Field, input: unknown, stored: unknown, declared: Records | undefined) {
    this.#field = field
    this.#input = input
    this.#scope = scopeOf(declared)
    this.#declared = declared
    this.#stored = stored
    this.#findRecords(field, stored, TOP, this.#storedRecords)
    this.value = this.#storedForm(field, input, stored, TOP)
  }

  /** The rules of the shape, each as its name and its pattern. */
  get rules(): Rules {
    const { varies = false } = this.#field
    // A rule for all texts of a record would refuse an entry of another type.
    const types =
      varies || this.#hasForeignValues
        ? rulesOfValue(this.#field, this.value, varies && this.#declared !== undefined)
        : Array.from(this.#types, ([pattern, rule]) => [rule, pattern])
    if (this.#declared !== undefined)
      return types.concat(declaredRules(this.#field, this.#declared, () => [this.#stored, this.value]))
    return types.concat(Array.from(this.#movablePatterns, (pattern) => ['movable', pattern]))
  }

  #findRecords(field: Field, stored: unknown, at: Position, index: RecordIndex): void {
    const parts = partsOf(field, stored)
    if (parts === undefined || !field.accepts(stored)) return
    if (!parts.hasMovables && this.#declared !== 'maps') return
    for (const [key, value] of Object.entries(stored as object)) {
      const part = parts.at(key)
      if (part === undefined) continue
      const position = below(at, parts, key)
      if (this.#mayMove(part, value, position, Array.isArray(stored))) {
        this.#movablePatterns.add(position.pattern)
        const kind = kindOf(part)
        const records = index.get(kind) ?? new Map<string, unknown[]>()
        const identity = identityOf(part, value, this.#scope)
        const namesakes = records.get(identity) ?? []
        namesakes.push(value)
        records.set(identity, namesakes)
        index.set(kind, records)
      }
      this.#findRecords(part, value, position, index)
    }
  }

  /** Unless the schema names its records, a map under a key is one only if that key is its id. */
  #mayMove(field: Field, value: unknown, at: Position, isElement: boolean): boolean {
    if (at.pattern === '' || !isRecord(field, value, this.#declared)) return false
    return (
      this.#declared !== 'maps' || isElement || at.pointer.endsWith(segment(String(idOf(value, this.#scope))))
    )
  }

  /** The stored record that a movable one continues, given the one that has been in its place. */
  #originOf(field: Field, input: unknown, inPlace: unknown): unknown {
    const scope = this.#scope
    const identity = identityOf(field, input, scope)
    if (inPlace !== undefined && identityOf(field, inPlace, scope) === identity) return inPlace
    // A record with another id goes to the trash, and takes its unknown keys with it.
    const hasId = idOf(input, scope) !== undefined
    const isReplaced = this.#declared !== undefined && hasId && idOf(inPlace, scope) !== undefined
    const namesakes = this.#storedRecords.get(kindOf(field))?.get(identity) ?? []
    // An id that repeats names no record. Records without ids are equal in all that the app sees, so any of them will do.
    const isNamed = !hasId || (namesakes.length === 1 && this.#countWritten(field, identity) === 1)
    return (isNamed ? namesakes.at(-1) : undefined) ?? (isReplaced ? undefined : inPlace)
  }

  #countWritten(field: Field, identity: string): number {
    if (this.#writtenRecords === undefined) {
      this.#writtenRecords = new Map()
      this.#findRecords(this.#field, this.#input, TOP, this.#writtenRecords)
    }
    return this.#writtenRecords.get(kindOf(field))?.get(identity)?.length ?? 0
  }

  #storedForm(field: Field, input: unknown, inPlace: unknown, at: Position, isElement = false): unknown {
    if (field.hasNoRule !== true && !canHold(field, input)) return this.#foreign(input)
    const parts = partsOf(field, input)
    const mayMove = this.#mayMove(field, input, at, isElement)
    if (mayMove) this.#movablePatterns.add(at.pattern)
    const stored = mayMove ? this.#originOf(field, input, inPlace) : inPlace
    if (parts === undefined) {
      field.addRules(input, at.pattern, this.#types)
      return input
    }
    if (!Array.isArray(input)) {
      const isNewRecord = mayMove && stored === undefined
      const inside = isNewRecord ? { ...at, isInNewRecord: true } : at
      const variants = field.parts?.variants
      if (variants !== undefined && variants.of(stored) !== parts)
        return this.#otherVariant(variants, parts, input as Entries, stored, inside)
      return this.#entries(parts, input as object, isPlainObject(stored) ? stored : undefined, inside)
    }
    const element = parts.at('0')
    if (element === undefined) return input
    const matches = matchElements(element, input, Array.isArray(stored) ? stored : [])
    return input.map((value, index) =>
      this.#storedForm(element, value, matches[index], below(at, parts, String(index)), true),
    )
  }

  /** A stored value of another type, which the app has left alone. */
  #foreign(value: unknown): unknown {
    if (value !== null) this.#hasForeignValues = true
    return value
  }

  /** Another variant replaces the value. But in a declared document, Rust lets a record with an id stay the same record. */
  #otherVariant(variants: Variants, parts: Parts, input: Entries, stored: unknown, at: Position): object {
    const records = this.#declared
    const id = idOf(input, this.#scope)
    const isSameRecord = records !== undefined && id !== undefined && isEqual(id, idOf(stored, this.#scope))
    if (!isSameRecord) return this.#entries(parts, input, undefined, at)

    this.variantChanges.push({ pointer: at.pointer, variants, values: [stored as Entries, input] })
    const oldParts = variants.of(stored)
    const holdsRecords = (field: Field) => field.isMovable === true || needsReconciling(field, records)
    // The old fields stay for a concurrent variant that has them. But hidden records could neither move nor go to the trash.
    const kept = Object.entries(stored as Entries).filter(([key]) => {
      const oldField = oldParts?.at(key)
      return oldField === undefined || parts.at(key) !== undefined || !holdsRecords(oldField)
    })
    const old = { ...Object.fromEntries(kept), [variants.tag]: input[variants.tag] }
    const continued = {}
    for (const [key, value] of Object.entries(input)) {
      const field = parts.at(key)
      if (field === undefined || isForeign(field, value)) continue
      const isShared = field.accepts(old[key]) && (oldParts === undefined || oldParts.at(key) !== undefined)
      if (isShared || holdsRecords(field)) {
        setEntry(continued, key, value)
      } else {
        // A text that two devices add with different variants would otherwise get the content of both.
        this.replacements.push({ map: at.pointer, key, field, input: value, isNew: false })
      }
    }
    return this.#entries(parts, continued, old, at)
  }

  #entries(parts: Parts, input: object, stored: object | undefined, at: Position): object {
    const entries = {}
    const old = new Map<string, unknown>(Object.entries(stored ?? {}))
    for (const [key, value] of old) {
      // The app cannot have meant to delete what it does not see.
      const field = parts.at(key)
      if (field?.accepts(value) === true) continue
      setEntry(entries, key, field === undefined ? value : this.#foreign(value))
    }
    for (const [key, value] of Object.entries(input)) {
      const field = parts.at(key)
      if (field === undefined || isForeign(field, value)) {
        setEntry(entries, key, field === undefined ? value : this.#foreign(value))
        continue
      }
      const before = old.get(key)
      const isUnchanged = isEqual(before, value)
      if (this.#declared !== undefined && !isUnchanged && !field.accepts(before) && holdsMaps(before)) {
        // The rules of this schema cannot find those records, so they go to the trash in a step of their own.
        this.replacements.push({ map: at.pointer, key, field, input: value, isNew: false })
        continue
      }
      const startsSet =
        this.#declared !== undefined && !at.isInNewRecord && startsRemoveWinsSet(field, before, value)
      if (field.hasNoRule !== true && !startsSet) {
        setEntry(entries, key, this.#storedForm(field, value, before, below(at, parts, key)))
        continue
      }
      if (before !== undefined) setEntry(entries, key, before)
      if (!isUnchanged)
        this.replacements.push({
          map: at.pointer,
          key,
          field,
          input: contentOf(field, value),
          isNew: before === undefined,
        })
    }
    return entries
  }
}

/** Whether a part of the new value has another type than its field. The app cannot have written it, so it comes from the stored one. */
function isForeign(field: Field, value: unknown): boolean {
  // The rows that an app writes to a tree have no ids.
  const isRows = field.hasNoRule === true && field.accepts([]) && Array.isArray(value)
  return !isRows && !canHold(field, value)
}

/** What a new container is created from. It has no place for the parts of a stored value that are of another type. */
function contentOf(field: Field, value: unknown): unknown {
  if (field.isLog === true) return (value as unknown[]).filter(isScalar)
  return field.accepts(value) ? readingOf(field, value) : value
}
