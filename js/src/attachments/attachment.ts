// The reference to an attached file, and how a file becomes an attachment.

import { isBytes, isPlainObject, wrongType } from '../check.js'
import { Sha256 } from '../generated/bindings.js'
import { PIECE_BYTES, type LocalFiles } from './local.js'

const MAX_BYTES = 1 << 30
/** The daemon keeps the pieces of a file under names that start with the document's. */
const MAX_NAME_BYTES = 512

/** Refers to an attached file. It is plain data, to be kept in the document. */
export interface Attachment {
  /** The SHA-256 of the file, in hex. */
  hash: string
  size: number
  /** The media type. */
  type: string
}

export function checkAttachment(value: unknown): Attachment {
  const { hash, size, type } = isPlainObject(value) ? value : { hash: undefined, size: undefined, type: undefined }
  const isValid = typeof hash === 'string' && /^[0-9a-f]{64}$/.test(hash) && Number.isInteger(size) && typeof type === 'string'
  if (!isValid || (size as number) < 0 || (size as number) > MAX_BYTES) throw wrongType('attachment', 'the result of attach', value)
  return { hash, size: size as number, type }
}

/** Whether a file with this type cannot run scripts, even if the user opens its URL as a page. */
export function isInert(type: string): boolean {
  return /^(image\/(png|jpeg|gif|webp|avif|bmp)|(audio|video)\/[\w.-]+|application\/pdf|text\/plain)(;|$)/i.test(type)
}

export async function hashOf(pieces: AsyncIterable<Uint8Array>): Promise<string> {
  const hasher = new Sha256()
  try {
    for await (const piece of pieces) hasher.update(piece)
    return Array.from(hasher.digest(), (byte) => byte.toString(16).padStart(2, '0')).join('')
  } finally {
    hasher.free()
  }
}

async function* piecesOf(blob: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < blob.size; at += PIECE_BYTES) yield new Uint8Array(await blob.slice(at, at + PIECE_BYTES).arrayBuffer())
}

/** Resolves when the file is in the local store. */
export async function attach(files: LocalFiles, name: string, content: unknown, mediaType: string | undefined): Promise<Attachment> {
  if (!(content instanceof Blob) && !isBytes(content)) throw wrongType('file', 'a File, a Blob or a Uint8Array', content)
  const blob = content instanceof Blob ? content : new Blob([content as BlobPart])
  const type = (mediaType ?? blob.type).trim().toLowerCase() || 'application/octet-stream'
  if (!/^[\w!#$&^.+-]+\/[\w!#$&^.+-]+( *;[ -~]*)?$/.test(type) || type.length > 255) throw new TypeError(`type must be a media type such as image/png, not ${JSON.stringify(type)}`)
  if (blob.size > MAX_BYTES) throw new RangeError(`an attachment may have at most 1 GiB, and this one has ${String(blob.size)} bytes`)
  if (new TextEncoder().encode(name).length > MAX_NAME_BYTES || /^\.\.?$|\ufdd0/.test(name)) {
    throw new RangeError(`a document with attachments needs a name of at most ${String(MAX_NAME_BYTES)} bytes, other than a dot or two, and without U+FDD0`)
  }
  const reference = { hash: await hashOf(piecesOf(blob)), size: blob.size, type }
  const file = { ...reference, name }
  const before = files.get(file)
  if (before === undefined) await files.put(file, 'partial')
  try {
    let index = 0
    for await (const piece of piecesOf(blob)) await files.putPiece(file, index++, piece)
    // Another device may have deleted a file that is stored here, so the daemon is always asked.
    await files.put(file, 'upload')
  } catch (error) {
    if (before === undefined) await files.remove(file).catch(() => undefined)
    throw error
  }
  return reference
}
