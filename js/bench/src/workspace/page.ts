// The page that measures this package.

import { openWorkspace, type Workspace } from '../../../dist/index.js'

interface Row {
  title: unknown
  rank: unknown
  isDone: boolean
}

const counts = { rows: 0, bytes: 0, loads: 0 }
let workspace: Workspace<Row> | undefined

globalThis.WebSocket = class extends WebSocket {
  constructor(url: string | URL) {
    super(url)
    this.addEventListener('message', ({ data }) => (counts.bytes += (data as ArrayBuffer).byteLength))
  }

  override send(data: Uint8Array<ArrayBuffer>): void {
    counts.bytes += data.byteLength
    super.send(data)
  }
}

// Loading a document starts by listing its records, whose keys have five parts with the last one left open.
const bound = IDBKeyRange.bound.bind(IDBKeyRange)
IDBKeyRange.bound = (lower: string, ...rest) => {
  if (/\0records\0[^\0]+\0$/.test(lower)) counts.loads++
  return bound(lower, ...rest)
}

/** Resolves with the time from the call to the first page of a query. */
async function start(server: string): Promise<{ ms: number; total: number }> {
  const begun = performance.now()
  workspace = await openWorkspace<Row>({
    prefix: 'notes/',
    server,
    index: {
      version: 1,
      row(doc) {
        counts.rows++
        return { title: doc.get('title'), rank: doc.get('rank'), isDone: doc.get('isDone') === true }
      },
    },
  })
  const { total } = workspace.query({ where: ({ isDone }) => !isDone, orderBy: 'rank', limit: 50 }).get()
  return { ms: performance.now() - begun, total }
}

const page = {
  counts,
  start,
  async sync(): Promise<number> {
    await workspace?.whenSynced()
    return workspace?.query().get().total ?? 0
  },
  close: () => workspace?.close(),
  hasTitle: (title: string) => workspace?.query({ where: (row) => row.title === title }).get().total === 1,
}

export type Page = typeof page
Object.assign(globalThis, { bench: page })
