// A replica of Yjs 13 for `crdt-fuzz external`: nested maps, arrays, rich text and XML, with undo, events and snapshots.
import { isDeepStrictEqual } from 'node:util'

import * as Y from 'yjs'

/**
 * @typedef {{ below(n: number): number, oneOf<T>(items: T[]): T }} Pick
 * @typedef {Y.AbstractType<any>} Shared
 * @typedef {Record<string, unknown>} Fields
 * @typedef {{ items: [value: unknown, marks: Fields][], fields: Fields }} Content one level of a shared type
 * @typedef {{ insert?: any, delete?: number, retain?: number, attributes?: Fields }[]} Delta
 * @typedef {[verb: string, target: number, at: number, count: number, value: number]} Change
 * @typedef {[kind: string, root: number, changes: Change[]]} Command
 * @typedef {[encoding: '' | 'V2', update: Uint8Array][]} Message
 */

const VERBS = ['insert', 'delete', 'set', 'nest', 'replace']
const KINDS = [...VERBS, 'transaction', 'transaction and undo', 'undo', 'redo', 'undo and redo', 'snapshot']
const KEYS = ['x', 'y']
const VALUES = [1, 2, 'a', '', 0, false, true, -0.5, [3], { b: 4 }]
const STRINGS = ['a', 'bc', 'def', '\n', '😀', 'é', '']
const MARKS = [{ bold: true }, { bold: null }, { color: 'red' }, { color: 'blue' }, { bold: true, color: null }]
const ENCODINGS = /** @type {const} */ (['', 'V2'])

export class Replica {
  static options = { causal: false }

  /** What the events have said of each type. @type {Map<Shared, Content>} */
  mirror = new Map()
  /** The steps in the history at the last remote change, which may have overtaken them. */
  floor = 0
  /** @type {{ snapshot: Uint8Array, value: string } | undefined} */
  past

  /** The number also selects the settings, so that a schedule mixes them. @param {number} number */
  constructor(number) {
    this.number = number
    this.encoding = ENCODINGS['applyUpdateV2' in Y ? number % 2 : 0]
    this.doc = new Y.Doc({ gc: number % 3 !== 1 })
    this.doc.clientID = number + 1
    this.roots = rootsOf(this.doc)
    this.history = new Y.UndoManager(this.roots, { captureTimeout: 0, trackedOrigins: new Set(['user']) })
    for (const root of this.roots) {
      this.mirror.set(root, { items: [], fields: {} })
      root.observeDeep((events) => this.#follow(events))
    }
  }

  /** @param {Pick} pick @returns {Command} */
  command(pick) {
    const kind = pick.oneOf(KINDS)
    const root = pick.below(this.roots.length)
    /** @type {(verb: string) => Change} */
    const change = (verb) => [verb, pick.below(12), pick.below(60), 1 + pick.below(3), pick.below(210)]
    if (VERBS.includes(kind)) return [kind, root, [change(kind)]]
    const length = kind.startsWith('transaction') ? 2 + pick.below(5) : 0
    return [kind, root, Array.from({ length }, () => change(pick.oneOf(VERBS)))]
  }

  /** @param {number} _now @param {Command} command */
  edit(_now, [kind, root, changes]) {
    if (kind === 'snapshot') {
      this.#snapshot()
    } else if (kind === 'undo' || kind === 'redo') {
      this.history[kind]()
    } else if (kind === 'undo and redo') {
      this.#undoAndRedo()
    } else if (kind === 'transaction and undo') {
      const before = this.view()
      this.#transact(root, changes)
      // Yjs would skip a step without effect, and undo the one before it.
      if (this.view() === before) return
      this.history.undo()
      compare(this.view(), before, 'undo does not restore the value')
    } else {
      this.#transact(root, changes)
    }
  }

  /** @param {number} root @param {Change[]} changes */
  #transact(root, changes) {
    this.doc.transact(() => {
      for (const change of changes) apply(this.roots[root], change)
    }, 'user')
  }

