// Whose data is on this device. An account is one user of one server, and has a part of the store to itself.

import { isEqual } from '../equal.js'
import { hashOf } from '../hash.js'
import { webLocks } from '../web-locks.js'
import { parseAll, type Key, type Store } from './store.js'

export interface Account {
  readonly id: string
  /** The addresses of its daemons. The account for documents without a server has none. */
  readonly servers: readonly string[]
  /** The `user` option. */
  readonly user?: string | undefined
  /** The `sub` claim of its tokens, which is empty if they have none. With neither this nor a user, it is a guest's. */
  readonly subject?: string | undefined
  /** Whether a daemon has accepted a token with that subject. Earlier releases did not record this. */
  readonly isAccepted?: boolean | undefined
  /** The account that was used last has the highest number. */
  readonly turn: number
  /** When it last moved to another address. */
  readonly movedAt?: number | undefined
}

/** Who asks for an account. */
export interface Owner {
  readonly servers: readonly string[]
  /** The addresses that the servers had before. */
  readonly previous: readonly string[]
  readonly user: string | undefined
  /** It is null without a token, and undefined while the token is not known. */
  readonly subject: string | null | undefined
}

export const accountKey = (id: string): Key => ['accounts', id]
/** This key blocks all writes to an account that has ended, also those of a tab that has not heard of that. */
export const endKey = (id: string): Key => ['ended', id]
export const dataKey = (id: string): Key => ['data', id]

export const isGuest = ({ user, subject }: Account): boolean => user === undefined && subject === undefined

/**
 * Whether an account refuses the tokens of other subjects. Whatever a token function returns has a subject, even an
 * error page, so a subject that no daemon has accepted counts only where nothing else keeps the users apart.
 */
function isBound({ user, subject, isAccepted }: Account): boolean {
  if (subject === undefined) return false
  if (user === undefined) return subject !== '' || isAccepted !== false
  return subject !== '' && (isAccepted !== false || subject === user)
}

/** Whether the first user who signs in may take an account over. */
const isUnclaimed = (account: Account): boolean => account.user === undefined && !isBound(account)

/** Works out for the accounts of earlier releases whether a daemon has accepted their subjects. */
export async function upgradeAccounts(store: Store, all: readonly Account[]): Promise<void> {
  const isOld = ({ subject, isAccepted }: Account) => subject !== undefined && isAccepted === undefined
  if (!all.some(isOld)) return
  await exclusively(async () => {
    for (const account of (await listAccounts(store)).filter(isOld)) {
      const isAccepted = await hasMetDaemon(store, account)
      // Without room for this, the account stays bound until the next start.
      await saveAccount(store, { ...account, isAccepted }).catch(() => undefined)
    }
  })
}

async function hasMetDaemon(store: Store, { id }: Account): Promise<boolean> {
  const finishedSyncs = await store.texts([...dataKey(id), 'synced'])
  if (finishedSyncs.length > 0) return true
  const entries = parseAll<{ isDownloaded?: true }[]>(await store.texts([...dataKey(id), 'entries']))
  return entries.flat().some(({ isDownloaded }) => isDownloaded)
}

/** All accounts, the one that was used last first. */
export async function listAccounts(store: Store): Promise<Account[]> {
  const all = parseAll<Account>(await store.texts(['accounts']))
  return all.filter(({ servers }) => Array.isArray(servers)).sort((a, b) => b.turn - a.turn)
}

export function accountsAt(all: readonly Account[], addresses: readonly string[]): Account[] {
  return all.filter(({ servers }) =>
    addresses.length === 0 ? servers.length === 0 : servers.some((it) => addresses.includes(it)),
  )
}

let latestChange: Promise<unknown> = Promise.resolve()

/** Changes to the accounts take turns, in all tabs if the browser has Web Locks. */
export function exclusively<Result>(change: () => Promise<Result>): Promise<Result> {
  const locks = webLocks()
  let attempt: Promise<Result> | undefined
  const start = () => (attempt ??= change())
  // The request fails without calling back if the page may not use Web Locks.
  const result = latestChange
    .then(() => locks?.request('sync-daemon accounts', start).catch(() => undefined))
    .then(start)
  latestChange = result.catch(() => undefined)
  return result
}

function ownAccounts(candidates: readonly Account[], { servers, user, subject }: Owner): Account[] {
  if (servers.length === 0) return candidates.filter((account) => account.user === user)
  // A guest who signs in keeps the data.
  if (candidates.every(subject === null ? isGuest : isUnclaimed)) return [...candidates]
  const hasSubject = (account: Account) => typeof subject === 'string' && account.subject === subject
  if (user !== undefined)
    return candidates.filter((account) =>
      account.user === undefined ? hasSubject(account) : account.user === user,
    )
  if (subject === null) return candidates.filter(isGuest)
  if (subject === undefined) return candidates.filter((account) => !isUnclaimed(account)).slice(0, 1)
  const own = candidates.filter(
    (account) => hasSubject(account) && (subject !== '' || account.user === undefined),
  )
  return own.filter(
    (account) => account.user === undefined || account.user === own.find((it) => it.user !== undefined)?.user,
  )
}

