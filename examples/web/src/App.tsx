import { useOpen } from '@sync-daemon/crdt/react'
import { useMemo } from 'react'

import { Board } from './Board'
import icon from './icon.svg'
import { Workspace } from './model'
import { Notes } from './Notes'
import { People } from './People'
import { SyncBadge } from './SyncBadge'

export function App() {
  // The web server passes /sync on to the daemon. A daemon elsewhere has an address such as wss://sync.example.
  const { doc, error } = useOpen({ name: 'workspace', server: '/sync' })
  const workspace = useMemo(() => doc?.as(Workspace), [doc])

  if (error) return <p role="alert">The notes cannot be opened: {error.message}</p>
  if (!doc || !workspace) return null
  return (
    <>
      <header>
        <img src={icon} alt="" width={26} height={26} />
        <h1>Shared notes</h1>
        <SyncBadge doc={doc} />
        <People presence={doc.presence} />
      </header>
      <main>
        <Notes text={workspace.at('notes')} presence={doc.presence} />
        <Board board={workspace.at('board')} presence={doc.presence} />
      </main>
    </>
  )
}
