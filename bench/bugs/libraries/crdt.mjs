// A replica of this project's npm package, for `crdt-fuzz external`. Build js/dist first.
//
// The document is a record. A record can hold a text, a list, another record, a tree, a counter, a set and a plain
// value, each under the key of that name. A list holds numbers, texts, lists and records.
import assert from 'node:assert/strict'

import { applyPatch, Doc, UndoManager } from '../../../js/dist/node.js'

/** @import { ListHandle, MapHandle, TextHandle, Value, Version } from '../../../js/dist/node.js' */
/** @import { Pick } from '../../../crdt/kit/adapters/javascript/crdt-fuzz.mjs' */
/** @typedef {{ map: MapHandle, list: ListHandle, text: TextHandle }} Handles */
/** @typedef {{ [Kind in keyof Handles]: Map<string, Handles[Kind]> }} Containers By their JSON pointers. */
/** @typedef {[action: string, ...args: any[]]} Command */

const SHAPE = { text: ['/text'], counter: ['/counter'] }
const KEYS = ['value', 'text', 'list', 'map', 'counter', 'tree', 'set']
const EDITS = /** @type {const} */ (['text', 'text', 'list', 'list', 'map', 'map', 'tree', 'move', 'move'])
const KINDS = /** @type {const} */ ([...EDITS, 'undo', 'undo', 'redo', 'transact', 'undoAndRedo', 'bookmark'])

/** The containers that have content, and the root's text and list. @param {Doc} doc */
function containersOf(doc) {
  /** @type {Containers} */
  const all = {
    map: new Map([['', doc]]),
    list: new Map([['/list', doc.list('list')]]),
    text: new Map([['/text', doc.text('text')]]),
  }
  /** @param {any} parent @param {string} path @param {object} content */
  function visit(parent, path, content) {
    for (const [key, value] of Array.isArray(content) ? content.entries() : Object.entries(content)) {
      if (typeof value === 'number' || key === 'tree' || key === 'set') continue
      const kind = typeof value === 'string' ? 'text' : Array.isArray(value) ? 'list' : 'map'
      const handle = parent[kind](key)
      all[kind].set(`${path}/${key}`, handle)
      if (kind !== 'text') visit(handle, `${path}/${key}`, value)
    }
  }
  visit(doc, '', doc.toJSON())
  return all
}

/** @type {Record<typeof EDITS[number], (pick: Pick, all: Containers) => Command>} */
const CHOOSE = {
  text(pick, all) {
    const action = pick.oneOf(['type', 'type', 'erase', 'mark', 'unmark'])
    const [path, text] = pick.oneOf(all.text)
    const characters = [...text.toString()]
    const start = pick.below(characters.length + 1)
    const from = characters.slice(0, start).join('').length
    if (action === 'type' || from === text.length) return ['splice', path, from, from, pick.oneOf(['a', 'word', '😀é'])]
    const to = characters.slice(0, start + 1 + pick.below(4)).join('').length
    if (action === 'erase') return ['splice', path, from, to, pick.oneOf(['', '', 'b'])]
    return [action, path, from, to, pick.oneOf(['bold', 'link']), pick.oneOf(['after', 'none', 'before', 'both'])]
  },

  list(pick, all) {
    const action = pick.oneOf(['insert', 'insert', 'drop', 'reorder', 'replace'])
    const [path, { length }] = pick.oneOf(all.list)
    if (action === 'insert' || length === 0) return ['insert', path, pick.below(length + 1), chooseElement(pick)]
    const index = pick.below(length)
    if (action === 'drop') return [action, path, index]
    return [action, path, index, action === 'reorder' ? pick.below(length) : chooseElement(pick)]
  },

  map(pick, all) {
    const action = pick.oneOf(['put', 'nest', 'count', 'reset', 'toggle', 'delete', 'remove'])
    const path = pick.oneOf(all.map.keys())
    if (action === 'reset') return [action, path]
    if (action === 'delete' || action === 'remove') return [action, path, pick.oneOf(KEYS)]
    return [action, path, 1 + pick.below(3)]
  },

  // Nodes are named by their rows, and the row -1 is the top.
  tree(pick, all) {
    const action = pick.oneOf(['plant', 'plant', 'reparent', 'reparent', 'label', 'prune'])
    const [path, map] = pick.oneOf([...all.map].slice(0, 2))
    const rows = map.tree('tree').toJSON()
    if (action === 'plant' || rows.length === 0) return ['plant', path, pick.below(rows.length + 1) - 1]
    const row = pick.below(rows.length)
    if (action === 'prune') return [action, path, row]
    if (action === 'label') return [action, path, row, pick.below(10)]
    const end = rows.findIndex(({ depth }, other) => other > row && depth <= rows[row].depth)
    const outside = [-1, ...rows.keys()].filter((other) => other < row || (end >= 0 && other >= end))
    return [action, path, row, pick.oneOf(outside)]
  },

  move(pick, all) {
    const kind = pick.oneOf(/** @type {const} */ (['map', 'map', 'list', 'text']))
    const sources = [...all[kind].keys()].filter((path) => !['', '/list', '/text'].includes(path))
    if (sources.length === 0) return ['insert', '/list', 0, record(0)]
    const source = pick.oneOf(sources)
    // The package refuses to move a container into itself, or to a key whose value holds it.
    const lists = [...all.list.keys()].filter((path) => !isWithin(path, source))
    const maps = [...all.map.keys()].filter((path) => !isWithin(path, source) && !isWithin(source, `${path}/${kind}`))
    const path = pick.oneOf([...lists, ...maps])
    const list = all.list.get(path)
    return ['moveHere', path, list ? pick.below(list.length + 1) : kind, source]
  },
}

