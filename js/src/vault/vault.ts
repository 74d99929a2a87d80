import { checkOptions, checkString, wrongType } from '../check.js'
import { checkName } from '../generated/bindings.js'
import { Listeners } from '../listeners.js'
import type { Confirm } from '../losses.js'
import type { SyncedDoc } from '../open.js'
import {
  isRefusal,
  lossError,
  named,
  SyncError,
  type Status,
  type StatusError,
  type Unsent,
} from '../status.js'
import { discardChanges } from '../sync/changes.js'
import { unsentIn } from '../sync/doc-state.js'
import type { Hub } from '../sync/hub.js'
import { StatusSource, type Reading } from '../sync/status-source.js'
import { Tally } from '../tally.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { Workspace, type Listed } from '../workspace.js'
import type { IndexOptions } from '../workspace/rows.js'
import { Admissions } from './admissions.js'
import { Bridge } from './bridge.js'
import { Departure } from './departure.js'
import { refuseReuse, VaultDoc } from './doc.js'
import type { Access, Member, Membership } from './membership.js'
import { Problems, type Fault, type Problem } from './problems.js'

const CLOSED: StatusError = { code: 'closed', message: 'the vault is closed' }
const SYNCED_KEY = ['synced', 'vault']

export interface DeviceInvitationOptions {
  /** What the members will see of the device or the person. */
  name: string
  /** The page that calls `joinVault`. The result is then a link to it, with the secret after the `#`. */
  url?: string | URL | undefined
  /** How long the invitation is valid, in milliseconds. The default is a week. */
  lifetimeMs?: number | undefined
}

export interface InvitationOptions extends DeviceInvitationOptions {
  role: 'reader' | 'writer'
}

/** The encrypted side of a vault, once it is open. The hubs have been acquired for the vault. */
export interface Parts {
  readonly plain: Hub
  readonly sealed: Hub
  readonly carriers: Workspace
  readonly membership: Membership
}

/** A workspace whose documents only the devices of its members can read or write. Their names need no prefix. */
export class Vault<Row = unknown> extends Workspace<Row> {
  /** Keep it to open the vault again. It is no secret. */
  readonly id: string
  /** The id of this device among the members' devices. */
  readonly device: string
  readonly #parts: Parts
  readonly #bridge: Bridge
  readonly #admissions: Admissions
  readonly #departure: Departure
  readonly #status = new StatusSource(this.#read.bind(this))
  readonly #changes = new Listeners<undefined>()
  readonly #updateSoon = coalesce(this.#update.bind(this))
  readonly #problems = new Problems(this.#updateSoon)
  /** For each carrier, the unsent changes that its document does not count. */
  readonly #unsentInCarriers = new Tally()
  #stopCounting: Unsubscribe[] = []
  #hasSynced = false
  #endedBy: StatusError | undefined
  #closing: Promise<void> | undefined

  private constructor(parts: Parts, index: IndexOptions<Row> | undefined) {
    super('', parts.plain.retain(), index)
    const { plain, sealed, carriers, membership } = parts
    this.id = membership.keyring.vault()
    this.device = membership.keyring.device()
    this.#parts = parts
    this.#bridge = new Bridge(
      { plain: plain.data, sealed: sealed.data, carriers, membership, problems: this.#problems },
      this.#updateSoon,
    )
    this.#admissions = new Admissions(this.#bridge, this.#updateSoon)
    this.#departure = new Departure(this.#bridge.sides, this)
  }

  /** @internal */
  static async assemble<Row>(parts: Parts, index: IndexOptions<Row> | undefined): Promise<Vault<Row>> {
    const vault = new Vault(parts, index)
    try {
      await vault.#start()
    } catch (cause) {
      await vault.close()
      throw cause
    }
    return vault
  }

  /** The role of this device, or why it has none. */
  get access(): Access {
    return this.#parts.membership.access
  }

  /** It counts the unsent changes of this vault, and stays the same object until something in it changes. */
  override get status(): Status {
    return this.#status.status
  }

