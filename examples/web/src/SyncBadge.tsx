import { useStatus } from '@sync-daemon/crdt/react'

import { titleOf, type Notes } from './model'

const LABELS = { offline: 'Offline', connecting: 'Connecting', syncing: 'Syncing', synced: 'Saved' }

/** "Saved" means that the daemon has every change of every note on its disk. */
export function SyncBadge({ notes }: { notes: Notes }) {
  const { state, unsynced, upload, error } = useStatus(notes)
  const refused = notes.unsent().filter((note) => note.error)
  const problem = error?.code === 'deleted' ? undefined : error
  return (
    <>
      <span className={`badge ${state}`}>
        {refused.length > 0 ? 'Not saved' : LABELS[state]}
        {unsynced > 0 && ` · ${String(unsynced)} unsynced`}
        {upload && state === 'syncing' && (
          <progress aria-label="Upload" max={upload.size} value={upload.sent} />
        )}
      </span>
      {problem && refused.length === 0 && <p role="alert">{problem.message}</p>}
      {refused.map(({ name, error }) => (
        <p key={name} role="alert">
          <span>
            <a href={`#${name}`}>{titleOf(notes, name)}</a>: {error?.message}
          </span>
          <button onClick={() => notes.retry()}>Retry</button>
          <button
            onClick={() => confirm('Drop your unsent changes of this note?') && void notes.discard(name)}
          >
            Discard
          </button>
        </p>
      ))}
    </>
  )
}
