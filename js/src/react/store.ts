// Sources of values for `useSyncExternalStore`.

import { isEqual } from '../equal.js'
import type { Unsubscribe } from '../types.js'

export interface Store<Value> {
  subscribe: (onChange: () => void) => Unsubscribe
  get: () => Value
}

export function constant<Value>(value: Value): Store<Value> {
  return { subscribe: () => () => undefined, get: () => value }
}

/** A store whose value keeps its identity while its content is the same. `listen` must call its listener at once. */
export function storeOf<Value>(
  read: () => Value,
  listen: (listener: (value: Value) => void) => Unsubscribe,
  isSame: (a: Value, b: Value) => boolean = isEqual,
): Store<Value> {
  let value = read()
  let isListening = false
  const keep = (next: Value) => (isSame(value, next) ? value : (value = next))
  return {
    subscribe(onChange) {
      const unsubscribe = listen((next) => {
        keep(next)
        onChange()
      })
      isListening = true
      return () => {
        isListening = false
        unsubscribe()
      }
    },
    // React subscribes after it has rendered, and must see a change in between.
    get: () => (isListening ? value : keep(read())),
  }
}
