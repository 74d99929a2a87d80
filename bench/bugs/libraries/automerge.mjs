// A replica of an Automerge document.
//
//     crdt-fuzz external -- node crdt-fuzz.mjs automerge.mjs Replica
import assert from 'node:assert/strict'

import * as Automerge from '@automerge/automerge'

/**
 * @typedef {{ below(n: number): number, oneOf<T>(items: T[]): T }} Pick
 * @typedef {{ action: string, target: number, at: number, value: number, to: number }} Step
 * @typedef {{ draft: any, path: Automerge.Prop[], object: any }} Place
 */

// Releases before 3.0 have today's API under `next`.
const A = /** @type {typeof Automerge} */ (Automerge.next ?? Automerge)

const VALUES = [0, 1, null, true, 1.5, new A.Counter(3), '', 'text', [], [1, 2], {}, { a: ['deep'] }]
const WORDS = ['a', 'bc', '😀', 'é中\n', 'several more words']
const KEYS = ['a', 'b', 'c']
const STYLES = ['bold', 'link']
/** The actor of the first change and of passing copies, which would otherwise get a random one. */
const VISITOR = { actor: '80' }
const TIMELESS = { time: 0 }
/**
 * All replicas start from one change, so that they share these objects. Only the page gets blocks, and it is read as
 * spans, because many releases leave blocks out of a string.
 */
const START = A.save(A.change(A.init(VISITOR), TIMELESS, (/** @type {any} */ draft) => {
  Object.assign(draft, { data: { text: '', list: [], map: {}, counter: new A.Counter(0) }, page: '' })
}))

/** Each edit is named after its kind of object. @type {Record<string, (place: Place, step: Step) => void>} */
const EDITS = {
  'text insert': (place, step) => splice(place, { ...step, to: 0 }, nth(WORDS, step.value)),
  'text delete': (place, step) => splice(place, step, ''),
  'text replace': (place, step) => splice(place, step, nth(WORDS, step.value)),
  'text update'({ draft, path }, { at, value }) {
    if (!A.updateText || path[0] === 'page') return // It is not meant for a text with blocks.
    const wanted = nth(WORDS, at) + nth(WORDS, value)
    A.updateText(draft, [...path], wanted)
    assert.equal(follow(draft, path), wanted)
  },
  'text format'({ draft, path, object }, step) {
    const expand = nth(/** @type {const} */ (['after', 'none', 'both', 'before']), step.value)
    const range = { ...rangeIn(object, step), expand }
    if (range.start === range.end) return
    const style = nth(STYLES, step.value)
    const setting = nth([true, 'x', null], step.value)
    if (setting === null) A.unmark(draft, [...path], range, style)
    else A.mark(draft, [...path], range, style, setting)
  },
  'page block'({ draft, path, object }, step) {
    const { start } = rangeIn(object, step)
    if (object[start] === '\ufffc') A.joinBlock(draft, [...path], start)
    else A.splitBlock?.(draft, [...path], start, { level: step.value })
  },
  'map set'({ object }, { at, value }) {
    object[nth(KEYS, at)] = VALUES[value]
    assert.deepEqual(plain(object[nth(KEYS, at)]), plain(VALUES[value]))
  },
  'map delete'({ object }, { at }) {
    delete object[nth(KEYS, at)]
    assert.equal(object[nth(KEYS, at)], undefined)
  },
  'list insert': ({ object }, { at, value }) => likeArray(object, (list) => {
    list.splice(at % (list.length + 1), 0, VALUES[value])
  }),
  'list delete': ({ object }, { at, to }) => likeArray(object, (list) => {
    const index = at % (list.length + 1)
    list.splice(index, Math.min(1 + (to % 2), list.length - index))
  }),
  'list set': ({ object }, { at, value }) => likeArray(object, (list) => {
    if (list.length > 0) list[at % list.length] = VALUES[value]
  }),
  'counter increment'({ draft, path, object }, { value }) {
    const expected = object.value + 5 - value
    object.increment(5 - value)
    assert.equal(follow(draft, path).value, expected)
  },
}

