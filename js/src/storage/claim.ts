// Mutual exclusion through the store. Node's processes have no Web Locks, and neither have pages without HTTPS.

import { Backoff } from '../backoff.js'
import { hashOf } from '../hash.js'
import { newReplicaId } from '../replica-id.js'
import { sleep } from '../tasks.js'
import type { Partition } from './partition.js'

const CLAIMS = 'claims'
/** A claim expires after this time, because its process has probably died. */
const LIFETIME_MS = 30_000
const LONGEST_PAUSE_MS = 1000

/** Runs `work` while no other tab or process has a claim on the document. The signal stops further attempts. */
export async function withClaim(
  partition: Partition,
  name: string,
  signal: AbortSignal,
  work: () => Promise<void>,
): Promise<void> {
  const prefix = `${hashOf(name).toString(16)}-`
  const backoff = new Backoff(LONGEST_PAUSE_MS)
  do {
    const id = `${prefix}${String(Date.now())}-${newReplicaId()}`
    try {
      // A store that has failed must not hold up the sync.
      const isAlone = await claim(partition, prefix, id).catch(() => true)
      if (isAlone) {
        await work()
        return
      }
    } finally {
      // A claim that cannot be removed expires.
      await partition.write([{ key: [CLAIMS, id], isCache: true }]).catch(() => undefined)
    }
    await sleep(backoff.next(), signal)
  } while (!signal.aborted)
}

/** Returns whether there is no other claim. Each process writes before it reads, so two cannot miss each other. */
async function claim(partition: Partition, prefix: string, id: string): Promise<boolean> {
  await partition.write([{ key: [CLAIMS, id], value: new Uint8Array(), isCache: true }])
  const claims = await partition.read([CLAIMS], () => true)
  for (const other of claims.keys()) {
    if (other === id || !other.startsWith(prefix)) continue
    const claimedAt = parseInt(other.slice(prefix.length), 10)
    // The clock may have been set back since the claim was made.
    const ageMs = Math.abs(Date.now() - claimedAt)
    if (ageMs < LIFETIME_MS) return false
    await partition.write([{ key: [CLAIMS, other], isCache: true }])
  }
  return true
}
