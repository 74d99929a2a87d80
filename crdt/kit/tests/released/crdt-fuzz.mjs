// Connects a JavaScript class to `crdt-fuzz external`, which tests that its replicas converge.
//
// The class needs `constructor(replica)`, `command(pick)`, `edit(now, command)`, `merge(other)` and `view()`.
// Call `await check(url, 'YourClass')` in a test, or run:
//
//     crdt-fuzz external -- node crdt-fuzz.mjs your-module.mjs YourClass
//
// For `crdt-fuzz external live`, the class is a running replica with `start(replica, port, folder)`, `edit(command)` and `view()`.
import { AssertionError } from 'node:assert'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { realpathSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { inspect, isDeepStrictEqual } from 'node:util'
import { deserialize, serialize } from 'node:v8'

const SELF = fileURLToPath(import.meta.url)
const COPY_HINT = 'Give the class `save()` and `static load(saved)`, which convert a state to plain data and back.'
const OPTIONS = ['replicas', 'steps', 'true_clocks', 'causal', 'once', 'canonical', 'new_device', 'must_report_saved']

/** @typedef {(...args: any[]) => any} Call */

/** @type {Set<string>} */
const reached = new Set()
/** How many more values are checked for surviving a copy. Checking all of them would be slow. */
let checksLeft = 2000

/** The choices for one command. The kit sends the first five, and further ones are derived from those. */
export class Pick {
  #choices
  #seed

  /** @param {number[]} choices */
  constructor(choices) {
    this.#choices = [...choices]
    this.#seed = Uint8Array.from(choices)
  }

  #next() {
    // The kit shrinks towards zeros, so a last choice of zero makes the rest zero too.
    if (this.#choices.length === 0 && this.#seed.at(-1) !== 0) {
      this.#choices = [...createHash('sha256').update(this.#seed).digest()].slice(0, -1)
      this.#seed = Uint8Array.from([...this.#choices, 1])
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
  return report
}

/** Ends the run because the class cannot be tested. @param {string} message @returns {never} */
function fail(message) {
  console.error(`crdt-fuzz.mjs: ${message}`)
  process.exit(2)
}

/** @param {unknown} value */
function pack(value) {
  try {
    const bytes = serialize(value)
    if (checksLeft-- > 0 && !isDeepStrictEqual(deserialize(bytes), value)) throw new Error('it contains an instance of a class, or an object without a prototype')
    return bytes.toString('base64')
  } catch (error) {
    return fail(`a state, delta or operation cannot be copied: ${error}. ${COPY_HINT}`)
  }
}

/** @param {string} packed */
const unpack = (packed) => deserialize(Buffer.from(packed, 'base64'))

/** @param {string} name */
const snakeCase = (name) => name.replace(/[A-Z]/g, '_$&').toLowerCase()

/** Converts a view or a command to JSON data. @param {any} value @returns {unknown} */
function plain(value) {
  if (typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value) || value === null || value === undefined) return value
  if (Array.isArray(value)) return value.map(plain)
  if (Number.isNaN(value)) fail('a view or a command contains NaN, which cannot be compared')
  if (typeof value === 'function') fail(`a view or a command contains the function ${value.name} instead of its result`)
  if (typeof value !== 'object') return String(value)
  if (value instanceof Set) return [...value].map(show).sort().map((item) => JSON.parse(item))
  if (value instanceof Map) return plain([...value.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(value) : new Set(value))
  if (value instanceof Uint8Array) return [...value]
  if (typeof value.toJSON === 'function') return plain(value.toJSON())
  if (Symbol.iterator in value) return Array.from(value, plain)
  const fields = Object.keys(value).sort().map((key) => [key, plain(value[key])])
  const kind = Object.getPrototypeOf(value)?.constructor?.name ?? 'Object'
  if (kind === 'Object') return Object.fromEntries(fields)
  if (fields.length === 0) fail(`a view or a command contains a ${kind}, which has neither public fields nor toJSON()`)
  return { [kind]: Object.fromEntries(fields) }
}

/** @param {unknown} value */
const show = (value) => JSON.stringify(plain(value) ?? null)

/** @param {number} step */
const sampleChoices = (step) => (step === 0 ? [0, 0, 0, 0, 0] : [...createHash('sha256').update(`${step}`).digest()].slice(0, 5))

/** Runs a check and ignores an exception of the class, which the kit finds again and shrinks. @param {() => void} examine */
function aside(examine) {
  const before = [...reached]
  try {
    examine()
  } catch {
    // The kit reports it with a schedule.
  }
  reached.clear()
  before.forEach(reach)
}

/** @param {any} Crdt @param {object} functions */
function descriptionOf(Crdt, functions) {
  const options = Object.fromEntries(Object.entries(Crdt.options ?? {}).map(([name, value]) => [snakeCase(name), value]))
  const spec = typeof Crdt.spec === 'function' ? undefined : Crdt.spec
  return { name: Crdt.name, functions: Object.keys(functions), situations: plain(Crdt.situations), options, spec }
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
}

/** Makes edits until the view changes, because a constant view would obey every law. @param {any} call The functions of the protocol. */
function checkEditsShow(call) {
  /** @param {string} state */
  const view = (state) => show(call.view(state))
  let states = [0, 1, 2, 3].map((replica) => call.create(replica))
  const [first, empty] = [states[0], view(states[0])]
  for (let step = 0; step < 1000; step++) {
    const [me, now] = [step % 4, 1000 * (step + 1)]
    const command = call.command(states[me], sampleChoices(step))
    if (call.edit) {
      states[me] = call.edit(states[me], now, command)
    } else {
      const op = call.prepare(states[me], now, command)
      states = states.map((state) => call.effect(state, op))
    }
    if (view(first) !== empty) fail('the view of an untouched replica has changed; keep the state in this, not in static fields or globals')
    if (view(states[me]) !== empty) return
    if (call.edit) states[me] = call.merge(states[me], states.at(me - 1))
    if (view(states[me]) !== empty) return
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

/**
 * The functions of the protocol. Each works on a copy, so the methods may change `this`.
 * @param {any} Crdt
 * @returns {Record<string, Call>}
 */
function functionsOf(Crdt) {
  /** @param {any} replica */
  const save = (replica) => pack(Crdt.load ? replica.save() : { ...replica })
  /** @param {string} state */
  const load = (state) => (Crdt.load ? Crdt.load(unpack(state)) : Object.assign(Object.create(Crdt.prototype), unpack(state)))
  /** @param {string} method @param {string} state @param {unknown[]} args */
  const change = (method, state, ...args) => {
    const replica = load(state)
    const result = replica[method](...args)
    if (result instanceof Crdt) return save(result)
    if (result === undefined || typeof result === 'boolean') return save(replica)
    return fail(`${method} returned a value of the type ${result?.constructor?.name}; it must change this and return nothing, or return a ${Crdt.name}`)
  }
  /** A command of the class is chosen again where it is used, which keeps its identity. @param {any} command @param {string} [state] */
  const choose = (command, state = command.state) =>
    command.choices ? load(command.state).command(new Pick(command.choices)) : inCodeUnits(Crdt, command, () => load(state).view())
  let mergesToCheck = 200 // checking all of them would be slow
  /** @type {Record<string, Call>} */
  const methods = {
    command: (state, choices) => ({ state, choices, $label: plain(choose({ state, choices })) ?? null }),
    edit: (state, now, command) => change('edit', state, now, choose(command, state)),
    merge(state, otherState) {
      const other = load(otherState)
      const merged = change('merge', state, other)
      if (mergesToCheck-- > 0) aside(() => show(other.view()) === show(load(otherState).view()) || fail('merge must not change the other replica'))
      return merged
    },
    view: (state) => plain(load(state).view()),
    version: (state) => pack(load(state).version()),
    deltaSince: (state, version) => pack(load(state).deltaSince(unpack(version))),
    applyDelta: (state, delta) => change('applyDelta', state, unpack(delta)),
    // The protocol's `prepare` cannot change the state, so the operation carries the change to its author's `effect`.
    prepare(state, now, command) {
      const replica = load(state)
      const [op, after] = [pack(replica.prepare(now, choose(command, state))), save(replica)]
      return after === state ? [op] : [op, state, after]
    },
    effect: (state, [op, before, after]) => change('effect', state === before ? after : state, unpack(op)),
    invariant: (state) => plain(load(state).invariant()),
    reborn: (state, replica) => change('reborn', state, replica),
    encode: (state) => [...load(state).encode()],
    decode: (replica, bytes) => save(Crdt.decode(replica, Uint8Array.from(bytes))),
    spec: (history) => plain(Crdt.spec(history.map((/** @type {any} */ edit) => ({ ...edit, command: choose(edit.command) })))),
  }
  const offered = Object.entries(methods).filter(([name]) => name in Crdt.prototype || typeof Crdt[name] === 'function')
  const functions = {
    ...Object.fromEntries(offered.map(([name, method]) => [snakeCase(name), method])),
    create: (/** @type {number} */ replica) => save(new Crdt(replica)),
    internals: (/** @type {string} */ state) => inspect(unpack(state), { depth: 6, compact: true, breakLength: Infinity }),
  }
  const describe = () => {
    aside(() => checkMembers(Crdt, Object.keys(methods)))
    // A specification reports an edit without effect itself.
    if (typeof Crdt.spec !== 'string') aside(() => checkEditsShow(functions))
    return descriptionOf(Crdt, functions)
  }
  return { ...functions, describe }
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
    return descriptionOf(Replica, functions)
  }
  return { ...functions, describe_live: describe }
}

/** @param {ReturnType<typeof functionsOf>} functions @param {{ call: string, args: unknown[] }} request */
async function answer(functions, { call, args }) {
  reached.clear()
  try {
    const result = (await functions[call]?.(...args)) ?? null
    return JSON.stringify({ result, reached: reached.size > 0 ? [...reached] : undefined })
  } catch (error) {
    if (/private member|Receiver must be an instance/.test(String(error))) fail(`private fields cannot be copied. ${COPY_HINT}`)
    const place = error instanceof Error ? /^ +at (?:.*[/\\])?(.*?)\)?$/m.exec(error.stack ?? '')?.[1] : undefined
    return JSON.stringify({ error: place ? `${error} (${place})` : String(error) })
  }
}

/** @param {string[]} args */
async function serve([file, name = 'default']) {
  if (file === undefined) fail('usage: crdt-fuzz external -- node crdt-fuzz.mjs MODULE CLASS')
  // Only replies may reach standard output, so whatever the class prints goes to standard error.
  const reply = process.stdout.write.bind(process.stdout)
  process.stdout.write = process.stderr.write.bind(process.stderr)
  const module = await import(pathToFileURL(file).href).catch((error) => {
    if (error?.code === 'ERR_UNKNOWN_FILE_EXTENSION') fail(`this version of Node cannot load ${file}; compile it to JavaScript first`)
    throw error
  })
  // What a CommonJS module exports is in `default`.
  const candidates = [module[name], module.default?.[name], module.default?.name === name && module.default]
  const Crdt = candidates.find((candidate) => candidate?.prototype) ?? fail(`${file} does not export a class as ${name}`)
  let functions
  let unfinished = ''
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    const lines = (unfinished + chunk).split('\n')
    unfinished = lines.pop() ?? ''
    let replies = ''
    for (const request of lines.map((line) => JSON.parse(line))) {
      functions ??= ['describe_live', 'start'].includes(request.call) ? liveFunctionsOf(Crdt) : functionsOf(Crdt)
      replies += `${await answer(functions, request)}\n`
    }
    reply(replies)
  }
  // Live replicas would keep the process running.
  reply('', () => process.exit())
}

// The class may import this module, so it must not wait here.
if (process.argv[1] && realpathSync(process.argv[1]) === SELF) void serve(process.argv.slice(2))
