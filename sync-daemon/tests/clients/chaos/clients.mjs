// The kinds of clients. Each class is constructed with `{ line, doc, folder, clock, isNew, onRefusal, onFault }`, and has these methods:
//
// - `connect(token, user)` and `disconnect()`, between which it reconnects by itself. It keeps its copy of the document.
// - `edit(id, memo, { doc, file })` makes one transaction.
// - `isSaved()` is what an app would show: whether the daemon has all of this client's edits on disk.
// - `read(doc)` returns its copy of the document, if it has one.
//
// A client with `keepsUsersApart` has a copy for each user. One with `ownDocuments` also edits those. One with `hasAttachments`
// attaches the `file` of an edit, and has `download(doc, { hash, size })`.
import { generateAutomergeUrl } from '@automerge/automerge-repo'
import { AutomergeClient } from './clients/automerge.mjs'
import { HttpClient } from './clients/http.mjs'
import { PackageClient, WorkspaceClient } from './clients/package.mjs'
import { PeerClient } from './clients/peer.mjs'
import { HocuspocusClient, YWebsocketClient } from './clients/yjs.mjs'

/** For each kind of document, a function that makes a name. */
export const DOCUMENTS = {
  yjs: name => `yjs/${name}`,
  automerge: () => generateAutomergeUrl(),
  native: name => `native/${name}`,
}

/** Each kind of client, with the kinds of documents that it can edit. */
export const CLIENTS = {
  'y-websocket': { Client: YWebsocketClient, documents: ['yjs'] },
  hocuspocus: { Client: HocuspocusClient, documents: ['yjs'] },
  automerge: { Client: AutomergeClient, documents: ['automerge'] },
  npm: { Client: PackageClient, documents: ['native'] },
  workspace: { Client: WorkspaceClient, documents: ['native'] },
  peer: { Client: PeerClient, documents: ['native'] },
  http: { Client: HttpClient, documents: ['yjs', 'automerge', 'native'] },
}
