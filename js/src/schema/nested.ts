// The schemas of the containers that hold other fields.

import { checkArray, checkIndex, isPlainObject, wrongType } from '../check.js'
import { segment } from '../handles/handle.js'
import type { MapHandle } from '../handles/nested.js'
import type { TreeRow } from '../handles/structure.js'
import { buildMap, setEntry, Tag, type Packer } from '../packed.js'
import { storedKeys } from '../snapshot/keys.js'
import { readAnew } from '../snapshot/snapshot.js'
import {
  checkElements,
  fillSequence,
  noInitialContent,
  packLayout,
  packPart,
  replaceCollection,
} from './containers.js'
import {
  ObjectHandle,
  RecordHandle,
  TypedListHandle,
  TypedTreeHandle,
  type Fields,
  type ObjectContent,
  type ObjectInit,
} from './handles.js'
import { Declaration, recordsOf } from './declaration.js'
import { DescribedParts } from './parts.js'
import { byStoredKeys, guardOfIds, storedKeyOf } from './renaming.js'
import {
  checkField,
  checkSchema,
  Schema,
  type Behaviour,
  type ElementSchema,
  type HandleOf,
  type Infer,
  type InitOf,
  type MapSchema,
  type Parts,
} from './schema.js'

/** The properties of an input that are not undefined. */
function entriesOf(input: unknown, name: string): [string, unknown][] {
  if (!isPlainObject(input)) throw wrongType(name, 'a plain object', input)
  return Object.entries(input).filter(([, value]) => value !== undefined)
}

/** Checks the properties that are not undefined, and returns their copies under their stored keys. */
function checkEntries(
  input: unknown,
  name: string,
  fieldAt: (key: string) => Schema,
  hasStoredKeys?: boolean,
): Record<string, unknown> {
  if (!isPlainObject(input)) throw wrongType(name, 'a plain object', input)
  const checked = {}
  for (const key of Object.keys(input)) {
    const value = input[key]
    if (value === undefined) continue
    const field = fieldAt(key)
    setEntry(checked, storedKeyOf(key, field), field.behaviour.check(value, `${name}.${key}`, hasStoredKeys))
  }
  return checked
}

/** Where a packed map says whether it is empty, counted from its tag. */
const EMPTY_FLAG = 2

/** Packs what precedes the entries of a map, and returns the position of the byte that says whether it is empty. */
export function beginMap(out: Packer, isRecord: boolean, count: number): number {
  const start = out.position
  out.byte(Tag.Map).byte(Number(isRecord)).byte(0).length(count)
  return start + EMPTY_FLAG
}

/** The name of an entry for error messages. */
function nameOf(key: string, map: string | undefined): string | undefined {
  return map === undefined ? undefined : `${map}.${key}`
}

/** The `fill` of an object or a record. */
function fillEntries(parent: MapHandle, key: string, input: object, fieldAt: (key: string) => Schema): void {
  // Other programs write null for an absent object. Unlike `delete`, this leaves what others fill in concurrently.
  if (parent.has(key)) parent.remove(key)
  const map = parent.createMap(key)
  for (const [field, value] of Object.entries(input)) {
    const { behaviour } = fieldAt(field)
    if (behaviour.fill === undefined) behaviour.replace(map, field, value)
    else behaviour.fill(map, field, value)
  }
}

function partsLike({ behaviour }: Schema): Parts {
  return new DescribedParts({ areAlike: true, keys: ['*'], at: () => behaviour, fields: [behaviour] })
}

/** Like a spread of both, but it does not call the getters of a lazy schema. */
function extend<Of extends Behaviour<unknown, unknown, unknown>>(behaviour: Of, changes: Partial<Of>): Of {
  const properties = {
    ...Object.getOwnPropertyDescriptors(behaviour),
    ...Object.getOwnPropertyDescriptors(changes),
  }
  return Object.defineProperties({}, properties) as Of
}

/**
 * Lets the elements of a list, the entries of a record or an optional object move: if `reconcile` or `put` finds one in another
 * such place, it stays the same record and keeps concurrent edits. The first write of such a place enables moves.
 */
export function movable<Inner extends Schema<unknown, unknown, unknown, 'map' | 'list' | 'text'>>(
  inner: Inner,
): Inner {
  const { kind, behaviour } = checkContainer(inner)
  return new Schema(kind, extend(behaviour, { isMovable: true })) as Inner
}

/**
 * Turns on moves and the trash for the schema of a document, and turns off the guessing of templates and resets. A deleted record
 * goes to `doc.trash`, from where an undo or a write of its id brings it back with all edits. The records are the values that are
 * `movable`. If none is, they are the objects with an id, and every deleted object goes to the trash.
 */
