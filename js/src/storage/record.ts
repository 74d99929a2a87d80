// The bytes and the key of a stored record. `docs/internals/javascript-storage.md` describes the format.

import { crc32, spansOf } from '../generated/bindings.js'
import { messageOf, SyncError } from '../status.js'
import type { Note } from './note.js'

/** The formats of the first layout have no note. The delta of the second one is in blocks. */
const [PLAIN, IN_BLOCKS, WITH_NOTE] = [1, 2, 3]
/** As `WITH_NOTE`, with a delta of file format 12. Under their own number, earlier releases would set it aside as damaged. */
const COMPACT = 12
/** The checksum and the format. */
const HEADER_BYTES = 5
const LENGTH_BYTES = 4

const encoder = new TextEncoder()

/** A document starts a new epoch when its copy is replaced. The records and messages of earlier epochs no longer count. */
export const FIRST_EPOCH = '000000'

export interface StoredRecord {
  delta: Uint8Array | undefined
  isInBlocks?: boolean
  /** It is undefined only in the formats of the first layout. */
  note: Note | undefined
  outbox: readonly Uint8Array[]
}

export function encodeRecord({
  delta = new Uint8Array(),
  isInBlocks,
  note = {},
  outbox,
}: StoredRecord): Uint8Array {
  const parts = [
    encoder.encode(JSON.stringify(isInBlocks ? { ...note, isInBlocks } : note)),
    delta,
    ...outbox,
  ]
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + LENGTH_BYTES + part.length, HEADER_BYTES))
  const view = new DataView(bytes.buffer)
  let offset = HEADER_BYTES
  for (const part of parts) {
    view.setUint32(offset, part.length, true)
    bytes.set(part, offset + LENGTH_BYTES)
    offset += LENGTH_BYTES + part.length
  }
  view.setUint8(4, isInBlocks ? COMPACT : WITH_NOTE)
  view.setUint32(0, crc32(bytes.subarray(4)), true)
  return bytes
}

/** Throws a `SyncError` for a later format, and another error for damage. */
export function decodeRecord(bytes: Uint8Array): StoredRecord {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.length < HEADER_BYTES || view.getUint32(0, true) !== crc32(bytes.subarray(4)))
    throw new Error('its checksum is wrong')
  const format = view.getUint8(4)
  if (![PLAIN, IN_BLOCKS, WITH_NOTE, COMPACT].includes(format)) throw tooNew()
  const parts = []
  for (let offset = HEADER_BYTES; offset < bytes.length;) {
    const start = offset + LENGTH_BYTES
    offset = start + view.getUint32(offset, true)
    parts.push(bytes.subarray(start, offset))
  }
  const json = format >= WITH_NOTE ? new TextDecoder().decode(parts.shift()) : undefined
  const { isInBlocks = format === IN_BLOCKS, ...note } = JSON.parse(json ?? '{}') as Note & {
    isInBlocks?: boolean
  }
  const [delta, ...outbox] = parts
  return {
    delta: delta?.length ? delta : undefined,
    isInBlocks,
    note: json === undefined ? undefined : note,
    outbox,
  }
}

export function isCompactRecord(bytes: Uint8Array): boolean {
  return bytes[4] === COMPACT
}

export function decodeIfIntact(bytes: Uint8Array): StoredRecord | undefined {
  try {
    const record = decodeRecord(bytes)
    // This throws if the bytes are not a delta.
    if (record.delta !== undefined) spansOf(record.delta)
    return record
  } catch {
    return undefined
  }
}

/** Whether the engine has refused a delta for its later format. Only the message of `DecodeError::Version` tells that. */
export function isOfLaterFormat(error: unknown): boolean {
  return /format or type \d+ is newer than/.test(messageOf(error))
}

export function tooNew(): SyncError {
  return new SyncError({
    code: 'storage-too-new',
    message: 'a later version of this package has written the local copy',
  })
}

function randomHex(words: number): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(words)), (word) =>
    word.toString(16).padStart(8, '0'),
  ).join('')
}

let lastTime = 0
let writer: string | undefined

/** A unique key. The keys of an epoch sort by time, so that a record is usually read after those that it builds on. */
export function newKey(epoch: string): string {
  lastTime = Math.max(lastTime + 1, Date.now())
  return `${epoch}-${lastTime.toString(16).padStart(12, '0')}-${(writer ??= randomHex(2))}`
}

/** The keys of the first layout have only a time and a writer. */
export function hasEpoch(key: string): boolean {
  return key.split('-').length > 2
}

export function epochOf(key: string): string {
  return key.slice(0, key.indexOf('-'))
}

export function latestEpoch(keys: Iterable<string>): string {
  return [...keys].map(epochOf).reduce((a, b) => (a > b ? a : b), FIRST_EPOCH)
}

/** A later epoch. If two tabs start one at the same time, the random part decides between them. */
export function nextEpoch(epoch: string): string {
  return nextNumber(epoch) + randomHex(1)
}

/** A later epoch that is the same in all tabs, so that their copies merge. A concurrent `nextEpoch` wins over it. */
export function nextSharedEpoch(epoch: string): string {
  return `${nextNumber(epoch)}00000000`
}

function nextNumber(epoch: string): string {
  const number = parseInt(epoch.slice(0, FIRST_EPOCH.length), 16)
  return (number + 1).toString(16).padStart(FIRST_EPOCH.length, '0')
}
