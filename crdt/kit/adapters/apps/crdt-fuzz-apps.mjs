// Base classes with which `crdt-fuzz external` tests an app on Yjs, Automerge, Loro or @sync-daemon/crdt.
//
// The app passes in its own copy of the library, and writes only its actions and its invariant:
//
//     export class Seats extends yjsApp(Y) {
//       static initial = { guests: [] }
//       static actions = { book: [['Ada', 'Bob']] }
//       book(guest) {
//         if (this.view().guests.length === 0) this.doc.getArray('guests').push([guest])
//       }
//       invariant() {
//         this.expect(this.view().guests.length <= 1, 'the seat is booked at most once')
//       }
//     }
//
//     crdt-fuzz external -- node crdt-fuzz.mjs seats.mjs Seats
import { inspect, isDeepStrictEqual } from 'node:util'

/**
 * The values of one argument of an action: a list, or a function that makes one from the view and the earlier arguments.
 * @typedef {readonly unknown[] | ((view: any, ...earlier: any[]) => Iterable<unknown>)} Choices
 */
/** @typedef {[action: string, ...args: unknown[]]} Command */
/** @typedef {{ replica: number, now: number, ids: number, state: Uint8Array }} Saved */

/**
 * One replica's document, with the same methods for every library.
 * @typedef {object} Store
 * @property {() => any} doc What the app reads and edits.
 * @property {() => any} content The document as plain data.
 * @property {(edits: () => void, origin: string) => void} change Makes one transaction. Only the origin `ACTION` can be undone.
 * @property {() => Uint8Array} save
 * @property {() => any} version
 * @property {(version: any) => Uint8Array} deltaSince
 * @property {(update: Uint8Array) => void} receive Takes a state or a delta.
 * @property {() => void} free
 * @property {{ undo(): unknown, redo(): unknown }} [history]
 * @property {(value: object) => string[]} [renewedFields] The fields of an object in the content that a redo gives new values.
 */

/** @typedef {(replica: number, saved?: Uint8Array) => Store} Open */
/** @typedef {{ initial?: any, undo?: boolean, shape?: any }} Settings The static fields of an app that concern its library. */
/** @typedef {(settings: Settings) => Open} Driver Runs once for each class, and makes what its replicas share. */

const ACTION = 'action'
const REPAIR = 'repair'
const REMOTE = 'remote'

// The commands that no method of the app performs. A picture shows them by these names.
const SKIP = '(skip)'
const UNDO = 'undo'
const REDO = 'redo'
const UNDO_AND_REDO = 'undo and redo'

const SETTINGS = ['actions', 'initial', 'undo', 'shape']
/** Methods that `App` lacks, but that would have a meaning for it or for the kit. */
const OPTIONAL_METHODS = ['invariant', 'onReceive', 'merge', 'prepare', 'effect', 'reborn', 'encode', 'combineDeltas', 'combineOps']

/** A rule of the app does not hold. */
export class BrokenInvariant extends Error {
  name = 'BrokenInvariant'
}

/** A redo has not restored what the undo before it took away. */
export class BrokenRedo extends Error {
  name = 'BrokenRedo'
}

/** The class cannot be tested as it is written. */
export class AppMistake extends Error {
  name = 'AppMistake'
}

/** The driver of each class that `yjsApp` and its like have returned. @type {WeakMap<object, Driver>} */
const drivers = new WeakMap()
/** What is known of each app's class once it has been checked. @type {WeakMap<object, { menu: string[], open: Open }>} */
const plans = new WeakMap()
/** What `load` hands to the constructor. An app's own constructor would not pass a second argument on. @type {Saved | undefined} */
let restoring

/**
 * One replica of an app. Extend the result of `yjsApp`, `automergeApp`, `loroApp` or `docApp` instead of this class.
 * @template Doc
 */
export class App {
  /** For each method that a user can call, the choices for its arguments. @type {Record<string, readonly Choices[]>} */
  static actions = {}
  /** The content that all replicas start with: plain data, or a function that fills a document. @type {object | undefined} */
  static initial
  /** Whether users also undo and redo. A redo directly after an undo must then restore the view. */
  static undo = false

