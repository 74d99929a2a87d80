// The schema of the reference to an attached file.

import { parseAttachment, type Attachment } from '../attachments/attachment.js'
import { wrongType } from '../check.js'
import { Handle } from '../handles/handle.js'
import { replaceCollection } from './containers.js'
import { object } from './nested.js'
import { number, string } from './plain.js'
import { Schema } from './schema.js'

/** The reference to an attached file. To change it, write another one to its parent. */
export class AttachmentHandle extends Handle<Attachment | undefined> {
  readonly kind = 'map'

  get value(): Attachment | undefined {
    return readReference(this.read())
  }

  toJSON(): Attachment | undefined {
    return this.value
  }

  /** @internal */
  withAddress(address: string): AttachmentHandle {
    return new AttachmentHandle(this.engine, address)
  }
}

export type AttachmentSchema = Schema<Attachment | undefined, Attachment | undefined, AttachmentHandle, 'map'>

function readReference(stored: unknown): Attachment | undefined {
  const reference = parseAttachment(stored)
  if (reference !== undefined && reference.copy === undefined) delete reference.copy
  return reference
}

/** The result of `attach`, or undefined. It is written as a whole, so the hash of one file never gets the size of another. */
export function attachment(): AttachmentSchema {
  const fields = object({ hash: string(), size: number(), type: string(), copy: string() }).behaviour
  return new Schema<Attachment | undefined, Attachment | undefined, AttachmentHandle, 'map'>('map', {
    depth: 1,
    accepts: (stored) => parseAttachment(stored) !== undefined,
    read: readReference,
    check: (input, name) => {
      // An element that is no reference reads as undefined, and the app may pass that back.
      if (input === undefined) return {} as Attachment
      if (parseAttachment(input) === undefined) throw wrongType(name, 'the result of attach', input)
      return fields.check(input, name) as Attachment
    },
    open: (engine, address) => new AttachmentHandle(engine, address),
    addRules: (_, pattern, rules) => rules.set(pattern, 'atomic'),
    pack: (input, out) => fields.pack(input ?? {}, out),
    replace: replaceCollection,
    fill: replaceCollection,
  })
}
