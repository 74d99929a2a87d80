// Connects a JavaScript class to `crdt-fuzz external`, which tests that its replicas converge.
//
// The class needs `constructor(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
// `exportState()` and `mergeState(state)` can replace `merge`. Any method may be async.
// Call `await check(YourClass)` in a test, or run:
//
//     crdt-fuzz external -- node crdt-fuzz.mjs your-module.mjs YourClass
//
// For `crdt-fuzz external live`, the class is a running replica with `start(replica, port, folder)`, `edit(command)` and `view()`.
import { AssertionError } from 'node:assert'
import { AsyncLocalStorage } from 'node:async_hooks'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readSync, realpathSync, rmSync, writeSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, isAbsolute, join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { StringDecoder } from 'node:string_decoder'
import { setImmediate } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { inspect, types } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { createContext, Script } from 'node:vm'

const SELF = fileURLToPath(import.meta.url)
const OPTIONS = [
  'replicas', 'steps', 'true_clocks', 'causal', 'once', 'canonical', 'buffers', 'interleaving', 'new_device',
  'must_report_saved', 'thorough', 'nondeterministic', 'topology', 'repairs',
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
/** How many frames of a stack a reply has, and how many characters each. */
const STACK_FRAMES = 12
/** How many lines of a statement tell one error from another. */
const STATEMENT_LINES = 12
const FRAME_CHARACTERS = 200
/** The kit's default limits for a reply and for the first one, in milliseconds. */
const REPLY_MS = 10_000
const FIRST_REPLY_MS = 60_000
/** The longest folder that leaves room for a socket, whose path has about 100 bytes at most. */
const SOCKET_FOLDER_BYTES = 70
const TRAP_NOTE = `note: WebAssembly has trapped, and the test's process cannot load it anew, so the picture may blame the wrong steps. \
check(url, 'Name') starts a new process after each trap.`

/** @typedef {(...args: any[]) => any} Call */
/** @typedef {{ call: string, args: any[], keep?: number }} Request */
/** @typedef {Generator<unknown, any, any>} Steps A function for `drive`, which has `yield` where an async one has `await`. */
/** @typedef {{ name: string, file: string, line: number, column: number }} Frame */
/** @typedef {{ status: number | null, report: string, errors: string }} Outcome */

/** The situations since the last reply. In a test's process, each connection has its own. @type {Set<string>} */
const reachedInProcess = new Set()
/** @type {AsyncLocalStorage<Set<string>>} */
const reachedInConnection = new AsyncLocalStorage()
const reachedHere = () => reachedInConnection.getStore() ?? reachedInProcess
/** A class may replace `Date.now` to make its library deterministic, and a test may fake the timers. */
const clock = Date.now
const nextTurn = setImmediate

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
  reachedHere().add(situation)
}

/**
 * Tests a class, and throws an `AssertionError` with the picture if it is wrong. Returns the report otherwise.
 * A crash, a hang or a mistake in the class throws an `Error` with the report.
 *
 * `check(Class, ...options)` runs the class in this process. `check(url, 'Name', ...options)` imports it in new processes,
 * from a file that must not be the test file.
 * @param {(new (replica: number) => unknown) | URL | string} subject The class, or the file that exports it.
 * @param {(string | AbortSignal)[]} args For a file, the name of the export. Then arguments for `crdt-fuzz external`,
 *   and optionally the test's signal, which ends the run.
 * @returns {Promise<string>}
 */
export async function check(subject, ...args) {
  const signal = args.find(isSignal)
  const words = args.filter((arg) => !isSignal(arg)).map(String)
  const run = typeof subject === 'function' ? runClass(subject, words, signal) : runModule(subject, words, signal)
  const { status, report, errors } = await run
  const law = Math.max(report.indexOf('law broken:'), 0)
  const message = (report.slice(law) + report.slice(0, law) + errors.slice(-10_000)).trim()
  if (status !== 0) throw status === 1 ? new AssertionError({ message }) : new Error(message)
  // A test seldom looks at the result, but its author must learn that a saved failure tests nothing any more.
  for (const warning of errors.match(/^warning: the saved failure .*/gm) ?? []) console.warn(warning)
  return report + (errors.match(/^.*\bnote: .*\n/gm) ?? []).join('')
}

/** A test environment such as jsdom has an `AbortSignal` of its own. @param {any} value @returns {value is AbortSignal} */
const isSignal = (value) => typeof value?.aborted === 'boolean'

/** @param {URL | string} module @param {string[]} words @param {AbortSignal} [signal] */
function runModule(module, [name = 'default', ...options], signal) {
  if (!module) throw new TypeError(`check needs a class or the URL of its file, not ${module}`)
  const path = String(module)
  const file = path.startsWith('file:') ? fileURLToPath(path) : path
  return runKit(options, [file, name], signal)
}