/** @param {string} path @param {string} outer */
const isWithin = (path, outer) => `${path}/`.startsWith(`${outer}/`)

/** @param {number} value */
const record = (value) => ({ value, text: 'note', list: [value] })

/** @param {Pick} pick */
const chooseElement = (pick) => (pick.flip() ? record(pick.below(10)) : pick.below(10))

/** @param {MapHandle} map @param {number} row */
const nodeAt = (map, row) => map.tree('tree').toJSON()[row].id

/** @param {MapHandle} map @param {number} row */
const parentAt = (map, row) => (row < 0 ? null : nodeAt(map, row))

/** @type {{ [Kind in keyof Handles]: Record<string, (handle: Handles[Kind], ...args: any[]) => unknown> }} */
const APPLY = {
  text: {
    splice(text, from, to, inserted) {
      const before = text.toString()
      text.splice(from, to - from, inserted)
      assert.equal(text.toString(), before.slice(0, from) + inserted + before.slice(to))
    },
    mark(text, from, to, key, expand) {
      text.mark(from, to, key, true, expand)
      for (const { attributes } of text.spans(from, to)) assert.equal(attributes[key], true)
    },
    unmark(text, from, to, key, expand) {
      text.unmark(from, to, key, expand)
      for (const { attributes } of text.spans(from, to)) assert.equal(attributes[key], undefined)
    },
  },
  list: {
    insert(list, index, value) {
      const before = list.toJSON()
      list.insert(index, value, SHAPE)
      assert.deepEqual(list.toJSON(), before.toSpliced(index, 0, value))
    },
    reorder(list, from, to) {
      const before = list.toJSON()
      list.move(from, to)
      assert.deepEqual(list.toJSON(), before.toSpliced(from, 1).toSpliced(to, 0, before[from]))
    },
    drop: (list, index) => list.delete(index),
    replace: (list, index, value) => list.put(index, value, SHAPE),
  },
  map: {
    put: (map, value) => map.put('value', value),
    nest: (map, value) => map.put('map', record(value), SHAPE),
    delete: (map, key) => map.delete(key),
    remove: (map, key) => map.remove(key),
    count: (map, amount) => map.counter('counter').add(amount),
    reset: (map) => map.counter('counter').reset(),
    toggle(map, member) {
      const set = map.set('set')
      if (set.has(member)) set.delete(member)
      else set.add(member)
    },
    plant: (map, parent) => map.tree('tree').create(parentAt(map, parent)),
    reparent: (map, row, parent) => map.tree('tree').move(nodeAt(map, row), parentAt(map, parent), 0),
    label: (map, row, value) => map.tree('tree').data(nodeAt(map, row)).put('value', value),
    prune: (map, row) => map.tree('tree').delete(nodeAt(map, row)),
  },
}

/** @param {Doc} doc @param {Command} command */
function apply(doc, [action, path, ...args]) {
  const all = containersOf(doc)
  /** @param {string} path @returns {any} */
  const find = (path) => all.map.get(path) ?? all.list.get(path) ?? all.text.get(path)
  const handle = find(path)
  if (action === 'moveHere') handle.moveHere(args[0], find(args[1]))
  else APPLY[/** @type {keyof Handles} */ (handle.kind)][action](handle, ...args)
}

/** @param {Doc} doc */
function viewOf(doc) {
  const texts = Array.from(containersOf(doc).text, ([path, text]) => ({ path, spans: text.spans() }))
  const formatted = texts.filter(({ spans }) => spans.some(({ attributes }) => Object.keys(attributes).length > 0))
  return { ...doc.toJSON(), formatted }
}

export class Replica {
  static options = { causal: false }

