// A replica of a Loro document.
//
//     crdt-fuzz external -- node crdt-fuzz.mjs loro.mjs Replica
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'

import * as Loro from 'loro-crdt'

/**
 * @typedef {{ below(n: number): number, oneOf<T>(items: T[]): T }} Pick
 * @typedef {{ action: string, target: number, at: number, value: number, to: number }} Step
 * @typedef {(Uint8Array | Loro.JsonSchema)[]} Updates
 */

const KINDS = ['Text', 'Map', 'List', 'MovableList', 'Tree', 'Counter']
/** @type {(new () => Loro.Container)[]} */
const NESTED = [Loro.LoroText, Loro.LoroMap, Loro.LoroList, Loro.LoroMovableList]
const VALUES = [0, 1, 2, 'x', null, true, 1.5, { plain: [1] }]
const WORDS = ['a', 'bc', '😀', 'é中\n', 'several more words']
const KEYS = ['a', 'b', 'c']
const STYLES = ['bold', 'link'] // By default, the first grows when one types at its end.
const HAS_SYNCHRONOUS_EVENTS = 'callPendingEvents' in Loro

/** Each edit is named after its kind of container. @type {Record<string, (container: any, step: Step) => void>} */
const EDITS = {
  'Text insert': (text, step) => splice(text, { ...step, to: 0 }, nth(WORDS, step.value)),
  'Text delete': (text, step) => splice(text, step, ''),
  'Text replace': (text, step) => splice(text, step, nth(WORDS, step.value)),
  'Text update'(text, { at, value }) {
    const wanted = nth(WORDS, at) + nth(WORDS, value)
    text.update(wanted)
    assert.equal(text.toString(), wanted)
  },
  'Text format'(text, step) {
    const range = rangeIn(text.toString(), step)
    if (range.start === range.end) return
    const style = nth(STYLES, step.value)
    const setting = nth([true, 'x', null], step.value)
    if (setting === null) text.unmark(range, style)
    else text.mark(range, style, setting)
  },
  'Map set'(map, { at, value }) {
    const written = put(map, 'set', nth(KEYS, at), value)
    assert.deepEqual(map.toJSON()[nth(KEYS, at)], written)
  },
  'Map delete'(map, { at }) {
    map.delete(nth(KEYS, at))
    assert.equal(map.get(nth(KEYS, at)), undefined)
  },
  'List insert': insertItem,
  'List delete': deleteItems,
  'MovableList insert': insertItem,
  'MovableList delete': deleteItems,
  'MovableList set'(list, { at, value }) {
    const expected = list.toJSON()
    if (expected.length === 0) return
    expected[at % list.length] = put(list, 'set', at % list.length, value)
    assert.deepEqual(list.toJSON(), expected)
  },
  'MovableList move'(list, { at, to }) {
    const expected = list.toJSON()
    if (expected.length === 0) return
    list.move(at % list.length, to % list.length)
    const [item] = expected.splice(at % list.length, 1)
    expected.splice(to % list.length, 0, item)
    assert.deepEqual(list.toJSON(), expected)
  },
  'Tree create'(tree, { at, value, to }) {
    const parent = nth(nodesOf(tree), at)
    const index = to % (parent.children.length + 1)
    const node = own(tree.createNode(parent.id, index))
    own(node.data).set('name', value)
    assert.equal(node.index(), index)
  },
  'Tree move'(tree, { at, value, to }) {
    const nodes = nodesOf(tree)
    const node = nth(nodes.slice(1), value)
    const parent = nth(nodes, at)
    if (!node || subtree(node).includes(parent)) return
    const places = parent.children.length + (parent.children.includes(node) ? 0 : 1)
    tree.move(node.id, parent.id, to % places)
    assert.equal(own(tree.getNodeByID(node.id)).index(), to % places)
  },
  'Tree delete'(tree, { at }) {
    const node = nth(nodesOf(tree).slice(1), at)
    if (node) tree.delete(node.id)
  },
  'Counter increment'(counter, { value }) {
    const expected = counter.value + 5 - value
    counter.increment(5 - value)
    assert.equal(counter.value, expected)
  },
}