export function declared<Root extends MapSchema>(root: Root): Root {
  const { kind, behaviour } = checkSchema(root, 'root', 'an object or record schema', ['map'])
  const extended: typeof behaviour = extend(behaviour, {
    get records() {
      return recordsOf(behaviour)
    },
    open: (engine, address, outer) =>
      behaviour.open(
        engine,
        address,
        outer?.declared === undefined ? Declaration.of(extended, engine, address) : outer,
      ),
  })
  return new Schema(kind, extended) as Root
}

/** A value under a key of a declared schema whose content counts once if several users create it alike, such as a daily checklist. */
export function template<Inner extends Schema<unknown, unknown, unknown, 'map' | 'list' | 'text'>>(
  inner: Inner,
): Inner {
  const { kind, behaviour } = checkContainer(inner)
  return new Schema(kind, extend(behaviour, { intent: 'template' })) as Inner
}

function checkContainer(inner: unknown): Schema {
  return checkSchema(inner, 'inner', 'the schema of a text, list, object or record', ['map', 'list', 'text'])
}

function noField(key: string): TypeError {
  return new TypeError(`the schema has no field ${JSON.stringify(key)}`)
}

/** Finds a field by its key, or throws. */
function lookupIn(fields: ReadonlyMap<string, Schema>): (key: string) => Schema {
  return (key) => {
    const field = fields.get(key)
    if (field === undefined) throw noField(key)
    return field
  }
}

export type ObjectSchema<Of extends Fields> = Schema<
  ObjectContent<Of>,
  ObjectInit<Of>,
  ObjectHandle<Of>,
  'map'
>

/** A map with fixed fields, like a struct in Rust. It leaves alone the keys that it does not know. */
export function object<Of extends Fields>(fields: Of): ObjectSchema<Of> {
  const all = new Map(
    entriesOf(fields, 'fields').map(([key, field]) => [key, checkField(field, `fields.${key}`)]),
  )
  const allStored = byStoredKeys(all)
  const fieldAt = lookupIn(all)
  const storedFieldAt = lookupIn(allStored)
  const guardIds = guardOfIds(all)
  const inOrder = Array.from(all, ([key, field], number) => ({
    key,
    storedKey: storedKeyOf(key, field),
    behaviour: field.behaviour,
    number,
  }))
  const numbers = new Map(inOrder.map(({ key, number }) => [key, number]))
  const storedNumbers = new Map(inOrder.map(({ storedKey, number }) => [storedKey, number]))
  // A copy of this has the fields in the order of the schema, in whatever order they are assigned.
  const blank = Object.fromEntries<unknown>(inOrder.map(({ key }) => [key, undefined]))
  const schema: ObjectSchema<Of> = new Schema('map', {
    depth: 1 + Math.max(0, ...Array.from(all.values(), (field) => field.behaviour.depth)),
    varies: inOrder.some(({ behaviour }) => behaviour.varies),
    parts: new DescribedParts({
      areAlike: false,
      keys: [...allStored.keys()],
      at: (key) => allStored.get(key)?.behaviour,
      names: new Map(inOrder.map(({ key, storedKey }) => [storedKey, key])),
      fields: inOrder.map(({ behaviour }) => behaviour),
    }),
    fields: all,
    accepts: isPlainObject,
    read: (stored, readPart = readAnew) => {
      const [entries, content] = [isPlainObject(stored) ? stored : {}, {}]
      for (const { key, storedKey, behaviour } of inOrder) {
        const value = Object.hasOwn(entries, storedKey) ? entries[storedKey] : undefined
        setEntry(content, key, readPart(behaviour, value))
      }
      return content as ObjectContent<Of>
    },
    packLayout: (out) => {
      out.byte(Tag.Object).length(inOrder.length)
      for (const { storedKey, behaviour } of inOrder) packLayout(behaviour, out.string(storedKey))
    },
    unpack: (from) => {
      const content = { ...blank }
      const count = from.length()
      for (let index = 0; index < count; index++) {
        const { key, behaviour } = inOrder[from.length()] as (typeof inOrder)[number]
        content[key] = from.typed(behaviour)
      }
      if (count < inOrder.length) {
        for (const { key, behaviour } of inOrder)
          if (content[key] === undefined) content[key] = behaviour.read(undefined)
      }
      return content as ObjectContent<Of>
    },
    check: (input, name, hasStoredKeys) => {
      guardIds()
      return checkEntries(input, name, hasStoredKeys ? storedFieldAt : fieldAt, hasStoredKeys)
    },
    open: (engine, address, declaration) => {
      guardIds()
      return new ObjectHandle<Of>(engine, address, schema, fieldAt, declaration)
    },
    addRules: (input, pattern, rules) => {
      for (const [key, value] of Object.entries(input))
        storedFieldAt(key).behaviour.addRules(value, pattern + segment(key), rules)
    },
    pack: (input: unknown, out, name) => {
      if (!isPlainObject(input)) throw wrongType(name ?? '', 'a plain object', input)
      guardIds()
      // Input without a name has been checked, which has given it the stored keys.
      const numbersOfKeys = name === undefined ? storedNumbers : numbers
      // The fields are written in the order of the schema, so that equal input gives equal events.
      const values = new Array<unknown>(inOrder.length)
      let count = 0
      for (const key of Object.keys(input)) {
        const value = input[key]
        if (value === undefined) continue
        const number = numbersOfKeys.get(key)
        if (number === undefined) throw noField(key)
        values[number] = value
        count++
      }
      const emptyFlag = beginMap(out, false, count)
      let hasContent = false
      for (const { key, storedKey, behaviour, number } of inOrder) {
        if (values[number] === undefined) continue
        out.string(storedKey)
        if (packPart(behaviour, values[number], out, nameOf(key, name))) hasContent = true
      }
      out.setByte(emptyFlag, Number(!hasContent))
      return hasContent
    },
    replace: replaceCollection,
    fill: (map, key, input) => {
      fillEntries(map, key, input, storedFieldAt)
    },
  })
  return schema
}

