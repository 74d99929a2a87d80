// Vaults: workspaces that are encrypted and signed from end to end. They are experimental, and have not been audited.

import { checkFunction, checkOptions, checkString, invalidArgument } from './check.js'
import { RawKeyring, vaultOfInvitation, vaultOfPhrase } from './generated/vault-bindings.js'
import { rememberVault } from './known-vaults.js'
import type { Confirm } from './losses.js'
import { SyncError } from './status.js'
import { exclusively } from './storage/accounts.js'
import { NESTED_ACCOUNT, NestedStore, VAULT_KEYS } from './storage/nested.js'
import type { Partition } from './storage/partition.js'
import { Hub } from './sync/hub.js'
import { checkSettings, signIn, SYNC_OPTIONS, type Settings, type SyncOptions } from './sync/sign-in.js'
import { entriesOf } from './vault/carrier.js'
import { loadDevice, loadRecords, saveDevice } from './vault/device.js'
import { Membership } from './vault/membership.js'
import { initVaults } from './vault/module.js'
import { Vault } from './vault/vault.js'
import { checkIndex, checkPrefix, Workspace } from './workspace.js'
import type { IndexOptions } from './workspace/rows.js'

export { VaultDoc } from './vault/doc.js'
export type { SealedAttachment } from './vault/files.js'
export type { Access, Device, Member, Role, Standing } from './vault/membership.js'
export type { Problem } from './vault/problems.js'
export { Vault, type DeviceInvitationOptions, type InvitationOptions } from './vault/vault.js'

export interface VaultOptions<Row> extends SyncOptions {
  server: string | readonly string[]
  /** What precedes the id of a vault in the names that daemons see. All members need the same. The default is `vaults/`. */
  prefix?: string | undefined
  /** How a document becomes a row for queries. */
  index?: IndexOptions<Row> | undefined
}

/** What is needed to find or make the key of this device. */
interface Opening {
  readonly partition: Partition
  /** Waits for a daemon, and returns the records that it has. */
  readonly download: () => Promise<Uint8Array[]>
}

function check<Row>(options: VaultOptions<Row>, ...more: string[]): { settings: Settings; base: string } {
  const { prefix = 'vaults/', index } = checkOptions(options, [
    'prefix',
    'index',
    ...SYNC_OPTIONS,
    ...more,
  ] as (keyof VaultOptions<Row>)[])
  const settings = checkSettings(options)
  if (settings.target === undefined)
    throw invalidArgument('a vault needs a server, which need not be reachable yet')
  // The id of the vault and that of a carrier follow.
  checkPrefix(checkString(prefix, 'prefix') + '0'.repeat(65))
  checkIndex(index)
  return { settings, base: prefix }
}

async function storedKeyring({ partition }: Opening, id: string): Promise<RawKeyring> {
  const keyring = await loadDevice(partition, id)
  if (keyring === undefined)
    throw new SyncError({
      code: 'not-a-member',
      message: 'this device has no key for the vault; join or recover it',
    })
  return keyring
}

async function start<Row>(
  options: VaultOptions<Row>,
  { settings, base }: ReturnType<typeof check>,
  id: string,
  findKeyring: (opening: Opening) => Promise<RawKeyring>,
): Promise<Vault<Row>> {
  const prefix = `${base}${id}/`
  const sealed = await signIn(settings, { name: prefix, isPrefix: true })
  const place = { settings, prefix, id }
  const vault = await startIn(sealed, place, findKeyring, options.index)
  rememberVault(sealed.data, id, (hub) =>
    startIn(hub.retain(), place, (opening) => storedKeyring(opening, id)),
  )
  return vault
}

/** It takes over a hub that has been acquired for it. */
async function startIn<Row>(
  sealed: Hub,
  { settings, prefix, id }: { settings: Settings; prefix: string; id: string },
  findKeyring: (opening: Opening) => Promise<RawKeyring>,
  index?: IndexOptions<Row>,
): Promise<Vault<Row>> {
  let carriers: Workspace | undefined
  let membership
  try {
    carriers = await Workspace.start(prefix, sealed.retain(), settings.target, undefined)
    const [members, deletions] = await Promise.all([
      carriers.open(`${prefix}members`),
      carriers.open(`${prefix}deletions`),
    ])
    const { partition } = sealed.data
    const download = () => members.whenSynced().then(() => [...entriesOf(members).values()])
    membership = new Membership(await findKeyring({ partition, download }), sealed.data, members, deletions)
  } catch (cause) {
    await carriers?.close().catch(() => undefined)
    sealed.release()
    throw cause
  }
  const plain = Hub.acquire(new NestedStore(settings.store, sealed.data.account, id), NESTED_ACCOUNT)
  return Vault.assemble({ plain, sealed, carriers, membership }, index)
}

