import { useInsertionEffect, useRef } from 'react'

import { Handle } from '../handles/handle.js'

function refersToSame(known: Handle<unknown>, given: Handle<unknown>): boolean {
  if (known.engine !== given.engine || known.constructor !== given.constructor) return false
  if (known.address === given.address) return true
  if (!known.mayHaveMoved && !given.mayHaveMoved) return known.location === given.location
  // The known handle may stand for a key, and would then stay behind at the next move.
  if (!known.mayHaveMoved && known.location !== given.location) return false
  const { path } = given
  return path !== undefined && path === known.path
}

/** A container can have several handles, such as from before and after a move. This returns the earlier one for as long as both refer to one container. */
export function useStableHandle<Given extends Handle<unknown>>(given: Given | undefined): Given | undefined {
  const latest = useRef(given)
  const known = latest.current
  const stable =
    known instanceof Handle && given instanceof Handle && refersToSame(known, given) ? known : given
  useInsertionEffect(() => {
    latest.current = stable
  })
  return stable
}