type RecordInit<Entry extends Schema> = Readonly<Record<string, InitOf<Entry>>>

export type RecordSchema<Entry extends Schema> = Schema<
  Record<string, Infer<Entry>>,
  RecordInit<Entry>,
  RecordHandle<Entry>,
  'map'
>

/** A map with any keys, whose values all have one schema. */
export function record<Entry extends Schema>(entry: Entry): RecordSchema<Entry> {
  const { behaviour } = checkSchema(entry, 'the entry')
  const schema: RecordSchema<Entry> = new Schema('map', {
    depth: 1 + behaviour.depth,
    varies: behaviour.varies,
    parts: partsLike(entry),
    accepts: isPlainObject,
    read: (stored, readPart = readAnew) => {
      const [entries, content] = [isPlainObject(stored) ? stored : {}, {}]
      for (const key of storedKeys(entries)) {
        const value = entries[key]
        if (behaviour.accepts(value)) setEntry(content, key, readPart(behaviour, value))
      }
      return content
    },
    entry: behaviour,
    packLayout: (out) => {
      packLayout(behaviour, out.byte(Tag.Map))
    },
    unpack: (from) => {
      const count = from.length()
      return buildMap(count, (content, set) => {
        for (let index = 0; index < count; index++) {
          const key = from.string()
          if (from.isLaidOut) {
            set(content, key, from.typed(behaviour))
          } else {
            const value = from.value()
            if (behaviour.accepts(value)) set(content, key, behaviour.read(value))
          }
        }
      })
    },
    check: (input, name, hasStoredKeys) => checkEntries(input, name, () => entry, hasStoredKeys),
    open: (engine, address, declaration) =>
      new RecordHandle<Entry>(engine, address, schema, () => entry, declaration),
    addRules: (input, pattern, rules) => {
      for (const value of Object.values(input)) behaviour.addRules(value, `${pattern}/*`, rules)
    },
    pack: (input, out, name) => {
      const entries = entriesOf(input, name ?? '')
      const emptyFlag = beginMap(out, true, entries.length)
      let hasContent = false
      for (const [key, value] of entries) {
        out.string(key)
        if (packPart(behaviour, value, out, nameOf(key, name))) hasContent = true
      }
      out.setByte(emptyFlag, Number(!hasContent))
      return hasContent
    },
    replace: replaceCollection,
    fill: (map, key, input) => {
      fillEntries(map, key, input, () => entry)
    },
  })
  return schema
}

export type OptionalSchema<Inner extends MapSchema> = Schema<
  Infer<Inner> | undefined,
  InitOf<Inner>,
  HandleOf<Inner>,
  'keyed'
>

/** An object or a record that reads as undefined until someone writes it. If several users do so concurrently, their fields merge. */
export function optional<Inner extends MapSchema>(inner: Inner): OptionalSchema<Inner> {
  const { behaviour } = checkSchema(
    inner,
    'inner',
    'an object or record schema; for a plain value, use nullable',
    ['map'],
  )
  const extended = extend(behaviour, {
    read: (stored, readPart) => (behaviour.accepts(stored) ? behaviour.read(stored, readPart) : undefined),
    pack: (input, out, name) => {
      const start = out.position
      behaviour.pack(input, out, name)
      // A map that is packed as empty is created explicitly, so it is present even if none of its fields writes anything.
      out.setByte(start + EMPTY_FLAG, 1)
      return true
    },
    replace: (map, key, input) => {
      map.engine.transact(() => {
        if (behaviour.accepts(map.get(key))) behaviour.replace(map, key, input)
        else behaviour.fill?.(map, key, input)
      })
    },
  })
  return new Schema('keyed', extended)
}