/** What one does with the history. @type {Record<string, (replica: Replica, step: Step) => void>} */
const HISTORY = {
  bookmark: ({ doc, bookmarks }) => bookmarks.push({ heads: A.getHeads(doc), shown: read(doc) }),
  'empty change'(replica, step) {
    if (isRare(step)) replica.doc = A.emptyChange(replica.doc, { ...TIMELESS })
  },
  // An app gets a new actor whenever it opens a document.
  'new actor'(replica) {
    const old = replica.doc
    replica.generation++
    replica.doc = A.clone(old, { actor: replica.actor })
    A.free(old)
  },
  revisit({ doc, bookmarks }, { target, at }) {
    if (bookmarks.length === 0) return
    const { heads, shown } = nth(bookmarks, at)
    const way = nth(['view', 'diff', 'sync'], target)
    if (way === 'view') {
      assert.deepEqual(plain(A.view(doc, heads).data), shown.data, 'a view differs from the old version')
    } else if (way === 'diff') {
      checkDiffs(doc, heads, shown.data)
    } else {
      const old = A.clone(A.view(doc, heads), VISITOR)
      assert.deepEqual(read(old), shown, 'a clone differs from the old version')
      checkSync([old, A.clone(doc, { actor: '81' })])
    }
  },
}

export class Replica {
  static options = { causal: false }

  /** @type {{ heads: Automerge.Heads, shown: ReturnType<typeof read> }[]} */
  bookmarks = []

  /** @param {number} number */
  constructor(number, state = START, generation = 0) {
    this.number = number
    this.generation = generation
    /** Automerge keeps this value up to date with patches, so it tests them too. @type {Automerge.Doc<any>} */
    this.doc = A.load(state, { actor: this.actor })
  }

  get actor() { return Buffer.from(`${this.generation}/${this.number}`).toString('hex') }

  /** One use of the history, or the edits of one transaction. @param {Pick} pick */
  command(pick) {
    const edits = Object.keys(EDITS)
    const step = (/** @type {string} */ action) =>
      ({ action, target: pick.below(12), at: pick.below(24), value: pick.below(12), to: pick.below(24) })
    const first = step(pick.oneOf([...edits, ...Object.keys(HISTORY)]))
    if (first.action in HISTORY) return { how: 'history', steps: [first] }
    const related = edits.filter((action) => kindIn(action) === kindIn(first.action))
    const others = pick.oneOf([related, edits])
    const rest = Array.from({ length: pick.oneOf([0, 0, 1, 3]) }, () => step(pick.oneOf(others)))
    const how = pick.oneOf([...Array(12).fill('commit'), 'diff', 'diff', 'roll back', 'at bookmark'])
    return { how, steps: [first, ...rest] }
  }

  /** @param {number} _now @param {{ how: string, steps: Step[] }} command */
  edit(_now, { how, steps }) {
    const bookmark = this.bookmarks.at(-1)
    const transaction = (/** @type {any} */ draft) => {
      draft[this.actor] = true // An actor's first transaction is never empty; see `isRare`.
      for (const step of steps) EDITS[step.action](placeOf(draft, step), step)
      if (how === 'roll back') throw new Error('cancelled')
    }
    if (how === 'history') {
      HISTORY[steps[0].action](this, steps[0])
    } else if (how === 'roll back') {
      if (this.doc[this.actor] || isRare(steps[0])) assert.throws(() => A.change(this.doc, transaction), /cancelled/)
    } else if (how === 'diff') {
      const heads = this.version()
      const before = plain(this.doc.data)
      this.doc = A.change(this.doc, TIMELESS, transaction)
      checkDiffs(this.doc, heads, before)
    } else if (how === 'at bookmark' && bookmark) {
      this.doc = A.changeAt(this.doc, bookmark.heads, TIMELESS, transaction).newDoc
    } else {
      this.doc = A.change(this.doc, TIMELESS, transaction)
    }
  }

