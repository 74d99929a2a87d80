// Lists what is unsent on this device, and removes the local data of users.

import { checkFunction, checkOptions, checkString } from './check.js'
import { confirmAndLeave, lastKeyOf, type Confirm } from './losses.js'
import { init } from './init.js'
import { forgetVaults, reopenVault } from './known-vaults.js'
import {
  accountsAt,
  belongsTo,
  exclusively,
  isPersonal,
  listAccounts,
  removeAccount,
  type Account,
} from './storage/accounts.js'
import { NESTED_ACCOUNT, NestedStore, VAULT_KEYS } from './storage/nested.js'
import { explain, isTolerable, LOGGED_OUT, rethrow } from './storage/partition.js'
import type { OldCopy, Store } from './storage/store.js'
import { Hub } from './sync/hub.js'
import { countEdits } from './sync/moves.js'
import { addressOf } from './sync/server.js'
import { parseServers, storeOf, type SyncOptions } from './sync/sign-in.js'
import type { Unsent } from './status.js'

/** Selects local data. Without `server` and `user`, it is all that is on this device. */
export type LocalDataOptions = Pick<SyncOptions, 'server' | 'user' | 'directory' | 'store'>

export interface LogOutOptions extends LocalDataOptions {
  /** It is asked about unsent changes and a member's last key to a vault, and returns whether to drop them. Without it, `logOut` rejects then. */
  confirm?: Confirm | undefined
}

/** What is listed in place of the name of a document that is not the present user's. */
const WITHHELD_NAME = "(another user's document)"

/** The selected data, while it is open in this tab. */
interface Selection {
  store: Store
  hubs: Hub[]
  /** The decrypted documents of their vaults. */
  vaults: Hub[]
  /** The vaults that they have keys for. */
  keys: { hub: Hub; id: string }[]
  /** Those of the hubs and vaults that are not the present user's, so that their names must not be shown. */
  foreign: Set<Hub>
  /** Nobody knows whose these are, so they are always selected. */
  old: Map<string, OldCopy>
}

async function withSelection<Result>(
  { server, user, ...place }: LocalDataOptions,
  work: (selection: Selection) => Promise<Result>,
): Promise<Result> {
  const addresses = parseServers(server, 'server').map(addressOf)
  if (user !== undefined) checkString(user, 'user')
  const store = storeOf(place)
  await init()
  const orNone =
    <Empty>(empty: Empty) =>
    (cause: unknown) =>
      isTolerable(explain(cause)) ? empty : rethrow(cause)
  const [stored, old] = await Promise.all([
    listAccounts(store).catch(orNone([])),
    store.oldCopies().catch(orNone(new Map<string, OldCopy>())),
  ])
  // An account that is in use may have found no room in the store, or no store.
  const all = [
    ...new Map([...Hub.accountsIn(store), ...stored].map((account) => [account.id, account])).values(),
  ]
  const isUsers = (account: Account) => user === undefined || belongsTo(account, user)
  // If the app does not say who is present, it is the user who has opened something last.
  const last = stored.find(isPersonal)
  const present = user ?? last?.user ?? last?.subject
  const isForeign = ({ data: { account } }: Hub) =>
    present !== undefined && isPersonal(account) && !belongsTo(account, present)
  const hubs = (server === undefined ? all : accountsAt(all, addresses))
    .filter(isUsers)
    .map((account) => Hub.acquire(store, account))
  const foreign = new Set(hubs.filter(isForeign))
  const vaults: Hub[] = []
  const keys: Selection['keys'] = []
  try {
    for (const hub of hubs) {
      for (const [, id = ''] of await hub.data.partition.keys([VAULT_KEYS]).catch(orNone([]))) {
        keys.push({ hub, id })
        const vault = Hub.acquire(new NestedStore(store, hub.data.account, id), NESTED_ACCOUNT)
        vaults.push(vault)
        if (foreign.has(hub)) foreign.add(vault)
      }
    }
    return await work({ store, hubs, vaults, keys, foreign, old })
  } finally {
    for (const hub of [...hubs, ...vaults]) hub.release()
  }
}

async function unsentIn({ hubs, vaults, foreign, old }: Selection): Promise<Unsent[]> {
  const found: Unsent[] = []
  for (const hub of [...vaults, ...hubs]) {
    const { data } = hub
    await data.copies.settle()
    // Other processes do not announce their writes.
    await data.reload().catch((cause: unknown) => isTolerable(explain(cause)) || rethrow(cause))
    const unsent = [
      ...data.states.unsent(),
      ...data.states.dropped(),
      ...Array.from(data.copies.unreadable, ([name, error]) => ({ name, edits: 1, attachments: 0, error })),
    ]
    for (const each of unsent)
      found.push(
        foreign.has(hub) ? { name: WITHHELD_NAME, edits: each.edits, attachments: each.attachments } : each,
      )
  }
  for (const [id, copy] of old) {
    const edits = await countEdits(copy)
    if (edits > 0) found.push({ name: copy.name ?? id, edits, attachments: 0 })
  }
  return found
}

async function lastKeysIn({ keys }: Selection): Promise<Unsent[]> {
  const check = async ({ hub, id }: Selection['keys'][number]) => {
    // Only an open vault can tell whether the member still has another device.
    const vault = [...hub.data.vaults].find((open) => open.id === id)
    return (await vault?.isDeviceSpare()) ? [] : [lastKeyOf(id)]
  }
  return (await Promise.all(keys.map(check))).flat()
}

async function confirmAndRemove(selection: Selection, confirm: Confirm | undefined): Promise<boolean> {
  const findLosses = async () => {
    // This may wait for a daemon, so the edits are counted after it.
    const keys = await lastKeysIn(selection)
    return [...(await unsentIn(selection)), ...keys]
  }
  const { store, hubs, old } = selection
  const openVaults = hubs.flatMap(({ data }) => [...data.vaults])
  if (!(await confirmAndLeave(findLosses, openVaults, confirm))) return false
  await exclusively(async () => {
    for (const { data } of hubs) {
      await removeAccount(store, data.account.id).catch(
        (cause: unknown) => explain(cause).code === 'storage-unavailable' || rethrow(cause),
      )
      data.end(LOGGED_OUT)
      forgetVaults(data)
    }
  })
  for (const copy of old.values()) await copy.remove()
  return true
}

/** The local documents with changes that no daemon has, whether or not they are open. */
export async function listUnsent(options: LocalDataOptions = {}): Promise<Unsent[]> {
  return withSelection(checkOptions(options, ['server', 'user', 'directory', 'store']), unsentIn)
}

/**
 * Removes local data, and closes and empties its documents and workspaces in all tabs. If anything would be lost, it first asks `confirm`.
 * Resolves with whether the data is removed.
 */
export async function logOut(options: LogOutOptions = {}): Promise<boolean> {
  const { confirm } = checkOptions(options, ['server', 'user', 'directory', 'store', 'confirm'])
  if (confirm !== undefined) checkFunction(confirm, 'confirm')
  return withSelection(options, async (selection) => {
    // Only an open vault can tell whether its key is a spare one, and tell the other devices that this one has left.
    const reopened = await Promise.all(selection.keys.map(({ hub, id }) => reopenVault(hub, id)))
    try {
      return await confirmAndRemove(selection, confirm)
    } finally {
      await Promise.allSettled(reopened.map(async (vault) => vault?.close()))
    }
  })
}
