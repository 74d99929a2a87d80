// Shows the operations of a JSON patch, each with the value that it removes.
import { html, setText } from './dom.js'
import { valueTree } from './value.js'

/** @typedef {{ op: 'add' | 'remove' | 'replace', path: string, value?: unknown }} Operation */

/** How many unchanged characters are shown on each side of the changed part of a string. */
const CONTEXT = 60
/** A longer changed part is shown as two whole strings, which open step by step. */
const MAX_INLINE = 2000

const VERBS = { add: 'Added', remove: 'Removed', replace: 'Changed' }

/**
 * Returns a list item for each operation.
 * @param {unknown} before The value that the operations start from. They are applied to it.
 * @param {Operation[]} operations
 */
export function changeItems(before, operations) {
  const root = { '': before }
  return operations.map(operation => {
    const [old, path] = [apply(root, operation), html('code')]
    setText(path, operation.path || 'the document')
    const inline = typeof old === 'string' && typeof operation.value === 'string' && changedString(old, operation.value)
    const values = inline ? [inline] : [whole('old', old), whole('new', operation.value)]
    return html('li', '', `${VERBS[operation.op]} `, path, ...values)
  })
}

/**
 * Applies an operation to the value under the empty key of `root`, and returns what it has removed.
 * @param {Record<string, unknown>} root
 * @param {Operation} operation
 */
function apply(root, { op, path, value }) {
  const keys = path.split('/').map(key => key.replaceAll('~1', '/').replaceAll('~0', '~'))
  const key = keys.pop() ?? ''
  const parent = keys.reduce((object, name) => /** @type {Record<string, unknown>} */ (object[name]), root)
  if (Array.isArray(parent)) {
    return parent.splice(key === '-' ? parent.length : Number(key), op === 'add' ? 0 : 1, ...(op === 'remove' ? [] : [value]))[0]
  }
  const old = Object.hasOwn(parent, key) ? parent[key] : undefined
  // An assignment would treat the key `__proto__` specially.
  Object.defineProperty(parent, key, { value, configurable: true, enumerable: true })
  return old
}

/**
 * @param {'old' | 'new'} side
 * @param {unknown} value
 */
function whole(side, value) {
  const element = html('div', `value ${side}`)
  valueTree(element)(value)
  return element
}

/**
 * Marks the words between the common start and the common end of two strings, unless they are too many.
 * @param {string} old
 * @param {string} now
 */
function changedString(old, now) {
  const [a, b] = [old, now].map(text => text.split(/(?<=\s)|(?=\s)/))
  let [start, end] = [0, 0]
  while (start < Math.min(a.length, b.length) && a[start] === b[start]) start++
  while (start + end < Math.min(a.length, b.length) && a.at(-1 - end) === b.at(-1 - end)) end++
  const [removed, added] = [a, b].map(words => words.slice(start, words.length - end).join(''))
  if (removed.length + added.length > MAX_INLINE) return undefined
  const [left, right] = [a.slice(0, start).join(''), a.slice(a.length - end).join('')]
  return html('div', 'value',
    part('bdi', left.length > CONTEXT ? `…${left.slice(-CONTEXT)}` : left),
    part('del', removed),
    part('ins', added),
    part('bdi', right.length > CONTEXT ? `${right.slice(0, CONTEXT)}…` : right))
}

/**
 * @param {'bdi' | 'del' | 'ins'} tag
 * @param {string} text
 */
function part(tag, text) {
  const element = html(tag)
  setText(element, text)
  return element
}