/** What one does with the history. @type {Record<string, (replica: Replica, step: Step) => void>} */
const HISTORY = {
  undo: ({ undos }) => undos.undo(),
  redo: ({ undos }) => undos.redo(),
  'undo and redo'({ doc, undos, ownSteps }, { at }) {
    const now = readAll(doc)
    const earlier = ownSteps.slice(-2 - (at % 3), -1).reverse()
    for (const expected of earlier) {
      undos.undo()
      assert.deepEqual(readAll(doc), expected, 'undo does not restore the content')
    }
    for (let left = earlier.length; left > 0; left--) undos.redo()
    assert.deepEqual(readAll(doc), now, 'redo does not restore the content')
  },
  'choose encoding'(replica, { target }) {
    replica.encoding = nth(['binary', 'JSON', 'JSON', 'by peer'], target)
  },
  bookmark: ({ doc, bookmarks }) => bookmarks.push({ frontiers: doc.frontiers(), shown: readAll(doc) }),
  revisit({ doc, bookmarks }, { target, at }) {
    if (bookmarks.length === 0) return
    const { frontiers, shown } = nth(bookmarks, at)
    const way = nth(['checkout', 'fork', 'shallow'], target)
    if (way === 'checkout') {
      doc.checkout(frontiers)
      assert.deepEqual(readAll(doc), shown, 'a checkout differs from the old version')
      doc.checkoutToLatest()
    } else if (way === 'fork') {
      assert.deepEqual(readAll(own(doc.forkAt(frontiers))), shown, 'a fork differs from the old version')
    } else {
      const copy = own(new Loro.LoroDoc())
      copy.import(doc.export({ mode: 'shallow-snapshot', frontiers }))
      assert.deepEqual(readAll(copy), readAll(doc), 'a shallow snapshot differs from its document')
    }
  },
}

export class Replica {
  static options = { causal: false }

  doc = new Loro.LoroDoc()
  roots = rootsOf(this.doc)
  encoding = 'binary'
  /** @type {{ frontiers: Loro.OpId[], shown: unknown }[]} */
  bookmarks = []
  /** The views around the latest transactions, back to anything else that happened. @type {unknown[]} */
  ownSteps = []
  /** The flat roots, as their events describe them. @type {Map<string, unknown[]>} */
  mirrors = new Map()

  /** @param {number} number @param {Uint8Array} [state] */
  constructor(number, state) {
    this.number = number
    this.doc.setPeerId(number + 1)
    if (HAS_SYNCHRONOUS_EVENTS && number % 2 === 0) this.unsubscribe = this.doc.subscribe((batch) => this.#mirror(batch))
    if (state) this.doc.import(state)
    this.undos = new Loro.UndoManager(this.doc, { mergeInterval: 0 })
  }

  /** The edits of one transaction, a use of the history, or both. @param {Pick} pick @returns {Step[]} */
  command(pick) {
    const edits = Object.keys(EDITS)
    const step = (/** @type {string} */ action) =>
      ({ action, target: pick.below(12), at: pick.below(24), value: pick.below(12), to: pick.below(24) })
    const first = step(pick.oneOf([...edits, ...Object.keys(HISTORY)]))
    if (first.action in HISTORY) return [first]
    const related = edits.filter((action) => kindOf(action) === kindOf(first.action))
    const others = pick.oneOf([related, edits])
    const rest = Array.from({ length: pick.oneOf([0, 0, 1, 3]) }, () => step(pick.oneOf(others)))
    const afterwards = pick.below(8) === 7 ? [step('undo and redo')] : []
    return [first, ...rest, ...afterwards]
  }

  /** @param {number} _now @param {Step[]} steps */
  edit(_now, steps) {
    const edits = steps.filter((step) => step.action in EDITS)
    if (edits.length > 0) this.#transact(edits)
    for (const step of steps.slice(edits.length)) {
      HISTORY[step.action](this, step)
      this.ownSteps = []
    }
    freeHandles()
  }

  /** @param {Step[]} steps */
  #transact(steps) {
    if (hasTies(this.roots[KINDS.indexOf('Tree')])) this.ownSteps = []
    else if (this.ownSteps.length === 0) this.ownSteps.push(this.view())
    for (const step of steps) EDITS[step.action](this.#container(step), step)
    this.doc.commit()
    const after = this.view()
    // Undo may skip a step that has no visible effect, and most releases do not record the first after a checkout.
    if (isDeepStrictEqual(after, this.ownSteps.at(-1)) || !this.undos.canUndo()) this.ownSteps = []
    this.ownSteps.push(after)
  }

  /** Two edits in three go to a root, so that they collide. @param {Step} step */
  #container({ action, target }) {
    const kind = kindOf(action)
    if (target < 8 || kind === 'Counter') return this.roots[KINDS.indexOf(kind)]
    /** @type {Loro.Container[]} */
    const found = []
    for (const root of this.roots) read(root, found)
    return nth(found.filter((container) => container.kind() === kind), target)
  }

