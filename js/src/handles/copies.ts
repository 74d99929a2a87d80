// Copies a map, list or text to a list or key. Typed and untyped handles share this.

import { checkFunction, checkIndex, checkOptions, checkScalar, isBytes } from '../check.js'
import { RawExcerpt } from '../generated/bindings.js'
import { Locator } from '../locator.js'
import { pack } from '../packed.js'
import { newReplicaId } from '../replica-id.js'
import type { Scalar } from '../types.js'
import { below, segment, type Handle } from './handle.js'
import { checkMovable } from './moves.js'
import type { ListBase } from './structure.js'

export interface CopyOptions {
  /** Gives each record in the copy its id. By default that is a random one of the same type: a UUID for a string. */
  newId?: ((old: Scalar) => Scalar) | undefined
}

function randomIdLike(old: Scalar): Scalar {
  if (typeof old === 'string') return newReplicaId()
  if (isBytes(old)) return crypto.getRandomValues(new Uint8Array(old.length))
  return Math.floor(Math.random() * Number.MAX_SAFE_INTEGER)
}

/** Returns the address of the copy. */
export function copyToIndex(
  source: unknown,
  list: ListBase<unknown>,
  index: number,
  options: CopyOptions,
): string {
  checkIndex(index, 'index')
  const { newId = randomIdLike } = checkOptions(options, ['newId'])
  return copy(source, list, newId, (excerpt, ids) => {
    excerpt.write(list.engine.raw, list.locator, index, ids)
    return list.elementAddress(index)
  })
}

/** Returns the address of the copy. `deleteOld` deletes the value that the key has, by the rules of the map's handle. */
export function copyToKey(
  source: unknown,
  map: Handle<unknown>,
  key: string,
  options: CopyOptions,
  deleteOld: () => void,
): string {
  const destination = below(map, key)
  const { path = '' } = checkMovable(source)
  // A record that is kept under its id is recognized by that, so its copy must be kept under its id too.
  const defaultId = (old: Scalar) =>
    typeof old === 'string' && path.endsWith(segment(old)) ? key : randomIdLike(old)
  const { newId = defaultId } = checkOptions(options, ['newId'])
  return copy(source, map, newId, (excerpt, ids) => {
    const { raw } = map.engine
    if (raw.isDeclared() && raw.exists(destination)) deleteOld()
    excerpt.write(raw, destination, undefined, ids)
    return raw.anchored(new Locator(raw.recordAddress(destination)))
  })
}

function copy(
  source: unknown,
  parent: Handle<unknown>,
  newId: (old: Scalar) => Scalar,
  write: (excerpt: RawExcerpt, ids: Uint8Array) => string,
): string {
  checkFunction(newId, 'newId')
  const { engine, locator } = checkMovable(source)
  const excerpt = new RawExcerpt(engine.raw, locator)
  try {
    const ids = (excerpt.ids() as Scalar[]).map((old) => checkScalar(newId(old), 'the result of newId'))
    return parent.engine.transact(() => write(excerpt, pack(ids)))
  } finally {
    excerpt.free()
  }
}