  view() { return read(this.doc) }

  version() { return A.getHeads(this.doc) }

  /** Automerge ignores the heads that it does not know. @param {Automerge.Heads} heads */
  deltaSince(heads) { return A.getBackend(this.doc).saveSince(heads) }

  /** @param {Uint8Array} delta */
  applyDelta(delta) { this.doc = A.loadIncremental(this.doc, delta) }

  /** @param {Uint8Array[]} deltas */
  combineDeltas(deltas) { return new Uint8Array(Buffer.concat(deltas)) }

  /** @param {number} now @param {{ how: string, steps: Step[] }} command */
  prepare(now, command) {
    const before = this.version()
    this.edit(now, command)
    return A.getBackend(this.doc).getChanges(before)
  }

  /** @param {Automerge.Change[]} changes */
  effect(changes) { this.doc = A.applyChanges(this.doc, changes)[0] }

  /** @param {Automerge.Change[][]} ops */
  combineOps(ops) { return ops.flat() }

  exportState() { return A.save(this.doc) }

  /** @param {Uint8Array} state */
  mergeState(state) { this.applyDelta(state) }

  save() {
    return { number: this.number, state: this.exportState(), generation: this.generation, bookmarks: this.bookmarks }
  }

  /** @param {ReturnType<Replica['save']>} saved */
  static load({ number, state, generation, bookmarks }) {
    const replica = new Replica(number, state, generation)
    replica.bookmarks = [...bookmarks]
    return replica
  }

  disposeReplica() { A.free(this.doc) }
}

/** @template T @param {readonly T[]} items @param {number} index */
const nth = (items, index) => items[index % items.length]

/** @param {any} value @param {Automerge.Prop[]} path @returns {any} */
const follow = (value, path) => path.reduce((parent, key) => parent[key], value)

/** Empty changes and actors without changes break many releases, which would hide other faults. @param {Step} step */
const isRare = (step) => step.to === 23

/** @param {string} action */
const kindIn = (action) => action.split(' ')[0]

/** @param {unknown} value */
function kindOf(value) {
  if (typeof value === 'string') return 'text'
  if (value instanceof A.Counter) return 'counter'
  if (typeof value !== 'object' || value === null) return 'scalar'
  return Array.isArray(value) ? 'list' : 'map'
}

/** The paths to all objects of a kind. @param {any} value @param {string} kind @returns {Automerge.Prop[][]} */
function pathsIn(value, kind) {
  if (!['list', 'map'].includes(kindOf(value))) return []
  const keys = Array.isArray(value) ? [...Array(value.length).keys()] : Object.keys(value).sort()
  return keys.flatMap((key) => {
    const child = value[key]
    const deeper = pathsIn(child, kind).map((path) => [key, ...path])
    return kindOf(child) === kind ? [[key], ...deeper] : deeper
  })
}

/** Most edits go to a shared object, so that they collide. @param {any} draft @param {Step} step */
function placeOf(draft, { action, target }) {
  const kind = kindIn(action)
  const isOnPage = kind === 'page' || (kind === 'text' && target % 4 === 3)
  if (isOnPage) return { draft, path: ['page'], object: draft.page }
  const paths = target < 8 ? [[kind]] : pathsIn(draft.data, kind)
  assert.ok(paths.length > 0, `the shared ${kind} has vanished`)
  const path = ['data', ...nth(paths, target)]
  return { draft, path, object: follow(draft, path) }
}

/** A range in UTF-16 code units that splits no character. @param {string} text @param {Step} step */
function rangeIn(text, { at, to }) {
  const characters = [...text]
  const first = at % (characters.length + 1)
  const offset = (/** @type {number} */ index) => characters.slice(0, index).join('').length
  return { start: offset(first), end: offset(first + (to % 6)) }
}