  override onStatus(listener: (status: Status) => void): Unsubscribe {
    return this.#status.subscribe(listener)
  }

  /**
   * All members with their devices, also removed and invited ones, but without expired invitations and devices that have logged out.
   * It stays the same array until something in it changes.
   */
  members(): readonly Member[] {
    return this.#parts.membership.list()
  }

  /** Calls the listener with the members, at once and after each change. */
  onMembers(listener: (members: readonly Member[]) => void): Unsubscribe {
    let last = this.members()
    listener(last)
    return this.#parts.membership.onChange(() => {
      if (this.members() !== last) listener((last = this.members()))
    })
  }

  /** The member who edits under a replica id, such as an author of a change or a peer of a presence, with only that device. */
  authorOf(replica: string): Member | undefined {
    return this.#parts.membership.authorOf(checkString(replica, 'replica'))
  }

  /** Invites a new member, also offline. A device of the owner has to be online to admit them. */
  async invite(options: InvitationOptions): Promise<string> {
    const { role, ...rest } = checkOptions(options, ['role', 'name', 'url', 'lifetimeMs'])
    if (!['reader', 'writer'].includes(role)) throw wrongType('role', '"reader" or "writer"', role)
    const invitation = await this.#invite(role === 'writer', rest)
    // The invited device downloads the carriers while it waits, and later gets the keys to all that it has.
    await this.#bridge.scrub()
    return invitation
  }

  /** Invites another device of this member. Any device of that member or of the owner admits it. */
  async inviteDevice(options: DeviceInvitationOptions): Promise<string> {
    return this.#invite(undefined, checkOptions(options, ['name', 'url', 'lifetimeMs']))
  }

  /** Removes a member with all devices, one device, or an invitation, and rotates the key. It works offline. */
  async remove(id: string): Promise<void> {
    checkString(id, 'id')
    // A device that removes itself could not seal its last edits afterwards.
    await this.#open.flush()
    await this.#parts.membership.change((keyring) => {
      keyring.remove(id)
    })
  }

  /** Resolves when this device has been admitted. It rejects if its invitation is no longer valid, or a daemon refuses it. */
  whenAdmitted(): Promise<void> {
    return this.#status.until(
      () =>
        this.#end ??
        this.#parts.membership.exclusion ??
        (this.access !== 'waiting' || (this.#refusal ?? false)),
    )
  }

  /** What keeps documents from syncing now, and what has been skipped since the vault was opened. */
  problems(): Problem[] {
    return this.#problems.list()
  }

  /** Forgets the problems so far. A writer also removes forged and damaged entries. One that lacks its key stays, and is read when that arrives. */
  dismissProblems(): Promise<void> {
    return this.#dismiss(([isFinal]) => isFinal)
  }

  /** Removes every entry that this device cannot read from the daemon. Ask the user first: such an entry may be the last copy of a document. */
  async eraseUnreadable(): Promise<void> {
    const refusal = this.#parts.membership.writeRefusal
    if (refusal !== undefined) throw new SyncError(refusal)
    await this.#dismiss(() => true)
  }

  /** Loads a document. On a device that has never been admitted, it first waits for that. */
  override async open(name: string): Promise<VaultDoc> {
    checkName(checkString(name, 'name'))
    if (!this.#parts.membership.hasKeys) await this.whenAdmitted()
    const doc = await super.open(name)
    if (!(doc instanceof VaultDoc)) throw new TypeError('a vault opens only documents of its own')
    try {
      await doc.connect()
    } catch (cause) {
      await doc.close()
      throw cause
    }
    return doc
  }

  override list(): Listed[] {
    const errors = new Map(this.unsent().map(({ name, error }) => [name, error]))
    // A device that is no longer a member gets no further edits of any document.
    const { exclusion } = this.#parts.membership
    return super.list().map((listed) => {
      const error = listed.error ?? errors.get(listed.name) ?? exclusion
      return error === undefined ? listed : { ...listed, error }
    })
  }

  /** The documents of this vault with changes that no daemon has, sorted by name. */
  override unsent(): Unsent[] {
    const { carriers, membership } = this.#parts
    const byName = new Map(super.unsent().map((unsent) => [unsent.name, unsent]))
    for (const { name: carrier, edits, attachments, error } of carriers.unsent()) {
      const name = carrier.startsWith(carriers.prefix)
        ? this.#bridge.nameOf(carrier.slice(carriers.prefix.length))
        : undefined
      if (name !== undefined)
        byName.set(name, {
          name,
          edits: byName.get(name)?.edits ?? edits,
          attachments,
          ...(error && { error }),
        })
    }
    const explain = (unsent: Unsent): Unsent => {
      const problem =
        this.#problems.list(this.#bridge.carrierOf(unsent.name)).find(isRefusal) ?? membership.writeRefusal
      return problem ? { ...unsent, error: { code: problem.code, message: problem.message } } : unsent
    }
    return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1)).map(explain)
  }

  override async delete(name: string): Promise<void> {
    const refusal = this.#end ?? this.#parts.membership.writeRefusal
    if (refusal !== undefined) throw new SyncError(refusal)
    await super.delete(name)
    await this.#bridge.use(this.#bridge.carrierOf(name), (pair) => pair.flush())
  }

  /** A vault cannot reuse names, so this rejects. */
  override reuseName(): Promise<boolean> {
    return refuseReuse()
  }

  override async forget(name: string): Promise<void> {
    checkName(checkString(name, 'name'))
    const [id, { carriers, plain }] = [this.#open.carrierOf(name), this.#parts]
    if (plain.data.copies.isOpen(name))
      throw new SyncError({
        code: 'in-use',
        message: `${name} is open in this or another tab; close it first`,
      })
    if (this.unsent().some((unsent) => unsent.name === name)) {
      throw new SyncError({
        code: 'unsent-edits',
        message: `${name} has changes that no daemon has; wait until it is synced, or discard them`,
      })
    }
    this.#checkCarried(name, id)
    await this.#bridge.suspend(id, async () => {
      await carriers.forget(carriers.prefix + id)
      await super.forget(name)
    })
  }

  override async discard(name: string): Promise<void> {
    checkName(checkString(name, 'name'))
    const [id, { carriers, plain, sealed }] = [this.#open.carrierOf(name), this.#parts]
    const carrier = carriers.prefix + id
    this.lateEdits.dismiss(name)
    this.#checkCarried(name, id)
    if (
      sealed.data.states.get(carrier).edits > 0 &&
      ['offline', 'connecting'].includes(carriers.status.state)
    ) {
      throw new SyncError({
        code: 'incomplete',
        message: `${name}: only a connected daemon can tell whether it has a copy to return to`,
      })
    }
    await this.#bridge.suspend(id, async () => {
      const uploads = sealed.data.files.pending.filter(
        (file) => file.name === carrier && file.state === 'upload',
      )
      // If a daemon has refused the deletion because it has an unrelated document, the pair then restores that one.
      await carriers.discard(carrier)
      await discardChanges(plain.data, name)
      for (const file of uploads) await plain.data.files.put({ ...file, name }, 'deleted')
    })
  }

  override retry(): void {
    this.#parts.carriers.retry()
  }

  /** Resolves when all documents have caught up and have their rows, and a daemon has all changes, also those of the members. */
  override async whenSynced(): Promise<void> {
    await this.#open.flush()
    await this.whenAdmitted()
    await this.#parts.carriers.whenSynced().catch((error: unknown) => {
      if (!(error instanceof SyncError)) throw error
      if (error.code !== 'deleted') throw new SyncError(this.#end ?? this.#translate(error))
    })
    await this.#status.until(() => {
      const refusal = this.#end ?? this.#refusal
      if (refusal !== undefined) return refusal
      return this.#isCurrent && (this.#loss ?? this.#countUnsent() === 0)
    })
    this.#markSynced()
    await this.whenIndexed()
  }

  override close(): Promise<void> {
    this.#closing ??= Promise.resolve().then(async () => {
      const { plain, sealed, carriers, membership } = this.#parts
      this.#admissions.stop()
      const [closed] = await Promise.allSettled([super.close()])
      if (this.#endedBy === undefined) await this.#bridge.flush()
      for (const stop of this.#stopCounting) stop()
      await this.#bridge.close()
      await membership.close()
      await carriers.close().finally(() => {
        sealed.data.vaults.delete(this.#departure)
        plain.release()
        sealed.release()
        this.#status.emit()
      })
      if (closed.status === 'rejected') throw closed.reason
    })
    return this.#closing
  }

  /** @internal */
  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** @internal */
  drop(confirm: Confirm | undefined): Promise<boolean> {
    const hub = this.#parts.sealed.retain()
    return this.#departure.drop(confirm).finally(hub.release.bind(hub))
  }

  /** @internal */
  protected override createDoc(name: string, hub: Hub): SyncedDoc {
    return new VaultDoc(name, hub, {
      bridge: this.#bridge,
      onChange: this.#changes.add.bind(this.#changes),
      discard: this.discard.bind(this),
    })
  }

  /** @internal */
  protected override get hasAllDocuments(): boolean {
    return this.#hasSynced
  }

  get #end(): StatusError | undefined {
    return this.#endedBy ?? (this.#closing && CLOSED)
  }

  /** Throws once the vault is closed. */
  get #open(): Bridge {
    if (this.#end !== undefined) throw new SyncError(this.#end)
    return this.#bridge
  }

  get #isCurrent(): boolean {
    return (
      this.#parts.membership.isSynced &&
      this.#bridge.isSettled &&
      !this.#problems.isInDoubt() &&
      !this.#admissions.isBusy
    )
  }

  get #refusal(): StatusError | undefined {
    return this.#errors().find(isRefusal)
  }

  /** The error of a document whose unsent changes the store has lost. */
  get #loss(): StatusError | undefined {
    const { states } = this.#parts.plain.data
    for (const name of states.stuckNames) {
      const { loss } = states.get(name)
      if (loss !== undefined) return named(name, lossError(loss.code))
    }
    return undefined
  }

  async #start(): Promise<void> {
    const { plain, carriers, membership } = this.#parts
    this.#hasSynced = (await plain.data.partition.texts(SYNCED_KEY).catch(() => [])).length > 0
    await this.load(undefined)
    await this.#bridge.start()
    this.#admissions.start()
    this.#parts.sealed.data.vaults.add(this.#departure)
    this.#startCounting()
    super.onStatus(this.#updateSoon)
    membership.onStatus(this.#updateSoon)
    carriers.onStatus(this.#updateSoon)
  }

  async #dismiss(isRemoved: (fault: Fault) => boolean): Promise<void> {
    const bridge = this.#open
    const { membership } = this.#parts
    if (membership.writeRefusal === undefined) {
      membership.clean(isRemoved)
      for (const id of this.#problems.reported)
        if (id !== 'members') await bridge.use(id, (pair) => pair.clean(isRemoved))
    }
    this.#problems.dismiss()
    this.#updateSoon()
  }

  async #invite(
    mayWrite: boolean | undefined,
    { name, url, lifetimeMs }: DeviceInvitationOptions,
  ): Promise<string> {
    const link =
      url === undefined ? undefined : new URL(url, (globalThis as { location?: Location }).location?.href)
    if (lifetimeMs !== undefined && !(typeof lifetimeMs === 'number' && lifetimeMs > 0))
      throw wrongType('lifetimeMs', 'a positive number', lifetimeMs)
    checkString(name, 'name')
    const code = await this.#open.sides.membership.change((keyring) =>
      keyring.invite(mayWrite, name, lifetimeMs),
    )
    if (link !== undefined) link.hash += (link.hash === '' ? '' : '/') + code
    return link?.href ?? code
  }

  /** Throws if this device may have the last whole copy of a document. */
  #checkCarried(name: string, id: string): void {
    const { carriers, plain, sealed } = this.#parts
    const isErased =
      sealed.data.catalogue.entries.get(carriers.prefix + id)?.deletion !== undefined &&
      plain.data.catalogue.entries.get(name)?.deletion === undefined
    if (isErased || this.#problems.isIncomplete(id)) {
      throw new SyncError({
        code: 'incomplete',
        message: `${name}: the daemon has no whole copy to return to; copy the document and all its attachments before you delete it`,
      })
    }
  }

  #update(): void {
    const { error, state } = this.#parts.carriers.status
    const ended = this.#parts.sealed.data.ended ?? this.#parts.plain.data.ended
    if (
      this.#closing === undefined &&
      (['logged-out', 'wrong-user', 'user-required'].includes(error?.code ?? '') || ended !== undefined)
    ) {
      this.#endedBy = ended ?? error
      if (this.#endedBy?.code === 'logged-out') this.#parts.plain.data.end(this.#endedBy)
      this.close().catch(() => undefined)
    }
    if (this.#closing === undefined && !this.#hasSynced && state === 'synced' && this.#isCurrent)
      this.#markSynced()
    this.#status.emit()
    this.#changes.emit(undefined)
  }

  #markSynced(): void {
    if (this.#hasSynced) return
    this.#hasSynced = true
    this.publishRows(new Set())
    this.#parts.plain.data.partition
      .write([{ key: [...SYNCED_KEY, 'once'], value: 'true' }])
      .catch(() => undefined)
  }

  #startCounting(): void {
    const { carriers, sealed, plain } = this.#parts
    const countCarrier = (carrier: string) => {
      if (!carrier.startsWith(carriers.prefix)) return
      const { edits, attachments } = unsentIn(sealed.data.states.get(carrier))
      const name = this.#bridge.nameOf(carrier.slice(carriers.prefix.length))
      const isCounted = name !== undefined && plain.data.states.hasUnsent(name)
      // A change of the members counts as one, and so does a deletion.
      this.#unsentInCarriers.set(carrier, attachments + Number(edits > 0 && !isCounted))
    }
    for (const carrier of sealed.data.states.unsentNames) countCarrier(carrier)
    this.#stopCounting = [
      sealed.data.states.onChange(({ name }) => {
        countCarrier(name)
      }),
      plain.data.states.onChange(({ name }) => {
        if (this.#parts.membership.hasKeys) countCarrier(carriers.prefix + this.#bridge.carrierOf(name))
      }),
    ]
  }

  #countUnsent(): number {
    const { sealed, plain } = this.#parts
    sealed.data.states.refresh()
    return plain.data.states.unsentCount + this.#unsentInCarriers.total + this.lateEdits.count
  }

  /** Names the document in the place of its carrier. */
  #translate({ code, message }: StatusError): StatusError {
    return {
      code,
      message: message.replace(
        /^\S*\/([0-9a-f]{32})(?=:)/,
        (carrier, id: string) => this.#bridge.nameOf(id) ?? carrier,
      ),
    }
  }

  #errors(): StatusError[] {
    const { carriers, membership } = this.#parts
    const { error } = carriers.status
    // Whether a deletion counts depends on its proof.
    const carried = error && error.code !== 'deleted' ? this.#translate(error) : undefined
    const problems = this.problems().map(({ code, message, name }) => ({
      code,
      message: name === undefined ? message : `${name}: ${message}`,
    }))
    return [super.status.error, membership.exclusion, carried, membership.refusal, ...problems].flatMap(
      (it) => it ?? [],
    )
  }

  #read(): Reading {
    const { state, upload, canWrite } = this.#parts.carriers.status
    if (this.#closing !== undefined)
      return {
        state: 'offline',
        unsynced: super.status.unsynced,
        upload: undefined,
        error: this.#endedBy ?? this.lateEdits.error,
      }
    const errors = this.#errors()
    const isDone = () => this.#isCurrent && !errors.some(isRefusal)
    return {
      state: state === 'synced' && !isDone() ? 'syncing' : state,
      unsynced: this.#countUnsent(),
      upload,
      canWrite: this.#parts.membership.writeRefusal === undefined && canWrite,
      error: errors[0],
    }
  }
}
