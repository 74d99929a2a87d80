// Checks the options that say whose data is opened, and finds that data on this device.

import { checkArray, checkString, wrongType } from '../check.js'
import { MemoryStore } from '../memory-store.js'
import {
  accountsAt,
  belongsTo,
  exclusively,
  findAccount,
  findHolder,
  isGuest,
  listAccounts,
  newAccount,
  upgradeAccounts,
  type Account,
  type Owner,
} from '../storage/accounts.js'
import { SyncError, userRequired } from '../status.js'
import { explain, isTolerable } from '../storage/partition.js'
import type { Store } from '../storage/store.js'
import { forEach } from '../tasks.js'
import { LOAD_WIDTH } from './copies.js'
import { Hub } from './hub.js'
import type { LocalData } from './local-data.js'
import { includes, type Interest } from './messages.js'
import { adoptLocal, mergeAccount, moveOldCopy } from './moves.js'
import { platform } from './platform.js'
import type { Target } from './scope.js'
import { addressOf, parseServer } from './server.js'
import { isOpaque, subjectOf, TokenSource, type Token } from './token.js'

export interface SyncOptions {
  /** The address of a daemon, such as `wss://sync.example`, or several to fail over between. Without one, the data stays on this device. */
  server?: string | readonly string[] | undefined
  /** An address that the server had before. The local data of that address moves to this one. */
  previousServer?: string | readonly string[] | undefined
  /** An access token, or a function that is asked for one before each attempt to connect. */
  token?: Token | null | undefined
  /** Whose local data this is. By default, it is the `sub` claim of the token. It is required with cookies, opaque tokens and token functions. */
  user?: string | undefined
  /** Where Node stores documents. The default is `crdt-data` in the working directory. A browser ignores it. */
  directory?: string | undefined
  /** Keeps the local data in memory, as a test wants it. It takes the place of IndexedDB and of `directory`. */
  store?: MemoryStore | undefined
}

export const SYNC_OPTIONS = ['server', 'previousServer', 'token', 'user', 'directory', 'store'] as const

/** The options, checked. */
export interface Settings {
  readonly store: Store
  readonly target: Target | undefined
  readonly owner: Omit<Owner, 'subject'>
}

export function parseServers(servers: SyncOptions['server'], option: string): URL[] {
  if (servers === undefined) return []
  if (typeof servers !== 'string' && !Array.isArray(servers))
    throw wrongType(option, 'a string or an array of strings', servers)
  const list = typeof servers === 'string' ? [servers] : checkArray(servers, option)
  if (list.length === 0 && option === 'server') throw new TypeError('server must have at least one address')
  return list.map((server) => parseServer(checkString(server, option)))
}

export function storeOf({ directory, store }: Pick<SyncOptions, 'directory' | 'store'>): Store {
  if (directory !== undefined) checkString(directory, 'directory')
  if (store === undefined) return platform().store(directory)
  if (!(store instanceof MemoryStore)) throw wrongType('store', 'a MemoryStore', store)
  return store.content
}

/** `source` takes the place of the `token` option. */
export function checkSettings(options: SyncOptions, source?: TokenSource): Settings {
  const { user } = options
  const token = options.token ?? undefined
  if (token !== undefined && typeof token !== 'string' && typeof token !== 'function')
    throw wrongType('token', 'a string or a function', token)
  if (user !== undefined && checkString(user, 'user') === '') throw new TypeError('user must not be empty')
  // Waiting for a function's token would work in development, and fail at the first start without a network.
  if (user === undefined && typeof token === 'function')
    throw new SyncError(userRequired('a token function cannot name one offline'))
  if (user === undefined && typeof token === 'string' && isOpaque(token))
    throw new SyncError(userRequired('the token is not a JSON Web Token'))
  const [servers, previous] = [
    parseServers(options.server, 'server'),
    parseServers(options.previousServer, 'previousServer'),
  ]
  if (servers.length === 0 && previous.length > 0)
    throw new TypeError('previousServer needs a server to move to')
  const store = storeOf(options)
  if (servers.length === 0) {
    // Without a server, the token only says who the user is.
    const subject = typeof token === 'string' ? subjectOf(token) : null
    const owner = { servers: [], previous: [], user: user ?? (subject === '' ? null : subject) ?? undefined }
    return { store, target: undefined, owner }
  }
  return {
    store,
    target: { servers, token: source ?? new TokenSource(token), user },
    owner: { servers: servers.map(addressOf), previous: previous.map(addressOf), user },
  }
}

async function chooseAccount(
  { store, target, owner }: Settings,
  all: readonly Account[],
  interest: Interest,
): ReturnType<typeof findAccount> {
  // Without a server, the app gets the user's copy on this device, even if that was opened with one.
  const holder =
    target === undefined
      ? await findHolder(store, all, owner.user, interest.name, interest.isPrefix)
      : undefined
  if (holder !== undefined) return { account: holder, others: [] }
  // The token function is waited for only if data that was stored without `user` may be this user's.
  const candidates = accountsAt(all, [...owner.servers, ...owner.previous])
  const isAmbiguous =
    candidates.some((account) => account.user === undefined && !isGuest(account)) &&
    !candidates.some(({ user, subject }) => subject && [user, subject].includes(owner.user))
  const subject = isAmbiguous ? await target?.token.peekSubject() : target?.token.subject
  return exclusively(() => findAccount(store, { ...owner, subject }))
}

/** Moves the copies of the first layout that are within the interest. In Node, only the known names can be looked for. */
export async function moveOldCopies(data: LocalData, interest: Interest): Promise<void> {
  const old = await data.store.oldCopies()
  if (old.size === 0 && interest.isPrefix) return
  const known = interest.isPrefix
    ? [...data.catalogue.entries.keys(), ...Array.from(old.values(), ({ name }) => name ?? [])]
    : [interest.name]
  await forEach(
    new Set(known.flat().filter((name) => includes(interest, name))),
    LOAD_WIDTH,
    async (name) => {
      const copy = old.get(data.store.oldCopyId(name))
      if (copy !== undefined) await moveOldCopy(data, name, copy)
    },
  )
}

/** Acquires the hub of the account that the settings name, and moves into it what this device has elsewhere within the interest. */
export async function signIn(settings: Settings, interest: Interest): Promise<Hub> {
  const { store, target, owner } = settings
  let all: Account[]
  try {
    all = await listAccounts(store)
  } catch (cause) {
    if (!isTolerable(explain(cause))) throw explain(cause)
    return Hub.acquire(store, newAccount({ ...owner, subject: target?.token.subject }))
  }
  let hub
  try {
    await upgradeAccounts(store, all)
    const { account, others } = await chooseAccount(settings, all, interest)
    hub = Hub.acquire(store, account)
    const { data } = hub
    // Another tab may have the account open with its former owner or addresses.
    if (JSON.stringify(account) !== JSON.stringify(all.find(({ id }) => id === account.id)))
      data.update(account)
    for (const other of others) await mergeAccount(data, other)
    const isOwnLocal = ({ id, user }: Account) =>
      id !== account.id && (user === undefined || belongsTo(account, user))
    for (const local of target || owner.user !== undefined ? accountsAt(all, []).filter(isOwnLocal) : [])
      await adoptLocal(data, local, interest)
    return hub
  } catch (cause) {
    hub?.release()
    throw explain(cause)
  }
}
