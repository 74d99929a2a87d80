// The functions that describe a document. The package exports them as `schema`.

export { attachment, type AttachmentHandle, type AttachmentSchema } from './attachment.js'
export { lazy } from './lazy.js'
export {
  counter,
  disableWinsFlag,
  flag,
  log,
  max,
  min,
  multiValue,
  removeWinsSet,
  resettableCounter,
  set,
  text,
} from './leaves.js'
export { declared, list, movable, object, optional, record, template, tree } from './nested.js'
export { bigint, boolean, bytes, date, nullable, number, oneOf, string } from './plain.js'
export { storedAs } from './renaming.js'
export { union, type UnionSchema } from './union.js'
export type { UnionHandle, UnknownVariant } from './union-handle.js'
