// Reads and writes rich text without an editor.

import type { Node, Schema } from 'prosemirror-model'

import { wrongType } from '../check.js'
import { initializeWith, withdrawAfterSync, type InitializeOptions } from '../creation.js'
import { TextHandle } from '../handles/text.js'
import { Decoder } from './codec.js'
import { isFields } from './format.js'
import { idsOfBlockNote } from './ids.js'
import { Mirror } from './mirror.js'
import { checkSchema } from './placeholders.js'
import { Rendering } from './rendering.js'
import { editOf, rowsOf } from './rows.js'
import { checkStorable } from './storable.js'

/** The JSON of a ProseMirror node. */
export interface Content {
  type: string
  attrs?: Record<string, unknown>
  marks?: { type: string; attrs?: Record<string, unknown> }[]
  content?: Content[]
  text?: string
}

export function checkText(text: TextHandle): void {
  if (!(text instanceof TextHandle))
    throw wrongType('text', 'a text of a document, such as doc.text("body")', text)
}

function withMirror<Result>(
  text: TextHandle,
  schema: Schema,
  work: (mirror: Mirror, decoder: Decoder, empty: Node) => Result,
): Result {
  checkText(text)
  checkSchema(schema)
  const decoder = new Decoder(schema)
  const mirror = new Mirror(text, schema)
  try {
    return work(mirror, decoder, schema.topNodeType.create())
  } finally {
    mirror.destroy()
  }
}

function parse(content: object, empty: Node): Node {
  if (!isFields(content)) throw wrongType('content', 'the JSON of a ProseMirror document', content)
  // A node stands for its JSON.
  const doc = empty.type.schema.nodeFromJSON(
    typeof content.toJSON === 'function' ? (content as unknown as Node).toJSON() : content,
  )
  if (doc.type !== empty.type)
    throw new TypeError(`content must be a node of the type ${empty.type.name}, not ${doc.type.name}`)
  doc.check()
  checkStorable(doc, empty)
  return doc
}

function render(mirror: Mirror, decoder: Decoder, empty: Node): Rendering {
  const rendering = new Rendering(decoder, empty, idsOfBlockNote(decoder.schema))
  rendering.update(mirror.read())
  return rendering
}

/** The edit that replaces this many lines with a document. */
function replacement(doc: Node, lines: number, decoder: Decoder): object {
  return editOf(0, lines, rowsOf(doc, 0, doc.content.size), decoder.rejected)
}

/** The JSON of the document that an editor with this schema shows for a text. */
export function getContent(text: TextHandle, schema: Schema): Content {
  return withMirror(text, schema, render).doc.toJSON() as Content
}

/** Changes a text to the JSON of a document. Blocks, rows, columns and characters that the two have in common stay. */
export function setContent(text: TextHandle, schema: Schema, content: object): void {
  withMirror(text, schema, (mirror, decoder, empty) => {
    const wanted = parse(content, empty)
    const { doc, lines } = render(mirror, decoder, empty)
    // What the schema shows may differ from what is stored, and sending it back must not change that.
    if (lines.length === 0 || !doc.eq(wanted)) mirror.write(replacement(wanted, lines.length, decoder))
  })
}

/**
 * Gives a text that was never written its first content, and returns whether it did. Call it at every start: equal content
 * appears once, however many devices do so before they sync. Unless somebody has edited it, it gives way to content that
 * was written without it. The options are those of `Doc.initialize`.
 */
export function initializeContent(
  text: TextHandle,
  schema: Schema,
  content: object,
  options: InitializeOptions = {},
): boolean {
  return withMirror(text, schema, (mirror, decoder, empty) => {
    const edit = replacement(parse(content, empty), 0, decoder)
    const hasWritten = initializeWith(text.engine, options, () => mirror.initialize(edit))
    withdrawAfterSync(text.engine, text.address, () => {
      // The text may have been deleted since.
      if (text.length > 0) withMirror(text, schema, (later) => later.initialize(edit))
    })
    return hasWritten
  })
}