export type ListSchema<Element extends ElementSchema> = Schema<
  Infer<Element>[],
  readonly InitOf<Element>[],
  TypedListHandle<Element>,
  'list'
>

/** A list whose elements can be moved. They are plain values, texts, lists, objects or records. */
export function list<Element extends ElementSchema>(element: Element): ListSchema<Element> {
  const { behaviour } = checkSchema(
    element,
    'the element',
    'the schema of a plain value, text, list, object or record',
    ['plain', 'text', 'list', 'map'],
  )
  const schema: ListSchema<Element> = new Schema('list', {
    depth: 1 + behaviour.depth,
    varies: behaviour.varies,
    parts: partsLike(element),
    accepts: Array.isArray,
    read: (stored, readPart = readAnew) =>
      Array.isArray(stored) ? stored.map((value) => readPart(behaviour, value)) : [],
    packLayout: (out) => {
      packLayout(behaviour, out.byte(Tag.Array))
    },
    unpack: (from) => {
      const elements = []
      for (let count = from.length(); count > 0; count--) elements.push(from.typed(behaviour))
      return elements
    },
    check: (input, name, hasStoredKeys) => checkElements(behaviour, input, name, hasStoredKeys),
    open: (engine, address, declaration) =>
      new TypedListHandle(engine, address, schema, element, declaration),
    addRules: (input, pattern, rules) => {
      for (const value of input) behaviour.addRules(value, `${pattern}/*`, rules)
    },
    pack: (input, out, name) => {
      const elements = checkArray(input, name ?? '')
      // A getter of the app may change the array, but not the count that has been packed.
      const count = elements.length
      out.byte(Tag.Array).length(count)
      for (let index = 0; index < count; index++) {
        const elementName = name === undefined ? undefined : `${name}[${String(index)}]`
        packPart(behaviour, elements[index], out, elementName)
      }
      return count > 0
    },
    fill: fillSequence,
    replace: replaceCollection,
  })
  return schema
}

/** A tree is created from rows like those that it reads as. Its nodes get new ids. */
type TreeInit<Data extends MapSchema> = readonly { id?: string; depth: number; data: InitOf<Data> }[]

export type TreeSchema<Data extends MapSchema> = Schema<
  TreeRow<Infer<Data>>[],
  TreeInit<Data>,
  TypedTreeHandle<Data>,
  'keyed'
>

function isRow(stored: unknown): stored is TreeRow {
  return isPlainObject(stored) && typeof stored.id === 'string' && typeof stored.depth === 'number'
}

/** A tree whose nodes can be moved. Each node has an object or a record as its data. */
export function tree<Data extends MapSchema>(data: Data): TreeSchema<Data> {
  const { behaviour } = checkSchema(data, 'the data', 'an object or record schema', ['map'])
  const accepts = (stored: unknown): stored is TreeRow[] => Array.isArray(stored) && stored.every(isRow)
  const rowReader = {
    read: ({ id, depth, data: stored }: TreeRow, readPart = readAnew) => ({
      id,
      depth,
      data: readPart(behaviour, stored),
    }),
  }
  const schema: TreeSchema<Data> = new Schema('keyed', {
    depth: 1 + behaviour.depth,
    varies: behaviour.varies,
    hasNoRule: true,
    accepts,
    read: (stored, readPart = readAnew) =>
      accepts(stored) ? stored.map((row) => readPart(rowReader, row)) : [],
    check: (input, name, hasStoredKeys) => {
      let deepest = 0
      return Array.from(checkArray(input, name), (row, index) => {
        const rowName = `${name}[${String(index)}]`
        if (!isPlainObject(row)) throw wrongType(rowName, 'a row with depth and data', row)
        const depth = checkIndex(row.depth, `${rowName}.depth`)
        if (depth > deepest) throw new RangeError(`${rowName} has no parent at depth ${String(depth - 1)}`)
        deepest = depth + 1
        return { depth, data: behaviour.check(row.data, `${rowName}.data`, hasStoredKeys) }
      })
    },
    open: (engine, address, declaration) => new TypedTreeHandle(engine, address, schema, data, declaration),
    addRules: (rows, pattern) => {
      if (rows.length > 0) throw noInitialContent(pattern, 'a tree')
    },
    pack: (rows, out) => {
      out.byte(Tag.Tree).length(rows.length)
      for (const row of rows) behaviour.pack(row.data, out.length(row.depth))
      return rows.length > 0
    },
    replace: replaceCollection,
  })
  return schema
}
