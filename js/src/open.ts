/// <reference lib="esnext.disposable" preserve="true" />
import {
  attach,
  checkAttachment,
  checkContent,
  deleteFile,
  newCopyId,
  type Attachment,
} from './attachments/attachment.js'
import { Download, type DownloadProgress } from './attachments/download.js'
import { confirmOnDaemon, forgetFile } from './attachments/forget.js'
import { referencesIn } from './attachments/references.js'
import { checkFunction, checkOptions, checkString } from './check.js'
import { Doc } from './doc.js'
import type { Engine } from './engine.js'
import type { CopyOptions } from './handles/copies.js'
import { checkMovable, type Movable } from './handles/moves.js'
import { checkName, isAmbiguous } from './generated/bindings.js'
import { init } from './init.js'
import { Listeners } from './listeners.js'
import { review, type Review, type ReviewOptions } from './review.js'
import { explain, isTolerable } from './storage/partition.js'
import { decodeRecord } from './storage/record.js'
import { collectGarbage, discardChanges, reuseName } from './sync/changes.js'
import { Coordinator, type LateSaver } from './sync/coordinator.js'
import type { Hub } from './sync/hub.js'
import type { LocalData } from './sync/local-data.js'
import type { Scope, Target } from './sync/scope.js'
import { checkSettings, moveOldCopies, signIn, SYNC_OPTIONS, type SyncOptions } from './sync/sign-in.js'
import type { Status } from './status.js'
import type { TokenSource } from './sync/token.js'
import type { Presence, Unsubscribe } from './types.js'

export interface OpenOptions extends SyncOptions {
  /** The name of the document, on this device and on the daemon. */
  name: string
}

export interface AttachmentOptions {
  /** It ends the download, which resumes with the next call. */
  signal?: AbortSignal | undefined
  onProgress?: ((progress: DownloadProgress) => void) | undefined
}

/**
 * How a closed document reaches its workspace.
 * @internal
 */
export interface Reopener {
  readonly save: LateSaver
  /** Opens the document again for some work. */
  reopen<Result>(work: (doc: SyncedDoc) => Promise<Result>): Promise<Result>
}

/** A handle knows only its engine, and the attachments belong to the document. */
const syncedDocs = new WeakMap<Engine, SyncedDoc>()

/** A document that is stored on this device, shared with other tabs, and synced with a daemon. `open` and workspaces make them. */
export class SyncedDoc extends Doc {
  readonly name: string
  /**
   * Whether a reference has a key that is valid only in this document.
   * @internal
   */
  readonly sealsFiles: boolean = false
  readonly #coordinator: Coordinator
  readonly #attaching = new Set<Promise<unknown>>()
  #reopener: Reopener | undefined

  /** @internal */
  constructor(name: string, hub: Hub) {
    super()
    this.name = name
    this.#coordinator = new Coordinator(this.engine, name, hub)
    syncedDocs.set(this.engine, this)
  }

  /**
   * It takes over a hub that has been acquired for it.
   * @internal
   */
  static async start(
    name: string,
    hub: Hub,
    connection: Scope | Target | undefined,
    create = () => new SyncedDoc(name, hub),
  ): Promise<SyncedDoc> {
    let unmoved: Uint8Array[] = []
    try {
      await moveOldCopies(hub.data, { name, isPrefix: false }).catch(async (cause: unknown) => {
        if (!isTolerable(explain(cause))) throw cause
        // Without room for the move, the document is shown all the same, and its old copy stays until the next start.
        const old = (await hub.data.store.oldCopies().catch(() => undefined))?.get(
          hub.data.store.oldCopyId(name),
        )
        unmoved = [...((await old?.read())?.records.values() ?? [])]
      })
    } catch (cause) {
      hub.release()
      throw explain(cause)
    }
    const doc = create()
    await doc.#coordinator.start(connection, unmoved.map(decodeRecord))
    // The names in a vault never reach a URL.
    if (!doc.sealsFiles && isAmbiguous(name)) await doc.#requireExisting()
    return doc
  }

