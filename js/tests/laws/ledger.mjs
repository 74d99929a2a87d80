// The oracle for what may vanish and what may be shown. It sees only JSON.
//
// Every written value is a token that is written once: a character of a string, or a bit of a counter. Its place is a route, such as
// `/rooms/#attic/title`, which names list elements by their ids. A sight is what an app gets from a document: its `value`, its `trash`,
// its `conflicts`, and the fields that are `unknown` to its schema. The documented rules that the oracle knows are the functions that start with `allow`.
import { parts, startsWith, valueAt } from './action.mjs'
import { FIELDS, FIRST_CHARACTER, VARIANTS } from './schema.mjs'

/** No schema is deeper than this. */
const MAX_DEPTH = 12

export class Violation extends Error {
  constructor(law, detail) {
    super(detail)
    this.law = law
  }
}

export function demand(isKept, law, getDetail) {
  if (!isKept) throw new Violation(law, getDetail())
}

export const show = value => JSON.stringify(value)

/** What one user has received: the tokens that were written, and those that an edit has removed after seeing them. */
export class Knowledge {
  written = new Set()
  removed = new Set()

  receive(other) {
    addAll(this.written, other.written)
    addAll(this.removed, other.removed)
  }
}

export class Ledger {
  /** The routes at which users have put each token. */
  #places = new Map()
  /** The routes at which each id has been. */
  #holders = new Map()
  /** For each route, those to which or from which a record has moved. */
  #moves = new Map()
  /** How often each token has been written again. */
  #copies = new Map()
  /** The users who have brought each token back with an undo or a redo. */
  #restorers = new Map()
  #hasDifferences = false

  /** Notes that a user wants `after` in place of `before`. */
  noteWish(user, before, after) {
    addAll(user.written, without(tokens(after), tokens(before)))
    for (const [token, place] of placedTokens(after)) addTo(this.#places, token, place)
    for (const [path, { id }] of holders(after)) addTo(this.#holders, id, route(after, path))
  }

  /** Notes what an edit, an undo or a redo has removed from the sight of its user. */
  noteRemovals(user, before, after) {
    addAll(user.removed, without(tokens(before.value), tokens(after.value)))
    addAll(user.removed, without(tokens(before), tokens(after)))
  }

  /** A record that moves takes concurrent edits with it. */
  allowMove(from, to) {
    addTo(this.#moves, from, to)
    addTo(this.#moves, to, from)
  }

  /** If only one record of a type has an id, writing that id names this record. The trash counts if none is shown. */
  allowReturns(before, after, written) {
    for (const [path, record] of holders(after).filter(([path]) => startsWith(path, written))) {
      const [shown, trashed] = [before.value, before.trash].map(value => countNamesakes(value, record))
      if (shown !== 1 && shown + trashed > 1) continue
      for (const earlier of this.#holders.get(record.id)) this.allowMove(earlier, route(after, path))
    }
  }

  /** A value that is written again, other than as a record that moves, is a copy. */
  allowCopy(value) {
    for (const [token] of placedTokens(value)) this.#copies.set(token, (this.#copies.get(token) ?? 0) + 1)
  }

  /** A record that comes back from the trash keeps the fields that others have edited since its deletion. */
  allowLateEdits(user, wanted, shown) {
    addAll(user.removed, without(tokens(wanted), tokens(shown)))
  }

  /** If two users undo the deletion of the same characters before they sync, those appear twice. */
  allowDoubleUndo(user, restored) {
    for (const token of restored) addTo(this.#restorers, token, user)
  }

  /** A number that is written over a counter counts as its difference, so two users may subtract the same. */
  allowDifferences() {
    this.#hasDifferences = true
  }

  check(user, sight) {
    const isChecked = token => !(this.#hasDifferences && isBit(token))
    const missing = without(without(user.written, user.removed), tokens(sight)).find(isChecked)
    demand(missing === undefined, 'nothing vanishes', () => `${missing} is gone from ${show(sight)}`)

    const counts = new Map()
    for (const [token, place] of placedTokens(sight.value).filter(([token]) => isChecked(token))) {
      counts.set(token, (counts.get(token) ?? 0) + 1)
      const originals = this.#places.has(token) ? (this.#restorers.get(token)?.size ?? 1) : 0
      const allowed = originals + (this.#copies.get(token) ?? 0)
      demand(counts.get(token) <= allowed, 'nothing is invented', () => `${token} is too often in ${show(sight)}`)
      const getDetail = () => `${token} was written at ${[...this.#places.get(token)]}, and is at ${place} in ${show(sight)}`
      demand(this.#mayBeAt(token, place), 'an edit stays on its record', getDetail)
    }
  }

  /** Whether moves lead from a place of a token to a route. */
  #mayBeAt(token, start) {
    const reached = new Set([start])
    for (const place of reached) {
      if (this.#places.get(token).has(place)) return true
      for (const [from, destinations] of this.#moves) {
        if (!`${place}/`.startsWith(`${from}/`)) continue
        addAll(reached, [...destinations].map(to => to + place.slice(from.length)).filter(next => next.split('/').length <= MAX_DEPTH + 1))
      }
    }
    return false
  }
}

/** Checks that each record which an edit has removed is in the trash, or has been written again. */
export function checkTrash(sight, before, wanted) {
  const rewritten = idsIn(wanted)
  const kept = tokens([sight.trash, wanted])
  for (const [path, record] of holders(before)) {
    if (rewritten.has(record.id) || !isRecord(path, record.id)) continue
    demand(without(tokens(record.title), kept).length === 0, 'nothing vanishes', () => `${show(record)} has skipped the trash in ${show(sight)}`)
  }
}

/** An object with an id is a record if it is in a list, or under that id. */
export const isRecord = (path, id) => path.at(-1) === id || /^\d+$/.test(path.at(-1))

/** The objects that have an id, each after its path. */
export const holders = value => parts(value).filter(([, part]) => typeof part?.id === 'string')

export const idsIn = value => new Set(holders(value).map(([, { id }]) => id))

/** How many records in a value have the id and the fields of one. */
function countNamesakes(value, record) {
  const isAlike = other => FIELDS.every(name => VARIANTS.includes(name) || name in other === name in record)
  return holders(value).filter(([path, other]) => other.id === record.id && isRecord(path, other.id) && isAlike(other)).length
}

export function route(root, path) {
  const step = (key, index) => {
    const isElement = Array.isArray(valueAt(root, path.slice(0, index)))
    return isElement ? `/#${valueAt(root, path.slice(0, index + 1)).id ?? ''}` : `/${key}`
  }
  return path.map(step).join('')
}

export const isBit = token => token.startsWith('bit')

export const tokens = value => new Set(parts(value).flatMap(([, part]) => tokensOfScalar(part)))

const placedTokens = value => parts(value).flatMap(([path, part]) => tokensOfScalar(part).map(token => [token, route(value, path)]))

function tokensOfScalar(value) {
  if (typeof value === 'string') return [...value].filter(character => character.codePointAt(0) >= FIRST_CHARACTER)
  if (!Number.isInteger(value)) return []
  const digits = [...BigInt.asUintN(64, BigInt(value)).toString(2)].reverse()
  return digits.flatMap((digit, bit) => (digit === '1' ? [`bit ${bit}`] : []))
}

export const without = (all, unwanted) => [...all].filter(token => !unwanted.has(token))

function addAll(set, members) {
  for (const member of members) set.add(member)
}

function addTo(sets, key, member) {
  sets.set(key, (sets.get(key) ?? new Set()).add(member))
}
