import { isEqual } from '../equal.js'
import { Listeners } from '../listeners.js'
import type { Partition } from '../storage/partition.js'
import { parseAll, type Key } from '../storage/store.js'
import type { AccountTabs, LocalFile } from '../sync/messages.js'
import type { Unsubscribe } from '../types.js'

/** The daemon stores a file in pieces of this size too. */
export const PIECE_BYTES = 1 << 20
/** A file that has been partial for this long is from a tab that was closed, or was never asked for again. */
const ABANDONED_AFTER_MS = 7 * 24 * 60 * 60 * 1000

export type FileId = Pick<LocalFile, 'name' | 'hash' | 'copy'>

/** It tells a file from the others of its document. */
export const keyOf = ({ hash, copy }: FileId): string => hash + (copy ?? '')
const fileKey = (id: FileId): Key => ['files', id.name, keyOf(id)]
const piecesKey = (id: FileId): Key => ['pieces', id.name, keyOf(id)]

export const isPending = ({ state }: LocalFile): boolean => state === 'upload' || state === 'deletion'
export const isDeleted = ({ state }: Pick<LocalFile, 'state'>): boolean =>
  state === 'deletion' || state === 'deleted'

/** The attachments that this device has, or has to tell a daemon of. */
export class LocalFiles {
  readonly #partition: Partition
  readonly #tabs: AccountTabs
  readonly #byName = new Map<string, Map<string, LocalFile>>()
  readonly #changes = new Listeners<string>()
  #pending: LocalFile[] | undefined
  #sent: LocalFile[] | undefined

  constructor(partition: Partition, tabs: AccountTabs) {
    this.#partition = partition
    this.#tabs = tabs
    tabs.onMessage('file', ({ file, ...id }) => {
      this.#record(id, file)
    })
  }

  get all(): LocalFile[] {
    return [...this.#byName.keys()].flatMap((name) => this.of(name))
  }

  /** The uploads and deletions that wait for a daemon. */
  get pending(): readonly LocalFile[] {
    return (this.#pending ??= this.all.filter(isPending))
  }

  get sent(): readonly LocalFile[] {
    return (this.#sent ??= this.all.filter(({ state }) => state === 'sent'))
  }

  of(name: string): LocalFile[] {
    return [...(this.#byName.get(name)?.values() ?? [])]
  }

  get(id: FileId): LocalFile | undefined {
    return this.#byName.get(id.name)?.get(keyOf(id))
  }

  /** The local files that a reference stands for. One that names no copy stands for all with its hash. */
  matching({ name, hash, copy }: FileId): LocalFile[] {
    return this.of(name).filter((file) => file.hash === hash && (copy === undefined || file.copy === copy))
  }

  /** The listener is called with the name of the document. */
  onChange(listener: (name: string) => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  async load(): Promise<void> {
    const before = new Set(this.all)
    const stored = parseAll<LocalFile>(await this.#partition.texts(['files']))
    const found = new Set<LocalFile>()
    for (const file of stored) {
      // A known file stays the same object unless it has changed. One that has changed meanwhile is newer than what was read.
      const known = this.get(file)
      if (known === undefined || (before.has(known) && !isEqual(known, file))) this.#record(file, file)
      found.add(this.get(file) ?? file)
    }
    for (const file of before) if (!found.has(file) && this.get(file) === file) this.#record(file, undefined)
    const abandoned = this.all.filter(
      ({ state, since }) => state === 'partial' && Date.now() - since > ABANDONED_AFTER_MS,
    )
    await Promise.allSettled(abandoned.map((file) => this.remove(file)))
  }

  /** Forgets the files, without a change to the store. */
  clear(): void {
    for (const file of this.all) this.#record(file, undefined)
  }

  /** Sets the state of a file. A deletion also removes its bytes. */
  async put(
    { name, hash, copy, size, type }: Omit<LocalFile, 'state' | 'since'>,
    state: LocalFile['state'],
    isInSecondHalf = false,
  ): Promise<void> {
    const file = {
      name,
      hash,
      ...(copy !== undefined && { copy }),
      size,
      type,
      state,
      since: Date.now(),
      ...(isInSecondHalf && { isInSecondHalf }),
    }
    const removal = isDeleted(file) ? [{ key: piecesKey(file), isTree: true }] : []
    // The room that the pieces have freed may be needed for the rest.
    if (removal.length > 0) await this.#partition.write(removal)
    await this.#partition.write([{ key: fileKey(file), value: JSON.stringify(file) }])
    this.#announce(file, file)
  }

  async remove(id: FileId): Promise<void> {
    await this.#partition.write([{ key: piecesKey(id), isTree: true }, { key: fileKey(id) }])
    this.#announce(id, undefined)
  }

  async removeAll(name: string): Promise<void> {
    for (const file of this.of(name)) await this.remove(file)
  }

  piece(id: FileId, index: number): Promise<Uint8Array | undefined> {
    return this.#partition.bytes([...piecesKey(id), String(index)])
  }

  async putPiece(id: FileId, index: number, value: Uint8Array): Promise<void> {
    await this.#partition.write([{ key: [...piecesKey(id), String(index)], value }])
  }

  #announce({ name, hash, copy }: FileId, file: LocalFile | undefined): void {
    this.#tabs.send('file', { name, hash, copy, file })
    this.#record({ name, hash, copy }, file)
  }

  #record(id: FileId, file: LocalFile | undefined): void {
    const { name } = id
    const files = this.#byName.get(name) ?? new Map<string, LocalFile>()
    if (file === undefined) files.delete(keyOf(id))
    else files.set(keyOf(id), file)
    if (files.size === 0) this.#byName.delete(name)
    else this.#byName.set(name, files)
    this.#pending = this.#sent = undefined
    this.#changes.emit(name)
  }
}
