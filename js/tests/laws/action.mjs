// Says what each edit does to plain JSON, which is the oracle of the first law. Nothing here knows a document.
//
// An action has an `edit` at a `path`, and the `way` in which the app makes it. Some edits take a `value`, or the path `from`.
import { FIELDS } from './schema.mjs'

export const isContainer = value => typeof value === 'object' && value !== null

export const pointer = path => path.map(key => `/${key}`).join('')

export const startsWith = (path, start) => start.every((key, index) => path[index] === key)

export const valueAt = (root, path) => path.reduce((value, key) => (isContainer(value) ? value[key] : undefined), root)

/** A deep copy without the properties that are undefined. */
export const copyOf = value => (value === undefined ? undefined : JSON.parse(JSON.stringify(value)))

/** All parts of a value, each after its path, outer ones first. */
export function parts(value) {
  const found = [[[], value]]
  for (const [path, part] of found) {
    if (isContainer(part)) for (const key of Object.keys(part)) found.push([[...path, key], part[key]])
  }
  return found
}

/** A text or a list under a key shows while it has content, so an entry may go with its last character or element. */
export function allowEmptyEntries(value) {
  if (!isContainer(value)) return value
  if (Array.isArray(value)) return value.map(allowEmptyEntries)
  const entries = Object.entries(value).filter(([, entry]) => entry?.length !== 0)
  return Object.fromEntries(entries.map(([key, entry]) => [key, allowEmptyEntries(entry)]))
}

/** A record that comes back from the trash keeps the fields that the written value lacks. This takes them out of `shown`. */
export function allowKeptFields(shown, wanted, trashedIds, isReturning = false) {
  if (!isContainer(shown) || !isContainer(wanted)) return shown
  const isInReturning = isReturning || trashedIds.has(wanted.id)
  const allow = (part, key) => allowKeptFields(part, wanted[key], trashedIds, isInReturning)
  if (Array.isArray(shown)) return shown.map(allow)
  const entries = Object.entries(shown).filter(([key]) => key in wanted || !isInReturning || !FIELDS.includes(key))
  return Object.fromEntries(entries.map(([key, entry]) => [key, allow(entry, key)]))
}

/** Each edit changes `root`, and returns whether it fits. It corrects `path` to the place that it has written. */
const EDITS = {
  set: (root, path, { value }) => replace(root, path, copyOf(value)),
  insert: (root, path, { value }) => insert(root, path, copyOf(value)),
  /** Another release of the app stores a string in place of a collection, which this one reads as empty. */
  overwrite: (root, path) => isContainer(valueAt(root, path)) && replace(root, path, Array.isArray(valueAt(root, path)) ? [] : {}),
  cut: (root, path) => remove(root, path) !== undefined,
  paste: (root, path, _, clipboard) => insert(root, path, copyOf(clipboard?.value)),
  /** Adds to a text, a set or a counter. A new character sorts after all others. */
  add(root, path, { value }) {
    const old = valueAt(root, path)
    return old !== undefined && replace(root, path, Array.isArray(old) ? [...old, value] : old + value)
  },
  /** Removes the first character of a text, or the first member of a set. */
  take: (root, path) => valueAt(root, path)?.length > 0 && replace(root, path, valueAt(root, path).slice(1)),
  /** Changes a union to a variant, whose own field gets a value. */
  convert(root, path, { variant, value }) {
    const union = valueAt(root, path)
    if (union?.kind === undefined) return false
    return replace(root, path, copyOf({ ...union, [union.kind]: undefined, kind: variant, [variant]: value }))
  },
  move(root, path, { from }) {
    // A value cannot move into itself, or in place of what holds it.
    if (startsWith(path, from) || startsWith(from, path)) return false
    const value = remove(root, from)
    // The path may lead through a later element of the list that the value has left.
    const last = from.length - 1
    const isLater = path.length > from.length && startsWith(path, from.slice(0, last)) && Number(path[last]) > Number(from[last])
    if (isLater) path[last] = String(path[last] - 1)
    return insert(root, path, value)
  },
  /** Inserts the value from another path as it is, like the first half of a drag. */
  repeat: (root, path, { from }) => insert(root, path, copyOf(valueAt(root, from))),
  /** Inserts the value from another path, and appends a suffix to the ids of its records. */
  copy(root, path, { from, suffix }) {
    const original = valueAt(root, from)
    if (original?.id === path.at(-1)) path.push(path.pop() + suffix)
    return insert(root, path, withNewIds(original, true, suffix))
  },
}

/** Returns the value `after` an action, and the path that it has `written`. While a script is shrunk, an action may not fit. */
export function apply(action, before, clipboard) {
  const [after, written] = [copyOf(before), [...action.path]]
  return EDITS[action.edit](after, written, action, clipboard) ? { after, written } : undefined
}

function replace(root, path, value) {
  const [parent, key] = [valueAt(root, path.slice(0, -1)), path.at(-1)]
  if (!isContainer(parent) || (Array.isArray(parent) && !(key in parent))) return false
  if (value === undefined) remove(root, path)
  else parent[key] = value
  return true
}

function insert(root, path, value) {
  const [parent, key] = [valueAt(root, path.slice(0, -1)), path.at(-1)]
  if (value === undefined) return false
  if (!Array.isArray(parent)) return replace(root, path, value)
  if (Number(key) > parent.length) return false
  parent.splice(Number(key), 0, value)
  return true
}

export function remove(root, path) {
  const [parent, key] = [valueAt(root, path.slice(0, -1)), path.at(-1)]
  const value = valueAt(root, path)
  if (value === undefined) return undefined
  if (Array.isArray(parent)) parent.splice(Number(key), 1)
  else Reflect.deleteProperty(parent, key)
  return value
}

/** The records of a copy are the copy itself, list elements, and entries under their id. */
function withNewIds(value, isRecord, suffix) {
  if (!isContainer(value)) return value
  if (Array.isArray(value)) return value.map(element => withNewIds(element, true, suffix))
  const copy = {}
  for (const [key, entry] of Object.entries(value)) {
    const isUnderId = entry.id === key
    copy[isUnderId ? key + suffix : key] = withNewIds(entry, isUnderId, suffix)
  }
  if (isRecord && copy.id !== undefined) copy.id += suffix
  return copy
}
