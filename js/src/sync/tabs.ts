import { isEqual } from '../equal.js'
import { Listeners } from '../listeners.js'
import { coalesce, unref } from '../tasks.js'
import type { Unsubscribe } from '../types.js'

/** It is part of the channel's name, so that tabs with incompatible messages do not hear each other. */
const PROTOCOL = 2
/** A tab that has been silent for more calls of `tick` has died or is frozen. */
export const MAX_SILENT_TICKS = 2

/** A fact has a kind, the name of what it is about, and an id that tells it from the others about the same. */
type Fact = [kind: string, name: string, id: string, value: unknown]

interface Envelope {
  from: string
  /** A `roll-call` asks every tab for an `answer`. Both have all facts of their sender. */
  type: 'roll-call' | 'answer' | 'update' | 'goodbye'
  /** A fact without a value is withdrawn. */
  facts: Fact[]
  messages: [type: string, message: unknown][]
}

const keyOf = ([kind, name, id]: Fact) => `${kind}\0${name}\0${id}`

/**
 * Connects the tabs of an account. They send messages, and state facts, which hold until they are withdrawn or their tab is gone.
 * Tabs answer the regular roll call in a message handler, because browsers slow down the timers of hidden tabs.
 */
export class Tabs<Facts, Messages> {
  readonly #name: string
  readonly #id: string
  readonly #onTabGone: () => void
  /** The facts of all tabs, by kind, name and id. */
  readonly #facts = new Map<string, Map<string, Map<string, unknown>>>()
  readonly #own = new Map<string, Fact>()
  readonly #others = new Map<string, { facts: Map<string, Fact>; silentTicks: number }>()
  readonly #factListeners = new Listeners<{ kind: keyof Facts; name: string }>()
  readonly #messageListeners = new Map<string, Listeners<unknown>>()
  readonly #flushSoon = coalesce(this.flush.bind(this))
  #unsentFacts = new Map<string, Fact>()
  #unsentMessages: Envelope['messages'] = []
  #channel: BroadcastChannel | undefined
  #hasHeardRollCall = false

  constructor(location: string, id: string, onTabGone: () => void) {
    this.#name = `${location} ${String(PROTOCOL)}`
    this.#id = id
    this.#onTabGone = onTabGone
  }

  get hasOthers(): boolean {
    return this.#others.size > 0
  }

