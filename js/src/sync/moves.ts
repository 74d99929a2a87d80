// Moves documents into an account: from the first layout, from an account without a server, or from another account of the same owner.
//
// A source is removed only after the target has its records, and records merge in any order. So a move that is cut short is repeated.

import { PIECE_BYTES } from '../attachments/local.js'
import { endAccount, removeAccount, type Account } from '../storage/accounts.js'
import { recordsKey } from '../storage/catalogue.js'
import { VAULT_DATA, VAULT_KEYS } from '../storage/nested.js'
import { decodeRecord, epochOf, latestEpoch } from '../storage/record.js'
import { damagedKey, listSetAside, restoreSetAside } from '../storage/set-aside.js'
import type { OldCopy, Store } from '../storage/store.js'
import { forEach } from '../tasks.js'
import { newReplica } from '../storage/replica.js'
import { LOAD_WIDTH } from './copies.js'
import { Hub } from './hub.js'
import type { LocalData } from './local-data.js'
import { includes, type Interest } from './messages.js'

/** Adds records to the present epoch of a document. Their keys have no epoch. */
export async function addRecords(
  target: LocalData,
  name: string,
  records: Iterable<[string, Uint8Array]>,
): Promise<void> {
  const epoch = latestEpoch((await target.partition.read(recordsKey(name), () => true)).keys())
  const added = new Map(Array.from(records, ([key, value]) => [`${epoch}-${key}`, value]))
  if (added.size === 0) return
  await target.partition.write(
    Array.from(added, ([key, value]) => ({ key: [...recordsKey(name), key], value })),
  )
  target.copies.announce({ name, added: [...added.keys()], removed: [] })
}

/** How many edits of an old copy no daemon has. */
export async function countEdits(old: OldCopy): Promise<number> {
  const replica = newReplica()
  try {
    for (const bytes of (await old.read()).records.values()) replica.load(decodeRecord(bytes))
    return replica.unsynced
  } catch {
    return 1 // What cannot be read may be unsent.
  } finally {
    replica.free()
  }
}

/** The ids of the old copies with unsent edits whose names are unknown, but may start with a prefix. */
export async function findStranded(store: Store, prefix: string): Promise<string[]> {
  // Such an id is a rough form of the name's start, a hyphen and a hash.
  const start = store.oldCopyId(prefix).replace(/-[^-]*$/, '')
  const found = []
  for (const [id, old] of await store.oldCopies())
    if (old.name === undefined && id.startsWith(start) && (await countEdits(old)) > 0) found.push(id)
  return found
}

export async function moveOldCopy(target: LocalData, name: string, old: OldCopy): Promise<void> {
  const { records, damaged } = await old.read()
  await addRecords(target, name, records)
  if (damaged.size > 0)
    await target.partition.write(
      Array.from(damaged, ([key, value]) => ({ key: [...damagedKey(name), key], value })),
    )
  await old.remove()
}

async function moveDocument(source: LocalData, target: LocalData, name: string): Promise<string[]> {
  const setAside = await listSetAside(source.partition, name)
  await restoreSetAside(source.partition, name, setAside)
  const found = (await source.partition.read(recordsKey(name), () => false)) as Map<string, Uint8Array>
  const epoch = latestEpoch(found.keys())
  await addRecords(
    target,
    name,
    [...found].flatMap(([key, bytes]) =>
      epochOf(key) === epoch ? [[key.slice(epoch.length + 1), bytes]] : [],
    ),
  )
  for (const file of source.files.of(name)) {
    for (let index = 0; index * PIECE_BYTES < file.size; index++) {
      const piece = await source.files.piece(file, index)
      if (piece !== undefined) await target.files.putPiece(file, index, piece)
    }
    await target.files.put(file, file.state)
  }
  return [...found.keys()]
}

function namesIn({ catalogue, files }: LocalData): string[] {
  return [...new Set([...catalogue.entries.keys(), ...catalogue.stale, ...files.all.map(({ name }) => name)])]
}

async function withAccount(
  target: LocalData,
  account: Account,
  work: (source: LocalData) => Promise<void>,
): Promise<void> {
  const hub = Hub.acquire(target.store, account)
  try {
    await Promise.all([hub.data.whenLoaded(), target.whenLoaded()])
    await hub.data.copies.settle()
    await work(hub.data)
    await hub.data.catalogue.save()
  } finally {
    hub.release()
  }
}

/** Takes over documents that had no server so far. Those that are open without one follow. */
export function adoptLocal(target: LocalData, account: Account, interest: Interest): Promise<void> {
  return withAccount(target, account, (source) =>
    forEach(
      namesIn(source).filter((name) => includes(interest, name)),
      LOAD_WIDTH,
      async (name) => {
        const removed = await moveDocument(source, target, name)
        source.announceMove(name, target.account)
        const removals = removed.map((key) => ({ key: [...recordsKey(name), key] }))
        // The name starts in the first epoch again, so what was set aside would pass for part of its next document.
        await source.partition.write([{ key: damagedKey(name), isTree: true }, ...removals])
        source.copies.announce({ name, added: [], removed })
        source.states.noteDiscard(name)
        await source.files.removeAll(name)
      },
    ),
  )
}

/** Takes over all of an account, and ends it. */
export function mergeAccount(target: LocalData, account: Account): Promise<void> {
  return withAccount(target, account, async (source) => {
    await endAccount(target.store, account.id)
    await Promise.all([source.catalogue.load(), source.files.load()])
    await forEach(namesIn(source), LOAD_WIDTH, (name) => moveDocument(source, target, name))
    // The keys of the vaults go last, because they are what makes their data count.
    for (const table of [VAULT_DATA, VAULT_KEYS]) {
      await forEach(await source.partition.keys([table]), LOAD_WIDTH, async (key) => {
        const value = await source.partition.bytes(key)
        if (value !== undefined) await target.partition.write([{ key, value }])
      })
    }
    source.end({
      code: 'closed',
      message: 'the local data has moved to another address of the server; open it again',
    })
    await removeAccount(target.store, account.id)
  })
}