  /** Closes the document and rejects, unless this device or its daemon has it. No edit is thus made under a refused name. */
  async #requireExisting(): Promise<void> {
    const { status, replica } = this.#coordinator
    await status.until(() => {
      const { state, error } = status.status
      return !replica.isEmpty || state === 'synced' || state === 'offline' || error !== undefined
    })
    if (!replica.isEmpty) return
    const { state, error } = status.status
    await this.close()
    const doubt = state === 'synced' ? '' : '; no daemon has said that it exists already'
    throw new TypeError(
      `the name of a new document must not have an empty, "." or ".." segment, as ${JSON.stringify(this.name)} has${doubt}`,
      { cause: error },
    )
  }

  get presence(): Presence {
    return this.#coordinator.presence
  }

  /** It stays the same object until something in it changes. */
  get status(): Status {
    return this.#coordinator.status.status
  }

  /** Whether this device has ever had all that a daemon had of the document. Until then, an empty document may not be empty there. */
  get isDownloaded(): boolean {
    return this.#coordinator.isDownloaded
  }

  /**
   * It aborts when the document is closed.
   * @internal
   */
  get signal(): AbortSignal {
    return this.#coordinator.signal
  }

  /**
   * It is there once a workspace's document is closed.
   * @internal
   */
  protected get reopener(): Reopener | undefined {
    return this.#coordinator.isClosed ? this.#reopener : undefined
  }

  /** @internal */
  passLateChangesTo(reopener: Reopener | undefined): void {
    this.#reopener = reopener
    this.#coordinator.saveLateEditsWith(reopener?.save)
  }

  /**
   * Whether this document can take the edits of a closed one with its name.
   * @internal
   */
  continues(closed: SyncedDoc): boolean {
    return this.#coordinator.continues(closed.#coordinator)
  }

  /** Calls the listener with the status, at once and after each change. */
  onStatus(listener: (status: Status) => void): Unsubscribe {
    return this.#coordinator.status.subscribe(listener)
  }

  /** Resolves when the edits so far are in the local store, and rejects with a `SyncError` if they cannot be written. */
  whenStored(): Promise<void> {
    return this.#coordinator.whenStored()
  }

  /**
   * Resolves when this document has caught up, and a daemon has its edits and attachments. It waits while the daemon is unreachable,
   * and rejects with a `SyncError` if it refuses.
   */
  whenSynced(): Promise<void> {
    return this.#coordinator.whenSynced()
  }

  /** Connects again at once, with a new token, so that the daemon looks at refused changes once more. */
  retry(): void {
    this.#coordinator.hub.retry()
  }

  /** Drops the unsent edits and attachments of all tabs. If there were edits, the document is empty until the daemon's copy arrives. */
  async discard(): Promise<void> {
    await discardChanges(this.#coordinator.hub.data, this.name)
  }

  /**
   * Downloads the daemon's copy, and lists the edits that it lacks, so that the app can show refused edits and keep some. It waits
   * while the daemon is unreachable, and rejects with a `SyncError` if the user may not read the document, or it is deleted.
   */
  reviewUnsent(options: ReviewOptions = {}): Promise<Review> {
    return review(this.#coordinator, this.name, options)
  }

  /** Erases deleted text from memory and from the local store. Edits of other devices still merge, however late they are. */
  async collectGarbage(): Promise<void> {
    await collectGarbage(this.#coordinator.hub.data, this.name)
  }

  /**
   * If the document is deleted, frees its name on all devices and goes on as a new, empty document. It resolves to false
   * if this device knows no document of that name, and rejects if the document exists or has unsent changes.
   */
  async reuseName(): Promise<boolean> {
    return reuseName(this.#coordinator.hub.data, this.name)
  }

  /** Stores a file on this device, and uploads it in the background. Keep the result in the document. */
  async attach(file: Blob | Uint8Array, options: { type?: string | undefined } = {}): Promise<Attachment> {
    const { type } = checkOptions(options, ['type'])
    const blob = checkContent(file)
    if (this.reopener) return this.reopener.reopen((doc) => doc.attach(blob, { type }))
    return this.#attach(blob, type === undefined ? undefined : checkString(type, 'type'))
  }

  /**
   * Like `parent.copyHere(at, source)` for a list or map of this document, but first attaches the files to which the source refers
   * in its own document. Like `attachment`, it waits while no daemon can deliver one.
   */
  async copyWithAttachments<At, Source extends Movable, Copy>(
    parent: Movable & { copyHere(at: At, source: Source, options?: CopyOptions): Copy },
    at: At,
    source: Source,
    options: CopyOptions & Pick<AttachmentOptions, 'signal'> = {},
  ): Promise<Copy> {
    const { newId, signal } = checkOptions(options, ['newId', 'signal'])
    if (parent.engine !== this.engine) throw new RangeError('parent must be a list or map of this document')
    const from = syncedDocs.get(checkMovable(source).engine)
    const references = from === this ? [] : referencesIn(source)
    for (const reference of references) {
      if (from === undefined)
        throw new TypeError('the source has attachments, but is not in a synced document')
      if (from.sealsFiles || this.sealsFiles)
        throw new TypeError('attachments cannot be copied into or out of a document of a vault')
      const known = this.#coordinator.hub.data.files.matching({ ...reference, name: this.name })
      if (known.some(({ state }) => ['upload', 'sent', 'stored'].includes(state))) continue
      const blob = await from.attachment(reference, { signal })
      // With the same copy id, the reference is valid here as it is, also inside a mark.
      await this.#attach(blob, reference.type, reference.copy)
    }
    return parent.copyHere(at, source, { newId })
  }

  async #attach(blob: Blob, mediaType: string | undefined, copy = newCopyId()): Promise<Attachment> {
    const { data } = this.#coordinator.hub
    const { tabs } = data
    tabs.state('attaching', this.name, copy, true)
    const attaching = data.whileStoring(
      this.#withData(({ files }) => attach(files, this.name, copy, blob, mediaType)),
    )
    this.#attaching.add(attaching)
    try {
      return await attaching
    } finally {
      this.#attaching.delete(attaching)
      tabs.state('attaching', this.name, copy, undefined)
    }
  }

  /** Reads an attached file, and downloads it first if need be. It waits while no daemon can deliver the file. */
  async attachment(attachment: Attachment, options: AttachmentOptions = {}): Promise<Blob> {
    const file = { ...checkAttachment(attachment), name: this.name }
    const { signal, onProgress } = checkOptions(options, ['signal', 'onProgress'])
    const listeners = new Listeners<DownloadProgress>()
    if (onProgress !== undefined) checkFunction(onProgress, 'onProgress')
    listeners.add(onProgress ?? (() => undefined))
    const { scope } = this.#coordinator
    const either = AbortSignal.any([this.signal, ...(signal ? [signal] : [])])
    return this.#withData(({ files }) =>
      new Download(files, file, scope?.access.bind(scope), either, listeners.emit.bind(listeners)).run(),
    )
  }

  /** Deletes an attached file here and, in the background, on the daemon. The document is not changed. */
  async deleteAttachment(attachment: Attachment): Promise<void> {
    if (this.reopener) return this.reopener.reopen((doc) => doc.deleteAttachment(attachment))
    const file = { ...checkAttachment(attachment), name: this.name }
    await this.#withData(({ files, account }) => deleteFile(files, file, account.servers.length > 0))
  }

  /**
   * Removes an attached file from this device, and leaves it on the daemon, from where `attachment` downloads it again. It rejects
   * unless a daemon confirms that it has the file.
   */
  async forgetAttachment(attachment: Attachment): Promise<void> {
    const file = { ...checkAttachment(attachment), name: this.name }
    await this.#withData(({ files }) => forgetFile(files, file, this.confirmAttachment.bind(this)))
  }

  /**
   * Rejects unless a daemon has this file of the document.
   * @internal
   */
  confirmAttachment(file: Attachment): Promise<void> {
    const { scope } = this.#coordinator
    return confirmOnDaemon({ ...file, name: this.name }, scope?.access.bind(scope), this.signal)
  }

  /**
   * Stores the edits and files so far, without waiting for the daemon. What is unsent is sent in the background, or after the next start. It
   * rejects if edits are neither stored nor synced.
   */
  close(): Promise<void> {
    const close = () => this.#coordinator.close()
    // The pause lets the caller of `attach` write the reference into the document.
    return this.#attaching.size === 0
      ? close()
      : Promise.allSettled(this.#attaching)
          .then(() => new Promise((resolve) => setTimeout(resolve)))
          .then(close)
  }

  /** Closes it at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Like `close`, but the token is not used again.
   * @internal
   */
  signOut(): Promise<void> {
    return this.#coordinator.close(false)
  }

  /** The work goes on even if the document is closed meanwhile. */
  async #withData<Result>(work: (data: LocalData) => Promise<Result>): Promise<Result> {
    const hub = this.#coordinator.hub.retain()
    try {
      await hub.data.whenLoaded()
      return await work(hub.data)
    } finally {
      hub.release()
    }
  }
}

/** Loads the local copy of a document, which is empty at first, and starts to sync it. It does not wait for the daemon. */
export function open(options: OpenOptions): Promise<SyncedDoc> {
  return openWith(options, undefined)
}

/**
 * Like `open`, with a source of tokens in the place of the option.
 * @internal
 */
export async function openWith(options: OpenOptions, token: TokenSource | undefined): Promise<SyncedDoc> {
  const name = checkString(checkOptions(options, ['name', ...SYNC_OPTIONS]).name, 'name')
  const settings = checkSettings(options, token)
  await init()
  checkName(name)
  return SyncedDoc.start(name, await signIn(settings, { name, isPrefix: false }), settings.target)
}
