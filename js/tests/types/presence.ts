// tsc must accept this file.
import type { Presence } from '@sync-daemon/crdt'

interface Todo {
  what: string
}

export function show(presence: Presence, todo: Todo): void {
  presence.update({ todo, user: { name: 'Ada' }, selection: undefined })
  presence.update(todo)
  // @ts-expect-error A name is a string.
  presence.update({ user: { name: 5 } })
}