  /** @param {Loro.LoroEventBatch} batch */
  #mirror({ events }) {
    for (const { path, diff } of events) {
      if (path.length > 1 || (diff.type !== 'text' && diff.type !== 'list')) continue
      const items = this.mirrors.get(String(path[0])) ?? []
      let at = 0
      for (const change of diff.diff) {
        const inserted = flat(change.insert ?? [])
        items.splice(at, change.delete ?? 0, ...inserted)
        at += change.retain ?? inserted.length
      }
      this.mirrors.set(String(path[0]), items)
    }
  }

  invariant() {
    if (!this.unsubscribe) return
    for (const kind of ['Text', 'List', 'MovableList']) {
      const container = this.roots[KINDS.indexOf(kind)]
      const items = flat(kind === 'Text' ? container.toString() : container.toArray())
      assert.deepEqual(this.mirrors.get(kind) ?? [], items, `the events do not add up to the ${kind}`)
    }
  }

  view() { return this.roots.map((root) => read(root, [])) }

  version() { return [...own(this.doc.oplogVersion()).toJSON()].sort() }

  /** @param {[Loro.PeerID, number][]} version @returns {Updates} */
  deltaSince(version) {
    const known = new Map(version)
    const from = new Loro.VersionVector(known)
    if (this.encoding === 'binary') return [this.doc.export({ mode: 'update', from })]
    if (this.encoding === 'JSON') return [this.doc.exportJsonUpdates(from)]
    return this.version().flatMap(([peer, end]) => {
      const counter = known.get(peer) ?? 0
      const spans = [{ id: { peer, counter }, len: end - counter }]
      return end > counter ? [this.doc.export({ mode: 'updates-in-range', spans })] : []
    })
  }

  /** @param {Updates} updates */
  applyDelta(updates) {
    const binary = updates.filter((update) => update instanceof Uint8Array)
    const importBatch = this.doc.importBatch ?? this.doc.importUpdateBatch
    if (binary.length > 1) importBatch.call(this.doc, binary)
    if (binary.length === 1) this.doc.import(binary[0])
    for (const update of updates) {
      if ('changes' in update) this.doc.importJsonUpdates(update)
    }
    this.ownSteps = []
  }

  /** @param {number} now @param {Step[]} steps @returns {{ author: number, updates: Updates }} */
  prepare(now, steps) {
    const before = this.version()
    this.edit(now, steps)
    return { author: this.number, updates: this.deltaSince(before) }
  }

  /** @param {{ author?: number, updates: Updates }} op */
  effect({ author, updates }) {
    if (author !== this.number) this.applyDelta(updates)
  }

  /** @param {{ updates: Updates }[]} ops */
  combineOps(ops) { return { updates: ops.flatMap((op) => op.updates) } }

  /** @param {Updates[]} deltas */
  combineDeltas(deltas) { return deltas.flat() }

  exportState() { return this.doc.export({ mode: 'snapshot' }) }

  /** @param {Uint8Array} state */
  mergeState(state) { this.applyDelta([state]) }

  save() { return { number: this.number, state: this.exportState(), bookmarks: this.bookmarks } }

  /** @param {ReturnType<Replica['save']>} saved */
  static load({ number, state, bookmarks }) {
    const replica = new Replica(number, state)
    replica.bookmarks = [...bookmarks]
    return replica
  }

  disposeReplica() {
    this.unsubscribe?.()
    freeHandles()
    for (const root of this.roots) root.free()
    this.undos.free()
    this.doc.free()
  }
}

/** @template T @param {T[]} items @param {number} index */
const nth = (items, index) => items[index % items.length]

/** @param {string} action */
const kindOf = (action) => action.split(' ')[0]

/** @param {any} doc */
const rootsOf = (doc) => KINDS.map((kind) => doc[`get${kind}`](kind))

/** @param {any} node @returns {any[]} */
const subtree = (node) => [node, ...node.children.flatMap(subtree)]

