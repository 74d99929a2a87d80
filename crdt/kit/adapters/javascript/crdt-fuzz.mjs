// Connects a JavaScript class to `crdt-fuzz external`, which tests that its replicas converge.
//
// The class needs `constructor(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
// `exportState()` and `mergeState(state)` can replace `merge`.
// Call `await check(url, 'YourClass')` in a test, or run:
//
//     crdt-fuzz external -- node crdt-fuzz.mjs your-module.mjs YourClass
//
// For `crdt-fuzz external live`, the class is a running replica with `start(replica, port, folder)`, `edit(command)` and `view()`.
import { AssertionError } from 'node:assert'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readSync, realpathSync, writeSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { StringDecoder } from 'node:string_decoder'
import { setImmediate } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { inspect, types } from 'node:util'
import { deserialize, serialize } from 'node:v8'

const SELF = fileURLToPath(import.meta.url)
const OPTIONS = [
  'replicas', 'steps', 'true_clocks', 'causal', 'once', 'canonical', 'buffers', 'interleaving', 'new_device',
  'must_report_saved', 'thorough', 'nondeterministic',
]
/** The methods that are offered to the kit whenever a class has them. */
const METHODS = [
  'command', 'edit', 'view', 'version', 'deltaSince', 'applyDelta', 'combineDeltas', 'prepare', 'effect', 'combineOps',
  'invariant', 'reborn', 'encode', 'decode', 'spec',
]
const STATE_METHODS = ['exportState', 'mergeState']
const NO_RESULT = '{"result":null}\n'
/** How many milliseconds replies and the event loop may wait. The kit takes a long silence for a hang. */
const TURN_MS = 50
/** How many merges are checked for changing their argument. Checking all of them would be slow. */
const CHECKED_MERGES = 200

/** @typedef {(...args: any[]) => any} Call */
/** @typedef {{ call: string, args: any[], keep?: number }} Request */

/** @type {Set<string>} */
const reached = new Set()
/** A class may replace `Date.now` to make its library deterministic. */
const clock = Date.now

/** The choices for one command. The kit sends the first five, and further ones are derived from those. */
export class Pick {
  #choices
  /** @type {number[]} */
  #seed

  /** @param {number[]} choices */
  constructor(choices) {
    this.#choices = [...choices]
    this.#seed = [...choices]
  }

  #next() {
    // The kit shrinks towards zeros, so a last choice of zero makes the rest zero too.
    if (this.#choices.length === 0 && this.#seed.at(-1) !== 0) {
      this.#choices = [...createHash('sha256').update(Uint8Array.from(this.#seed)).digest()].slice(0, -1)
      this.#seed = [...this.#choices, 1]
    }
    return this.#choices.shift() ?? 0
  }

  /** A number from 0 to `n - 1`. It takes one choice for each byte of `n - 1`. @param {number} n @returns {number} */
  below(n) {
    if (!Number.isInteger(n)) throw new TypeError(`pick.below needs an integer, not ${n}`)
    const choice = this.#next()
    return (n > 256 ? choice + 256 * this.below(Math.ceil(n / 256)) : choice) % Math.max(n, 1)
  }

  flip() {
    return this.below(2) === 1
  }

  /** @template T @param {Iterable<T>} items */
  oneOf(items) {
    const options = [...items]
    if (options.length === 0) throw new RangeError('pick.oneOf has nothing to choose from')
    return /** @type {T} */ (options[this.below(options.length)])
  }
}

/** Records that one of the class's `situations` has occurred. @param {string} situation */
export function reach(situation) {
  reached.add(situation)
}

/**
 * Tests a class, and throws an `AssertionError` with the picture if it is wrong. Returns the report otherwise.
 * A crash, a hang or a mistake in the class throws an `Error` with the report.
 * @param {URL | string} module The file that exports the class. It must not be the test file.
 * @param {string} name The name of the export.
 * @param {string[]} options Arguments for `crdt-fuzz external`.
 */
export async function check(module, name, ...options) {
  const file = module instanceof URL || module.startsWith('file:') ? fileURLToPath(module) : module
  const program = process.env.CRDT_FUZZ_BIN ?? 'crdt-fuzz'
  const run = spawn(program, ['external', ...options, '--', process.execPath, SELF, file, name])
  await once(run, 'spawn').catch((cause) => {
    throw new Error(`cannot start ${program}: install it, or set CRDT_FUZZ_BIN to its path`, { cause })
  })
  const [[status], report, errors] = await Promise.all([once(run, 'close'), text(run.stdout), text(run.stderr)])
  const law = Math.max(report.indexOf('law broken:'), 0)
  const message = (report.slice(law) + report.slice(0, law) + errors.slice(-10_000)).trim()
  if (status !== 0) throw status === 1 ? new AssertionError({ message }) : new Error(message)
  return report + (errors.match(/^.*\bnote: .*\n/gm) ?? []).join('')
}

