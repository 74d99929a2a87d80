import { confirmAndLeave, lastKeyOf, type Confirm } from '../losses.js'
import type { StatusError, Unsent } from '../status.js'
import { VAULT_DATA, VAULT_KEYS } from '../storage/nested.js'
import { resetCopy } from '../sync/changes.js'
import type { OpenVault } from '../sync/local-data.js'
import { sleep } from '../tasks.js'
import type { Sides } from './actions.js'

const ANSWER_WITHIN_MS = 5000
const DROPPED: StatusError = { code: 'logged-out', message: 'the vault has been removed from this device' }

/** What a departure needs of its vault. */
interface Owner {
  readonly isClosing: boolean
  unsent(): Unsent[]
  whenSynced(): Promise<void>
  close(): Promise<void>
}

/** Takes this device out of a vault, when the user logs out or drops the vault. */
export class Departure implements OpenVault {
  readonly id: string
  readonly #sides: Sides
  readonly #owner: Owner
  #hasWaited = false

  constructor(sides: Sides, owner: Owner) {
    this.id = sides.membership.keyring.vault()
    this.#sides = sides
    this.#owner = owner
  }

  get isClosing(): boolean {
    return this.#owner.isClosing
  }

  async isDeviceSpare(): Promise<boolean> {
    const { membership } = this.#sides
    // A removal is final, and a daemon may no longer answer such a device.
    if (membership.isRemovalKnown) return true
    // The member's other devices may have left since this one was last online.
    if (!(await this.#succeedsInTime(membership.whenSynced()))) return false
    if (membership.exclusion !== undefined || !membership.hasKeys) return true
    // A daemon may have lost documents that count as sent, and that only this device can give back.
    if (!(await this.#succeedsInTime(this.#owner.whenSynced()))) return false
    const own = membership.keyring.device()
    const devices = membership
      .list()
      .map((member) => member.devices.filter(({ standing }) => standing === 'active'))
    return !devices.some((active) => active.length === 1 && active[0]?.id === own)
  }

  async leave(): Promise<boolean> {
    if (this.#sides.membership.isRemovalKnown) return true
    try {
      await this.#sides.membership.change((keyring) => {
        keyring.remove(keyring.device())
      })
    } catch {
      // This device is no member, or its store has failed. Neither is a reason to keep the user logged in.
    }
    return this.#succeedsInTime(this.#sides.membership.whenSynced())
  }

  close(): Promise<void> {
    return this.#owner.close()
  }

  /** Removes the vault from this device, unless the user objects. The caller keeps the carriers' hub running. */
  async drop(confirm: Confirm | undefined): Promise<boolean> {
    const { plain, sealed, carriers } = this.#sides
    if (!(await confirmAndLeave(this.#findLosses.bind(this), [this], confirm))) return false
    plain.end(DROPPED)
    const open = [...sealed.vaults].filter(({ id }) => id === this.id)
    await Promise.allSettled(open.map((vault) => vault.close()))

    // The key goes after the documents, so that an interrupted call can be repeated.
    await sealed.partition.write([{ key: [VAULT_DATA, this.id], isTree: true }])
    for (const name of [...sealed.catalogue.entries.keys()]) {
      if (!name.startsWith(carriers.prefix)) continue
      await sealed.files.removeAll(name)
      await resetCopy(sealed, name)
      sealed.states.noteDiscard(name)
    }
    await sealed.partition.write([{ key: [VAULT_KEYS, this.id] }])
    return true
  }

  async #findLosses(): Promise<Unsent[]> {
    const keys = (await this.isDeviceSpare()) ? [] : [lastKeyOf(this.id)]
    await this.#sides.plain.copies.settle()
    return [...this.#owner.unsent(), ...keys]
  }

  async #succeedsInTime(work: Promise<void>): Promise<boolean> {
    const outcome = work.then(
      () => true,
      () => false,
    )
    // One logout has several such steps, and an offline user should wait for only the first.
    const isOffline = ['offline', 'connecting'].includes(this.#sides.carriers.status.state)
    if (this.#hasWaited && isOffline) return false
    this.#hasWaited = true

    const waiting = new AbortController()
    const timeout = sleep(ANSWER_WITHIN_MS, waiting.signal).then(() => false)
    const hasSucceeded = await Promise.race([outcome, timeout])
    waiting.abort()
    return hasSucceeded
  }
}
