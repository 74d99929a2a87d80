import type { Presence } from '@sync-daemon/crdt'
import { usePeers } from '@sync-daemon/crdt/react'
import { useEffect } from 'react'

const COLORS = ['#c2255c', '#9c36b5', '#1971c2', '#0b7285', '#2b8a3e', '#d9480f']

const colorOf = (name: string) =>
  COLORS[new TextEncoder().encode(name).reduce((sum, byte) => sum + byte, 0) % COLORS.length] ?? 'gray'

/** Shows who else has the note open, and tells them about this user. */
export function People({ presence, user }: { presence: Presence; user: string }) {
  useEffect(() => presence.update({ user: { name: user, color: colorOf(user) } }), [presence, user])
  // A peer's state comes from another program, so its types are checked.
  const names = [...usePeers(presence).values()].map((state) =>
    typeof state.user?.name === 'string' ? state.user.name : 'Anonymous',
  )
  return (
    <div className="people">
      {[...new Set(names)].map((name) => (
        <span key={name} role="img" aria-label={name} title={name} style={{ backgroundColor: colorOf(name) }}>
          {Array.from(name)[0]}
        </span>
      ))}
    </div>
  )
}
