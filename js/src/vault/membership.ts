import { Backoff } from '../backoff.js'
import { isEqual } from '../equal.js'
import type { RawKeyring } from '../generated/vault-bindings.js'
import { Listeners } from '../listeners.js'
import type { SyncedDoc } from '../open.js'
import { isRefusal, type StatusError } from '../status.js'
import { isTolerable, type Partition } from '../storage/partition.js'
import type { LocalData } from '../sync/local-data.js'
import { coalesce, sleep, unref, type Timer } from '../tasks.js'
import type { Unsubscribe } from '../types.js'
import { DELETIONS, ENTRIES, entriesOf, entryOf, writeEntries } from './carrier.js'
import { recordsOf, saveDevice, saveDeviceBeforeExit, saveRecords } from './device.js'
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

/** Timers stand still while a device sleeps, so the clock is read at least this often. */
const MAX_TIMER_MS = 60_000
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

/** Keeps the keyring, its stored records and their carrier in step. It also has the signed deletions. */
export class Membership {
  readonly keyring: RawKeyring
  readonly #partition: Partition
  readonly #members: SyncedDoc
  /** The carrier in which release 0.3.0 has stored the signed deletions. It is only read. */
  readonly #deletions: SyncedDoc
  readonly #deletionKeys = new Set<string>()
  readonly #newDeletions = new Listeners<string>()
  readonly #stopWatchingStore: Unsubscribe
  readonly #changes = new Listeners<undefined>()
  readonly #saved: Set<string>
  #faults: [key: string, fault: Fault][] = []
  #saving: Promise<unknown> | undefined
  #list: readonly Member[] = []
  #expiryTimer: Timer | undefined
  #isKeyStored = true
  #isClosed = false

  /** The records that the keyring has are in the store already. */
  constructor(keyring: RawKeyring, data: LocalData, members: SyncedDoc, deletions: SyncedDoc) {
    this.keyring = keyring
    this.#partition = data.partition
    this.#members = members
    this.#deletions = deletions
    this.#saved = new Set(recordsOf(keyring).keys())
    const updateSoon = coalesce(this.#update.bind(this))
    members.onChange(updateSoon)
    deletions.onChange(() => {
      // Earlier releases overwrite a deletion when they sign it again.
      this.#deletionKeys.clear()
      updateSoon()
    })
    this.#stopWatchingStore = data.store.onCleared((isDeliberate) => {
      if (!isDeliberate) void this.#saveKeyAgain()
    })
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

  /** Whether this device has been removed, and a daemon has the record of that. */
  get isRemovalKnown(): boolean {
    return this.access === 'removed' && this.#members.status.unsynced === 0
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

  /** The listener is called with the carrier of each deletion that arrives. */
  onDeletion(listener: (carrier: string) => void): Unsubscribe {
    return this.#newDeletions.add(listener)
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

  async publishDeletion(key: string, bytes: Uint8Array): Promise<void> {
    this.keyring.addDeletion(key, bytes)
    writeEntries(this.#members, [[key, bytes]], [], DELETIONS)
    await this.#members.whenStored().catch(() => undefined) // the status has the error
  }

  /** Writes the key of this device if the store has lost it. Without the key, no stored document can be opened. */
  async storeKey(): Promise<void> {
    if (this.#isKeyStored) return
    await saveDevice(this.#partition, this.keyring)
    this.#isKeyStored = true
  }

  saveBeforeExit(): void {
    if (!this.#isKeyStored) saveDeviceBeforeExit(this.#partition, this.keyring).catch(() => undefined)
  }

  /** Resolves when this device and a daemon have the same records. */
  async whenSynced(): Promise<void> {
    await this.#members.whenSynced()
    this.#update()
  }

  /** Removes the records with certain faults from the carrier. */
  clean(isRemoved: (fault: Fault) => boolean): void {
    const keys = this.#faults.flatMap(([key, fault]) => (isRemoved(fault) ? [key] : []))
    if (keys.length > 0) writeEntries(this.#members, [], keys)
    this.#update()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#expiryTimer)
    this.#stopWatchingStore()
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
    this.#readDeletions(this.#members, DELETIONS)
    this.#readDeletions(this.#deletions, ENTRIES)
    this.keyring.settleDevices()

    const records = [...recordsOf(this.keyring)]
    const lacking = records.filter(([key, bytes]) => !isEqual(held.get(key), bytes))
    if (lacking.length > 0) this.#writeRecords(lacking)
    this.#save(records.filter(([key]) => !this.#saved.has(key)))
    this.#watchExpiry()
    this.#emit()
  }

  #writeRecords(records: [key: string, bytes: Uint8Array][]): void {
    const owed = this.keyring.owedDeletions() as [string, Uint8Array][]
    const lacking = owed.filter(([key]) => entryOf(this.#members, key, DELETIONS) === undefined)
    // A removal must not arrive without the deletions that it adopts.
    this.#members.transact(() => {
      writeEntries(this.#members, records)
      if (lacking.length > 0) writeEntries(this.#members, lacking, [], DELETIONS)
    })
  }

  #readDeletions(source: SyncedDoc, map: string): void {
    for (const key of source.map(map).keys()) {
      if (this.#deletionKeys.has(key)) continue
      this.#deletionKeys.add(key)
      const carrier = this.keyring.addDeletion(key, entryOf(source, key, map) ?? new Uint8Array())
      if (carrier !== undefined) this.#newDeletions.emit(carrier)
    }
  }

  /** After the browser has evicted the store, the key of this device is only in memory. */
  async #saveKeyAgain(): Promise<void> {
    this.#isKeyStored = false
    const backoff = new Backoff()
    while (!this.#isClosed && !this.#members.signal.aborted) {
      try {
        await this.storeKey()
        return
      } catch {
        // The carriers report the state of the store.
        await sleep(backoff.next(), this.#members.signal)
      }
    }
  }

  #watchExpiry(): void {
    clearTimeout(this.#expiryTimer)
    const expiry = this.keyring.nextExpiry()
    if (expiry === undefined) return
    this.#expiryTimer = unref(
      setTimeout(this.#update.bind(this), Math.min(expiry - Date.now(), MAX_TIMER_MS)),
    )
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
