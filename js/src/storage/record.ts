// The bytes and the key of a stored record. `docs/javascript-sync.md` describes the format.

import { crc32 } from '../generated/bindings.js'
import { SyncError } from '../sync/status.js'

const FORMAT = 1
/** The format of a record whose delta is in blocks. */
const IN_BLOCKS = 2
/** The checksum and the format. */
const HEADER_BYTES = 5
const LENGTH_BYTES = 4

export interface StoredRecord {
  delta: Uint8Array | undefined
  isInBlocks?: boolean
  outbox: readonly Uint8Array[]
}

export function encodeRecord({ delta = new Uint8Array(), isInBlocks = false, outbox }: StoredRecord): Uint8Array {
  const parts = [delta, ...outbox]
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + LENGTH_BYTES + part.length, HEADER_BYTES))
  const view = new DataView(bytes.buffer)
  let offset = HEADER_BYTES
  for (const part of parts) {
    view.setUint32(offset, part.length, true)
    bytes.set(part, offset + LENGTH_BYTES)
    offset += LENGTH_BYTES + part.length
  }
  view.setUint8(4, isInBlocks ? IN_BLOCKS : FORMAT)
  view.setUint32(0, crc32(bytes.subarray(4)), true)
  return bytes
}

/** Throws a `SyncError` for a later format, and another error for damage. */
export function decodeRecord(bytes: Uint8Array): StoredRecord {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.length < HEADER_BYTES || view.getUint32(0, true) !== crc32(bytes.subarray(4))) throw new Error('its checksum is wrong')
  const isInBlocks = view.getUint8(4) === IN_BLOCKS
  if (!isInBlocks && view.getUint8(4) !== FORMAT) throw tooNew()
  const parts = []
  for (let offset = HEADER_BYTES; offset < bytes.length; ) {
    const start = offset + LENGTH_BYTES
    offset = start + view.getUint32(offset, true)
    parts.push(bytes.subarray(start, offset))
  }
  const [delta, ...outbox] = parts
  return { delta: delta?.length ? delta : undefined, isInBlocks, outbox }
}

export function tooNew(): SyncError {
  return new SyncError({ code: 'storage-too-new', message: 'a later version of this package has written the local copy' })
}

let lastTime = 0

/** A unique key. Keys sort by time, so that a record is usually read after those that it builds on. */
export function newKey(): string {
  lastTime = Math.max(lastTime + 1, Date.now())
  const random = Array.from(crypto.getRandomValues(new Uint32Array(2)), (word) => word.toString(16).padStart(8, '0'))
  return `${lastTime.toString(16).padStart(12, '0')}-${random.join('')}`
}