  #undoAndRedo() {
    const { history } = this
    const before = this.view()
    const height = history.redoStack.length
    const floor = Math.max(this.floor, history.undoStack.length - 8)
    while (history.undoStack.length > floor) history.undo()
    const onlyOwn = history.undoStack.length >= this.floor
    while (history.redoStack.length > height) history.redo()
    if (onlyOwn && history.redoStack.length === height) compare(this.view(), before, 'redo does not restore the value')
  }

  #snapshot() {
    if (this.doc.gc || !Y.createDocFromSnapshot) return
    if (this.past) {
      const old = Y.createDocFromSnapshot(this.doc, Y.decodeSnapshot(this.past.snapshot))
      compare(show(rootsOf(old)), this.past.value, 'a snapshot has changed')
    }
    this.past = { snapshot: Y.encodeSnapshot(Y.snapshot(this.doc)), value: this.view() }
  }

  /** @param {Y.YEvent<any>[]} events */
  #follow(events) {
    for (const event of events) {
      const { target, transaction } = event
      const { undoStack, redoStack } = this.history
      if (transaction.origin === 'remote') this.floor = undoStack.length + redoStack.length
      const content = this.mirror.get(target)
      if (content) {
        patch(content, target instanceof Y.Text ? event.delta : event.changes.delta)
        const fields = fieldsOf(target)
        for (const [key, { action }] of event.changes.keys) {
          if (action === 'delete') delete content.fields[key]
          else content.fields[key] = fields[key]
        }
      } else {
        this.mirror.set(target, read(target))
      }
    }
  }

  invariant() {
    for (const type of this.roots.flatMap(descend)) {
      const content = this.mirror.get(type)
      if (content) compare(read(type), content, 'the events do not add up to the value')
    }
  }

  view() {
    return show(this.roots)
  }

  /** @param {number} now @param {Command} command */
  prepare(now, command) {
    /** @type {Message} */
    const message = []
    const { encoding } = this
    const collect = (/** @type {Uint8Array} */ update) => message.push([encoding, update])
    this.doc.on(`update${encoding}`, collect)
    this.edit(now, command)
    this.doc.off(`update${encoding}`, collect)
    return message
  }

  /** @param {Message} message */
  effect(message) {
    // Yjs takes a random id when it receives edits that have its own, as after a restart.
    this.doc.clientID = 0
    for (const [encoding, update] of message) Y[`applyUpdate${encoding}`](this.doc, update, 'remote')
    this.doc.clientID = this.number + 1
  }

  /** @param {Message[]} messages @returns {Message} */
  combineOps(messages) {
    if (!Y.mergeUpdates) return messages.flat()
    return ENCODINGS.flatMap((encoding) => {
      const updates = messages.flat().flatMap(([used, update]) => (used === encoding ? [update] : []))
      return updates.length > 0 ? [[encoding, Y[`mergeUpdates${encoding}`](updates)]] : []
    })
  }

  version() {
    return Y.encodeStateVector(this.doc)
  }

  /** @param {Uint8Array} version @returns {Message} */
  deltaSince(version) {
    const encode = Y[`encodeStateAsUpdate${this.encoding}`]
    const diff = Y[`diffUpdate${this.encoding}`]
    // Some replicas answer from the stored bytes, as a server does.
    const stored = diff !== undefined && this.number % 4 >= 2
    return [[this.encoding, stored ? diff(encode(this.doc), version) : encode(this.doc, version)]]
  }

  /** @returns {Message} */
  exportState() {
    return [[this.encoding, Y[`encodeStateAsUpdate${this.encoding}`](this.doc)]]
  }

  /** @param {Message} state */
  mergeState(state) {
    this.effect(state)
  }

  /** @param {Message} delta */
  applyDelta(delta) {
    this.effect(delta)
  }

  /** @param {Message[]} deltas */
  combineDeltas(deltas) {
    return this.combineOps(deltas)
  }

  save() {
    return [this.number, this.exportState()]
  }

  /** @param {[number, Message]} saved */
  static load([number, state]) {
    const replica = new Replica(number)
    replica.mergeState(state)
    return replica
  }
}

/** Changes a type in `root`, and compares it with plain data changed alike. @param {Shared} root @param {Change} change */
function apply(root, change) {
  const [verb, target] = change
  const types = descend(root)
  const type = types[target % types.length]
  const expected = read(type)
  if (type instanceof Y.Text) changeText(type, expected, change)
  else if (type instanceof Y.Map || (type instanceof Y.XmlElement && verb === 'set')) changeField(type, expected, change)
  else changeList(/** @type {Y.Array<unknown>} */ (type), expected, change)
  compare(read(type), expected, 'a local edit has the wrong effect')
}

/** @param {Y.Map<unknown> | Y.XmlElement<any>} type @param {Content} expected @param {Change} change */
function changeField(type, { fields }, [verb, , at, count, value]) {
  // An app often writes all fields of a nested record at once.
  for (const key of type.parent && verb !== 'delete' && count < 3 ? KEYS : [KEYS[at % KEYS.length]]) {
    if (verb === 'delete' || (verb === 'set' && count === 3)) {
      delete fields[key]
      if (type instanceof Y.Map) type.delete(key)
      else type.removeAttribute(key)
    } else {
      fields[key] = create(verb, value)
      if (type instanceof Y.Map) type.set(key, fields[key])
      else type.setAttribute(key, fields[key])
    }
  }
}

/** @param {Y.Array<unknown>} list or the children of XML @param {Content} expected @param {Change} change */
function changeList(list, expected, [verb, , at, count, value]) {
  const start = at % (list.length + 1)
  const removed = verb === 'delete' || verb === 'replace' ? Math.min(count, list.length - start) : 0
  const node = () => (value % 2 === 0 ? new Y.XmlElement(`p${value}`) : new Y.XmlText('t'))
  const values = list instanceof Y.Array ? Array.from({ length: count }, (_, n) => create(verb, value + n)) : [node()]
  const insert = verb === 'delete' ? [] : values
  patch(expected, [{ retain: start }, { delete: removed }, { insert }])
  if (removed > 0) list.delete(start, removed)
  if (verb === 'set' && start === list.length && list.push) list.push(insert)
  else if (insert.length > 0) list.insert(start, insert)
  compare(list.length, expected.items.length, 'the length is wrong')
  if (list.get && start < list.length) compare(list.get(start), expected.items[start][0], 'an index has the wrong item')
}

