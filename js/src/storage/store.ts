/**
 * The local copy of one document: a set of records that never change. Several tabs or processes use it at once without a lock,
 * because each removes only records whose content it has written again.
 */
export interface Store {
  /** Equal for the stores that hold the same records. */
  readonly location: string
  /** Called if the store notices by itself that it was cleared. */
  onCleared?: () => void
  /** Lists all records in the order of their keys, with the bytes of those that are not known. */
  read(isKnown: (key: string) => boolean): Promise<Map<string, Uint8Array | undefined>>
  /** Resolves once the record is on disk, with whether the `witness` is still there. */
  write(write: Write): Promise<boolean>
  /** Keeps a damaged record where `read` does not find it. */
  setAside(key: string): Promise<void>
  close(): void
}

export interface Write {
  key: string
  bytes: Uint8Array
  /** The records that this one replaces. They are removed only if it has been written. */
  replaces: readonly string[]
  /** An earlier record. If that is gone, the store was compacted or cleared. */
  witness: string | undefined
}
