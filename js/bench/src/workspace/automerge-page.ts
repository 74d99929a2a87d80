// The page that measures automerge-repo. It cannot sync a prefix, so it is given the URL of each document.

import { automergeWasmBase64 } from '@automerge/automerge/automerge.wasm.base64'
import { WebSocketClientAdapter } from '@automerge/automerge-repo-network-websocket'
import { IndexedDBStorageAdapter } from '@automerge/automerge-repo-storage-indexeddb'
import { initializeBase64Wasm, Repo, type AutomergeUrl } from '@automerge/automerge-repo/slim'

import type { Note } from './notes.js'

const page = {
  /** Resolves with the number of documents, once all are stored or the time is up. */
  async sync(server: string, urls: string[], limitMs: number): Promise<number> {
    await initializeBase64Wasm(automergeWasmBase64)
    const repo = new Repo({
      network: [new WebSocketClientAdapter(server)],
      storage: new IndexedDBStorageAdapter(),
    })
    const [queue, titles] = [[...urls], new Set<string>()]
    // Requests for all documents at once time out.
    const drain = async () => {
      for (let url; (url = queue.pop()) !== undefined;)
        titles.add((await repo.find<Note>(url as AutomergeUrl)).doc().title)
    }
    const stored = Promise.all(Array.from({ length: 200 }, drain)).then(() => repo.flush())
    await Promise.race([stored, new Promise((resolve) => setTimeout(resolve, limitMs))])
    return titles.size
  },
}

export type AutomergePage = typeof page
Object.assign(globalThis, { bench: page })
