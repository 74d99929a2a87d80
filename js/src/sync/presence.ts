// Presence as the app sees it, and the value that carries the presence of several tabs over one socket.

import { checkFunction, wrongType } from '../check.js'
import { Listeners } from '../listeners.js'
import type { Presence, PresenceState, Unsubscribe } from '../types.js'

const MAX_STATE_BYTES = 16 * 1024
/** The daemon ignores a longer value. */
const MAX_VALUE_BYTES = 128 * 1024

type Peers = ReadonlyMap<string, PresenceState>

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function byteLength(text: string): number {
  return new TextEncoder().encode(text).length
}

/** Makes the value `{"tabs": {ID: STATE}}` from states in JSON. It leaves out those that do not fit. */
export function encodeTabs(states: Iterable<[id: string, state: string]>): string | undefined {
  let room = MAX_VALUE_BYTES - '{"tabs":{}}'.length
  const fields = Array.from(states, ([id, state]) => `${JSON.stringify(id)}:${state}`).filter(
    (field) => (room -= byteLength(field) + 1) >= 0,
  )
  return fields.length === 0 ? undefined : `{"tabs":{${fields.join(',')}}}`
}

/** The states in a client's value. Another JSON object is the state of the client itself, and anything else is ignored. */
function decodeValue(client: string, text: string): [string, PresenceState][] {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return []
  }
  if (!isObject(value)) return []
  if (!isObject(value.tabs)) return [[client, value]]
  return Object.entries(value.tabs).filter((entry): entry is [string, Record<string, unknown>] =>
    isObject(entry[1]),
  )
}

export class TabPresence implements Presence {
  readonly id: string
  readonly #onUpdate: () => void
  readonly #maxBytes: number
  readonly #listeners = new Listeners<Peers>()
  #state: PresenceState = {}
  #json = '{}'
  #peers: Peers = new Map()
  /** The latest value of each client and tab. A state stays the same object until its value changes. */
  #values = new Map<string, { text: string; states: [string, PresenceState][] }>()

  constructor(id: string, onUpdate: () => void, maxBytes = MAX_STATE_BYTES) {
    this.#maxBytes = maxBytes
    this.id = id
    this.#onUpdate = onUpdate
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Presence'
  }

  /** This tab's state as JSON. A tab without any field is not present. */
  get json(): string | undefined {
    return this.#json === '{}' ? undefined : this.#json
  }

  get(): PresenceState {
    return this.#state
  }

  update(fields: object): void {
    if (!isObject(fields)) throw wrongType('fields', 'an object', fields)
    const json = JSON.stringify({ ...this.#state, ...fields })
    if (json === this.#json) return
    if (byteLength(json) > this.#maxBytes)
      throw new RangeError(`a presence state may have at most ${String(this.#maxBytes)} bytes of JSON`)
    this.#json = json
    this.#state = JSON.parse(json) as PresenceState
    this.#onUpdate()
  }

  peers(): Peers {
    return this.#peers
  }

  subscribe(listener: (peers: Peers) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    listener(this.#peers)
    return this.#listeners.add(listener)
  }

  /** Replaces the peers by those in these values. Of two values from one client, the later counts. */
  setValues(values: Iterable<[client: string, text: string]>): void {
    const before = this.#values
    this.#values = new Map()
    for (const [client, text] of new Map(values)) {
      const known = before.get(client)
      this.#values.set(client, known?.text === text ? known : { text, states: decodeValue(client, text) })
    }
    const peers = new Map<string, PresenceState>()
    for (const [client, { states }] of this.#values) {
      // Nobody speaks for a client that has a value of its own.
      for (const [id, state] of states)
        if (id !== this.id && (id === client || !this.#values.has(id))) peers.set(id, state)
    }
    if (peers.size === this.#peers.size && [...peers].every(([id, state]) => this.#peers.get(id) === state))
      return
    this.#peers = peers
    this.#listeners.emit(peers)
  }
}
