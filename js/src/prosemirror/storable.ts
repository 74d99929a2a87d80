// Refuses content that other editors would not get as it is, and takes it out of what users paste.

import { Fragment, Slice, type Attrs, type Mark, type Node } from 'prosemirror-model'

import { isPlainObject } from '../check.js'
import { runsScript } from './codec.js'
import { MAX_PARENTS } from './format.js'
import { changedRange } from './kept.js'

/** Less than documents allow, because an attribute is stored inside the description of its block. */
const MAX_DEPTH = 50
const LONE_SURROGATE = /\p{Surrogate}/u

/** As in JSON, a property that is undefined is left out, and a number that is not finite is null. */
function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return !LONE_SURROGATE.test(value)
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return true
  if (depth >= MAX_DEPTH) return false
  if (Array.isArray(value)) return Array.from(value).every((item) => isJson(item, depth + 1))
  return (
    isPlainObject(value) &&
    Object.values(value).every((item) => item === undefined || isJson(item, depth + 1))
  )
}

function checkAttrs({ type, attrs }: { type: { name: string }; attrs: Attrs }): void {
  for (const [name, value] of Object.entries(attrs)) {
    if (value !== undefined && !isJson(value, 0)) {
      throw new TypeError(
        `the attribute "${name}" of ${type.name} cannot be stored: it must be JSON, at most ${String(MAX_DEPTH)} levels deep`,
      )
    }
  }
  if (runsScript(attrs))
    throw new TypeError(`${type.name} cannot be stored: its URL would run a script in other users' editors`)
}

function checkContent(parent: Node, from: number, to: number, depth: number): void {
  parent.nodesBetween(Math.max(0, from), Math.min(parent.content.size, to), (node, offset) => {
    for (const mark of node.marks) checkAttrs(mark)
    if (node.text === undefined) {
      checkAttrs(node)
      if (node.isBlock && depth > MAX_PARENTS)
        throw new RangeError(`a block cannot be stored with more than ${String(MAX_PARENTS)} ancestors`)
      checkContent(node, from - offset - 1, to - offset - 1, depth + 1)
      return false
    }
    // The ends of the range move outwards where they would divide a pair.
    const whole = (index: number, step: number) =>
      /^[\ud800-\udbff][\udc00-\udfff]/.test(node.text?.slice(index - 1, index + 1) ?? '')
        ? index + step
        : index
    const text = node.text.slice(whole(Math.max(0, from - offset), -1), whole(to - offset, 1))
    if (LONE_SURROGATE.test(text))
      throw new TypeError('the text cannot be stored: it has half of a surrogate pair')
    return false
  })
}

/** Throws if a document has something that cannot be stored, and that the one before it lacks. */
export function checkStorable(doc: Node, before: Node): void {
  if (!doc.hasMarkup(doc.type, before.attrs, before.marks)) {
    throw new TypeError(
      `the attributes of the top node, ${doc.type.name}, cannot be stored; keep them under another key of the document`,
    )
  }
  const range = changedRange(before, doc)
  if (range !== undefined)
    checkContent(doc, range.from - 1, range.to + doc.content.size - before.content.size + 1, 0)
}

/** The attributes with defaults for the values that cannot be stored; undefined if all can. */
function mendedAttrs({ type, attrs }: Node | Mark): Attrs | undefined {
  let mended: Record<string, unknown> | undefined
  for (const [name, value] of Object.entries<unknown>(attrs)) {
    const isOdd =
      typeof value === 'number' ? !Number.isFinite(value) : value !== undefined && !isJson(value, 0)
    if (!isOdd && !runsScript({ [name]: value })) continue
    const standard: unknown = type.spec.attrs?.[name]?.default
    mended ??= { ...attrs }
    mended[name] = value instanceof Date ? value.toJSON() : isJson(standard, 0) ? standard : ''
  }
  return mended
}

function storableMark(mark: Mark): Mark {
  const attrs = mendedAttrs(mark)
  return attrs === undefined ? mark : mark.type.create(attrs)
}

/** A node that needs no change stays the same object, by which the writer recognizes a dragged one. */
function storableNode(node: Node): Node {
  const marks = node.marks.filter((mark) => !runsScript(mark.attrs)).map(storableMark)
  const marked = node.marks.every((mark, index) => mark === marks[index]) ? node : node.mark(marks)
  if (node.text !== undefined)
    return LONE_SURROGATE.test(node.text)
      ? node.type.schema.text(node.text.replace(/\p{Surrogate}/gu, '\ufffd'), marks)
      : marked
  const [attrs, content] = [mendedAttrs(node), storableContent(node.content)]
  return attrs === undefined ? marked.copy(content) : node.type.create(attrs, content, marks)
}

function storableContent(content: Fragment): Fragment {
  const children: Node[] = []
  content.forEach((child) => children.push(storableNode(child)))
  return children.every((child, index) => child === content.child(index))
    ? content
    : Fragment.fromArray(children)
}

/** A user cannot mend what another page has put on the clipboard, so one odd attribute must not refuse all of it. */
export function storableSlice({ content, openStart, openEnd }: Slice): Slice {
  return new Slice(storableContent(content), openStart, openEnd)
}
