// All exports of the package, without the embedded WebAssembly module.

export type { Attachment } from './attachments/attachment.js'
export type { DownloadProgress } from './attachments/download.js'
export { BoundedCounter, GCounter, PnCounter, ReplicatedCounter, type CounterOptions } from './counters.js'
export type { InitializeOptions } from './creation.js'
export { Doc, type DocOptions, type TransactOptions } from './doc.js'
export type { CopyOptions } from './handles/copies.js'
export type { Neighbour } from './handles/cursors.js'
export { Handle } from './handles/handle.js'
export {
  CounterHandle,
  ExtremeHandle,
  FlagHandle,
  LogHandle,
  MultiValueHandle,
  SetHandle,
} from './handles/leaves.js'
export type { Movable } from './handles/moves.js'
export { ListHandle, MapHandle, TreeHandle } from './handles/nested.js'
export type { TreeRow } from './handles/structure.js'
export { TextHandle } from './handles/text.js'
export { init, initFrom, type ModuleSource } from './init.js'
export { listUnsent, logOut, type LocalDataOptions, type LogOutOptions } from './log-out.js'
export { MemoryStore } from './memory-store.js'
export { open, SyncedDoc, type AttachmentOptions, type OpenOptions } from './open.js'
export { applyPatch } from './patch.js'
export type { Review, ReviewOptions, UnsentEdit } from './review.js'
export {
  ObjectHandle,
  RecordHandle,
  TypedListHandle,
  TypedTreeHandle,
  ValueHandle,
} from './schema/handles.js'
export type { Overlap, Saved } from './schema/changes.js'
export * as schema from './schema/index.js'
export type { ListSchema, ObjectSchema, OptionalSchema, RecordSchema, TreeSchema } from './schema/nested.js'
export type { HandleOf, Infer, InitOf, PlainSchema, Schema } from './schema/schema.js'
export type { SyncOptions } from './sync/sign-in.js'
export {
  SyncError,
  type Status,
  type StatusError,
  type SyncErrorCode,
  type SyncState,
  type Unsent,
} from './status.js'
export type { Token } from './sync/token.js'
export type { Trash, Trashed, TrashView } from './trash.js'
export type * from './types.js'
export { UndoManager, type UndoOptions } from './undo.js'
export { openWorkspace, Workspace, type Listed, type WorkspaceOptions } from './workspace.js'
export type { Query, QueryOptions, QueryResult } from './workspace/query.js'
export type { IndexOptions } from './workspace/rows.js'
