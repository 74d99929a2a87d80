// The reference to an attached file, and how a file becomes an attachment.

import { isBuiltIn, isBytes, isPlainObject, wrongType } from '../check.js'
import { Sha256 } from '../generated/bindings.js'
import { PIECE_BYTES, type FileId, type LocalFiles } from './local.js'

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
  /** It tells the result of one `attach` from equal files. A reference without it stands for all of them. */
  copy?: string | undefined
}

export function checkAttachment(value: unknown): Attachment {
  const attachment = parseAttachment(value)
  if (attachment === undefined) throw wrongType('attachment', 'the result of attach', value)
  return attachment
}

export function parseAttachment(value: unknown): Attachment | undefined {
  const { hash, size, type, copy }: Record<string, unknown> = isPlainObject(value) ? value : {}
  const isHex = (text: unknown, length: number): text is string =>
    typeof text === 'string' && text.length === length && /^[0-9a-f]+$/.test(text)
  const isValid =
    isHex(hash, 64) &&
    Number.isInteger(size) &&
    typeof type === 'string' &&
    (isHex(copy, 16) || copy === undefined || copy === null)
  if (!isValid || (size as number) < 0 || (size as number) > MAX_BYTES) return undefined
  return { hash, size: size as number, type, copy: copy ?? undefined }
}

/** Whether a file with this type cannot run scripts, even if the user opens its URL as a page. */
export function isInert(type: string): boolean {
  return /^(image\/(png|jpeg|gif|webp|avif|bmp)|(audio|video)\/[\w.-]+|application\/pdf|text\/plain)(;|$)/i.test(
    type,
  )
}

const toHex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')

export async function hashOf(pieces: AsyncIterable<Uint8Array>): Promise<string> {
  const hasher = new Sha256()
  try {
    for await (const piece of pieces) hasher.update(piece)
    return toHex(hasher.digest())
  } finally {
    hasher.free()
  }
}

export async function* piecesOf(blob: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < blob.size; at += PIECE_BYTES)
    yield new Uint8Array(await blob.slice(at, at + PIECE_BYTES).arrayBuffer())
}

export const newCopyId = (): string => toHex(crypto.getRandomValues(new Uint8Array(8)))

/** Bytes are copied, so the app may reuse their buffer. */
export function checkContent(content: unknown): Blob {
  if (isBytes(content)) return new Blob([content as BlobPart])
  if (content instanceof Blob || isBuiltIn(content, 'Blob') || isBuiltIn(content, 'File'))
    return content as Blob
  throw wrongType('file', 'a File, a Blob or a Uint8Array', content)
}

export function checkMediaType(given: string): string {
  const type = given.trim().toLowerCase() || 'application/octet-stream'
  if (!/^[\w!#$&^.+-]+\/[\w!#$&^.+-]+( *;[ -~]*)?$/.test(type) || type.length > 255)
    throw new TypeError(`type must be a media type such as image/png, not ${JSON.stringify(type)}`)
  return type
}

export function checkSize(blob: Blob): Blob {
  if (blob.size > MAX_BYTES)
    throw new RangeError(`an attachment may have at most 1 GiB, and this one has ${String(blob.size)} bytes`)
  return blob
}

/** Resolves when the file is in the local store. */
export async function attach(
  files: LocalFiles,
  name: string,
  copy: string,
  blob: Blob,
  mediaType: string | undefined,
): Promise<Attachment> {
  const type = checkMediaType(mediaType ?? blob.type)
  checkSize(blob)
  if (new TextEncoder().encode(name).length > MAX_NAME_BYTES || /^\.\.?$|\ufdd0/.test(name)) {
    throw new RangeError(
      `a document with attachments needs a name of at most ${String(MAX_NAME_BYTES)} bytes, other than a dot or two, and without U+FDD0`,
    )
  }
  const reference = { hash: await hashOf(piecesOf(blob)), size: blob.size, type, copy }
  const file = { ...reference, name }
  await files.put(file, 'partial')
  try {
    let index = 0
    for await (const piece of piecesOf(blob)) await files.putPiece(file, index++, piece)
    await files.put(file, 'upload')
  } catch (error) {
    await files.remove(file).catch(() => undefined)
    throw error
  }
  return reference
}

/** Deletes a file here, and notes that a daemon is to delete it too. */
export async function deleteFile(
  files: LocalFiles,
  file: Attachment & FileId,
  hasServer: boolean,
): Promise<void> {
  const known = files.matching(file)
  // Deleting by the hash alone would also remove the copies that others have attached meanwhile.
  for (const each of known.length > 0 ? known : [file])
    await (hasServer ? files.put(each, 'deletion') : files.remove(each))
}
