// The steps that the schemas of several containers share when they write one.

import { Nested } from '../generated/bindings.js'
import { segment, type Handle } from '../handles/handle.js'
import type { Behaviour } from './schema.js'

/** The last part of the address of a list element or of a tree node's data. Those exist even while they are empty. */
const ITEM = /\/~[#@][^/]*$/

/** Keeps a container while it is empty, so that other programs find it, and edit it in place. */
export function keep({ engine, address }: Handle<unknown>, kind: Nested): void {
  if (!ITEM.test(address)) engine.raw.create(address, kind)
}

/** How a container that shows as an object or an array is written, given how its entries are added. */
export function collectionWrites<Init, Typed extends Handle<unknown>>(
  kind: 'Map' | 'List',
  isEmpty: (input: Init) => boolean,
  addEntries: (handle: Typed, input: Init) => void,
): Pick<Behaviour<unknown, Init, Typed>, 'isEmpty' | 'fill' | 'replace'> {
  return {
    isEmpty,
    fill: (handle, input) => {
      if (isEmpty(input)) keep(handle, Nested[kind])
      addEntries(handle, input)
    },
    replace(this: Behaviour<unknown, Init, Typed>, { engine, address }, key, input, handle) {
      if (isEmpty(input)) {
        // This deletes only the entries that are here, and keeps those that others add.
        engine.raw.mapPutValue(address, segment(key), input, rulesOf(this, input))
        return
      }
      engine.raw.beginReplacement(address + segment(key))
      engine.raw.create(address + segment(key), Nested[kind])
      addEntries(handle, input)
    },
  }
}

/** The rules of the shape that gives checked input the types of its schema, each as its name and its pattern. */
export function rulesOf<Init>(behaviour: Behaviour<unknown, Init, unknown>, input: Init): string[][] {
  const rules = new Map<string, string>()
  behaviour.addRules(input, '', rules)
  return Array.from(rules, ([pattern, rule]) => [rule, pattern])
}

/** The error for initial content in a container that a shape cannot name. */
export function noInitialContent(pattern: string, type: string): TypeError {
  return new TypeError(`${pattern} is ${type}, which cannot have initial content`)
}
