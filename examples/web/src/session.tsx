// Who is signed in. The name is in localStorage, so it is known offline and in all tabs.

import { logOut, type Unsent } from '@sync-daemon/crdt'
import { useSyncExternalStore } from 'react'

import { titleOf, type Notes } from './model'

/** The web server is a proxy for the daemon. A daemon elsewhere has an address such as wss://sync.example. */
export const SERVER = '/sync'

function onStorage(listener: () => void) {
  addEventListener('storage', listener)
  return () => removeEventListener('storage', listener)
}

function setUser(user: string | null) {
  if (user === null) localStorage.removeItem('user')
  else localStorage.setItem('user', user)
  // The browser tells only the other tabs.
  dispatchEvent(new Event('storage'))
}

export const useUser = () => useSyncExternalStore(onStorage, () => localStorage.getItem('user'))

export async function fetchToken(user: string): Promise<string> {
  const response = await fetch(`/demo-token?user=${encodeURIComponent(user)}`, { method: 'POST' })
  if (!response.ok) throw new Error(await response.text())
  return response.text()
}

export async function signOut(notes: Notes, user: string): Promise<void> {
  const describe = ({ name, edits, attachments }: Unsent) =>
    `• ${titleOf(notes, name)} (edits: ${String(edits)}, pictures: ${String(attachments)})`
  const ask = (unsent: Unsent[]) =>
    confirm(
      ['These changes are only on this device. Log out and lose them?', ...unsent.map(describe)].join('\n'),
    )
  if (await logOut({ server: SERVER, user, confirm: ask })) setUser(null)
}

export function SignIn() {
  return (
    <form className="sign-in" action={(form) => setUser((form.get('user') as string).trim())}>
      <h1>Shared notes</h1>
      <input
        name="user"
        aria-label="Your name"
        placeholder="Your name"
        required
        pattern=".*\S.*"
        maxLength={30}
        autoFocus
      />
      <button className="primary">Sign in</button>
      <p>
        This is a demo: any name works, without a password. A name that starts with “Guest” can only read.
      </p>
    </form>
  )
}