/** The first node stands for the top of the tree, and has no id. @param {Loro.LoroTree} tree */
const nodesOf = (tree) => subtree({ children: tree.toJSON() })

/** Undo cannot restore the order of siblings that got the same position concurrently. @param {Loro.LoroTree} tree */
function hasTies(tree) {
  const places = nodesOf(tree).map((node) => `${node.parent} ${node.fractional_index}`)
  return new Set(places).size < places.length
}

/** A range in UTF-16 code units that splits no character. @param {string} text @param {Step} step */
function rangeIn(text, { at, to }) {
  const characters = [...text]
  const first = at % (characters.length + 1)
  const offset = (/** @type {number} */ index) => characters.slice(0, index).join('').length
  return { start: offset(first), end: offset(first + (to % 6)) }
}

/** @param {Loro.LoroText} text @param {Step} step @param {string} word */
function splice(text, step, word) {
  const before = text.toString()
  const { start, end } = rangeIn(before, step)
  text.delete(start, end - start)
  text.insert(start, word)
  assert.equal(text.toString(), before.slice(0, start) + word + before.slice(end))
}

/**
 * Writes a plain value or a new container, and returns it as JSON.
 * @param {any} parent @param {'set' | 'insert'} method @param {string | number} key @param {number} value
 */
function put(parent, method, key, value) {
  if (value < VALUES.length) {
    parent[method](key, VALUES[value])
    return VALUES[value]
  }
  const Nested = nth(NESTED, value)
  const child = own(parent[`${method}Container`](key, new Nested()))
  return child.kind() === 'Text' ? '' : child.toJSON()
}

/** @param {Loro.LoroList} list @param {Step} step */
function insertItem(list, { at, value }) {
  const expected = list.toJSON()
  const index = at % (list.length + 1)
  const written = put(list, 'insert', index, value)
  expected.splice(index, 0, written)
  assert.deepEqual(list.toJSON(), expected)
}

/** @param {Loro.LoroList} list @param {Step} step */
function deleteItems(list, { at, to }) {
  const expected = list.toJSON()
  if (expected.length === 0) return
  const removed = expected.splice(at % list.length, 1 + (to % 2))
  list.delete(at % list.length, removed.length)
  assert.deepEqual(list.toJSON(), expected)
}

/** @param {Loro.LoroDoc} doc */
const readAll = (doc) => rootsOf(doc).map((root) => read(own(root), []))

/**
 * Like `toJSON`, but with formatting. It adds the containers to `found`.
 * @param {any} value @param {Loro.Container[]} found @returns {unknown}
 */
function read(value, found) {
  if (value instanceof Loro.LoroCounter) return value.value
  if (!value?.kind) return value
  found.push(value)
  if (value instanceof Loro.LoroText) return value.toDelta().map(styled).join('')
  if (value instanceof Loro.LoroTree) return value.roots().map((node) => readNode(node, found))
  if (value instanceof Loro.LoroMap) {
    const entries = value.entries().sort(([a], [b]) => a.localeCompare(b))
    return Object.fromEntries(entries.map(([key, item]) => [key, read(own(item), found)]))
  }
  return value.toArray().map((/** @type {unknown} */ item) => read(own(item), found))
}

/** @param {Loro.LoroTreeNode} node @param {Loro.Container[]} found @returns {unknown} */
function readNode(node, found) {
  own(node)
  const children = node.children() ?? []
  return [read(own(node.data), found), ...children.map((child) => readNode(child, found))]
}

/** Writes the styles after each character, because equal texts may have different runs. @param {Loro.Delta<string>} run */
function styled({ insert = '', attributes = {} }) {
  const tags = STYLES.filter((style) => attributes[style]).map((style) => `<${style}=${attributes[style]}>`)
  return [...insert].map((character) => character + tags.join('')).join('')
}

/** The code units of a text, or the items of a list with ids for containers. @param {string | any[]} items */
function flat(items) {
  return typeof items === 'string' ? items.split('') : items.map((item) => (item?.kind ? own(item).id : item))
}

/** A handle keeps its whole document in WebAssembly memory. @type {Set<{ free(): void }>} */
const handles = new Set()

/** Has a handle freed after the next edit. Other values pass through. @param {any} value */
function own(value) {
  if (value?.free) handles.add(value)
  return value
}

function freeHandles() {
  for (const handle of handles) handle.free()
  handles.clear()
}
