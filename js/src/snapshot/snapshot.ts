import { isBytes, isPlainObject } from '../check.js'
import type { Engine } from '../engine.js'
import { isEqual } from '../equal.js'
import type { Locator } from '../locator.js'
import { setEntry } from '../packed.js'
import type { Change, Patch, Unsubscribe } from '../types.js'
import type { Batch } from './batch.js'
import { Draft } from './draft.js'
import { copyOfMap, inheritKeys, isLarge, storedKeys } from './keys.js'
import { afterSplice, isWithin } from './position.js'
import { share } from './share.js'

/** Turns a stored value into the content that the app gets. It turns each part of it with `readPart`. */
export interface Reader<Content = unknown> {
  read(stored: unknown, readPart?: ReadPart): Content
  /** The reader of each entry, if it reads all entries of a map alike. */
  readonly entry?: EntryReader | undefined
}

export interface EntryReader extends Reader {
  /** The map leaves out the entries that this refuses. */
  accepts(stored: unknown): boolean
}

export type ReadPart = <Content>(reader: Reader<Content>, stored: unknown) => Content

export const readAnew: ReadPart = (reader, stored) => reader.read(stored)

/** The reader of values without a schema. */
export const UNTYPED: EntryReader = {
  accepts: () => true,
  get entry() {
    return UNTYPED
  },
  read(stored, readPart = readAnew) {
    if (Array.isArray(stored)) return stored.map((element) => readPart(UNTYPED, element))
    if (!isPlainObject(stored)) return isBytes(stored) ? stored.slice() : stored
    const content = {}
    for (const key of storedKeys(stored)) setEntry(content, key, readPart(UNTYPED, stored[key]))
    return content
  },
}

/** What a snapshot reads. Without `reader`, patches do not describe the stored value, and it is read again after each. */
export interface Source {
  load(): unknown
  reader?: Reader
}

/** What a snapshot needs from a handle. */
interface Subject {
  readonly engine: Engine
  readonly locator: Locator
  readonly path: string | undefined
  readonly mayHaveMoved: boolean
  readonly source: Source
  mayBeAffectedBy(change: Change): boolean
}

/** The content of a container. Each part of it stays the same object until something in that part changes. */
export class Snapshot<Content> {
  readonly #handle: Subject
  readonly #source: Source
  /** The content of each part of `#stored`. The app never gets a stored part, so that it cannot spoil what patches apply to. */
  readonly #contents = new WeakMap<object, unknown>()
  #stored: unknown
  #content: Content | undefined
  #hasNewStored = true
  /** What has made `#stored`. */
  #draft: Draft | undefined
  /** Whether reading the content has found a changed entry, which saves comparing a large map. */
  #hasChangedEntry = false
  /** Where the container is after the patches so far; undefined if it has been removed. */
  #pointer: string | undefined
  /** The address that has the same steps as `#pointer`. After a move, that of the handle has others. */
  #route = ''
  /** Whether the handle has fallen back to a key, because its container is gone. An undo may restore that anywhere. */
  #isAdrift = false
  /** The revision of the document that `#stored` shows; undefined if it has to be read again. */
  #revision: number | undefined
  /** Whether `#stored` was read inside the open transaction, whose patches it therefore partly has. */
  #isAhead = false
  #followers = 0
  #stopFollowing: Unsubscribe | undefined

  constructor(handle: Subject) {
    this.#handle = handle
    this.#source = handle.source
  }

