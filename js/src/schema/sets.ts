// Starts a remove-wins set so that it merges. No rule of a shape names one, so Rust edits it only once it has had members.

import type { MapHandle } from '../handles/nested.js'
import type { Scalar } from '../types.js'
import type { Field } from './records.js'

/** Whether checked input gives a remove-wins set its first members. */
export function startsRemoveWinsSet(field: Field, stored: unknown, input: unknown): boolean {
  if (field.setRule !== 'removeWins') return false
  const isEmpty = (value: unknown) => Array.isArray(value) && value.length === 0
  return (stored === undefined || isEmpty(stored)) && !isEmpty(input)
}

export function addMembers(map: MapHandle, key: string, members: unknown): void {
  const set = map.removeWinsSet(key)
  for (const member of members as Scalar[]) set.add(member)
}
