// A component with all hooks, which the React tests render in Node and in the browser.
import { useOpen, usePeers, useStatus, useValue } from '@sync-daemon/crdt/react'
import { createElement, useEffect } from 'react'

export function Notes({ options, onOpen }) {
  const { doc, error } = useOpen(options)
  const title = useValue(doc?.text('title'))
  const { state, unsynced } = useStatus(doc)
  const names = [...usePeers(doc?.presence).values()].map(peer => peer.user?.name)
  useEffect(() => {
    if (doc) onOpen(doc)
  }, [doc, onOpen])
  return createElement('p', null, error?.message ?? `${title ?? 'loading'}|${state} ${unsynced}|${names.join()}`)
}