/** The reason why a class cannot be tested. It is no `Error`, because a stack would be slow and of no use. */
class Mistake {
  /** @param {string} message */
  constructor(message) {
    this.message = message
  }
}

/** Ends the run. No schedule is to blame, so there is nothing to shrink. @param {string} message @returns {never} */
function fail(message) {
  throw new Mistake(message)
}

/** @param {any} value */
const kindOf = (value) => value?.constructor?.name ?? String(value)

/** @param {unknown} value @returns {never} */
function failToCopy(value) {
  fail(`a state, delta or operation contains a value of the type ${kindOf(value)}; use bytes or plain data`)
}

/**
 * Copies plain data, with its cycles and shared parts. `structuredClone` is far slower, and silently drops prototypes.
 * @param {any} value
 * @param {Map<object, unknown>} [copies] The objects that were met so far, and their copies.
 * @returns {any}
 */
function copy(value, copies) {
  if (typeof value === 'function' || typeof value === 'symbol') failToCopy(value)
  if (typeof value !== 'object' || value === null) return value
  if (copies?.has(value)) return copies.get(value)
  const prototype = Object.getPrototypeOf(value)
  if (prototype === Uint8Array.prototype && !copies) return value.slice()
  const result = shellOf(value, prototype)
  copies ??= new Map()
  copies.set(value, result)
  if (prototype === Array.prototype) {
    for (let at = 0; at < value.length; at++) {
      if (at in value) result[at] = copy(value[at], copies)
    }
  } else if (prototype === Object.prototype || prototype === null) {
    for (const key in result) result[key] = copy(result[key], copies)
  } else if (prototype === Map.prototype) {
    for (const [key, item] of value) result.set(copy(key, copies), copy(item, copies))
  } else if (prototype === Set.prototype) {
    for (const item of value) result.add(copy(item, copies))
  }
  return result
}

/** A new object of the same kind, whose parts `copy` fills in. @param {any} value @param {unknown} prototype */
function shellOf(value, prototype) {
  if (prototype === Array.prototype || prototype === Uint8Array.prototype) return value.slice()
  if (prototype === Object.prototype) return { ...value }
  if (prototype === Map.prototype) return new Map()
  if (prototype === Set.prototype) return new Set()
  if (prototype === Buffer.prototype) return Buffer.from(value)
  if (prototype === null) return Object.assign(Object.create(null), value)
  if (types.isTypedArray(value) || prototype === ArrayBuffer.prototype) return value.slice()
  if (![Date, RegExp, DataView, Error].some((kind) => kind.prototype === prototype)) failToCopy(value)
  return structuredClone(value)
}

/** A value that is not plain data, and is kept as it is. */
class Native {
  /** @param {unknown} value */
  constructor(value) {
    this.value = value
  }
}

/** @param {unknown} value @param {Map<object, unknown>} [copies] */
function copyOrNative(value, copies) {
  try {
    return copy(value, copies)
  } catch (error) {
    if (error instanceof Mistake) return new Native(value)
    throw error
  }
}

/** A kept value for the class, which may change or adopt it. @param {unknown} kept */
const handOut = (kept) => (kept instanceof Native ? kept.value : copy(kept))

/** Whether a copy has all that its original has. Automerge hides a document behind symbols. @param {[any, any]} pair */
function isWhole([original, copied]) {
  if (types.isProxy(original) || Object.getOwnPropertySymbols(original).length > 0) return false
  if (ArrayBuffer.isView(original)) return true
  return Object.getOwnPropertyNames(original).length === Object.getOwnPropertyNames(copied).length
}

