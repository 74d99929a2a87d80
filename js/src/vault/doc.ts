import { checkContent, checkMediaType, checkSize, type Attachment } from '../attachments/attachment.js'
import { forgetFile } from '../attachments/forget.js'
import { checkOptions, checkString, invalidArgument } from '../check.js'
import { covers, versionOf } from '../generated/bindings.js'
import { newFileKey } from '../generated/vault-bindings.js'
import { SyncedDoc, type AttachmentOptions } from '../open.js'
import { DELETED, isRefusal, lossError, SyncError, type Status } from '../status.js'
import { unsentIn } from '../sync/doc-state.js'
import type { Hub } from '../sync/hub.js'
import { StatusSource, type Reading } from '../sync/status-source.js'
import { coalesce } from '../tasks.js'
import type { Presence, Unsubscribe } from '../types.js'
import type { Bridge } from './bridge.js'
import { checkSealed, keepFile, openFile, sealFile, toCarried, type SealedAttachment } from './files.js'
import type { Pair } from './pair.js'
import { SealedPresence } from './presence.js'

/** What a document needs of its vault. */
export interface Owner {
  readonly bridge: Bridge
  onChange(listener: () => void): Unsubscribe
  discard(name: string): Promise<void>
}

export function refuseReuse(): Promise<never> {
  return Promise.reject(
    invalidArgument('a vault cannot reuse the name of a deleted document; choose another name'),
  )
}

/** A document of a vault. It is stored as one without a server, and takes all else from its carrier. */
export class VaultDoc extends SyncedDoc {
  readonly #owner: Owner
  readonly #status = new StatusSource(this.#read.bind(this))
  /** @internal */
  override readonly sealsFiles = true
  readonly #attaching = new Set<Promise<unknown>>()
  #link: { pair: Pair; carrier: SyncedDoc; presence: SealedPresence; unsubscribe: Unsubscribe } | undefined
  #closing: Promise<void> | undefined

  /** @internal */
  constructor(name: string, hub: Hub, owner: Owner) {
    super(name, hub)
    this.#owner = owner
  }

  /**
   * It must follow the start of the document, and come before its first edit.
   * @internal
   */
  async connect(): Promise<void> {
    const { bridge } = this.#owner
    const { membership } = bridge.sides
    const pair = bridge.acquire(bridge.carrierOf(this.name))
    const carrier = await pair.ready
    const takeOwnId = () => {
      const [{ raw }, author] = [this.engine, membership.keyring.author(this.id)]
      if (author !== this.id) raw.setAuthor(author)
    }
    takeOwnId()
    const emit = coalesce(this.#status.emit.bind(this.#status))
    this.engine.onUpdate((source) => {
      if (source === 'local') pair.noteEdit()
      else takeOwnId() // a copy that has been replaced has a new id
      emit()
    })
    super.onStatus(emit)
    this.#link = {
      pair,
      carrier,
      presence: new SealedPresence(this.id, pair, carrier, membership),
      unsubscribe: this.#owner.onChange(emit),
    }
    this.signal.addEventListener('abort', () => void this.close().catch(() => undefined))
  }

  override get presence(): Presence {
    return this.#link?.presence.presence ?? super.presence
  }

  override get status(): Status {
    return this.#status.status
  }

  override onStatus(listener: (status: Status) => void): Unsubscribe {
    return this.#status.subscribe(listener)
  }

  override async whenStored(): Promise<void> {
    await super.whenStored()
    await this.#owner.bridge.sides.membership.storeKey()
  }

