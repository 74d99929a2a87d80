import type { SyncedDoc } from '@sync-daemon/crdt'
import { useStatus } from '@sync-daemon/crdt/react'

const LABELS = { offline: 'Offline', connecting: 'Connecting', syncing: 'Saving', synced: 'Saved' }

/** "Saved" means that the daemon has every edit on its disk. */
export function SyncBadge({ doc }: { doc: SyncedDoc }) {
  const { state, unsynced, error } = useStatus(doc)
  return (
    <>
      <span className={`badge ${state}`}>
        {LABELS[state]}
        {unsynced > 0 && ` · ${String(unsynced)} unsynced`}
      </span>
      {error && <p role="alert">{error.message}</p>}
    </>
  )
}