  get(): Content {
    if (
      this.#revision === undefined ||
      (this.#followers === 0 && this.#revision !== this.#handle.engine.revision)
    )
      this.#load()
    if (this.#hasNewStored) {
      const content = this.#readPart(this.#source.reader ?? UNTYPED, this.#stored) as Content
      // A change may concern only what a schema leaves out.
      if (this.#hasChangedEntry || !isEqual(content, this.#content)) this.#content = content
      this.#hasChangedEntry = false
      this.#hasNewStored = false
    }
    return this.#content as Content
  }

  /** Keeps the snapshot up to date from patches, and calls the listener whenever `get` may return something else. */
  follow(listener: () => void): Unsubscribe {
    const { engine } = this.#handle
    this.get()
    this.#isAhead ||= engine.isInTransaction
    if (this.#followers++ === 0) this.#stopFollowing = engine.onCommit(this.#update.bind(this))
    let [shown, isFollowing] = [this.#content, true]
    const refresh = (): void => {
      if (Object.is(shown, this.get())) return
      shown = this.#content
      listener()
    }
    const stopListening = engine.onChange(refresh)
    // `onChange` does not report the rest of a transaction that is open now.
    const stopWaiting = engine.onUpdate(() => {
      stopWaiting()
      refresh()
    })
    if (engine.isSettled) stopWaiting()
    return () => {
      stopListening()
      stopWaiting()
      if (isFollowing && --this.#followers === 0) this.#stopFollowing?.()
      isFollowing = false
    }
  }

  readonly #readPart = <Part>(reader: Reader<Part>, stored: unknown): Part => {
    if (typeof stored !== 'object' || stored === null) return reader.read(stored)
    let content = this.#contents.get(stored) as Part | undefined
    if (content === undefined) {
      content = (this.#readEdited(reader, stored) as Part | undefined) ?? reader.read(stored, this.#readPart)
      this.#contents.set(stored, content)
    }
    return content
  }

  /** Makes the content of a large map from its previous content, and reads only the edited entries. Undefined if that cannot be done. */
  #readEdited({ entry }: Reader, stored: object): unknown {
    const edit = this.#draft?.editOf(stored)
    if (entry === undefined || edit === undefined || !isLarge(stored)) return undefined
    const previous = this.#contents.get(edit.original)
    if (!isPlainObject(previous)) return undefined
    const content = copyOfMap(previous)
    inheritKeys(content, previous)
    for (const key of edit.keys) {
      const value = (stored as Record<string, unknown>)[key]
      // An entry that changes its type enters or leaves the content.
      if (!Object.hasOwn(content, key) || !entry.accepts(value)) return undefined
      content[key] = this.#readPart(entry, value)
      this.#hasChangedEntry ||= !isEqual(content[key], previous[key])
    }
    return content
  }

  #load(): void {
    const { engine, locator, path, mayHaveMoved } = this.#handle
    const loaded = this.#source.load()
    this.#store(this.#stored === undefined ? loaded : share(this.#stored, loaded))
    this.#pointer = path
    this.#route = mayHaveMoved && path !== undefined ? engine.raw.addressAt(path) : locator.address
    this.#isAdrift = mayHaveMoved && engine.raw.isAdrift(locator)
    this.#revision = engine.revision
    this.#isAhead = engine.isInTransaction
  }

  #store(stored: unknown, draft?: Draft): void {
    if (Object.is(stored, this.#stored)) return
    this.#hasNewStored = true
    for (const copy of draft?.copies ?? []) this.#contents.delete(copy)
    this.#draft = draft
    this.#stored = stored
  }

  #update(batch: Batch): void {
    const isCurrent = this.#revision !== undefined && !this.#isAhead && this.#applyAll(batch)
    this.#revision = isCurrent ? this.#handle.engine.revision : undefined
  }

  /** Returns false if the patches do not tell what has become of the container. */
  #applyAll(batch: Batch): boolean {
    let pointer = this.#pointer
    if (pointer === undefined) return !batch.changes.some((change) => this.#handle.mayBeAffectedBy(change))
    const patches = batch.patchesFor(pointer)
    if (patches === undefined) return false
    let draft: Draft | undefined
    /** A tree around the container whose rows have shifted, so that the pointer is unknown from there on. */
    let tree: string | undefined
    for (const patch of patches) {
      if (tree !== undefined) {
        if (isWithin(patch.path, tree) ? !this.#onlyShifts(patch, tree) : isWithin(tree, patch.path))
          return false
      } else if (isWithin(patch.path, pointer)) {
        const path = patch.path.slice(pointer.length)
        if (
          !this.#canApply(patch, path) ||
          !(draft ??= new Draft(this.#stored, this.#draft)).apply(patch, path)
        )
          return false
      } else if (isWithin(pointer, patch.path)) {
        if (patch.type === 'splice') pointer = afterSplice(pointer, this.#route, patch)
        else if (this.#onlyShifts(patch, patch.path)) tree = patch.path
        else return false
        if (pointer === undefined) return false
      }
    }
    this.#pointer = tree === undefined ? pointer : this.#handle.path
    if (this.#pointer === undefined) return false
    if (this.#isAdrift && this.#pointer !== this.#handle.path) return false
    if (draft !== undefined) this.#store(draft.finish(), draft)
    return true
  }

  /** Whether the patch changes no more than the rows at which the nodes of the address are in this tree. */
  #onlyShifts(patch: Patch, tree: string): boolean {
    if (patch.path !== tree || !('node' in patch) || !this.#route.includes('/~@')) return false
    return patch.type !== 'createNode' || !this.#route.includes(patch.node)
  }

  /** A patch does not say which type of container it creates, and a handle reads only its own type. */
  #canApply(patch: Patch, path: string): boolean {
    const stored = this.#stored
    const hasContent = Array.isArray(stored) ? stored.length > 0 : stored !== undefined
    return this.#source.reader !== undefined && hasContent && (path !== '' || patch.type !== 'put')
  }
}