  #number
  #doc
  #undo
  /** The content according to the patches. @type {Record<string, Value> | undefined} */
  #mirror
  /** @type {{ version: Version, view: unknown } | undefined} */
  #bookmark

  /** @param {number} number @param {Uint8Array} [saved] */
  constructor(number, saved) {
    const id = `${String(number + 1).padStart(8, '0')}-0000-4000-8000-000000000000`
    this.#number = number
    this.#doc = saved ? Doc.load(saved, { id }) : new Doc({ id })
    this.#doc.keepHistory()
    this.#undo = new UndoManager(this.#doc)
    // Without a listener, a document computes no patches, so both kinds of replica take part.
    if (number % 2 === 1) return
    const mirror = this.#doc.toJSON()
    this.#mirror = mirror
    this.#doc.onChange(({ patches }) => {
      for (const patch of patches) applyPatch(mirror, patch)
    })
  }

  /** @param {Pick} pick @returns {Command} */
  command(pick) {
    const kind = pick.oneOf(KINDS)
    if (kind === 'undo' || kind === 'redo' || kind === 'bookmark') return [kind]
    if (kind !== 'transact' && kind !== 'undoAndRedo') return CHOOSE[kind](pick, containersOf(this.#doc))
    // The second edit must fit the result of the first.
    const draft = Doc.load(this.#doc.save(), { id: this.#doc.id })
    const first = CHOOSE[pick.oneOf(EDITS)](pick, containersOf(draft))
    apply(draft, first)
    return [kind, first, CHOOSE[pick.oneOf(EDITS)](pick, containersOf(draft))]
  }

  /** @param {number} now @param {Command} command */
  edit(now, command) {
    Date.now = () => now // the package reads the clock itself
    const [action, ...edits] = command
    if (action === 'undo') this.#undo.undo()
    else if (action === 'redo') this.#undo.redo()
    else if (action === 'bookmark') this.#moveBookmark()
    else if (action === 'undoAndRedo') this.#undoAndRedo(edits)
    else if (action === 'transact') this.#transact(edits)
    else apply(this.#doc, command)
    // The other replicas join edits that follow each other quickly into one undo step.
    if (this.#number < 2) this.#undo.stopCapturing()
  }

  /** @param {Command[]} edits */
  #transact(edits) {
    this.#doc.transact(() => {
      for (const edit of edits) apply(this.#doc, edit)
    })
  }

  /** With nothing in between, undo and redo must restore the view. @param {Command[]} edits */
  #undoAndRedo(edits) {
    // Restored tree nodes get new ids. A list that a step has filled and emptied is hidden, but a redo shows it as empty.
    const isIgnored = (/** @type {string} */ key, /** @type {unknown} */ value) =>
      key === 'id' || (Array.isArray(value) && value.length === 0)
    const show = () => JSON.stringify(this.view(), (key, value) => (isIgnored(key, value) ? undefined : value))
    const before = show()
    this.#undo.stopCapturing()
    this.#transact(edits)
    const after = show()
    if (after === before) return // it may have left no step
    // Undoing the creation and the reset of a counter leaves it at zero instead of removing it.
    if (edits[0][0] === 'count' && edits[1][0] === 'reset') return
    this.#undo.undo()
    assert.equal(show(), before, `undo gives ${show()} instead of ${before}`)
    this.#undo.redo()
    assert.equal(show(), after, `redo gives ${show()} instead of ${after}`)
  }

  /** An old version must show what it showed. */
  #moveBookmark() {
    if (this.#bookmark) assert.deepEqual(viewOf(this.#doc.at(this.#bookmark.version)), this.#bookmark.view)
    this.#bookmark = { version: this.version(), view: this.view() }
  }

  view() {
    return viewOf(this.#doc)
  }

  invariant() {
    if (this.#mirror) assert.deepEqual(this.#mirror, this.#doc.toJSON())
  }

  exportState() {
    return this.#doc.save()
  }

  /** @param {Uint8Array} state */
  mergeState(state) {
    this.#doc.apply(state)
  }

  version() {
    return this.#doc.version
  }

  /** @param {Version} version */
  deltaSince(version) {
    return this.#doc.deltaSince(version)
  }

  /** @param {Uint8Array} delta */
  applyDelta(delta) {
    this.#doc.apply(delta)
  }

  /** @param {number} now @param {Command} command */
  prepare(now, command) {
    const before = this.version()
    this.edit(now, command)
    return this.deltaSince(before)
  }

  /** @param {Uint8Array} op */
  effect(op) {
    this.#doc.apply(op)
  }

  save() {
    return { number: this.#number, state: this.exportState() }
  }

  /** @param {{ number: number, state: Uint8Array }} saved */
  static load({ number, state }) {
    return new Replica(number, state)
  }
}