  /** The facts of this and the other tabs about something, by their ids. */
  facts<Kind extends keyof Facts & string>(kind: Kind, name: string): [id: string, value: Facts[Kind]][] {
    return [...(this.#facts.get(kind)?.get(name) ?? [])] as [string, Facts[Kind]][]
  }

  /** What there are facts of this kind about. */
  names(kind: keyof Facts & string): string[] {
    return [...(this.#facts.get(kind)?.keys() ?? [])]
  }

  state<Kind extends keyof Facts & string>(
    kind: Kind,
    name: string,
    id: string,
    value: Facts[Kind] | undefined,
  ): void {
    const fact: Fact = [kind, name, id, value]
    if (!this.#record(this.#own, fact)) return
    this.#unsentFacts.set(keyOf(fact), fact)
    this.#flushSoon()
  }

  /** The listener is called at once, also for this tab's facts, so it should only schedule work. */
  onFact(listener: (change: { kind: keyof Facts; name: string }) => void): Unsubscribe {
    return this.#factListeners.add(listener)
  }

  /** Sends a message to the other tabs. */
  send<Type extends keyof Messages & string>(type: Type, message: Messages[Type]): void {
    this.#unsentMessages.push([type, message])
    this.#flushSoon()
  }

  onMessage<Type extends keyof Messages & string>(
    type: Type,
    listener: (message: Messages[Type]) => void,
  ): Unsubscribe {
    const listeners = this.#messageListeners.get(type) ?? new Listeners<unknown>()
    this.#messageListeners.set(type, listeners)
    return listeners.add((message) => {
      try {
        listener(message as Messages[Type])
      } catch {
        // The message is not from this package, or its delta is invalid. The document is unchanged.
      }
    })
  }

  join(): void {
    if (this.#channel !== undefined || typeof BroadcastChannel === 'undefined') return
    this.#channel = new BroadcastChannel(this.#name)
    this.#channel.onmessage = ({ data }) => {
      if (isEnvelope(data)) this.#receive(data)
    }
    unref(this.#channel)
    this.#post('roll-call')
  }

  leave(): void {
    this.#post('goodbye')
    this.#channel?.close()
    this.#channel = undefined
    for (const id of this.#others.keys()) this.#remove(id)
  }

  /** Must be called every few seconds. */
  tick(): void {
    for (const [id, other] of this.#others) if (++other.silentTicks > MAX_SILENT_TICKS) this.#remove(id)
    if (!this.#hasHeardRollCall) this.#post('roll-call')
    this.#hasHeardRollCall = false
  }

  /** Sends now what would be sent in a microtask. */
  flush(): void {
    if (this.#unsentFacts.size + this.#unsentMessages.length > 0) this.#post('update')
  }

  #post(type: Envelope['type']): void {
    const facts = [...(type === 'update' ? this.#unsentFacts : this.#own).values()]
    this.#channel?.postMessage({
      from: this.#id,
      type,
      facts,
      messages: this.#unsentMessages,
    } satisfies Envelope)
    this.#unsentFacts = new Map()
    this.#unsentMessages = []
  }

  /** Records a fact of a tab. Returns whether it is new. */
  #record(ofTab: Map<string, Fact>, fact: Fact): boolean {
    const [[kind, name, id, value], key] = [fact, keyOf(fact)]
    if (isEqual(ofTab.get(key)?.[3], value)) return false
    const byName = this.#facts.get(kind) ?? new Map<string, Map<string, unknown>>()
    const byId = byName.get(name) ?? new Map<string, unknown>()
    this.#facts.set(kind, byName.set(name, byId.set(id, value)))
    ofTab.set(key, fact)
    if (value === undefined) {
      ofTab.delete(key)
      byId.delete(id)
      if (byId.size === 0) byName.delete(name)
    }
    this.#factListeners.emit({ kind: kind as keyof Facts, name })
    return true
  }

  #withdraw(ofTab: Map<string, Fact>, kept = new Set<string>()): void {
    for (const [key, [kind, name, id]] of ofTab)
      if (!kept.has(key)) this.#record(ofTab, [kind, name, id, undefined])
  }

  #remove(id: string): void {
    this.#withdraw(this.#others.get(id)?.facts ?? new Map<string, Fact>())
    this.#others.delete(id)
    this.#onTabGone()
  }

  #receive({ from, type, facts, messages }: Envelope): void {
    // A tab that was taken for dead must state its facts again.
    if (type === 'update' && !this.#others.has(from)) this.#post('roll-call')
    const other = { facts: this.#others.get(from)?.facts ?? new Map<string, Fact>(), silentTicks: 0 }
    this.#others.set(from, other)
    // A fact such as "caught up" may be about what the messages bring.
    for (const [kind, message] of messages) this.#messageListeners.get(kind)?.emit(message)
    if (type !== 'update') this.#withdraw(other.facts, new Set(facts.map(keyOf)))
    for (const fact of facts) this.#record(other.facts, fact)
    if (type === 'goodbye') this.#remove(from)
    if (type !== 'roll-call') return
    this.#hasHeardRollCall = true
    this.#post('answer')
  }
}

function isEnvelope(data: unknown): data is Envelope {
  const { from, facts, messages } = (data ?? {}) as Partial<Record<keyof Envelope, unknown>>
  return (
    typeof from === 'string' &&
    [facts, messages].every((list) => Array.isArray(list) && list.every(Array.isArray))
  )
}