/**
 * Creates a vault, also offline. `name` is what other members see of its owner. Show the phrase to the user: it is not stored, and
 * nothing else recovers the vault once all devices are lost.
 */
export async function createVault<Row = unknown>(
  options: VaultOptions<Row> & { name: string },
): Promise<{ vault: Vault<Row>; phrase: string }> {
  const checked = check(options, 'name')
  await initVaults()
  const keyring = RawKeyring.create(checkString(options.name, 'name'))
  const vault = await start(options, checked, keyring.vault(), ({ partition }) =>
    saveDevice(partition, keyring).then(() => keyring),
  )
  return { vault, phrase: keyring.takePhrase() }
}

/** Opens a vault that this device has created, joined or recovered, without waiting for the daemon. */
export async function openVault<Row = unknown>(
  options: VaultOptions<Row> & { id: string },
): Promise<Vault<Row>> {
  const [checked, id] = [check(options, 'id'), checkString(options.id, 'id').trim().toLowerCase()]
  if (!/^[0-9a-f]{32}$/.test(id))
    throw invalidArgument('id must be that of a vault, which has 32 hexadecimal digits')
  await initVaults()
  return start(options, checked, id, (opening) => storedKeyring(opening, id))
}

/** Asks to join a vault, also offline. `invitation` is the link or its code. Joining again with the same one opens the vault. */
export async function joinVault<Row = unknown>(
  options: VaultOptions<Row> & { invitation: string },
): Promise<Vault<Row>> {
  const [checked, invitation] = [check(options, 'invitation'), checkString(options.invitation, 'invitation')]
  await initVaults()
  const id = vaultOfInvitation(invitation)
  const isMember = (keyring: RawKeyring) =>
    ['reader', 'writer', 'owner'].includes((keyring.access() as [string])[0])
  return start(options, checked, id, async ({ partition, download }) => {
    // A member must not lose its key by trying out a link. Only a daemon can tell whether it still is one.
    const old = await loadDevice(partition, id)
    if (old !== undefined && !old.hasUsed(invitation) && isMember(old)) {
      old.addRecords(await download())
      if (isMember(old))
        throw new SyncError({
          code: 'already-member',
          message:
            'this device is a member of the vault already; open the invitation on the device that it is for',
        })
    }
    // Two tabs may open the same link at once.
    return exclusively(async () => {
      const present = await loadDevice(partition, id)
      if (present?.hasUsed(invitation)) return present
      const keyring = RawKeyring.join(invitation)
      keyring.addRecords(await loadRecords(partition, id))
      await saveDevice(partition, keyring)
      return keyring
    })
  })
}

/** Makes this a new device of the owner, with the name `name`. It waits for the daemon. */
export async function recoverVault<Row = unknown>(
  options: VaultOptions<Row> & { phrase: string; name: string },
): Promise<Vault<Row>> {
  const [checked, phrase, name] = [
    check(options, 'phrase', 'name'),
    checkString(options.phrase, 'phrase'),
    checkString(options.name, 'name'),
  ]
  await initVaults()
  const id = vaultOfPhrase(phrase)
  return start(options, checked, id, async ({ partition, download }) => {
    const keyring = RawKeyring.recover(
      phrase,
      [...(await loadRecords(partition, id)), ...(await download())],
      name,
    )
    await saveDevice(partition, keyring)
    return keyring
  })
}

/** The ids of the vaults that the user has on this device. */
export async function listVaults(options: Omit<VaultOptions<never>, 'index'>): Promise<string[]> {
  const { settings, base } = check(options)
  const hub = await signIn(settings, { name: `${base}-`, isPrefix: false })
  const keys = await hub.data.partition.keys([VAULT_KEYS]).finally(hub.release.bind(hub))
  return keys.flatMap(([, id]) => id ?? []).sort()
}

/** The id of the vault that an invitation or a recovery phrase is for. An app needs it to get a token before it joins. */
export async function vaultIdOf(secret: { invitation: string } | { phrase: string }): Promise<string> {
  const { invitation, phrase } = checkOptions<{ invitation?: string; phrase?: string }>(secret, [
    'invitation',
    'phrase',
  ])
  await initVaults()
  if (phrase !== undefined) return vaultOfPhrase(checkString(phrase, 'phrase'))
  return vaultOfInvitation(checkString(invitation, 'invitation'))
}

/**
 * Removes one vault from this device, and closes it in all tabs. Like `logOut`, it first asks `confirm` if anything would
 * be lost. Resolves with whether the vault is removed.
 */
export async function dropVault(
  options: VaultOptions<unknown> & { id: string; confirm?: Confirm | undefined },
): Promise<boolean> {
  check(options, 'id', 'confirm')
  const { confirm, ...rest } = options
  if (confirm !== undefined) checkFunction(confirm, 'confirm')
  const vault = await openVault(rest)
  try {
    return await vault.drop(confirm)
  } finally {
    await vault.close()
  }
}