/** Some releases change the path that they get, hence the copy. @param {Place} place @param {Step} step @param {string} word */
function splice({ draft, path, object }, step, word) {
  const { start, end } = rangeIn(object, step)
  A.splice(draft, [...path], start, end - start, word)
  assert.equal(follow(draft, path), object.slice(0, start) + word + object.slice(end))
}

/** @param {unknown[]} list @param {(list: unknown[]) => void} change */
function likeArray(list, change) {
  const expected = plain(list)
  change(expected)
  change(list)
  assert.deepEqual(plain(list), plain(expected))
}

/** @param {any} value @returns {any} */
function plain(value) {
  const kind = kindOf(value)
  if (kind === 'list') return Array.from({ length: value.length }, (_, index) => plain(value[index]))
  if (kind === 'map') return Object.fromEntries(Object.keys(value).map((key) => [key, plain(value[key])]))
  return kind === 'counter' ? value.value : value
}

/** Lists marks by position, because equal texts may have different runs. @param {Automerge.Doc<any>} doc */
function read(doc) {
  const marks = []
  for (const path of pathsIn(doc, 'text')) {
    for (const { start, end, name, value } of A.marks(doc, [...path])) {
      if (value === null) continue
      for (let at = start; at < end; at++) marks.push(`${path.join('/')}/${at} ${name}=${value}`)
    }
  }
  const spans = A.spans?.(doc, ['page']) ?? [{ type: 'text', value: doc.page }]
  const page = spans.map(({ type, value }) => (type === 'text' ? value : `<${value.level}>`))
  return { data: plain(doc.data), page: page.join(''), marks: marks.sort() }
}

/** @param {Automerge.Doc<any>} doc @param {Automerge.Heads} heads @param {unknown} old The data at those heads. */
function checkDiffs(doc, heads, old) {
  const forward = A.diff(doc, heads, A.getHeads(doc))
  assert.deepEqual(patched(old, forward), plain(doc.data), 'a diff does not lead to the new version')
  const backward = A.diff(doc, A.getHeads(doc), heads)
  assert.deepEqual(patched(doc.data, backward), old, 'a diff does not lead to the old version')
}

/** Applies patches to a plain copy of the data. @param {unknown} value @param {Automerge.Patch[]} patches */
function patched(value, patches) {
  const copy = plain(value)
  for (const patch of patches) {
    if (patch.path[0] === 'data') applyPatch(copy, patch.path.slice(1), patch)
  }
  return copy
}

/** Returns the changed value. @param {any} value @param {any[]} path @param {Automerge.Patch} patch @returns {any} */
function applyPatch(value, [key, ...rest], patch) {
  if (typeof value === 'string') return applyPatch(value.split(''), [key], patch).join('')
  if (rest.length > 0) value[key] = applyPatch(value[key], rest, patch)
  else if (patch.action === 'put') value[key] = plain(patch.value)
  else if (patch.action === 'inc') value[key] += patch.value
  else if (patch.action === 'insert') value.splice(key, 0, ...plain(patch.values))
  else if (patch.action === 'splice') value.splice(key, 0, patch.value)
  else if (patch.action === 'del' && Array.isArray(value)) value.splice(key, patch.length ?? 1)
  else if (patch.action === 'del') delete value[key]
  return value
}

/** Runs the sync protocol between two documents, and frees them. @param {Automerge.Doc<any>[]} docs */
function checkSync(docs) {
  const states = [A.initSyncState(), A.initSyncState()]
  for (let turn = 0, silent = 0; silent < 2; turn++) {
    assert.ok(turn < 100, 'the sync protocol does not end')
    const [from, to] = turn % 2 === 0 ? [0, 1] : [1, 0]
    const [state, message] = A.generateSyncMessage(docs[from], states[from])
    states[from] = state
    silent = message ? 0 : silent + 1
    if (message) [docs[to], states[to]] = A.receiveSyncMessage(docs[to], states[to], message)
  }
  assert.deepEqual(read(docs[0]), read(docs[1]), 'documents differ after the sync protocol')
  for (const doc of docs) A.free(doc)
}
