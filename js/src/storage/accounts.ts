// Whose data is on this device. An account is one user of one server, and has a part of the store to itself.

import { isEqual } from '../equal.js'
import { hashOf } from '../hash.js'
import { SyncError, WRONG_USER } from '../status.js'
import { webLocks } from '../web-locks.js'
import { parseAll, type Key, type Store } from './store.js'

export interface Account {
  readonly id: string
  /** The addresses of its daemons. The account for documents without a server has none. */
  readonly servers: readonly string[]
  /** The `user` option. */
  readonly user?: string | undefined
  /**
   * The `sub` claim of its tokens, or else whom a daemon takes it for. It is empty if there is a token, but neither names anybody.
   * With neither this nor a user, it is a guest's.
   */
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

/** Whether it is known to be the data of one person. That of a guest, or of an app without users, is not. */
export const isPersonal = ({ user, subject }: Account): boolean => Boolean(user ?? subject)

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

/** Whether it is the data of the person with this name, which is the `user` option or a subject. */
export function belongsTo(account: Account, name: string): boolean {
  return account.user === name || (account.subject === name && isBound(account))
}

/** Whether a subject is somebody else than the owner of an account. The `user` option need not be spelt like the subject. */
export function isStranger(all: readonly Account[], account: Account, subject: string): boolean {
  // The app's own word outweighs an earlier token, and a token without a subject does not contradict it.
  if (account.user !== undefined && [account.user, ''].includes(subject)) return false
  if (account.subject === subject && isBound(account)) return false
  if (isBound(account)) return true
  const others = accountsAt(all, account.servers).filter(({ id }) => id !== account.id)
  if (account.user === undefined) return account.subject !== subject && !others.every(isUnclaimed)
  const named = others.filter(({ user }) => user !== undefined && user !== account.user)
  // The other users show that this app names them by their subjects.
  if (named.some((other) => other.user === subject || other.user === other.subject)) return true
  // Several users may share one token, but a user does not change over to the token of another.
  const isChange = Boolean(account.subject) && account.subject !== subject
  return isChange && named.some((other) => other.subject === subject)
}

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
  const unnamed = candidates.filter((account) => account.user === undefined)
  if (subject === null && user === undefined) return unnamed.filter(isGuest)
  if (user === undefined) {
    // If several users have shared the token, it does not say which of them is here.
    const named = candidates.filter(
      (account) => account.user !== undefined && Boolean(subject) && belongsTo(account, subject ?? ''),
    )
    const isOneUser = new Set(named.map((account) => account.user)).size === 1
    return candidates.filter((account) =>
      account.user === undefined
        ? account.subject === subject
        : named.includes(account) && (isOneUser || account.user === subject),
    )
  }
  // What was stored without `user` has only a subject. The token decides only if the device does not know this user's.
  const own = candidates.filter((account) => account.user === user)
  const subjects = [user, ...own.filter(isBound).map((account) => account.subject)]
  if (subject && !candidates.some((account) => isBound(account) && subjects.includes(account.subject)))
    subjects.push(subject)
  // Tokens that name nobody have left no trace of their owner, so their data goes to the first user.
  const isFirst = !candidates.some((account) => isPersonal(account) && !belongsTo(account, user))
  if (isFirst && !subject) subjects.push('')
  return [...own, ...unnamed.filter((account) => !isGuest(account) && subjects.includes(account.subject))]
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

/**
 * The owner's account, and any others that have turned out to be the same owner's. It rejects if the owner's user and subject are
 * known to be different people. It must run `exclusively`.
 */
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
  if (
    owner.user !== undefined &&
    owner.subject &&
    isStranger(all, { ...base, user: owner.user }, owner.subject)
  )
    throw new SyncError(WRONG_USER)
  const isPrevious = (address: string) => owner.previous.includes(address) && !owner.servers.includes(address)
  const addresses = [base, ...own].flatMap(({ servers }) => servers)
  const isNewSubject = Boolean(owner.subject) && owner.subject !== base.subject && !isBound(base)
  const account: Account = {
    ...base,
    ...(isNewSubject && { subject: owner.subject ?? undefined, isAccepted: false }),
    servers: [...new Set([...addresses.filter((address) => !isPrevious(address)), ...owner.servers])],
    user: base.user ?? owner.user,
    turn: found !== undefined && found === all[0] ? found.turn : (all[0]?.turn ?? 0) + 1,
    movedAt: addresses.some(isPrevious) ? Date.now() : base.movedAt,
  }
  // With a full store, the account is written along with its first data.
  if (!isEqual(JSON.parse(JSON.stringify(account)), found))
    await saveAccount(store, account).catch(() => undefined)
  return { account, others: own.filter((other) => other !== found) }
}

/** An account of the user, or else of nobody, that has a document with this name or prefix. One without a server is preferred. */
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
      account.servers.length > 0 && (user === undefined ? !isPersonal(account) : belongsTo(account, user)),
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
  if (isStranger(all, account, subject)) return undefined
  const isNews = account.subject === subject ? isAccepted : subject !== '' || isAccepted
  if (!isNews || (subject === '' && account.user !== undefined)) return account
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
