import { isEqual } from '../equal.js'
import type { RawKeyring } from '../generated/vault-bindings.js'
import { Listeners } from '../listeners.js'
import type { SyncedDoc } from '../open.js'
import { isRefusal, SyncError, type StatusError } from '../status.js'
import { isTolerable, type Partition } from '../storage/partition.js'
import { coalesce } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { entriesOf, entryOf, writeEntries } from './carrier.js'
import { recordsOf, saveRecords } from './device.js'
import { errorOf, type Fault } from './problems.js'

export type Role = 'reader' | 'writer' | 'owner'

/** The role of this device, or why it has none. An invitation is `refused` if it was cancelled or used by another device. */
export type Access = Role | 'waiting' | 'expired' | 'refused' | 'removed'

export type Standing = 'active' | 'invited' | 'expired' | 'removed'

/** A device, or an invitation for one. */
export interface Device {
  readonly id: string
  readonly name: string
  readonly standing: Standing
}

/** A person. Removing its id removes all its devices. */
export interface Member extends Device {
  readonly role: Role
  readonly devices: readonly Device[]
}

type RawDevice = [id: string, name: string, standing: Standing]
type RawMember = [...RawDevice, role: Role, devices: RawDevice[]]

const READER: StatusError = { code: 'read-only', message: 'this member may only read the vault' }

function toMember([id, name, standing, role, devices]: RawMember): Member {
  return {
    id,
    name,
    standing,
    role,
    devices: devices.map(([id, name, standing]) => ({ id, name, standing })),
  }
}

/** Keeps the keyring, its stored records and their carrier in step. It also has the proofs of deleted documents. */
export class Membership {
  readonly keyring: RawKeyring
  readonly #partition: Partition
  readonly #members: SyncedDoc
  readonly #deletions: SyncedDoc
  readonly #changes = new Listeners<undefined>()
  readonly #saved: Set<string>
  #faults: [key: string, fault: Fault][] = []
  #saving: Promise<unknown> | undefined
  #list: readonly Member[] = []
  #isClosed = false

