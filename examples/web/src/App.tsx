import { useDoc, useWorkspace } from '@sync-daemon/crdt/react'
import { useSyncExternalStore } from 'react'

import icon from './icon.svg'
import { index, PREFIX } from './model'
import { Note } from './Note'
import { NoteList } from './NoteList'
import { fetchToken, SERVER, SignIn, signOut, useUser } from './session'
import { SyncBadge } from './SyncBadge'

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

export function App() {
  const user = useUser()
  return user === null ? <SignIn /> : <SignedIn key={user} user={user} />
}

function SignedIn({ user }: { user: string }) {
  // `user` selects the local data, so the notes open without waiting for a token.
  const { workspace: notes, error } = useWorkspace({
    prefix: PREFIX,
    server: SERVER,
    user,
    token: () => fetchToken(user),
    index,
  })
  const hash = useSyncExternalStore(onHashChange, () => location.hash.slice(1))
  const selected = hash.startsWith(PREFIX) ? hash : undefined
  const { doc, error: noteError } = useDoc(notes, selected)

  if (error) return <p role="alert">The notes cannot be opened: {error.message}</p>
  if (!notes) return null
  return (
    <>
      <header>
        <img src={icon} alt="" width={26} height={26} />
        <h1>Shared notes</h1>
        <SyncBadge notes={notes} />
        <b className="user">{user}</b>
        <button onClick={() => void signOut(notes, user)}>Log out</button>
      </header>
      <main className={selected && 'has-note'}>
        <NoteList notes={notes} selected={selected} />
        {doc && <Note key={doc.id} notes={notes} doc={doc} user={user} />}
        {!doc && (
          <p className="hint">{selected ? noteError?.message : 'Choose a note, or write a new one.'}</p>
        )}
      </main>
    </>
  )
}