/** An account that is not stored yet. Its id depends on the owner alone, so that two processes agree on it without a lock. */
export function newAccount(
  { servers, user, subject }: Owner,
  isTaken: (id: string) => boolean = () => false,
): Account {
  const stem = hashOf(JSON.stringify([[...servers].sort(), user, subject ?? null])).toString(36)
  let number = 0
  while (isTaken(`${stem}-${String(number)}`)) number++
  const account = { id: `${stem}-${String(number)}`, servers, user, turn: 0 }
  return typeof subject === 'string' ? { ...account, subject, isAccepted: false } : account
}

/** The owner's account, and any others that have turned out to be the same owner's. It must run `exclusively`. */
export async function findAccount(
  store: Store,
  owner: Owner,
): Promise<{ account: Account; others: Account[] }> {
  const [all, ended] = await Promise.all([listAccounts(store), listEnded(store)])
  const candidates = accountsAt(all, [...owner.servers, ...owner.previous])
  const own = ownAccounts(candidates, owner)
  const found = own.find(({ id }) => !ended.includes(id))
  const base =
    found ?? newAccount(owner, (id) => ended.includes(id) || all.some((account) => account.id === id))
  const isPrevious = (address: string) => owner.previous.includes(address) && !owner.servers.includes(address)
  const addresses = [base, ...own].flatMap(({ servers }) => servers)
  const isNewSubject = Boolean(owner.subject) && owner.subject !== base.subject && !isBound(base)
  const account: Account = {
    ...base,
    ...(isNewSubject && { subject: owner.subject ?? undefined, isAccepted: false }),
    servers: [...new Set([...addresses.filter((address) => !isPrevious(address)), ...owner.servers])],
    user: base.user ?? owner.user,
    turn: found !== undefined && found === candidates[0] ? found.turn : (all[0]?.turn ?? 0) + 1,
    movedAt: addresses.some(isPrevious) ? Date.now() : base.movedAt,
  }
  // With a full store, the account is written along with its first data.
  if (!isEqual(JSON.parse(JSON.stringify(account)), found))
    await saveAccount(store, account).catch(() => undefined)
  return { account, others: own.filter((other) => other !== found) }
}

/** An account of the user that has a document with this name or prefix. One without a server is preferred. */
export async function findHolder(
  store: Store,
  all: readonly Account[],
  user: string | undefined,
  name: string,
  isPrefix: boolean,
): Promise<Account | undefined> {
  const local = accountsAt(all, []).filter((account) => account.user === user)
  const synced = all.filter(
    (account) =>
      account.servers.length > 0 && (user === undefined || (account.user ?? account.subject) === user),
  )
  for (const account of [...local, ...synced]) {
    const parent = [...dataKey(account.id), 'records']
    const keys = await store.keys(isPrefix ? parent : [...parent, name])
    if (keys.some((key) => key[parent.length]?.startsWith(name))) return account
  }
  return undefined
}

/**
 * Returns the account if a token with this subject may be used for it. `isAccepted` says whether a daemon has accepted
 * the token. It must run `exclusively`.
 */
export async function admitSubject(
  store: Store,
  known: Account,
  subject: string,
  isAccepted: boolean,
): Promise<Account | undefined> {
  const all = await listAccounts(store).catch(() => [])
  const account = all.find(({ id }) => id === known.id) ?? known
  if (account.subject === subject) {
    if (!isAccepted) return account
  } else {
    // The app has said whose data this is, and the token does not contradict it.
    if (subject === '' && account.user !== undefined) return account
    // The app's own word outweighs an earlier token.
    if (isBound(account) && subject !== account.user) return undefined
    if (account.user === undefined && !accountsAt(all, account.servers).every(isUnclaimed)) return undefined
    if (subject === '' && !isAccepted) return account
  }
  const admitted = { ...account, subject, isAccepted }
  await saveAccount(store, admitted).catch(() => undefined)
  return admitted
}

export async function saveAccount(store: Store, account: Account): Promise<void> {
  await store.write({
    changes: [{ key: accountKey(account.id), value: JSON.stringify(account) }],
    unless: endKey(account.id),
  })
}

export async function listEnded(store: Store): Promise<string[]> {
  return store.texts(['ended'])
}

/** Blocks all further writes to an account. */
export async function endAccount(store: Store, id: string): Promise<void> {
  await store.write({ changes: [{ key: endKey(id), value: id }] })
}

/** Ends an account, and removes its data. */
export async function removeAccount(store: Store, id: string): Promise<void> {
  const [end, ...removal] = [
    { key: endKey(id), value: id },
    { key: dataKey(id), isTree: true },
    { key: accountKey(id) },
  ]
  // A store that is full refuses every write that adds a key.
  await store.write({ changes: [end, ...removal] }).catch(async () => {
    await store.write({ changes: removal })
    await store.write({ changes: [end, ...removal] })
  })
}