  override async whenSynced(): Promise<void> {
    await this.whenStored().catch(() => undefined) // a daemon can take what the store has no room for
    if (!this.signal.aborted) await this.#link?.pair.flush()
    await this.#status.until(() => {
      if (this.signal.aborted) return this.signal.reason as SyncError
      const { state, error } = this.status
      if (isRefusal(error)) return error
      // The carrier may still have the changes that the store has lost of the document.
      const { loss } = this.#owner.bridge.sides.plain.states.get(this.name)
      const hasReadCarrier = this.#link?.carrier.status.state === 'synced' && this.#link.pair.isSettled
      if (loss !== undefined && hasReadCarrier) return lossError(loss.code)
      return state === 'synced'
    })
  }

  override reuseName(): Promise<boolean> {
    return refuseReuse()
  }

  override retry(): void {
    this.#carrier.retry()
  }

  override discard(): Promise<void> {
    return this.#owner.discard(this.name)
  }

  override reviewUnsent(): Promise<never> {
    return Promise.reject(
      invalidArgument('the daemon cannot read the documents of a vault, so their edits cannot be reviewed'),
    )
  }

  override async attach(
    file: Blob | Uint8Array,
    options: { type?: string | undefined } = {},
  ): Promise<SealedAttachment> {
    const { type } = checkOptions(options, ['type'])
    const blob = checkSize(checkContent(file))
    if (this.reopener) {
      const attached = await this.reopener.reopen((doc) => doc.attach(blob, { type }))
      return checkSealed(attached, this.#carrierId)
    }
    const [key, carrier] = [newFileKey(), this.#writableCarrier]
    const mediaType = checkMediaType(type === undefined ? blob.type : checkString(type, 'type'))
    const storing = sealFile(blob, key).then(async (sealed) => {
      const carried = await carrier.attach(sealed)
      await this.#keep(carried, sealed)
      return carried
    })
    const attaching = this.#owner.bridge.sides.plain.whileStoring(storing)
    this.#attaching.add(attaching)
    const { hash, copy } = await attaching.finally(() => this.#attaching.delete(attaching))
    return { hash, size: blob.size, type: mediaType, copy, key, of: this.#carrierId }
  }

  override async attachment(attachment: Attachment, options: AttachmentOptions = {}): Promise<Blob> {
    const [reference, { signal, onProgress }] = [
      checkSealed(attachment, this.#carrierId),
      checkOptions(options, ['signal', 'onProgress']),
    ]
    const carried = toCarried(reference)
    const carrier = this.#carrier
    const kept = this.#owner.bridge.sides.plain.files.get({ ...carried, name: this.name })
    if (kept?.state === 'stored') return openFile(await super.attachment(carried, options), reference)

    const either = AbortSignal.any([this.signal, ...(signal ? [signal] : [])])
    const downloaded = await carrier.attachment(carried, { signal: either, onProgress })
    const file = await openFile(downloaded, reference)
    // The carrier keeps its copy too, and gives that back to a daemon which has lost it.
    await this.#keep(carried, downloaded)
    return file
  }

  /** Deletes an attached file here and on the daemon. Devices that have read it keep it. */
  override async deleteAttachment(attachment: Attachment): Promise<void> {
    if (this.reopener) return this.reopener.reopen((doc) => doc.deleteAttachment(attachment))
    const carried = toCarried(checkSealed(attachment, this.#carrierId))
    await this.#writableCarrier.deleteAttachment(carried)
    await super.deleteAttachment(carried)
  }

  override async forgetAttachment(attachment: Attachment): Promise<void> {
    const carried = toCarried(checkSealed(attachment, this.#carrierId))
    const { files } = this.#owner.bridge.sides.plain
    const carrier = this.#carrier
    await carrier.forgetAttachment(carried)
    // The daemon knows the file only under the carrier's name.
    await forgetFile(files, { ...carried, name: this.name }, carrier.confirmAttachment.bind(carrier))
  }

  override close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  /** Without room for this copy, the carrier still has its own. */
  #keep(carried: Attachment, sealed: Blob): Promise<boolean> {
    return keepFile(this.#owner.bridge.sides.plain.files, { ...carried, name: this.name }, sealed).then(
      () => true,
      () => false,
    )
  }

  get #carrierId(): string {
    return this.#owner.bridge.carrierOf(this.name)
  }

  get #carrier(): SyncedDoc {
    this.signal.throwIfAborted()
    if (this.#link === undefined) throw new SyncError({ code: 'closed', message: 'the document is not open' })
    return this.#link.carrier
  }

  get #writableCarrier(): SyncedDoc {
    const refusal = this.#owner.bridge.sides.membership.writeRefusal
    if (refusal !== undefined) throw new SyncError(refusal)
    return this.#carrier
  }

  async #close(): Promise<void> {
    // The pause lets the caller of `attach` write the reference into the document.
    if (this.#attaching.size > 0)
      await Promise.allSettled(this.#attaching).then(() => new Promise((resolve) => setTimeout(resolve)))
    const link = this.#link
    link?.presence.close()
    link?.unsubscribe()
    try {
      await super.close()
    } finally {
      await link?.pair.flush().finally(this.#owner.bridge.release.bind(this.#owner.bridge, link.pair))
      this.#status.emit()
    }
  }

  #read(): Reading {
    const own = super.status
    if (this.#link === undefined || this.signal.aborted)
      return { state: 'offline', unsynced: own.unsynced, upload: undefined, error: own.error }
    const [{ pair, carrier }, { membership, problems, sealed }] = [this.#link, this.#owner.bridge.sides]
    const { state, upload, error } = carrier.status
    const isCurrent = () =>
      membership.isSynced &&
      pair.isSettled &&
      !problems.isInDoubt(pair.id) &&
      covers(versionOf(this.engine.raw), pair.version)
    // Whether a deletion counts depends on its proof.
    const carried = error?.code === DELETED.code ? undefined : error
    const [problem] = problems.list(pair.id)
    return {
      state: state === 'synced' && (isRefusal(problem) || !isCurrent()) ? 'syncing' : state,
      unsynced: own.unsynced + unsentIn(sealed.states.get(carrier.name)).attachments,
      upload,
      canWrite: membership.writeRefusal === undefined && carrier.status.canWrite,
      error: own.error ?? membership.exclusion ?? carried ?? membership.refusal ?? problem,
    }
  }
}