  #class
  #menu
  #store
  #replica
  #now
  #ids
  /** The view before each undo that no other change has followed, with the latest last. @type {unknown[]} */
  #undone = []

  /** @param {number} replica */
  constructor(replica) {
    const saved = restoring
    restoring = undefined
    if (!Number.isInteger(replica)) throw new AppMistake(`the constructor of ${new.target.name} must call super(replica)`)
    const { menu, open } = planOf(new.target)
    this.#class = new.target
    this.#menu = menu
    this.#replica = replica
    this.#now = saved?.now ?? 0
    this.#ids = saved?.ids ?? 0
    this.#store = atTime(this.#now, () => open(replica, saved?.state))
  }

  /** The library's document. With Automerge, it is the draft of a change during an action or `onReceive`. @returns {Doc} */
  get doc() {
    return this.#store.doc()
  }

  /** A number that is unique to this replica. */
  get replica() {
    return this.#replica
  }

  /** An id that no other call returns on any replica, and that is the same in a replay. */
  newId() {
    this.#ids++
    return `${this.#replica}-${this.#ids}`
  }

  /** What the user sees. By default, it is the whole document as plain data. @returns {any} */
  view() {
    return this.#store.content()
  }

  /**
   * Throws a `BrokenInvariant` unless a rule holds.
   * @param {unknown} holds
   * @param {string} rule
   */
  expect(holds, rule) {
    // Each of these is truthy, so the rule could never fail.
    if (typeof holds === 'function' || holds instanceof Promise || typeof rule !== 'string') {
      throw new AppMistake("expect needs the result of a condition and a rule, as in this.expect(total >= 0, 'no debts')")
    }
    if (holds) return
    const error = new BrokenInvariant(rule)
    // The stack starts in the app, whose line tells this rule from its others.
    Error.captureStackTrace(error, App.prototype.expect)
    throw error
  }

  // The kit calls the remaining methods.

