// Finds the references to attachments in a container: maps such as `{ hash, size, type }`, and the same as JSON in a string. That
// is how the marks of a rich text hold the attributes of a picture.

import { isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { Expected } from '../generated/bindings.js'
import { segment, type Handle } from '../handles/handle.js'
import { TextHandle } from '../handles/text.js'
import type { Attributes } from '../types.js'
import { parseAttachment, type Attachment } from './attachment.js'

const CHANGED_ATTR = '$:attrs.'

export function referencesIn({ engine, locator, path }: Handle<unknown>): Attachment[] {
  return [...search(engine, engine.raw.get(locator, Expected.Any), path)]
}

/** A value inside a mark or a string has no pointer. */
function* search(engine: Engine, value: unknown, pointer?: string): Generator<Attachment> {
  const reference = parseAttachment(value)
  if (reference !== undefined) yield reference
  if (typeof value === 'string') {
    if (value.includes('hash')) yield* search(engine, parseJson(value))
    if (pointer === undefined) return
    const text = new TextHandle(engine, engine.raw.addressAt(pointer))
    for (const { attributes } of text.spans()) yield* search(engine, withChangedAttrs(attributes))
  } else if (Array.isArray(value) || isPlainObject(value)) {
    for (const [key, part] of Object.entries(value))
      yield* search(engine, part, pointer?.concat(segment(key)))
  }
}

/** If a picture has got another file, marks such as `$:attrs.hash` override its description in `$block`. */
function withChangedAttrs(attributes: Attributes): object {
  const block = parseJson(attributes.$block)
  if (!isPlainObject(block)) return attributes
  const attrs = new Map(isPlainObject(block.attrs) ? Object.entries(block.attrs) : [])
  for (const [key, json] of Object.entries(attributes)) {
    if (key.startsWith(CHANGED_ATTR)) attrs.set(key.slice(CHANGED_ATTR.length), parseJson(json))
  }
  return { ...attributes, $block: { ...block, attrs: Object.fromEntries(attrs) } }
}

function parseJson(text: unknown): unknown {
  try {
    return typeof text === 'string' ? JSON.parse(text) : undefined
  } catch {
    return undefined
  }
}