/** Whether instances have state that no property shows: in private fields, a built-in base or a `WeakMap`. @param {any} Crdt */
function hidesState(Crdt) {
  for (let base = Crdt; base.prototype; base = Object.getPrototypeOf(base)) {
    if (/\bthis\s*\??\.#|\[native code]/.test(Function.prototype.toString.call(base))) return true
  }
  // Compilers turn private fields into weak collections, and only watching those reveals their keys.
  const { set } = WeakMap.prototype
  const { add } = WeakSet.prototype
  const keys = new Set()
  /** @param {object} key @param {unknown} value */
  WeakMap.prototype.set = function (key, value) {
    keys.add(key)
    return set.call(this, key, value)
  }
  /** @param {object} key */
  WeakSet.prototype.add = function (key) {
    keys.add(key)
    return add.call(this, key)
  }
  const parts = new Map()
  aside(() => {
    const replica = new Crdt(0)
    parts.set(replica, null)
    copyOrNative({ ...replica }, parts)
    replica.view()
    replica.disposeReplica?.()
  })
  WeakMap.prototype.set = set
  WeakSet.prototype.add = add
  return [...keys].some((key) => parts.has(key))
}

/** Bytes have the same form in Python's adapter. @param {any} kept */
function pack(kept) {
  const value = kept instanceof Choice ? kept.backup : kept
  if (value instanceof Native) {
    fail(`a ${kindOf(value.value)} cannot reach a second build; use bytes or plain data for versions and commands`)
  }
  if (value?.constructor === Uint8Array) return ['bytes', Buffer.from(value).toString('base64')]
  return ['v8', serialize(value).toString('base64')]
}

/** @param {[string, string]} packed */
function unpack([format, base64]) {
  const bytes = Buffer.from(base64, 'base64')
  if (format === 'bytes') return new Uint8Array(bytes)
  if (format !== 'v8') fail('builds in different languages can only exchange bytes')
  return deserialize(bytes)
}

/** @param {string} name */
const snakeCase = (name) => name.replace(/[A-Z]/g, '_$&').toLowerCase()

/** Converts a view or a command to JSON data. @param {any} value @returns {unknown} */
function plain(value) {
  if (typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value) || value === null || value === undefined) return value
  if (Array.isArray(value)) return value.map(plain)
  if (value.constructor === Object && !value.toJSON && !value[Symbol.iterator]) return plainFields(value)
  if (Number.isNaN(value)) fail('a view or a command contains NaN, which cannot be compared')
  if (typeof value === 'function') fail(`a view or a command contains the function ${value.name} instead of its result`)
  if (typeof value !== 'object') return String(value)
  if (value instanceof Set) return [...value].map(show).sort().map((item) => JSON.parse(item))
  if (value instanceof Map) return plain([...value.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(value) : new Set(value))
  if (value instanceof Uint8Array) return [...value]
  if (typeof value.toJSON === 'function') return plain(value.toJSON())
  if (Symbol.iterator in value) return Array.from(value, plain)
  const kind = Object.getPrototypeOf(value)?.constructor?.name ?? 'Object'
  if (kind === 'Object') return plainFields(value)
  if (Object.keys(value).length === 0) {
    fail(`a view or a command contains a ${kind}, which has neither public fields nor toJSON()`)
  }
  return { [kind]: plainFields(value) }
}

/** Sorts the fields, so that equal objects have equal JSON. @param {Record<string, unknown>} object */
function plainFields(object) {
  const keys = Object.keys(object)
  if (keys.length > 1) keys.sort()
  // An object without a prototype is slower, but can be assigned any key.
  const fields = keys.includes('__proto__') ? Object.create(null) : {}
  for (const key of keys) fields[key] = plain(object[key])
  return fields
}

/** @param {unknown} value */
const show = (value) => JSON.stringify(plain(value) ?? null)

/** The fields and the saved form of a replica, unless it saves bytes, as a library does. @param {any} replica */
function describeSmallType(replica) {
  const whole = { depth: null, maxArrayLength: null, maxStringLength: null }
  const saved = inspect(replica.save(), whole)
  return /Uint8Array|Buffer/.test(saved) ? undefined : saved + inspect(replica, whole)
}

/** @param {number} step */
const sampleChoices = (step) => (step === 0 ? [0, 0, 0, 0, 0] : [...createHash('sha256').update(`${step}`).digest()].slice(0, 5))

/** Runs a check and ignores an exception of the class, which the kit finds again and shrinks. @param {() => void} examine */
function aside(examine) {
  const before = [...reached]
  try {
    examine()
  } catch (error) {
    if (error instanceof Mistake) throw error
  }
  reached.clear()
  before.forEach(reach)
}

/** @param {any} Crdt @param {string[]} functions */
function descriptionOf(Crdt, functions) {
  const options = Object.fromEntries(Object.entries(Crdt.options ?? {}).map(([name, value]) => [snakeCase(name), value]))
  const spec = typeof Crdt.spec === 'function' ? undefined : Crdt.spec
  return { name: Crdt.name, functions, situations: plain(Crdt.situations), options, spec }
}

/**
 * Refuses members that would be ignored. The kit itself notices if a method of a group is missing.
 * @param {any} Crdt
 * @param {string[]} methods
 */
function checkMembers(Crdt, methods, isLive = false) {
  /** @param {object | null} object @returns {string[]} */
  const namesOf = (object) => (object ? [...Object.getOwnPropertyNames(object), ...namesOf(Object.getPrototypeOf(object))] : [])
  const names = [...namesOf(Crdt), ...namesOf(Crdt.prototype)].filter((name) => !name.startsWith('_'))
  for (const name of [...methods, 'options', 'situations'].filter((name) => !names.includes(name))) {
    const standsAlone = ['invariant', 'reborn', 'spec', 'options', 'situations'].includes(name)
    /** @param {string} word */
    const typos = (word) => [word, ...(standsAlone ? Array.from(word, (_, at) => word.slice(0, at) + word.slice(at + 1)) : [])]
    const other = names.find((other) => typos(other.replaceAll('_', '').toLowerCase()).some((typo) => typos(name.toLowerCase()).includes(typo)))
    if (other) fail(`${other} would be ignored; call it ${name}, or _${other} if it is not meant for the kit`)
  }
  const replica = new Crdt(0)
  for (const name of methods) {
    const isStatic = name === 'spec' || name === 'decode'
    const [owner, other] = isStatic ? [Crdt, replica] : [replica, Crdt]
    if (!(name in owner) && typeof other[name] === 'function') fail(`${name} must ${isStatic ? 'be' : 'not be'} static`)
    if (!isLive && owner[name]?.constructor?.name === 'AsyncFunction') fail(`${name} must not be async`)
    if (Object.hasOwn(replica, name) && typeof replica[name] === 'function') fail(`${name} must be a method, not a field with a function`)
  }
  if (typeof replica.spec === 'string' && !Crdt.spec) fail('spec must be static')
  if (replica.situations && !Crdt.situations) fail('situations must be static')
  if (!Crdt.options && Object.keys(replica.options ?? {}).some((name) => OPTIONS.includes(snakeCase(name)))) fail('options must be static')
  if (!isLive) replica.disposeReplica?.()
}

/**
 * Makes edits until the view changes, because a constant view would obey every law.
 * @param {any} call The functions of the protocol.
 * @param {string[]} offered
 * @param {Slot} untouched
 * @param {Slot[]} slots
 */
function checkEditsShow(call, offered, untouched, slots) {
  const view = (/** @type {unknown} */ slot) => show(call.view(slot))
  const empty = view(untouched)
  for (let step = 0; step < 1000; step++) {
    const me = slots[step % slots.length]
    const neighbour = slots.at((step % slots.length) - 1)
    const now = 1000 * (step + 1)
    const command = call.command(me, sampleChoices(step))
    if (offered.includes('edit')) {
      call.edit(me, now, command)
    } else {
      const op = call.prepare(me, now, command)
      for (const slot of slots) call.effect(slot, op)
    }
    if (view(untouched) !== empty) {
      fail('the view of an untouched replica has changed; keep the state in this, not in static fields or globals')
    }
    if (view(me) !== empty) return
    if (offered.includes('merge')) call.merge(me, neighbour)
    else if (offered.includes('merge_state')) call.merge_state(me, call.export_state(neighbour))
    if (view(me) !== empty) return
  }
  fail(`the view is still ${empty} after 1000 edits; view must return the value, and an edit must change it`)
}

/**
 * The kit counts the positions of a text in code points, and JavaScript in UTF-16 code units.
 * @param {any} Crdt
 * @param {any} command
 * @param {() => any} view
 */
function inCodeUnits(Crdt, command, view) {
  if (typeof Crdt.spec !== 'string' || Crdt.spec.trim().toLowerCase() !== 'text') return command
  const [verb, index, argument] = command
  const characters = [...view()]
  const units = (/** @type {number} */ from, /** @type {number} */ to) => characters.slice(from, to).join('').length
  return [verb, units(0, index), verb === 'delete' ? units(index, index + argument) : argument]
}

/** Holds a replica, which a method may replace by returning a new instance. */
class Slot {
  /** @param {any} Crdt @param {unknown} replica */
  constructor(Crdt, replica) {
    this.Crdt = Crdt
    /** @type {any} */
    this.replica = replica
  }

  /** Takes the result of a method that changes the replica. @param {string} method @param {unknown} result */
  accept(method, result) {
    if (result === undefined || typeof result === 'boolean') return
    if (!(result instanceof this.Crdt)) {
      const remedy = `it must change this and return nothing, or return a ${this.Crdt.name}`
      fail(`${method} returned a value of the type ${kindOf(result)}; ${remedy}`)
    }
    this.replica = result
  }
}

/** A command of the class. A copy would lose its identity, so every use but the first chooses it again. */
class Choice {
  /** @param {Slot} slot @param {number[]} choices */
  constructor(slot, choices) {
    /** @type {Slot | undefined} */
    this.unusedAt = slot
    this.choices = choices
    this.value = slot.replica.command(new Pick(choices))
    this.label = plain(this.value)
    this.backup = typeof slot.Crdt.spec === 'function' ? copyOrNative(this.value) : undefined
  }

  /** @param {Slot} slot */
  forEdit(slot) {
    if (slot !== this.unusedAt) return slot.replica.command(new Pick(this.choices))
    this.unusedAt = undefined
    return this.value
  }

  /** `spec` has no replica to choose again with, and the author may have adopted and changed the value. */
  forSpec() {
    return show(this.value) === JSON.stringify(this.label) ? this.value : handOut(this.backup)
  }
}

/** The values that the kit refers to by number. */
class Table {
  /** @type {Map<number, unknown>} */
  #values = new Map()

  /** @param {number} number @param {unknown} value */
  keep(number, value) {
    this.#values.set(number, value)
  }

  /** @param {any} argument */
  resolve(argument) {
    if (typeof argument !== 'object' || argument?.$ref === undefined) return argument
    const value = this.#values.get(argument.$ref)
    if (value === undefined && !this.#values.has(argument.$ref)) throw new Error(`there is no value ${argument.$ref}`)
    return value
  }

  /** @param {number[]} numbers */
  drop(numbers) {
    for (const number of numbers) {
      const value = this.#values.get(number)
      this.#values.delete(number)
      if (value instanceof Slot) value.replica.disposeReplica?.()
    }
  }
}

/** @param {any} Crdt @param {string} method */
const has = (Crdt, method) => method in Crdt.prototype || typeof Crdt[method] === 'function'

/** @param {any} Crdt */
const canSave = (Crdt) => 'save' in Crdt.prototype && typeof Crdt.load === 'function'

/** @param {any} Crdt */
const canExport = (Crdt) => STATE_METHODS.every((method) => method in Crdt.prototype)

/** @param {any} Crdt @param {unknown} saved @returns {any} */
function load(Crdt, saved) {
  const replica = Crdt.load(copy(saved))
  if (typeof replica?.view !== 'function') {
    fail(`load returned a value of the type ${kindOf(replica)}; it must return a ${Crdt.name}`)
  }
  return replica
}

/**
 * The functions of the protocol that work on whole states. `merge` may adopt the objects of its argument, so it gets
 * a copy where one can be made.
 * @param {any} Crdt
 * @returns {Record<string, Call>}
 */
function stateFunctionsOf(Crdt) {
  const saves = canSave(Crdt)
  const exports = canExport(Crdt)
  /** @type {boolean | undefined} */
  let isOpaque
  let checkedMerges = 0

  /** A copy of a replica's fields, if they are plain data and its whole state. @param {object} replica */
  function fieldsOf(replica) {
    isOpaque ??= hidesState(Crdt)
    if (isOpaque) return undefined
    const copies = new Map()
    const fields = copyOrNative({ ...replica }, copies)
    if (fields instanceof Native) return undefined
    copies.set(replica, fields)
    return [...copies].every(isWhole) ? fields : undefined
  }

  const snapshot = (/** @type {any} */ replica) => (saves ? copy(replica.save()) : fieldsOf(replica))
  const restore = (/** @type {unknown} */ state) =>
    saves ? load(Crdt, state) : Object.assign(Object.create(Crdt.prototype), copy(state))

  /** A copy of the fields was never constructed, so it owns nothing. @param {any} restored */
  function release(restored) {
    if (saves) restored.disposeReplica?.()
  }

  /** @param {any} other @param {unknown} state */
  function checkUnchanged(other, state) {
    const before = restore(state)
    if (show(other.view()) !== show(before.view())) fail('merge must not change the other replica')
    release(before)
  }

  /** @param {Slot} slot @param {unknown} state */
  function mergeSnapshot(slot, state) {
    const other = restore(state)
    slot.accept('merge', slot.replica.merge(other))
    if (checkedMerges < CHECKED_MERGES) {
      checkedMerges++
      aside(() => checkUnchanged(other, state))
    }
    if (slot.replica !== other) release(other)
  }

  return {
    merge(slot, other) {
      const state = snapshot(other.replica)
      if (state === undefined) slot.accept('merge', slot.replica.merge(other.replica))
      else mergeSnapshot(slot, state)
    },
    export_state({ replica }) {
      if (exports) return copy(replica.exportState())
      const state = snapshot(replica)
      if (state === undefined && !saves) {
        fail('a replica cannot be copied to a second build; give the class `exportState()` and `mergeState(state)`')
      }
      return state
    },
    merge_state(slot, state) {
      if (exports) slot.accept('mergeState', slot.replica.mergeState(copy(state)))
      else mergeSnapshot(slot, state)
    },
    fingerprint({ replica }) {
      const state = fieldsOf(replica) ?? (saves ? describeSmallType(replica) : undefined)
      return state && createHash('sha256').update(serialize(state)).digest('base64')
    },
    internals: ({ replica }) =>
      inspect(saves ? replica.save() : { ...replica }, { depth: 6, compact: true, breakLength: Infinity }),
  }
}

/** @param {any} Crdt @param {any} functions */
function describeClass(Crdt, functions) {
  const merges = has(Crdt, 'merge')
  // Beside `merge`, a method such as `mergeState` may be a helper.
  const methods = merges ? METHODS : [...METHODS, ...STATE_METHODS]
  aside(() => checkMembers(Crdt, [...methods, 'merge', 'disposeReplica']))
  const offered = methods.filter((method) => has(Crdt, method)).map(snakeCase)
  offered.push('create', 'drop', 'internals', 'fingerprint', 'pack', 'unpack')
  if (canSave(Crdt)) offered.push('save', 'load')
  if (merges) offered.push('export_state', 'merge_state')
  if (merges && (canExport(Crdt) || !canSave(Crdt))) offered.push('merge')
  // A specification reports an edit without effect itself.
  if (typeof Crdt.spec !== 'string') {
    aside(() => {
      const slots = [0, 0, 1, 2, 3].map((number) => functions.create(number))
      checkEditsShow(functions, offered, slots[0], slots.slice(1))
      for (const { replica } of slots) replica.disposeReplica?.()
    })
  }
  const description = descriptionOf(Crdt, offered)
  aside(() => {
    // A replica of plain data is a small type, and not the document of a library.
    const slot = functions.create(0)
    description.options.thorough ??= typeof functions.fingerprint(slot) === 'string'
    slot.replica.disposeReplica?.()
  })
  return { protocol: 2, ...description }
}

/**
 * The functions of the protocol. A message is copied when it is kept and for each use, so that nothing can change it.
 * @param {any} Crdt
 * @param {Table} table
 */
function functionsOf(Crdt, table) {
  /** @param {Slot} slot @param {unknown} command */
  const commandFor = (slot, command) =>
    command instanceof Choice ? command.forEdit(slot) : inCodeUnits(Crdt, command, () => slot.replica.view())

  /** @param {{ command: unknown }} edit */
  function withCommand(edit) {
    const command = table.resolve(edit.command)
    return { ...edit, command: command instanceof Choice ? command.forSpec() : copy(command) }
  }

  /** @type {Record<string, Call>} */
  const functions = {
    describe: () => describeClass(Crdt, functions),
    create: (number) => new Slot(Crdt, new Crdt(number)),
    drop: (...numbers) => table.drop(numbers),
    command: (slot, choices) => new Choice(slot, choices),
    edit: (slot, now, command) => slot.accept('edit', slot.replica.edit(now, commandFor(slot, command))),
    view: ({ replica }) => plain(replica.view()),
    version: ({ replica }) => copyOrNative(replica.version()),
    delta_since: ({ replica }, version) => copy(replica.deltaSince(handOut(version))),
    apply_delta: (slot, delta) => slot.accept('applyDelta', slot.replica.applyDelta(copy(delta))),
    combine_deltas: ({ replica }, ...deltas) => copy(replica.combineDeltas(deltas.map(handOut))),
    prepare: (slot, now, command) => copy(slot.replica.prepare(now, commandFor(slot, command))),
    effect: (slot, op) => slot.accept('effect', slot.replica.effect(copy(op))),
    combine_ops: ({ replica }, ...ops) => copy(replica.combineOps(ops.map(handOut))),
    invariant: ({ replica }) => plain(replica.invariant()),
    reborn: (slot, number) => slot.accept('reborn', slot.replica.reborn(number)),
    save: ({ replica }) => copy(replica.save()),
    load: (saved) => new Slot(Crdt, load(Crdt, saved)),
    encode: ({ replica }) => [...replica.encode()],
    decode: (number, bytes) => new Slot(Crdt, Crdt.decode(number, Uint8Array.from(bytes))),
    spec: (history) => plain(Crdt.spec(history.map(withCommand))),
    pack,
    unpack,
    ...stateFunctionsOf(Crdt),
  }
  return functions
}

/**
 * The functions of the protocol for live systems.
 * @param {any} Replica
 * @returns {Record<string, Call>}
 */
function liveFunctionsOf(Replica) {
  /** @type {any[]} */
  const replicas = []
  /** The command that the class has chosen last. @type {unknown} */
  let chosen
  /** @param {string} method */
  const act = (method) => async (/** @type {number} */ replica) => void (await replicas[replica][method]())
  /** @type {Record<string, Call>} */
  const methods = {
    start: async (replica, port, folder) => void (await (replicas[replica] = new Replica()).start(replica, port, folder)),
    view: async (replica) => plain(await replicas[replica].view()),
    command: async (replica, choices) => plain((chosen = await replicas[replica].command(new Pick(choices)))),
    async edit(replica, command, expected) {
      // Without an `await` between the two calls, no message can change the replica.
      const view = replicas[replica].view()
      if (show(view instanceof Promise ? await view : view) !== show(expected)) return false
      await replicas[replica].edit('command' in Replica.prototype ? chosen : inCodeUnits(Replica, command, () => expected))
      return true
    },
    saved: (replica) => replicas[replica].saved(),
    disconnect: act('disconnect'),
    reconnect: act('reconnect'),
    kill: act('kill'),
    closeView: act('closeView'),
    openView: act('openView'),
  }
  const offered = Object.entries(methods).filter(([name]) => name in Replica.prototype)
  const functions = Object.fromEntries(offered.map(([name, method]) => [snakeCase(name), method]))
  const describe = () => {
    aside(() => checkMembers(Replica, Object.keys(methods), true))
    if (typeof Replica.spec === 'function') fail('the spec of a live system must be the name of a ready-made one')
    return descriptionOf(Replica, Object.keys(functions))
  }
  return { ...functions, describe_live: describe }
}

/** @param {unknown} result */
function resultReply(result = null) {
  if (reached.size === 0) return result === null ? NO_RESULT : `{"result":${JSON.stringify(result)}}\n`
  const reply = JSON.stringify({ result, reached: [...reached] })
  reached.clear()
  return `${reply}\n`
}

/** @param {unknown} error */
function errorReply(error) {
  reached.clear()
  if (error instanceof Mistake) return `${JSON.stringify({ fatal: error.message })}\n`
  const place = error instanceof Error ? /^ +at (?:.*[/\\])?(.*?)\)?$/m.exec(error.stack ?? '')?.[1] : undefined
  // After a trap, a WebAssembly module may fail on everything, and shrinking would blame the wrong steps.
  const poisoned = (error instanceof Error && error.name === 'RuntimeError') || undefined
  return `${JSON.stringify({ error: place ? `${error} (${place})` : String(error), poisoned })}\n`
}

/** Writes at once, since a stream might still hold the replies when the next call crashes. @param {string} replies */
function send(replies) {
  const bytes = Buffer.from(replies)
  for (let sent = 0; sent < bytes.length; ) {
    try {
      sent += writeSync(1, bytes, sent)
    } catch (error) {
      const { code } = /** @type {NodeJS.ErrnoException} */ (error)
      if (code === 'EPIPE') process.exit()
      if (code !== 'EAGAIN') throw error
      // The pipe is full, so the kit gets a millisecond to read.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
    }
  }
}

/** Reads requests from standard input. */
class Input {
  #buffer = Buffer.alloc(1 << 16)
  #decoder = new StringDecoder()
  #unfinished = ''
  /** @type {AsyncIterator<Buffer> | undefined} */
  #stream

  /** Lets the event loop run while it waits, which is slower. */
  stopBlocking() {
    this.#stream = process.stdin[Symbol.asyncIterator]()
  }

  /** The requests that have arrived, or none at the end of the input. @returns {Promise<Request[]>} */
  async read() {
    for (;;) {
      const bytes = this.#readBlocking() ?? (await this.#stream?.next())?.value
      if (!bytes?.length) return []
      const chunk = this.#decoder.write(bytes)
      const end = chunk.lastIndexOf('\n')
      if (end >= 0) {
        const lines = this.#unfinished + chunk.slice(0, end)
        this.#unfinished = chunk.slice(end + 1)
        return JSON.parse(`[${lines.replaceAll('\n', ',')}]`)
      }
      this.#unfinished += chunk
    }
  }

  #readBlocking() {
    if (this.#stream) return undefined
    try {
      return this.#buffer.subarray(0, readSync(0, this.#buffer))
    } catch {
      // The pipe no longer blocks once any module has touched `process.stdin`.
      this.stopBlocking()
      return undefined
    }
  }
}

/** @param {any} functions @param {Table} table @param {Request} request */
function answer(functions, table, { call, args, keep }) {
  for (let at = 0; at < args.length; at++) args[at] = table.resolve(args[at])
  const result = functions[call](...args)
  if (keep === undefined) return resultReply(result)
  table.keep(keep, result)
  return resultReply(result instanceof Choice ? result.label : null)
}

/** @param {unknown} Crdt @param {Input} input @param {Request[]} first */
async function serveClass(Crdt, input, first) {
  const table = new Table()
  const functions = functionsOf(Crdt, table)
  let turnedAt = clock()
  for (let requests = first; requests.length > 0; requests = await input.read()) {
    let replies = ''
    for (const request of requests) {
      try {
        replies += answer(functions, table, request)
      } catch (error) {
        // The next call may crash on the damaged replica, which must not hide this error.
        send(replies + errorReply(error))
        replies = ''
      }
      if (Math.abs(clock() - turnedAt) >= TURN_MS) {
        send(replies)
        replies = ''
        // Libraries free their WebAssembly memory in finalizers, which only the event loop runs.
        await setImmediate()
        turnedAt = clock()
      }
    }
    // A rejected promise must end the process during its own schedule.
    await setImmediate()
    send(replies)
  }
}

/** @param {unknown} Replica @param {Input} input @param {Request[]} first */
async function serveLive(Replica, input, first) {
  const functions = liveFunctionsOf(Replica)
  input.stopBlocking()
  for (let requests = first; requests.length > 0; requests = await input.read()) {
    for (const { call, args } of requests) {
      reached.clear()
      try {
        send(resultReply(await functions[call]?.(...args)))
      } catch (error) {
        send(errorReply(error))
      }
    }
  }
}

/** @param {string} file @param {string} name */
async function importClass(file, name) {
  const module = await import(pathToFileURL(file).href).catch((error) => {
    if (error?.code !== 'ERR_UNKNOWN_FILE_EXTENSION') throw error
    fail(`this version of Node cannot load ${file}; compile it to JavaScript first`)
  })
  // What a CommonJS module exports is in `default`.
  const candidates = [module[name], module.default?.[name], module.default?.name === name && module.default]
  return candidates.find((candidate) => candidate?.prototype) ?? fail(`${file} does not export a class as ${name}`)
}

/** @param {string[]} args */
async function serve([file, name = 'default']) {
  if (file === undefined) {
    console.error('usage: crdt-fuzz external -- node crdt-fuzz.mjs MODULE CLASS')
    process.exit(2)
  }
  // Only replies may reach standard output, so whatever the class prints goes to standard error.
  process.stdout.write = process.stderr.write.bind(process.stderr)
  const input = new Input()
  const first = await input.read()
  try {
    const Crdt = await importClass(file, name)
    if (['describe_live', 'start'].includes(first[0]?.call ?? '')) await serveLive(Crdt, input, first)
    else await serveClass(Crdt, input, first)
  } catch (error) {
    if (!(error instanceof Mistake)) throw error
    send(errorReply(error))
  }
  // The timers and sockets of replicas would keep the process running.
  process.stderr.write('', () => process.exit())
}

// The class may import this module, so it must not wait here.
if (process.argv[1] && realpathSync(process.argv[1]) === SELF) void serve(process.argv.slice(2))
