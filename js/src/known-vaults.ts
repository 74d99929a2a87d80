// Lets `logOut`, which has neither a token nor the code of the vaults, open a vault that this tab has had open.

import type { Hub } from './sync/hub.js'
import type { LocalData } from './sync/local-data.js'

interface Reopened {
  close(): Promise<void>
}

type Opener = (hub: Hub) => Promise<Reopened>

/** By the location of the account, and then by the id of the vault. */
const openers = new Map<string, Map<string, Opener>>()

export function rememberVault({ location }: LocalData, id: string, opener: Opener): void {
  const ofAccount = openers.get(location) ?? new Map<string, Opener>()
  ofAccount.set(id, opener)
  openers.set(location, ofAccount)
}

/** Lets go of the tokens of an account. */
export function forgetVaults({ location }: LocalData): void {
  openers.delete(location)
}

/** Resolves with undefined if the vault is open already, or cannot be opened. */
export async function reopenVault(hub: Hub, id: string): Promise<Reopened | undefined> {
  const instances = [...hub.data.vaults].filter((vault) => vault.id === id)
  // An app need not wait for `close` before it logs out.
  const closing = instances.filter((vault) => vault.isClosing)
  await Promise.allSettled(closing.map((vault) => vault.close()))
  if (closing.length < instances.length) return undefined

  const opener = openers.get(hub.data.location)?.get(id)
  // The key of a vault that stays closed counts as the last one.
  return opener?.(hub).catch(() => undefined)
}