/** @param {Y.Text} text @param {Content} expected @param {Change} change */
function changeText(text, expected, [verb, , at, count, value]) {
  const { items } = expected
  // An editor never puts its cursor inside an emoji.
  const align = (/** @type {number} */ index) => (/^[\udc00-\udfff]/.test(`${items[index]?.[0]}`) ? index + 1 : index)
  const start = align(at % (items.length + 1))
  const length = align(Math.min(start + count, items.length)) - start
  const insert = STRINGS[value % STRINGS.length]
  const attributes = { ...MARKS[value % MARKS.length] }
  const expect = (/** @type {Delta} */ ...delta) => patch(expected, [{ retain: start }, ...delta])
  if (verb === 'delete') {
    expect({ delete: length })
    text.delete(start, length)
  } else if (verb === 'set') {
    expect({ retain: length, attributes })
    text.format(start, length, attributes)
  } else if (verb === 'nest') {
    expect({ insert: { image: value }, attributes })
    text.insertEmbed(start, { image: value }, attributes)
  } else if (verb === 'replace') {
    /** @type {Delta} */
    const delta = [{ insert, attributes }, { insert: 'g' }]
    // Editors mostly put the deletion last.
    if (length > 0) delta.splice(value % 8 === 7 ? 0 : 2, 0, { delete: length })
    expect(...delta)
    text.applyDelta([{ retain: start }, ...delta])
  } else if (count === 3) {
    expect({ insert, attributes })
    text.insert(start, insert, attributes)
  } else {
    expect({ insert, attributes: items[start - 1]?.[1] })
    text.insert(start, insert)
  }
}

/** @param {string} verb @param {number} value */
function create(verb, value) {
  if (verb !== 'nest') return VALUES[value % VALUES.length]
  if (value % 2 === 1) return value % 4 === 1 ? new Y.Array() : new Y.Text('t')
  const record = new Y.Map()
  for (const key of KEYS) record.set(key, value)
  return record
}

/** @param {Content} content @param {Delta} delta */
function patch({ items }, delta) {
  let at = 0
  for (const { insert = [], delete: removed = 0, retain = 0, attributes } of delta) {
    if (attributes) for (const item of items.slice(at, at + retain)) item[1] = marked({ ...item[1], ...attributes })
    at += retain
    items.splice(at, removed)
    const marks = attributes ? marked(attributes) : {}
    const values = typeof insert === 'string' ? insert.split('') : [].concat(insert)
    for (const value of values) items.splice(at++, 0, [value, marks])
  }
}

/** @param {Fields} attributes */
function marked(attributes) {
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value !== null))
}

/** @param {Shared} type @returns {Content} */
function read(type) {
  const content = { items: [], fields: fieldsOf(type) }
  patch(content, type instanceof Y.Text ? type.toDelta() : [{ insert: childrenOf(type) }])
  return content
}

/** @param {Shared} type @returns {Fields} */
function fieldsOf(type) {
  if (type instanceof Y.Map) return Object.fromEntries(type.entries())
  return type instanceof Y.XmlElement ? type.getAttributes() : {}
}

/** @param {Shared} type @returns {unknown[]} */
function childrenOf(type) {
  return type instanceof Y.Array || type instanceof Y.XmlFragment ? type.toArray() : []
}

/** @param {Shared} type @returns {Shared[]} */
function descend(type) {
  const values = childrenOf(type).concat(Object.values(fieldsOf(type)))
  return [type].concat(...values.filter((value) => value instanceof Y.AbstractType).map(descend))
}

/**
 * Leaves out the marks of text. Yjs deletes redundant ones when it receives an update, which is an edit of its own, so
 * replicas with the same edits of their users may differ in them.
 * @param {unknown} value @returns {string}
 */
function show(value) {
  if (Array.isArray(value)) return `[${value.map(show)}]`
  if (!(value instanceof Y.AbstractType)) return JSON.stringify(value)
  if (value instanceof Y.Text) {
    const delta = /** @type {Delta} */ (value.toDelta())
    return `'${delta.map(({ insert }) => (typeof insert === 'string' ? insert : show(insert))).join('')}'`
  }
  const fields = Object.entries(fieldsOf(value)).map(([key, field]) => `${key}:${show(field)}`)
  if (value instanceof Y.Map) return `{${fields.sort()}}`
  return (value instanceof Y.XmlElement ? `${value.nodeName}{${fields.sort()}}` : '') + show(childrenOf(value))
}

/** @param {unknown} actual @param {unknown} expected @param {string} fault */
function compare(actual, expected, fault) {
  if (isDeepStrictEqual(actual, expected)) return
  throw new Error(`${fault}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`)
}

/** @param {Y.Doc} doc @returns {Shared[]} */
function rootsOf(doc) {
  return [doc.getMap('map'), doc.getArray('array'), doc.getText('text'), doc.getXmlFragment('xml')]
}