/**
 * The kit can only start a command, so it gets a relay that connects its standard streams to this process.
 * @param {Function} Crdt
 * @param {string[]} options
 * @param {AbortSignal} [signal]
 * @returns {Promise<Outcome>}
 */
async function runClass(Crdt, options, signal) {
  if (options.includes('live')) throw new TypeError("each run of a live system needs a new process; call check(url, 'Name', 'live')")
  // The class has only this thread, so further workers would wait for each other, and take that for a hang.
  const needsThreads = !['--threads', 'exhaust', 'replay', 'draw'].some((word) => options.includes(word))
  const threads = needsThreads ? ['--threads', '1'] : []
  const host = new Host(Crdt, timeoutOf(options))
  try {
    await host.listen()
    const { status, report, errors } = await runKit([...options, ...threads], ['--relay', host.address], signal)
    const note = host.hasTrapped ? `${TRAP_NOTE}\n` : ''
    const ownErrors = errors.replace(/`.* --relay .*`/g, () => Crdt.name)
    return { status, report: withReplayCall(report, Crdt.name), errors: ownErrors + note }
  } finally {
    host.close()
  }
}

/** The milliseconds of `--timeout`. The kit itself refuses a wrong value. @param {string[]} options */
function timeoutOf(options) {
  const at = options.lastIndexOf('--timeout')
  const match = at < 0 ? null : /^(.+?)(ms|s|m|h)?$/.exec(options[at + 1] ?? '')
  if (!match) return undefined
  const unit = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }[match[2] ?? 's']
  return Number(match[1]) * Number(unit)
}

/** Replaces each command for a replay, whose relay leads nowhere once the test has ended. @param {string} report @param {string} name */
function withReplayCall(report, name) {
  return report.replace(/^(again: +).*? external (replay .*) -- .* --relay .*$/gm, (_line, label, command) => {
    /** @type {string[]} */
    const quoted = command.match(/(?:'[^']*'|\\.|[^\s'\\])+/g)
    const words = quoted.map((word) => word.replace(/'([^']*)'|\\(.)/g, '$1$2'))
    const args = words.map((word) => JSON.stringify(word)).join(', ')
    return `${label}check(${name}, ${args})\n${' '.repeat(label.length)}Without --fresh, the next run of the test also tries this failure first.`
  })
}

/**
 * @param {string[]} options
 * @param {string[]} adapterArgs The arguments with which the kit starts this file.
 * @param {AbortSignal} [signal]
 * @returns {Promise<Outcome>}
 */
async function runKit(options, adapterArgs, signal) {
  signal?.throwIfAborted()
  const program = process.env.CRDT_FUZZ_BIN ?? 'crdt-fuzz'
  // However this process ends, the system closes the pipe, and the kit then ends too. A file named `-` needs that stream itself.
  const readsInput = options.includes('-')
  const lifeline = readsInput ? [] : ['--exit-with-stdin']
  const args = ['external', ...lifeline, ...options, '--', process.execPath, SELF, ...adapterArgs]
  const run = spawn(program, args, { stdio: [readsInput ? 'inherit' : 'pipe', 'pipe', 'pipe'] })
  const stop = () => (run.stdin ? run.stdin.destroy() : run.kill())
  signal?.addEventListener('abort', stop)
  try {
    await once(run, 'spawn').catch((cause) => {
      throw new Error(`cannot start ${program}: install it, or set CRDT_FUZZ_BIN to its path`, { cause })
    })
    const outputs = [run.stdout, run.stderr].map((stream) => (stream ? text(stream) : ''))
    const [[status], report, errors] = await Promise.all([once(run, 'close'), ...outputs])
    signal?.throwIfAborted()
    return { status, report, errors }
  } finally {
    signal?.removeEventListener('abort', stop)
  }
}

/**
 * Goes on with the result of a method: at once, unless it is a promise. An `await` would slow down synchronous classes.
 * @param {unknown} result
 * @param {(value: any) => unknown} next
 */
function after(result, next) {
  return result instanceof Promise ? result.then(next) : next(result)
}

