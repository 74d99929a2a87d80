import type { Presence, PresenceState } from '@sync-daemon/crdt'
import { usePeers } from '@sync-daemon/crdt/react'
import { useEffect, useState } from 'react'

const NAMES = ['Otter', 'Heron', 'Lynx', 'Finch', 'Badger', 'Marten', 'Puffin', 'Ibex']
const COLORS = ['#c2255c', '#9c36b5', '#1971c2', '#0b7285', '#2b8a3e', '#d9480f']

/** Each tab is a user of its own, so that two tabs are enough to try the app. */
function remembered(key: string, choices: string[]): string {
  return sessionStorage.getItem(key) ?? choices[Math.floor(Math.random() * choices.length)] ?? ''
}

/** A peer's state comes from another program, so its types are checked. */
export function userOf({ user }: Partial<PresenceState>) {
  return {
    name: (typeof user?.name === 'string' && user.name.trim()) || 'Anonymous',
    color: typeof user?.color === 'string' ? user.color : 'gray',
  }
}

function Avatar({ name, color }: { name: string; color: string }) {
  const [initial] = name
  return (
    <span className="avatar" role="img" aria-label={name} title={name} style={{ backgroundColor: color }}>
      {initial}
    </span>
  )
}

export function People({ presence }: { presence: Presence }) {
  const peers = usePeers(presence)
  const [name, setName] = useState(() => remembered('name', NAMES))
  const [color] = useState(() => remembered('color', COLORS))

  useEffect(() => {
    sessionStorage.setItem('name', name)
    sessionStorage.setItem('color', color)
    presence.update({ user: { name, color } })
  }, [presence, name, color])

  return (
    <div className="people">
      {[...peers].map(([id, state]) => (
        <Avatar key={id} {...userOf(state)} />
      ))}
      <Avatar {...userOf({ user: { name, color } })} />
      <input aria-label="Your name" value={name} maxLength={30} onChange={(event) => setName(event.target.value)} />
    </div>
  )
}