  /** @param {{ oneOf<T>(items: T[]): T }} pick @returns {Command} */
  command(pick) {
    // The app's fields do not exist yet while the constructor of this class runs.
    checkFields(this, this.#class)
    const action = pick.oneOf(this.#menu)
    /** @type {unknown[]} */
    const args = []
    for (const choices of this.#class.actions[action] ?? []) {
      const values = typeof choices === 'function' ? choices(this.view(), ...args) : choices
      if (typeof values !== 'object' || !(Symbol.iterator in Object(values))) {
        throw new AppMistake(`the function for argument ${args.length + 1} of ${action} must return a list, not ${show(values)}`)
      }
      const options = [...values]
      // Running another action instead would defeat the kit when it leaves that one out.
      if (options.length === 0) return [SKIP, action]
      args.push(pick.oneOf(options))
    }
    return [action, ...args]
  }

  /** @param {number} now @param {Command} command */
  edit(now, [action, ...args]) {
    this.#now = now
    atTime(now, () => {
      if (Object.hasOwn(this.#class.actions, action)) this.#run(action, args, ACTION)
      else if (action === UNDO) this.#undo()
      else if (action === REDO) this.#redo()
      else if (action === UNDO_AND_REDO) this.#undoAndRedo()
      else if (action !== SKIP) throw new AppMistake(`${this.#class.name} has no action ${action}`)
    })
  }

  /** Calls a method of the app in a transaction. @param {string} method @param {unknown[]} args @param {string} origin */
  #run(method, args, origin) {
    this.#undone = []
    // A library may keep an object and the app may change it, but all replicas choose from the same ones.
    const copies = args.map(copyPlain)
    this.#store.change(() => {
      const result = /** @type {any} */ (this)[method](...copies)
      if (result instanceof Promise) throw new AppMistake(`${method} must not be async, because it runs in one transaction`)
    }, origin)
  }

  #undo() {
    const before = this.#comparableView()
    this.#store.history?.undo()
    // An undo without a visible effect may leave no step to redo, and a redo would then rightly repeat an older one.
    if (isDeepStrictEqual(this.#comparableView(), before)) this.#undone = []
    else this.#undone.push(before)
  }

  #redo() {
    this.#store.history?.redo()
    if (this.#undone.length === 0) return
    const expected = this.#undone.pop()
    const actual = this.#comparableView()
    if (isDeepStrictEqual(actual, expected)) return
    throw new BrokenRedo(`the view was ${show(expected)} before the undo, and is ${show(actual)} after the redo`)
  }

  /** As two commands, they would seldom follow each other with nothing in between. */
  #undoAndRedo() {
    this.#undo()
    if (this.#undone.length > 0) this.#redo()
  }

  /** A copy of the view, without the ids that a library renews when it restores the node of a tree. */
  #comparableView() {
    return copyWithout(this.view(), this.#store.renewedFields)
  }

  exportState() {
    return atTime(this.#now, () => this.#store.save())
  }

  /** @param {Uint8Array} state */
  mergeState(state) {
    this.#receive(state)
  }

  /** @returns {unknown} */
  version() {
    return this.#store.version()
  }

  /** @param {unknown} version */
  deltaSince(version) {
    return atTime(this.#now, () => this.#store.deltaSince(version))
  }

  /** @param {Uint8Array} delta */
  applyDelta(delta) {
    this.#receive(delta)
  }

  /** @param {Uint8Array} update */
  #receive(update) {
    this.#undone = []
    const repairs = 'onReceive' in this
    const before = repairs ? this.#store.content() : undefined
    atTime(this.#now, () => {
      this.#store.receive(update)
      // Like an app's listener, the hook does not hear of an update that changes nothing.
      if (repairs && !isDeepStrictEqual(this.#store.content(), before)) this.#run('onReceive', [], REPAIR)
    })
  }

  /** @returns {Saved} */
  save() {
    return { replica: this.#replica, now: this.#now, ids: this.#ids, state: this.exportState() }
  }

  /** @param {Saved} saved @returns {App<any>} */
  static load(saved) {
    restoring = saved
    try {
      return new this(saved.replica)
    } finally {
      restoring = undefined
    }
  }

  disposeReplica() {
    this.#store.free()
  }
}

/**
 * The base class of an app on Yjs 13.
 * @template {{ Doc: new () => unknown }} Library
 * @param {Library} Y The result of `import * as Y from 'yjs'`.
 * @returns {typeof App<InstanceType<Library['Doc']>>}
 */
export function yjsApp(Y) {
  checkLibrary(Y, ['Doc', 'applyUpdate'], "yjsApp needs the result of import * as Y from 'yjs'")
  return baseClass((settings) => yjsDriver(Y, settings))
}

/**
 * The base class of an app on Automerge 3.
 * @template [Content=any]
 * @param {{ change: Function }} Automerge The result of `import * as Automerge from '@automerge/automerge'`.
 * @returns {typeof App<Content>}
 */
export function automergeApp(Automerge) {
  checkLibrary(Automerge, ['change', 'saveSince'], "automergeApp needs the result of import * as Automerge from '@automerge/automerge'")
  return baseClass((settings) => automergeDriver(Automerge, settings))
}

/**
 * The base class of an app on Loro 1.
 * @template {{ LoroDoc: new () => unknown }} Library
 * @param {Library} Loro The result of `import * as Loro from 'loro-crdt'`.
 * @returns {typeof App<InstanceType<Library['LoroDoc']>>}
 */
export function loroApp(Loro) {
  checkLibrary(Loro, ['LoroDoc', 'UndoManager'], "loroApp needs the result of import * as Loro from 'loro-crdt'")
  return baseClass((settings) => loroDriver(Loro, settings))
}

/**
 * The base class of an app on this project's `Doc`. Its static field `shape` is the shape or the schema of `initial`.
 * @template {{ Doc: new () => unknown }} Library
 * @param {Library} crdt The result of `import * as crdt from '@sync-daemon/crdt'`.
 * @returns {typeof App<InstanceType<Library['Doc']>>}
 */
export function docApp(crdt) {
  checkLibrary(crdt, ['Doc', 'MapHandle'], "docApp needs the result of import * as crdt from '@sync-daemon/crdt'")
  return baseClass((settings) => docDriver(crdt, settings))
}

/** @param {Driver} driver @returns {any} */
function baseClass(driver) {
  /** @extends {App<unknown>} */
  class Base extends App {}
  drivers.set(Base, driver)
  return Base
}

/** @param {any} library @param {string[]} names @param {string} message */
function checkLibrary(library, names, message) {
  if (!names.every((name) => typeof library?.[name] === 'function')) throw new AppMistake(message)
}

/** Checks a class when its first replica is made, and builds its initial content. @param {any} Class */
function planOf(Class) {
  const known = plans.get(Class)
  if (known) return known
  const driver = driverOf(Class)
  checkClass(Class)
  const actions = Object.keys(Class.actions)
  // Each action is on the menu twice, or an app with few of them would have little to undo.
  const menu = Class.undo ? [...actions, UNDO, REDO, UNDO_AND_REDO, ...actions] : actions
  const open = atTime(0, () => driver(Class))
  const plan = { menu, open }
  plans.set(Class, plan)
  return plan
}

/** @param {object | null} Class @returns {Driver} */
function driverOf(Class) {
  if (!Class) throw new AppMistake('extend the result of yjsApp, automergeApp, loroApp or docApp instead of App')
  return drivers.get(Class) ?? driverOf(Object.getPrototypeOf(Class))
}

/** @param {any} Class */
function checkClass(Class) {
  const { name, actions, initial, undo, prototype } = Class
  if (!isPlainObject(actions) || Object.keys(actions).length === 0) {
    throw new AppMistake(`${name} must list its actions and their arguments, as in static actions = { add: [['milk', 'eggs']] }`)
  }
  for (const action of Object.keys(actions)) checkAction(Class, action)
  if (initial !== undefined && typeof initial !== 'function' && !isPlainObject(initial)) {
    throw new AppMistake(`${name}.initial must be a plain object, or a function that fills a document`)
  }
  if (typeof undo !== 'boolean') throw new AppMistake(`${name}.undo must be true or false`)
  if ('initial' in prototype) throw new AppMistake(`${name}.initial must be static`)
  if ('onReceive' in Class) throw new AppMistake(`${name}.onReceive must not be static`)
  if ('onReceive' in prototype && Class.options?.repairs === undefined) {
    throw new AppMistake(`${name} has onReceive, so it needs static options = { repairs: true }`)
  }
  if (prototype.invariant?.length > 0) throw new AppMistake(`${name}.invariant gets no arguments; read this.view() or this.doc`)
  const misspelled = Object.getOwnPropertyNames(prototype).find((method) => /^on_?rec(ei|ie)ved?$/i.test(method) && method !== 'onReceive')
  if (misspelled) throw new AppMistake(`${name}.${misspelled} would be ignored; call it onReceive`)
}

/** @param {any} Class @param {string} action */
function checkAction(Class, action) {
  const isHistory = Class.undo && [UNDO, REDO].includes(action)
  if (isHistory || action in App.prototype || OPTIONAL_METHODS.includes(action)) {
    throw new AppMistake(`the kit uses the name ${action} itself; give that action of ${Class.name} another name`)
  }
  const method = Class.prototype[action]
  if (typeof method !== 'function') throw new AppMistake(`${Class.name} lists the action ${action}, but has no such method`)
  const parameters = Class.actions[action]
  const isChoices = (/** @type {unknown} */ choices) => typeof choices === 'function' || (Array.isArray(choices) && choices.length > 0)
  if (!Array.isArray(parameters) || !parameters.every(isChoices)) {
    throw new AppMistake(`${Class.name}.actions.${action} needs a list of values or a function for each argument, as in [['a', 'b'], [1, 2]]`)
  }
  if (parameters.length < method.length) {
    throw new AppMistake(`${Class.name}.actions.${action} has no choices for argument ${parameters.length + 1} of the method`)
  }
}

/** @param {object} app @param {{ name: string }} Class */
function checkFields(app, Class) {
  const setting = SETTINGS.find((name) => Object.hasOwn(app, name))
  if (setting) throw new AppMistake(`${Class.name}.${setting} must be static`)
  if (Object.hasOwn(app, 'doc')) throw new AppMistake(`${Class.name} must not have a field doc; the base class makes the document`)
}

/** @param {any} Y @param {Settings} settings @returns {Open} */
function yjsDriver(Y, settings) {
  refuseShape(settings)
  // If each replica wrote the initial content itself, a merge would show it twice, or drop the edits inside one copy.
  const first = new Y.Doc()
  first.clientID = 0
  if (typeof settings.initial === 'function') settings.initial(first)
  else fillYjs(Y, first, settings.initial ?? {})
  const start = Y.encodeStateAsUpdate(first)
  // An update does not say which type a root has, so Yjs cannot show one that this replica has not asked for.
  const types = new Map(Array.from(first.share, ([name, root]) => [name, root.constructor]))

  return (replica, saved = start) => {
    const doc = new Y.Doc()
    const roots = Array.from(types, ([name, type]) => doc.get(name, type))
    /** @param {Uint8Array} update */
    function receive(update) {
      Y.applyUpdate(doc, update, REMOTE)
      // Yjs takes a random id when it receives edits that have its own.
      doc.clientID = replica + 1
    }
    receive(saved)
    const history = settings.undo ? new Y.UndoManager(roots, { captureTimeout: 0, trackedOrigins: new Set([ACTION]), doc }) : undefined
    return {
      doc: () => doc,
      content: () => Object.fromEntries(Array.from(types.keys(), (name, at) => [name, roots[at].toJSON()])),
      change(edits, origin) {
        history?.stopCapturing()
        doc.transact(edits, origin)
        checkRoots(doc.share.keys(), types)
      },
      save: () => Y.encodeStateAsUpdate(doc),
      version: () => Y.encodeStateVector(doc),
      deltaSince: (version) => Y.encodeStateAsUpdate(doc, version),
      receive,
      free: () => doc.destroy(),
      history,
    }
  }
}

/** @param {any} Y @param {any} doc @param {object} content */
function fillYjs(Y, doc, content) {
  /** @param {any} type An empty array or map. @param {object} value */
  function fill(type, value) {
    if (Array.isArray(value)) type.push(value.map(convert))
    else for (const [key, item] of Object.entries(value)) type.set(key, convert(item))
    return type
  }
  /** @param {unknown} value @returns {unknown} */
  function convert(value) {
    if (Array.isArray(value)) return fill(new Y.Array(), value)
    return isPlainObject(value) ? fill(new Y.Map(), value) : value
  }
  for (const [name, value] of Object.entries(content)) {
    checkRootValue(name, value)
    if (typeof value === 'string') doc.getText(name).insert(0, value)
    else fill(Array.isArray(value) ? doc.getArray(name) : doc.getMap(name), value)
  }
}

/** @param {any} A @param {Settings} settings @returns {Open} */
function automergeDriver(A, settings) {
  refuseShape(settings)
  if (settings.undo) throw new AppMistake('Automerge has no undo; remove static undo = true')
  // All replicas start from one change. Otherwise each would have lists of its own, and a merge would keep only one's.
  const first = A.change(A.init({ actor: actorOf(0) }), { time: 0 }, (/** @type {object} */ draft) => {
    if (typeof settings.initial === 'function') settings.initial(draft)
    else Object.assign(draft, settings.initial)
  })
  const start = A.save(first)
  A.free(first)

  return (replica, saved = start) => {
    let doc = A.load(saved, { actor: actorOf(replica + 1) })
    /** @type {unknown} */
    let draft
    return {
      doc: () => draft ?? doc,
      // Unlike `toJS`, this also reads a draft, and turns counters into numbers.
      content: () => JSON.parse(JSON.stringify(draft ?? doc)),
      change(edits) {
        try {
          doc = A.change(doc, { time: Math.floor(Date.now() / 1000) }, (/** @type {unknown} */ editable) => {
            draft = editable
            edits()
          })
        } finally {
          draft = undefined
        }
      },
      save: () => A.save(doc),
      version: () => A.getHeads(doc),
      deltaSince: (heads) => A.saveSince(doc, heads),
      receive(update) {
        doc = A.loadIncremental(doc, update)
      },
      free: () => A.free(doc),
    }
  }
}

/** @param {number} number */
function actorOf(number) {
  return number.toString(16).padStart(16, '0')
}

/** @param {any} Loro @param {Settings} settings @returns {Open} */
function loroDriver(Loro, settings) {
  refuseShape(settings)
  // As with Yjs, the initial content is written once.
  const first = new Loro.LoroDoc()
  first.setPeerId(0)
  if (typeof settings.initial === 'function') settings.initial(first)
  else fillLoro(Loro, first, settings.initial ?? {})
  const start = first.export({ mode: 'snapshot' })
  /** The id of each root, which includes its type. @type {Map<string, string>} */
  const roots = new Map(Object.entries(first.getShallowValue()))
  first.free()

  return (replica, saved = start) => {
    const doc = new Loro.LoroDoc()
    doc.setPeerId(replica + 1)
    doc.import(saved)
    // An empty root shows only on the replicas that have asked for it.
    for (const id of roots.values()) doc.getContainerById(id).free()
    const history = settings.undo ? new Loro.UndoManager(doc, { mergeInterval: 0, excludeOriginPrefixes: [REPAIR] }) : undefined
    return {
      doc: () => doc,
      content: () => doc.toJSON(),
      change(edits, origin) {
        // The app may commit by itself.
        doc.setNextCommitOrigin(origin)
        edits()
        checkLoroTypes(doc, roots)
        doc.commit({ origin })
        checkRoots(Object.keys(doc.getShallowValue()), roots)
      },
      save: () => doc.export({ mode: 'snapshot' }),
      version: () => freeAfter(doc.oplogVersion(), (version) => [...version.toJSON()].sort()),
      deltaSince: (version) => freeAfter(new Loro.VersionVector(new Map(version)), (from) => doc.export({ mode: 'update', from })),
      receive: (update) => doc.import(update),
      free() {
        history?.free()
        doc.free()
      },
      history,
      renewedFields: (value) => ('fractional_index' in value ? ['id', 'parent', 'fractional_index'] : []),
    }
  }
}

/** @param {any} Loro @param {any} doc @param {object} content */
function fillLoro(Loro, doc, content) {
  /** @param {any} container An empty list or map. @param {object} value */
  function fill(container, value) {
    const isList = Array.isArray(value)
    const method = isList ? 'insert' : 'set'
    for (const [key, item] of isList ? value.entries() : Object.entries(value)) {
      if (Array.isArray(item)) fill(container[`${method}Container`](key, new Loro.LoroList()), item)
      else if (isPlainObject(item)) fill(container[`${method}Container`](key, new Loro.LoroMap()), item)
      else container[method](key, item)
    }
  }
  for (const [name, value] of Object.entries(content)) {
    checkRootValue(name, value)
    if (typeof value === 'string') doc.getText(name).insert(0, value)
    else fill(Array.isArray(value) ? doc.getList(name) : doc.getMap(name), value)
  }
}

/**
 * Loro lets roots of two types have one name, and shows only one of them, so the edits of the other would go unchecked.
 * @param {any} doc
 * @param {Map<string, string>} roots
 */
function checkLoroTypes(doc, roots) {
  for (const change of doc.getUncommittedOpsAsJson?.()?.changes ?? []) {
    for (const { container } of change.ops) {
      const [, name = '', type] = /^cid:root-(.*):(\w+)$/s.exec(container) ?? []
      if (type && roots.has(name) && roots.get(name) !== container) {
        throw new AppMistake(`the root ${name} is no ${type}; make it with static initial(doc) { doc.get${type}('${name}') }`)
      }
    }
  }
}

/** @template T @param {any} handle An object in WebAssembly memory. @param {(handle: any) => T} use */
function freeAfter(handle, use) {
  try {
    return use(handle)
  } finally {
    handle.free()
  }
}

/** @param {any} crdt @param {Settings} settings @returns {Open} */
function docDriver(crdt, settings) {
  // A schema says itself whether it is declared. A plain shape is declared unless it says otherwise.
  const { initial = {}, shape = {} } = settings
  const types = isPlainObject(shape) ? { declared: true, ...shape } : shape
  /** @type {Uint8Array | undefined} */
  let start
  if (typeof initial === 'function') {
    if (settings.shape) throw new AppMistake('a shape describes initial content that is plain data; a function passes it on by itself')
    const first = new crdt.Doc({ id: uuidOf(0) })
    first.initialize({}, types)
    settings.initial(first)
    start = first.save()
  }

  return (replica, saved = start) => {
    const id = uuidOf(replica + 1)
    const doc = saved ? crdt.Doc.load(saved, { id }) : new crdt.Doc({ id })
    // An app calls this at every start, and the content appears once.
    if (!start) doc.initialize(initial, types)
    const history = settings.undo ? new crdt.UndoManager(doc, { origins: [ACTION] }) : undefined
    return {
      doc: () => doc,
      // An app reads through its schema, which fills in the defaults that are not stored.
      content: () => (isPlainObject(shape) ? doc : doc.as(shape)).toJSON(),
      change(edits, origin) {
        history?.stopCapturing()
        doc.transact(edits, { origin })
      },
      save: () => doc.save(),
      version: () => doc.version,
      deltaSince: (version) => doc.deltaSince(version),
      receive: (update) => doc.apply(update),
      // The package leaves this to the garbage collector, which does not see how full WebAssembly's memory is.
      free: () => doc.engine?.raw?.free?.(),
      history,
      renewedFields: (value) => ('depth' in value && 'data' in value ? ['id'] : []),
    }
  }
}

/** @param {number} number */
function uuidOf(number) {
  return `${number.toString(16).padStart(8, '0')}-0000-4000-8000-000000000000`
}

/** @param {Settings} settings */
function refuseShape({ shape }) {
  if (shape !== undefined) throw new AppMistake('only docApp takes a shape; make other types in static initial(doc)')
}

/** @param {string} name @param {unknown} value */
function checkRootValue(name, value) {
  if (typeof value === 'string' || Array.isArray(value) || isPlainObject(value)) return
  throw new AppMistake(`initial.${name} is a root of the document, so it must be an array, an object or a string`)
}

/** @param {Iterable<string>} used @param {Map<string, unknown>} declared */
function checkRoots(used, declared) {
  for (const name of used) {
    if (!declared.has(name)) throw new AppMistake(`the app uses the root ${name}; add it to static initial, even if it starts empty`)
  }
}

/**
 * Runs a function while `Date.now` shows a replica's clock. The real one returns afterwards, for the test runner.
 * @template T
 * @param {number} now
 * @param {() => T} run
 */
function atTime(now, run) {
  const real = Date.now
  Date.now = () => now
  try {
    return run()
  } finally {
    Date.now = real
  }
}

/** @param {unknown} value @returns {value is Record<string, unknown>} */
function isPlainObject(value) {
  if (typeof value !== 'object' || value === null) return false
  // A test runner may have several realms, each with its own `Object.prototype`.
  const prototype = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** @param {unknown} value */
function copyPlain(value) {
  return copyWithout(value, undefined)
}

/**
 * Copies arrays and plain objects, and keeps other values as they are.
 * @param {unknown} value
 * @param {((value: object) => string[]) | undefined} omitted The fields to leave out of an object.
 * @returns {unknown}
 */
function copyWithout(value, omitted) {
  if (Array.isArray(value)) return value.map((item) => copyWithout(item, omitted))
  if (!isPlainObject(value)) return value
  const names = omitted?.(value) ?? []
  const kept = Object.entries(value).filter(([name]) => !names.includes(name))
  return Object.fromEntries(kept.map(([name, item]) => [name, copyWithout(item, omitted)]))
}

/** @param {unknown} value */
function show(value) {
  return inspect(value, { depth: null, compact: true, breakLength: Infinity, sorted: true })
}
