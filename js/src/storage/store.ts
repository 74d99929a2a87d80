import type { Unsubscribe } from '../types.js'

/** A path in the store. Its parts are not empty, and have no control characters. */
export type Key = readonly string[]

/** A change without a value removes its key. */
export interface Change {
  key: Key
  value?: Uint8Array | string | undefined
  /** Whether the value can be worked out again, so that it need not be synced to disk. */
  isCache?: boolean
  /** Whether no daemon has these bytes, so that an urgent write of them must outlast the page. */
  isUnsent?: boolean
  /** Whether it removes all keys below this one. */
  isTree?: boolean
}

export interface Write {
  /** They are made in order, and none is on disk before the earlier ones. */
  changes: readonly Change[]
  /** The keys whose existence the write reports. */
  probes?: readonly Key[]
  /** If this key exists, the write fails with `Blocked`. */
  unless?: Key
  /** Whether the write must start before the call returns, because the page is about to end. */
  isUrgent?: boolean
}

export class Blocked extends Error {}

/** A document that was stored in the first layout, which had a database or a directory for each. */
export interface OldCopy {
  /** The name of a directory does not tell that of its document. */
  readonly name: string | undefined
  read(): Promise<{ records: Map<string, Uint8Array>; damaged: Map<string, Uint8Array> }>
  /** It must follow `read`. */
  remove(): Promise<void>
}

/** All local data of an origin, or of a directory in Node. Several tabs or processes use it at once, without a lock. */
export interface Store {
  /** Equal for the stores that hold the same data. */
  readonly location: string
  /** Whether an urgent write of unsent bytes would be lost if the page ended now. */
  readonly hasWriteAtRisk?: boolean
  /** The keys of all bytes below a key. */
  keys(parent: Key): Promise<Key[]>
  /** All texts below a key. */
  texts(parent: Key): Promise<string[]>
  /** The bytes directly below a key as they were at one moment, in the order of their last parts. Known ones are only listed. */
  read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>>
  bytes(key: Key): Promise<Uint8Array | undefined>
  /** Resolves once the changes are on disk, with whether each of the probed keys existed before. */
  write(write: Write): Promise<boolean[]>
  /** The listener is called if the store notices by itself that it was cleared, and learns whether a script has done so. */
  onCleared(listener: (isDeliberate: boolean) => void): Unsubscribe
  /** The copies in the first layout, by their ids. */
  oldCopies(): Promise<Map<string, OldCopy>>
  oldCopyId(name: string): string
}

/** Parses stored JSON objects, and leaves out those that are damaged. */
export function parseAll<Value extends object>(texts: readonly string[]): Value[] {
  return texts.flatMap((text) => {
    try {
      const value: unknown = JSON.parse(text)
      return typeof value === 'object' && value !== null ? [value as Value] : []
    } catch {
      return []
    }
  })
}