  /** The records that the keyring has are in the store already. */
  constructor(keyring: RawKeyring, partition: Partition, members: SyncedDoc, deletions: SyncedDoc) {
    this.keyring = keyring
    this.#partition = partition
    this.#members = members
    this.#deletions = deletions
    this.#saved = new Set(recordsOf(keyring).keys())
    members.onChange(coalesce(this.#update.bind(this)))
    deletions.onChange(this.#emit.bind(this))
    this.#update()
  }

  get access(): Access {
    return (this.keyring.access() as [Access])[0]
  }

  /** Whether this device has ever been admitted. */
  get hasKeys(): boolean {
    return this.keyring.carrier('') !== undefined
  }

  /** Why this device is no member, and will not become one by waiting. */
  get exclusion(): StatusError | undefined {
    const [access, message] = this.keyring.access() as [Access, string]
    return access === 'expired' || access === 'refused' || access === 'removed'
      ? { code: 'not-a-member', message }
      : undefined
  }

  /** Why this device may not change documents. */
  get writeRefusal(): StatusError | undefined {
    const [access, message] = this.keyring.access() as [Access, string]
    return access === 'writer' || access === 'owner'
      ? undefined
      : access === 'reader'
        ? READER
        : { code: 'not-a-member', message }
  }

  /** Nothing may be sealed until the records are stored, because a crash could lose its key. */
  get isSaved(): boolean {
    return this.#saving === undefined
  }

  /** Whether a daemon has all records and proofs from here, and this device has those of the daemon. */
  get isSynced(): boolean {
    return (
      this.isSaved && this.#members.status.state === 'synced' && this.#deletions.status.state === 'synced'
    )
  }

  /** Why the records or the proofs do not sync. */
  get refusal(): StatusError | undefined {
    const [members, deletions] = [this.#members.status, this.#deletions.status]
    const [what, error] =
      isRefusal(members.error) || deletions.unsynced === 0
        ? ['members', members.error]
        : ['deletions', deletions.error]
    return isRefusal(error)
      ? { code: error.code, message: `the list of ${what}: ${error.message}` }
      : undefined
  }

  get errors(): StatusError[] {
    return this.#faults.map(([, fault]) => errorOf(fault))
  }

  /** The result stays the same object until something in it changes. */
  list(): readonly Member[] {
    const list = (this.keyring.members() as RawMember[]).map(toMember)
    return isEqual(list, this.#list) ? this.#list : (this.#list = list)
  }

  authorOf(replica: string): Member | undefined {
    const member = this.keyring.authorOf(replica) as RawMember | undefined
    return member && toMember(member)
  }

  /** The listener is called when keys, members or proofs may have changed. */
  onChange(listener: () => void): Unsubscribe {
    return this.#changes.add(listener)
  }

  /** The listener is called when `isSynced` or `refusal` may have changed. */
  onStatus(listener: () => void): void {
    for (const carrier of [this.#members, this.#deletions]) carrier.onStatus(listener)
  }

  /** Changes the membership, and resolves when that is stored. */
  async change<Result>(change: (keyring: RawKeyring) => Result): Promise<Result> {
    this.#update()
    const result = change(this.keyring)
    this.#update()
    await this.#members.whenStored()
    return result
  }

  provesDeletion(carrier: string): boolean {
    const proof = entryOf(this.#deletions, carrier)
    return proof !== undefined && this.keyring.provesDeletion(carrier, proof)
  }

  async proveDeletion(carrier: string): Promise<void> {
    const refusal = this.writeRefusal
    if (refusal !== undefined) throw new SyncError(refusal)
    await this.#saving
    writeEntries(this.#deletions, [[carrier, this.keyring.sealDeletion(carrier)]])
    await this.#deletions.whenStored().catch(() => undefined) // the status has the error
  }

  /** Takes back the proof of a deletion that no daemon has accepted, so that it cannot vouch for a later one. */
  async withdrawDeletion(carrier: string): Promise<void> {
    if (entryOf(this.#deletions, carrier) === undefined) return
    writeEntries(this.#deletions, [], [carrier])
    await this.#deletions.whenStored().catch(() => undefined) // the status has the error
  }

  /** Removes the records that were not accepted from the carrier. */
  clean(): void {
    if (this.#faults.length > 0)
      writeEntries(
        this.#members,
        [],
        this.#faults.map(([key]) => key),
      )
    this.#update()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#saving
  }

  #emit(): void {
    if (!this.#isClosed) this.#changes.emit(undefined)
  }

  #update(): void {
    if (this.#isClosed) return
    const held = entriesOf(this.#members)
    const faults = this.keyring.addRecords([...held.values()]) as (Fault | undefined)[]
    this.#faults = [...held.keys()].flatMap((key, index) => (faults[index] ? [[key, faults[index]]] : []))
    this.keyring.settle()

    const records = [...recordsOf(this.keyring)]
    const lacking = records.filter(([key, bytes]) => !isEqual(held.get(key), bytes))
    if (lacking.length > 0) writeEntries(this.#members, lacking)
    this.#save(records.filter(([key]) => !this.#saved.has(key)))
    this.#emit()
  }

  #save(records: [string, Uint8Array][]): void {
    if (records.length === 0) return
    for (const [key] of records) this.#saved.add(key)
    const write = saveRecords(this.#partition, this.keyring.vault(), records).catch((error: unknown) => {
      // The carrier has them too, and reports the state of the store. They are tried again with the next change.
      if (!isTolerable(error)) for (const [key] of records) this.#saved.delete(key)
    })
    const saving = (this.#saving = Promise.all([this.#saving, write]).then(() => {
      if (this.#saving === saving) this.#saving = undefined
      this.#emit()
    }))
  }
}
