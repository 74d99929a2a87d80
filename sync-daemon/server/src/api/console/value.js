// Shows a JSON value as a tree. Only the open parts have elements, so the size and depth of the value do not matter.
import { html, keyedList, setText } from './dom.js'
import { count, plural } from './format.js'

/** How many children, and how many characters of a string, are shown at first. Each click doubles the number. */
const CHILDREN = 100
const CHARACTERS = 2000
/** Containers start open down to this depth, if their parent has few children. */
const OPEN_DEPTH = 3
const OPEN_SIBLINGS = 12

/** An integer that a JavaScript number would round. */
class ExactNumber {
  /** @param {string} digits */
  constructor(digits) {
    this.digits = digits
  }
}

/**
 * Parses JSON, and keeps the digits of 64-bit integers where the browser can.
 * @param {string} text
 * @returns {unknown}
 */
export function parse(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text)
  /** @type {(key: string, value: unknown, context?: { source?: string }) => unknown} */
  const keepDigits = (_, value, context) =>
    Number.isInteger(value) && !Number.isSafeInteger(value) && context?.source ? new ExactNumber(context.source) : value
  try {
    return JSON.parse(text, keepDigits)
  } catch {
    return JSON.parse(text) // A reviver is recursive, and runs out of stack on a very deep value.
  }
}

/** @typedef {{ key: string | undefined, value: unknown, open: boolean }} Entry */

/**
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
const isContainer = value => typeof value === 'object' && value !== null && !(value instanceof ExactNumber)

/** @param {Entry} entry */
const keyOf = entry => `${isContainer(entry.value)} ${entry.key}`

/** @param {Entry} entry */
const label = ({ key }) => (key === undefined ? '' : `${key.length > CHARACTERS ? `${key.slice(0, CHARACTERS)}…` : key}:`)

/**
 * Returns a function that shows a value in `parent`, or nothing for `undefined`. What the user has opened stays open.
 * @param {HTMLElement} parent
 * @returns {(value: unknown) => void}
 */
export function valueTree(parent) {
  const show = keyedList(parent, keyOf, () => entryView(0))
  return value => show(value === undefined ? [] : [{ key: undefined, value, open: true }])
}

/**
 * @param {number} depth
 * @returns {import('./dom.js').View<Entry>}
 */
function entryView(depth) {
  const element = html('div')
  /** @type {((entry: Entry) => void) | undefined} */
  let show
  return {
    element,
    update(entry) {
      show ??= isContainer(entry.value) ? container(element, depth, entry.open) : scalar(element)
      show(entry)
    },
  }
}

/**
 * @param {HTMLElement} element
 * @param {number} depth
 * @param {boolean} open
 */
function container(element, depth, open) {
  const [key, size, list, more] = [html('bdi', 'key'), html('span', 'muted'), html('div'), html('button', 'link')]
  const details = html('details', '', html('summary', '', key, size), html('div', 'children', list, more))
  const showChildren = keyedList(list, keyOf, () => entryView(depth + 1))
  let limit = CHILDREN
  details.open = open
  element.append(details)

  /** @param {Entry} entry */
  function show(entry) {
    const { value } = entry
    if (!isContainer(value)) return
    const keys = Array.isArray(value) ? undefined : Object.keys(value)
    const length = keys?.length ?? Number(value.length)
    setText(key, label(entry))
    setText(size, keys ? `{ ${plural(length, 'key')} }` : `[ ${plural(length, 'item')} ]`)
    const shown = details.open ? Math.min(length, limit) : 0
    const names = keys?.slice(0, shown) ?? Array.from({ length: shown }, (_, index) => String(index))
    const open = depth + 1 < OPEN_DEPTH && length <= OPEN_SIBLINGS
    showChildren(names.map(name => ({ key: name, value: value[name], open })))
    more.hidden = length <= limit
    setText(more, more.hidden ? '' : `Show more (${count(length - limit)} left)`)
    details.ontoggle = () => show(entry)
    more.onclick = () => {
      limit *= 2
      show(entry)
    }
  }
  return show
}

/** @param {HTMLElement} element */
function scalar(element) {
  const [key, content, more] = [html('bdi', 'key'), html('bdi'), html('button', 'link')]
  let limit = CHARACTERS
  element.append(key, content, ' ', more)

  /** @param {Entry} entry */
  function show(entry) {
    const { value } = entry
    const isString = typeof value === 'string'
    const left = isString ? value.length - limit : 0
    setText(key, label(entry))
    content.className = isString ? 'string' : 'literal'
    if (isString) setText(content, left > 0 ? `"${value.slice(0, limit)}…` : `"${value}"`)
    else setText(content, value instanceof ExactNumber ? value.digits : String(value))
    more.hidden = left <= 0
    setText(more, more.hidden ? '' : `Show more (${plural(left, 'character')} left)`)
    more.onclick = () => {
      limit *= 2
      show(entry)
    }
  }
  return show
}
