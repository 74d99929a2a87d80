import { share } from '../snapshot/share.js'
import type { TrashView } from '../trash.js'
import { storeOf, type Store } from './store.js'

/** The entries of a trash. One that has not changed stays the same object. */
export function trashStore(trash: TrashView<unknown>): Store<unknown> {
  let known: unknown
  const read = () => (known = share(known, trash.list()))
  return storeOf(read, (listener) => {
    listener(read())
    return trash.engine.onUpdate(() => {
      listener(read())
    })
  })
}