/** Does for several steps what `after` does for one. @param {Steps} steps @returns {any} The result, or a promise of it. */
function drive(steps, step = steps.next()) {
  while (!step.done) {
    if (step.value instanceof Promise) {
      const resume = (/** @type {unknown} */ value) => drive(steps, steps.next(value))
      const raise = (/** @type {unknown} */ error) => drive(steps, steps.throw(error))
      return step.value.then(resume, raise)
    }
    step = steps.next(step.value)
  }
  return step.value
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

/**
 * Whether instances have state that no property shows: in private fields, a built-in base or a `WeakMap`.
 * @param {any} Crdt
 * @returns {Steps}
 */
function* hidesState(Crdt) {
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
  /** @returns {Steps} */
  function* useReplica() {
    const replica = new Crdt(0)
    parts.set(replica, null)
    copyOrNative({ ...replica }, parts)
    yield replica.view()
    yield replica.disposeReplica?.()
  }
  let used
  try {
    used = drive(aside(useReplica()))
  } finally {
    // Other code runs while an async method waits, so the watch ends before that.
    WeakMap.prototype.set = set
    WeakSet.prototype.add = add
  }
  yield used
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

/** The fields and the saved form of a replica, unless it saves bytes, as a library does. @param {any} replica @returns {Steps} */
function* describeSmallType(replica) {
  const whole = { depth: null, maxArrayLength: null, maxStringLength: null }
  const saved = inspect(yield replica.save(), whole)
  return /Uint8Array|Buffer/.test(saved) ? undefined : saved + inspect(replica, whole)
}

/** @param {number} step */
const sampleChoices = (step) => (step === 0 ? [0, 0, 0, 0, 0] : [...createHash('sha256').update(`${step}`).digest()].slice(0, 5))

/** Runs a check and ignores an exception of the class, which the kit finds again and shrinks. @param {Steps} examination @returns {Steps} */
function* aside(examination) {
  const reached = reachedHere()
  const before = [...reached]
  try {
    yield* examination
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
  return { name: Crdt.name || undefined, functions, situations: plain(Crdt.situations), options, spec }
}

/**
 * Refuses members that would be ignored. The kit itself notices if a method of a group is missing.
 * @param {any} Crdt
 * @param {string[]} methods
 * @returns {Steps}
 */
function* checkMembers(Crdt, methods, isLive = false) {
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
    if (Object.hasOwn(replica, name) && typeof replica[name] === 'function') fail(`${name} must be a method, not a field with a function`)
  }
  if (typeof replica.spec === 'string' && !Crdt.spec) fail('spec must be static')
  if (replica.situations && !Crdt.situations) fail('situations must be static')
  if (!Crdt.options && Object.keys(replica.options ?? {}).some((name) => OPTIONS.includes(snakeCase(name)))) fail('options must be static')
  if (!isLive) yield replica.disposeReplica?.()
}

/**
 * Makes edits until the view changes, because a constant view would obey every law.
 * @param {any} call The functions of the protocol.
 * @param {string[]} offered
 * @param {Slot} untouched
 * @param {Slot[]} slots
 * @returns {Steps}
 */
function* checkEditsShow(call, offered, untouched, slots) {
  const view = (/** @type {unknown} */ slot) => after(call.view(slot), show)
  const empty = yield view(untouched)
  for (let step = 0; step < 1000; step++) {
    const me = slots[step % slots.length]
    const neighbour = slots.at((step % slots.length) - 1)
    const now = 1000 * (step + 1)
    const command = yield call.command(me, sampleChoices(step))
    if (offered.includes('edit')) {
      yield call.edit(me, now, command)
    } else {
      const op = yield call.prepare(me, now, command)
      for (const slot of slots) yield call.effect(slot, op)
    }
    if ((yield view(untouched)) !== empty) {
      fail('the view of an untouched replica has changed; keep the state in this, not in static fields or globals')
    }
    if ((yield view(me)) !== empty) return
    if (offered.includes('merge')) {
      yield call.merge(me, neighbour)
    } else if (offered.includes('merge_state')) {
      const state = yield call.export_state(neighbour)
      yield call.merge_state(me, state)
    }
    if ((yield view(me)) !== empty) return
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
  return after(view(), (shown) => {
    const characters = [...shown]
    const units = (/** @type {number} */ from, /** @type {number} */ to) => characters.slice(from, to).join('').length
    return [verb, units(0, index), verb === 'delete' ? units(index, index + argument) : argument]
  })
}

/** Holds a replica, which a method may replace by returning a new instance. */
class Slot {
  /** @param {any} Crdt @param {unknown} replica */
  constructor(Crdt, replica) {
    this.Crdt = Crdt
    /** @type {any} */
    this.replica = replica
  }

  /**
   * Takes the result of a method that changes the replica.
   * @param {string} method
   * @param {unknown} result
   * @returns {Promise<void> | void}
   */
  accept(method, result) {
    if (result === undefined || typeof result === 'boolean') return
    if (result instanceof Promise) return result.then((settled) => this.accept(method, settled))
    if (!(result instanceof this.Crdt)) {
      const remedy = `it must change this and return nothing, or return a ${this.Crdt.name}`
      fail(`${method} returned a value of the type ${kindOf(result)}; ${remedy}`)
    }
    this.replica = result
  }
}

/** A command of the class. A copy would lose its identity, so every use but the first chooses it again. */
class Choice {
  /** @param {Slot} slot @param {number[]} choices @param {unknown} value */
  constructor(slot, choices, value) {
    /** @type {Slot | undefined} */
    this.unusedAt = slot
    this.choices = choices
    this.value = value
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

  /** @param {number[]} numbers @returns {Steps} */
  *drop(numbers = [...this.#values.keys()]) {
    for (const number of numbers) {
      const value = this.#values.get(number)
      this.#values.delete(number)
      if (value instanceof Slot && value.replica.disposeReplica) yield value.replica.disposeReplica()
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
  return after(Crdt.load(copy(saved)), (replica) => {
    if (typeof replica?.view !== 'function') {
      fail(`load returned a value of the type ${kindOf(replica)}; it must return a ${Crdt.name}`)
    }
    return replica
  })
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

  /** A copy of a replica's fields, if they are plain data and its whole state. @param {object} replica @returns {unknown} */
  function fieldsOf(replica) {
    if (isOpaque === undefined) {
      return after(drive(hidesState(Crdt)), (hides) => {
        isOpaque = hides
        return fieldsOf(replica)
      })
    }
    if (isOpaque) return undefined
    const copies = new Map()
    const fields = copyOrNative({ ...replica }, copies)
    if (fields instanceof Native) return undefined
    copies.set(replica, fields)
    return [...copies].every(isWhole) ? fields : undefined
  }

  const snapshot = (/** @type {any} */ replica) => (saves ? after(replica.save(), copy) : fieldsOf(replica))
  const restore = (/** @type {unknown} */ state) =>
    saves ? load(Crdt, state) : Object.assign(Object.create(Crdt.prototype), copy(state))

  /** A copy of the fields was never constructed, so it owns nothing. @param {any} restored */
  function release(restored) {
    return saves ? restored.disposeReplica?.() : undefined
  }

  /** @param {any} other @param {unknown} state @returns {Steps} */
  function* checkUnchanged(other, state) {
    const before = yield restore(state)
    const shown = show(yield other.view())
    const shownBefore = show(yield before.view())
    if (shown !== shownBefore) fail('merge must not change the other replica')
    yield release(before)
  }

  /** @param {Slot} slot @param {unknown} state @returns {Steps} */
  function* mergeSnapshot(slot, state) {
    const other = yield restore(state)
    yield slot.accept('merge', slot.replica.merge(other))
    if (checkedMerges < CHECKED_MERGES) {
      checkedMerges++
      yield* aside(checkUnchanged(other, state))
    }
    if (slot.replica !== other) yield release(other)
  }

  /** @param {any} replica @returns {Steps} */
  function* fingerprint(replica) {
    let state = yield fieldsOf(replica)
    if (state === undefined && saves) state = yield* describeSmallType(replica)
    return state && createHash('sha256').update(serialize(state)).digest('base64')
  }

  return {
    merge(slot, other) {
      return after(snapshot(other.replica), (state) => {
        if (state === undefined) return slot.accept('merge', slot.replica.merge(other.replica))
        return drive(mergeSnapshot(slot, state))
      })
    },
    export_state({ replica }) {
      if (exports) return after(replica.exportState(), copy)
      return after(snapshot(replica), (state) => {
        if (state === undefined && !saves) {
          fail('a replica cannot be copied to a second build; give the class `exportState()` and `mergeState(state)`')
        }
        return state
      })
    },
    merge_state(slot, state) {
      if (exports) return slot.accept('mergeState', slot.replica.mergeState(copy(state)))
      return drive(mergeSnapshot(slot, state))
    },
    fingerprint: ({ replica }) => drive(fingerprint(replica)),
    internals({ replica }) {
      const state = saves ? replica.save() : { ...replica }
      return after(state, (settled) => inspect(settled, { depth: 6, compact: true, breakLength: Infinity }))
    },
  }
}

/** @param {any} Crdt @param {any} functions @returns {Steps} */
function* describeClass(Crdt, functions) {
  const merges = has(Crdt, 'merge')
  // Beside `merge`, a method such as `mergeState` may be a helper.
  const methods = merges ? METHODS : [...METHODS, ...STATE_METHODS]
  yield* aside(checkMembers(Crdt, [...methods, 'merge', 'disposeReplica']))
  const offered = methods.filter((method) => has(Crdt, method)).map(snakeCase)
  offered.push('create', 'drop', 'internals', 'fingerprint', 'pack', 'unpack')
  if (canSave(Crdt)) offered.push('save', 'load')
  if (merges) offered.push('export_state', 'merge_state')
  if (merges && (canExport(Crdt) || !canSave(Crdt))) offered.push('merge')
  const description = descriptionOf(Crdt, offered)

  /** @returns {Steps} */
  function* tryEdits() {
    const slots = [0, 0, 1, 2, 3].map((number) => functions.create(number))
    yield* checkEditsShow(functions, offered, slots[0], slots.slice(1))
    for (const { replica } of slots) yield replica.disposeReplica?.()
  }

  /** A replica of plain data is a small type, and not the document of a library. @returns {Steps} */
  function* chooseThoroughness() {
    const slot = functions.create(0)
    description.options.thorough ??= typeof (yield functions.fingerprint(slot)) === 'string'
    yield slot.replica.disposeReplica?.()
  }

  // A specification reports an edit without effect itself.
  if (typeof Crdt.spec !== 'string') yield* aside(tryEdits())
  yield* aside(chooseThoroughness())
  return { protocol: 2, ...description }
}

/**
 * The functions of the protocol. A message is copied when it is kept and for each use, so that nothing can change it.
 * @param {any} Crdt
 * @param {Table} table
 */
function functionsOf(Crdt, table) {
  const slotOf = (/** @type {unknown} */ replica) => new Slot(Crdt, replica)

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
    describe: () => drive(describeClass(Crdt, functions)),
    create: (number) => slotOf(new Crdt(number)),
    drop: (...numbers) => drive(table.drop(numbers)),
    command: (slot, choices) => after(slot.replica.command(new Pick(choices)), (value) => new Choice(slot, choices, value)),
    edit: (slot, now, command) => after(commandFor(slot, command), (chosen) => slot.accept('edit', slot.replica.edit(now, chosen))),
    view: ({ replica }) => after(replica.view(), plain),
    version: ({ replica }) => after(replica.version(), copyOrNative),
    delta_since: ({ replica }, version) => after(replica.deltaSince(handOut(version)), copy),
    apply_delta: (slot, delta) => slot.accept('applyDelta', slot.replica.applyDelta(copy(delta))),
    combine_deltas: ({ replica }, ...deltas) => after(replica.combineDeltas(deltas.map(handOut)), copy),
    prepare: (slot, now, command) => after(commandFor(slot, command), (chosen) => after(slot.replica.prepare(now, chosen), copy)),
    effect: (slot, op) => slot.accept('effect', slot.replica.effect(copy(op))),
    combine_ops: ({ replica }, ...ops) => after(replica.combineOps(ops.map(handOut)), copy),
    invariant: ({ replica }) => after(replica.invariant(), plain),
    reborn: (slot, number) => slot.accept('reborn', slot.replica.reborn(number)),
    save: ({ replica }) => after(replica.save(), copy),
    load: (saved) => after(load(Crdt, saved), slotOf),
    encode: ({ replica }) => after(replica.encode(), (bytes) => [...bytes]),
    decode: (number, bytes) => after(Crdt.decode(number, Uint8Array.from(bytes)), slotOf),
    spec: (history) => after(Crdt.spec(history.map(withCommand)), plain),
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
    drive(aside(checkMembers(Replica, Object.keys(methods), true)))
    if (typeof Replica.spec === 'function') fail('the spec of a live system must be the name of a ready-made one')
    return descriptionOf(Replica, Object.keys(functions))
  }
  return { ...functions, describe_live: describe }
}

/** Reads the frames that have a file from a stack, the innermost first. @param {Error} error @returns {Frame[]} */
function framesOf(error) {
  const stack = String(error.stack ?? '')
  // A message may quote another stack.
  const messageAt = error.message ? stack.indexOf(error.message) : -1
  const trace = messageAt < 0 ? stack : stack.slice(messageAt + error.message.length)
  const matches = trace.matchAll(/^ +at (?:async )?(?:(.*?) \()?(.+?):(?:(\d+):(\d+)|wasm-function\[\d+]:\w+)\)?$/gm)
  return Array.from(matches, ([, name = '', source, line = 0, column = 0]) => {
    const file = source.startsWith('file:///') ? fileURLToPath(source) : source
    return { name, file, line: Number(line), column: Number(column) }
  })
}

/** Only a file has an absolute path, and WebAssembly has no lines. @param {Frame} frame */
function isUsers({ file, line }) {
  return isAbsolute(file) && line > 0 && !basename(file).startsWith('crdt-fuzz') && !/[/\\]node_modules[/\\]/.test(file)
}

/** @param {Frame} frame */
function showFrame({ name, file, line, column }) {
  const path = isAbsolute(file) ? relative(process.cwd(), file) : file
  const place = line > 0 ? `${path}:${line}:${column}` : path
  const shown = name ? `${name} (${place})` : place
  return shown.length > FRAME_CHARACTERS ? `…${shown.slice(1 - FRAME_CHARACTERS)}` : shown
}

/** After a trap, a WebAssembly module may fail on everything, and shrinking would blame the wrong steps. @param {unknown} error */
const isTrap = (error) => error instanceof Error && error.name === 'RuntimeError'

/** Words the replies of one connection. */
class Replies {
  hasTrapped = false
  #reached = reachedHere()
  /** The lines of each file that a stack has named, and whether it defines the class. @type {Map<string, { lines: string[], defines: boolean }>} */
  #sources = new Map()
  #definition
  #module

  /** @param {string} name The name of the class. @param {string} [module] The file that exports it, if that is known. */
  constructor(name, module) {
    // Compilers put an underscore before the name of a class that refers to itself.
    const word = `_?${name.replace(/^_/, '').replace(/[^\p{L}\p{N}_]/gu, '.')}`
    this.#definition = name ? new RegExp(`\\bclass\\s+${word}[\\s{<]|\\b${word}\\s*=\\s*class\\b`) : undefined
    this.#module = module
  }

  /** @param {unknown} result */
  result(result = null) {
    if (this.#reached.size === 0) return result === null ? NO_RESULT : `{"result":${JSON.stringify(result)}}\n`
    const reply = JSON.stringify({ result, reached: [...this.#reached] })
    this.#reached.clear()
    return `${reply}\n`
  }

  /** @param {unknown} error */
  error(error) {
    this.#reached.clear()
    // The base classes for apps cannot import this file, so their error is known by its name.
    const isMistake = error instanceof Mistake || (error instanceof Error && error.name === 'AppMistake')
    if (isMistake) return `${JSON.stringify({ fatal: error.message })}\n`
    if (!(error instanceof Error || types.isNativeError(error))) return `${JSON.stringify({ error: String(error), type: kindOf(error) })}\n`
    const origin = /^ +at (?:.*[/\\])?(.*?)\)?$/m.exec(error.stack ?? '')?.[1]
    const message = origin ? `${error} (${origin})` : String(error)
    const poisoned = isTrap(error) || undefined
    if (poisoned) this.hasTrapped = true
    return `${JSON.stringify({ error: message, type: kindOf(error), ...this.#locate(error), poisoned })}\n`
  }

  /** The line of the user's code that is to blame, and the stack. @param {Error} error */
  #locate(error) {
    const frames = framesOf(error).filter(({ file }) => file !== SELF && !file.startsWith('node:'))
    const users = frames.filter(isUsers)
    const blamed = users.find(({ file }) => this.#source(file).defines) ?? users.find(({ file }) => file === this.#module) ?? users[0]
    const shown = frames.slice(0, STACK_FRAMES)
    if (!blamed) return { stack: shown.map(showFrame) }
    if (!shown.includes(blamed)) shown[STACK_FRAMES - 1] = blamed
    const place = this.#placeOf(blamed)
    // An app may check all its rules on one line, in a loop.
    if (error.name === 'BrokenInvariant') return { place: { ...place, code: error.message }, stack: shown.map(showFrame) }
    // One line of the class may call all of the app's own modules.
    const [innermost = blamed] = users
    const cause = innermost.file === blamed.file ? undefined : this.#placeOf(innermost)
    return { place, cause, stack: shown.map(showFrame) }
  }

  /** A formatter may have wrapped the statement, so its code goes on until its brackets are closed. @param {{ file: string, line: number }} frame */
  #placeOf({ file, line }) {
    const parts = []
    let depth = 0
    for (const text of this.#source(file).lines.slice(line - 1, line - 1 + STATEMENT_LINES)) {
      parts.push(text.trim())
      // Brackets in strings and comments do not count.
      const bare = text.replace(/(["'`])(?:\\.|[^\\])*?\1|\/\/.*/g, '')
      depth += bare.split(/[([{]/).length - bare.split(/[)\]}]/).length
      if (depth <= 0) break
    }
    return { file: basename(file), line, code: parts.join(' ') || undefined }
  }

  /** A class does not tell its file, so the files of a stack are searched for its definition. @param {string} file */
  #source(file) {
    let source = this.#sources.get(file)
    if (source) return source
    try {
      const code = readFileSync(file, 'utf8')
      source = { lines: code.split('\n'), defines: this.#definition?.test(code) ?? false }
    } catch {
      source = { lines: [], defines: false }
    }
    this.#sources.set(file, source)
    return source
  }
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

/** Reads requests from standard input, or from a socket. */
class Input {
  #buffer = Buffer.alloc(1 << 16)
  #decoder = new StringDecoder()
  #unfinished = ''
  /** @type {AsyncIterator<Buffer> | undefined} */
  #stream

  /** Lets the event loop run while it waits, which is slower. @param {AsyncIterable<Buffer>} stream */
  stopBlocking(stream = process.stdin) {
    this.#stream = stream[Symbol.asyncIterator]()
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

/** Answers the requests of one connection, which has its own kept values. */
class Session {
  #table = new Table()
  #functions
  #replies
  #send
  /** The replies that are not sent yet. */
  #unsent = ''
  #turnedAt = clock()
  #isAsync = false
  #isClosed = false

  /** @param {unknown} Crdt @param {Replies} replies @param {(replies: string) => void} send */
  constructor(Crdt, replies, send) {
    this.#functions = functionsOf(Crdt, this.#table)
    this.#replies = replies
    this.#send = send
  }

  /**
   * @param {Input} input
   * @param {Request[]} first
   * @param {(work: () => any) => any} watch Runs synchronous work, and may interrupt it.
   */
  async serve(input, first, watch = (work) => work()) {
    for (let requests = first; requests.length > 0; requests = await input.read()) {
      const open = requests.reverse()
      while (open.length > 0 && !this.#isClosed) {
        // A watch costs a thread, which is too much for each call of an async class.
        const pending = this.#isAsync ? this.#answerSome(open) : watch(() => this.#answerSome(open))
        if (pending) await pending
        if (this.#isTurnOver()) await this.#turn()
      }
      // A rejected promise must end the process during its own schedule.
      await nextTurn()
      this.#flush()
    }
  }

  /** Stops calling the class, and disposes of the replicas that are left, since a test's process goes on. */
  close() {
    this.#isClosed = true
    return drive(aside(this.#table.drop()))
  }

  /** Takes requests from the end of the list, until one has to wait or the turn is over. @param {Request[]} open */
  #answerSome(open) {
    for (let request = open.pop(); request; request = open.pop()) {
      try {
        const result = this.#call(request)
        if (result instanceof Promise) return this.#answerLater(request, result)
        this.#answer(request, result)
      } catch (error) {
        this.#report(error)
      }
      if (this.#isTurnOver()) break
    }
    return undefined
  }

  /** @param {Request} request */
  #call({ call, args }) {
    for (let at = 0; at < args.length; at++) args[at] = this.#table.resolve(args[at])
    return this.#functions[call](...args)
  }

  /** @param {Request} request @param {unknown} result */
  #answer({ keep }, result) {
    if (keep === undefined) {
      this.#unsent += this.#replies.result(result)
    } else {
      this.#table.keep(keep, result)
      this.#unsent += this.#replies.result(result instanceof Choice ? result.label : null)
    }
  }

  /** @param {Request} request @param {Promise<unknown>} result */
  async #answerLater(request, result) {
    this.#isAsync = true
    try {
      this.#answer(request, await result)
    } catch (error) {
      this.#report(error)
    }
  }

  /** @param {unknown} error */
  #report(error) {
    this.#unsent += this.#replies.error(error)
    // The next call may crash on the damaged replica, which must not hide this error.
    this.#flush()
  }

  #isTurnOver() {
    return Math.abs(clock() - this.#turnedAt) >= TURN_MS
  }

  async #turn() {
    this.#flush()
    // Libraries free their WebAssembly memory in finalizers, which only the event loop runs. So does a test's time limit.
    await nextTurn()
    this.#turnedAt = clock()
  }

  #flush() {
    if (this.#unsent) this.#send(this.#unsent)
    this.#unsent = ''
  }
}

/** Serves a class in the test's process, on a socket in a folder that only this user can enter. */
class Host {
  /** How many hosts are open, and the limit of stacks from before the first. */
  static #count = 0
  static #stackTraceLimit = 0

  #Crdt
  #timeout
  #hasHung = false
  #folder
  #server = createServer((socket) => reachedInConnection.run(new Set(), () => this.#serve(socket)))
  /** @type {Map<import('node:net').Socket, Session>} */
  #sessions = new Map()
  /** @type {Replies[]} */
  #replies = []
  #watched = createContext({ work: undefined })
  #script = new Script('work()')

  /** @param {Function} Crdt @param {number | undefined} timeout The user's limit for a reply, in milliseconds. */
  constructor(Crdt, timeout) {
    this.#Crdt = Crdt
    this.#timeout = timeout
    const isWindows = process.platform === 'win32'
    const parent = isWindows || Buffer.byteLength(tmpdir()) <= SOCKET_FOLDER_BYTES ? tmpdir() : '/tmp'
    this.#folder = mkdtempSync(join(parent, 'crdt-fuzz-'))
    this.address = isWindows ? join('\\\\?\\pipe', this.#folder) : join(this.#folder, 'socket')
    if (Host.#count === 0) Host.#stackTraceLimit = Error.stackTraceLimit
    Host.#count++
    keepWholeStacks()
  }

  get hasTrapped() {
    return this.#replies.some((replies) => replies.hasTrapped)
  }

  async listen() {
    this.#server.listen(this.address)
    await once(this.#server, 'listening')
  }

  close() {
    this.#server.close()
    for (const socket of this.#sessions.keys()) this.#end(socket)
    rmSync(this.#folder, { recursive: true, force: true })
    Host.#count--
    if (Host.#count > 0) return
    Error.stackTraceLimit = Host.#stackTraceLimit
    // Tracking the connections slows down every promise of the process.
    reachedInConnection.disable()
  }

  /** @param {import('node:net').Socket} socket */
  async #serve(socket) {
    const replies = new Replies(this.#Crdt.name)
    const session = new Session(this.#Crdt, replies, (lines) => void socket.write(lines))
    const input = new Input()
    this.#replies.push(replies)
    this.#sessions.set(socket, session)
    // The kit kills a relay whenever it has no more use for it, so a broken socket is no failure.
    socket.on('error', () => {})
    socket.on('close', () => this.#end(socket))
    input.stopBlocking(socket)
    let isFirst = true
    const watch = (/** @type {() => unknown} */ work) => {
      const limit = this.#patience(isFirst)
      isFirst = false
      return this.#watch(work, limit)
    }
    try {
      await session.serve(input, await input.read(), watch)
    } catch (error) {
      // After an endless loop, the silence tells the kit of the hang. It shrinks that over new connections.
      if (/** @type {any} */ (error)?.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') this.#hasHung = true
      else socket.end(replies.error(new Mistake(`cannot answer the kit: ${error}`)))
    }
  }

  /** How long the kit waits for a reply. It is less patient while it shrinks a hang. @param {boolean} isFirst */
  #patience(isFirst) {
    if (!this.#hasHung) return this.#timeout ?? (isFirst ? FIRST_REPLY_MS : REPLY_MS)
    const timeout = this.#timeout ?? REPLY_MS
    return Math.min(timeout, Math.max(timeout / 5, 1000))
  }

  /** Only the time limit of a script can stop an endless loop on this thread. @param {() => unknown} work @param {number} limit */
  #watch(work, limit) {
    this.#watched.work = work
    return this.#script.runInContext(this.#watched, { timeout: Math.ceil(limit) + TURN_MS })
  }

  /** @param {import('node:net').Socket} socket */
  #end(socket) {
    const session = this.#sessions.get(socket)
    this.#sessions.delete(socket)
    socket.destroy()
    void session?.close()
  }
}

/** The line of the class may lie below any number of a library's frames. */
function keepWholeStacks() {
  Error.stackTraceLimit = Infinity
}

/** Connects the standard streams to a `Host`. @param {string} address */
function relay(address) {
  const socket = connect(address)
  socket.on('error', (error) => {
    console.error(`crdt-fuzz.mjs: the test that runs the class is gone: ${error.message}`)
    process.exitCode = 2
  })
  socket.on('close', () => process.stdin.destroy())
  // The host may still be waiting for a promise, which must not keep this process running.
  process.stdin.on('end', () => process.exit())
  process.stdin.pipe(socket)
  socket.pipe(process.stdout)
}

/** @param {unknown} Replica @param {Replies} replies @param {Input} input @param {Request[]} first */
async function serveLive(Replica, replies, input, first) {
  const functions = liveFunctionsOf(Replica)
  input.stopBlocking()
  for (let requests = first; requests.length > 0; requests = await input.read()) {
    for (const { call, args } of requests) {
      reachedInProcess.clear()
      try {
        send(replies.result(await functions[call]?.(...args)))
      } catch (error) {
        send(replies.error(error))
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

/** A loader or a test runner may use a path that names no file. @param {string} path */
function realPathOf(path) {
  try {
    return realpathSync(path)
  } catch {
    return path
  }
}

/** @param {string[]} args */
async function serve([file, name = 'default']) {
  if (file === undefined) {
    console.error('usage: crdt-fuzz external -- node crdt-fuzz.mjs MODULE CLASS')
    process.exit(2)
  }
  // Only replies may reach standard output, so whatever the class prints goes to standard error.
  process.stdout.write = process.stderr.write.bind(process.stderr)
  // With nothing left to wait for, Node would end without a word.
  process.once('beforeExit', () => {
    console.error('crdt-fuzz.mjs: a promise of the class can never settle')
    process.exitCode = 2
  })
  const input = new Input()
  const first = await input.read()
  try {
    const Crdt = await importClass(file, name)
    keepWholeStacks()
    const replies = new Replies(Crdt.name, realPathOf(file))
    if (['describe_live', 'start'].includes(first[0]?.call ?? '')) await serveLive(Crdt, replies, input, first)
    else await new Session(Crdt, replies, send).serve(input, first)
  } catch (error) {
    if (!(error instanceof Mistake)) throw error
    send(new Replies(name).error(error))
  }
  // The timers and sockets of replicas would keep the process running.
  process.stderr.write('', () => process.exit())
}

if (process.argv[1] && realPathOf(process.argv[1]) === SELF) {
  const args = process.argv.slice(2)
  // The class may import this module, so it must not wait here.
  if (args[0] === '--relay') relay(args[1])
  else void serve(args)
}
