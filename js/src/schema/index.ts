// The functions that describe a document. The package exports them as `schema`.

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
