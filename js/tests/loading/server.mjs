// Renders on a server, as a framework does, and then uses a document without waiting for the module.
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { Doc } from '@sync-daemon/crdt'
import { useOpen, usePeers, useStatus, useValue } from '@sync-daemon/crdt/react'

function Title() {
  const { doc } = useOpen({ name: 'notes' })
  return [useValue(doc?.text('title')) ?? 'loading', useStatus(doc).state, usePeers(doc?.presence).size].join()
}

console.log(JSON.stringify([renderToString(createElement(Title)), Doc.from({ count: 1 }).toJSON()]))
