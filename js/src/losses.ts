// Asks the user before local data is removed that exists nowhere else.

import { named, SyncError, type StatusError, type Unsent } from './status.js'
import type { OpenVault } from './sync/local-data.js'

/** Returns whether to drop these changes and keys. */
export type Confirm = (unsent: Unsent[]) => boolean | Promise<boolean>

const LAST_KEY: StatusError = {
  code: 'last-key',
  message:
    "this device may have the member's only key to the vault, or the last copy of a document; open the vault while signed in and online, and wait until it is synced and has another device, or pass confirm",
}
const MAX_NAMED = 10

export function lastKeyOf(vault: string): Unsent {
  return { name: vault, edits: 0, attachments: 0, error: LAST_KEY }
}

function errorOf(losses: Unsent[]): StatusError {
  const unsent = losses.filter(({ error }) => error !== LAST_KEY)
  const names = (unsent.length > 0 ? unsent : losses).map(({ name }) => name)
  const list = names.slice(0, MAX_NAMED).join(', ') + (names.length > MAX_NAMED ? ' and others' : '')
  if (unsent.length === 0) return named(list, LAST_KEY)
  return {
    code: 'unsent-edits',
    message: `no daemon has the latest changes of ${list}; pass confirm to drop them`,
  }
}

/**
 * Resolves with whether the user accepts all that `find` returns, and if so takes this device out of the vaults.
 * It rejects if there is a loss and nobody to ask.
 */
export async function confirmAndLeave(
  find: () => Promise<Unsent[]>,
  vaults: readonly OpenVault[],
  confirm: Confirm | undefined,
): Promise<boolean> {
  let confirmed: Unsent[] = []
  const isConfirmed = ({ name, edits, attachments }: Unsent) =>
    confirmed.some((it) => it.name === name && it.edits >= edits && it.attachments >= attachments)
  const ask = (losses: Unsent[]) => {
    if (confirm === undefined) throw new SyncError(errorOf(losses))
    return confirm(losses)
  }
  // More may be edited while the user is asked, who must then be asked again.
  for (;;) {
    const losses = await find()
    if (losses.every(isConfirmed)) break
    if (!(await ask(losses))) return false
    confirmed = losses
  }

  // If the member's other devices do not hear of this, each of them takes its own key for a spare one.
  const leave = async (vault: OpenVault) => ((await vault.leave()) ? [] : [lastKeyOf(vault.id)])
  const unannounced = (await Promise.all(vaults.map(leave))).flat()
  return unannounced.every(isConfirmed) || ask(unannounced)
}
