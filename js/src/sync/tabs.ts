import { joinSpans, spansOf } from '../generated/bindings.js'
import type { Report } from './connection.js'
import { unref } from './platform.js'
import type { Replica, Spans } from './replica.js'

/** It is part of the channel's name, so that tabs with incompatible messages do not hear each other. */
const PROTOCOL = 1
/** A tab that has been silent for more calls of `tick` has died or is frozen. */
export const MAX_SILENT_TICKS = 2

/** What a tab says about itself. */
export interface Profile {
  /** Its presence state as JSON. */
  presence: string | undefined
  /** It is set while the tab holds the lock for a server. `caughtUpAt` is its version when it had caught up with the daemon. */
  leading: (Report & { server: string; caughtUpAt: Spans | undefined }) | undefined
}

interface Message {
  from: string
  /** A `roll-call` asks every tab for an `answer`. Both have a version, to which the others reply with what it lacks. */
  type: 'roll-call' | 'answer' | 'update' | 'goodbye'
  version?: Spans
  delta?: Uint8Array | undefined
  outbox?: Uint8Array | undefined
  profile?: Profile | undefined
}

export interface TabEvents {
  onChange(): void
  /** Another tab has sent edits or has gone, so the store may lack something, or have something new. */
  onStoreSuspect(): void
}

/**
 * Shares edits and profiles with the other tabs that have the document open. A regular roll call compares versions, which repairs
 * whatever a tab has missed. Tabs answer it in a message handler, because browsers slow down the timers of hidden tabs.
 */
export class Tabs {
  readonly #name: string
  readonly #replica: Replica
  readonly #events: TabEvents
  readonly #others = new Map<string, { profile: Profile; silentTicks: number }>()
  #channel: BroadcastChannel | undefined
  /** The version that has been sent to the others, or came from them. */
  #shared: Spans = joinSpans([])
  #profile: Profile = { presence: undefined, leading: undefined }
  #hasHeardRollCall = false
  #hasAskedForMissed = false

  constructor(location: string, replica: Replica, events: TabEvents) {
    this.#name = `${location} ${String(PROTOCOL)}`
    this.#replica = replica
    this.#events = events
  }

  /** The profiles of the other tabs, by their ids. */
  get others(): [string, Profile][] {
    return Array.from(this.#others, ([id, { profile }]) => [id, profile])
  }

  join(): void {
    if (this.#channel !== undefined || typeof BroadcastChannel === 'undefined') return
    this.#channel = new BroadcastChannel(this.#name)
    this.#channel.onmessage = ({ data }) => {
      try {
        this.#receive(data as Message)
      } catch {
        // The message is not from this package, or its delta is invalid. The document is unchanged.
      }
    }
    unref(this.#channel)
    this.#shared = this.#replica.version
    this.#introduce('roll-call')
  }

  leave(): void {
    this.#post({ type: 'goodbye' })
    this.#channel?.close()
    this.#channel = undefined
    this.#others.clear()
  }

  /** Sends the new edits, and whichever of these has changed. */
  share(outbox: Uint8Array | undefined, profile: Profile): void {
    const delta = this.#replica.deltaAfter(this.#shared)
    const isNewProfile = !isSameProfile(profile, this.#profile)
    this.#profile = profile
    if (delta !== undefined) this.#shared = this.#replica.version
    if (delta !== undefined || outbox !== undefined || isNewProfile) {
      this.#post({ type: 'update', delta, outbox, profile: isNewProfile ? profile : undefined })
    }
  }

  /** Must be called every few seconds. */
  tick(): void {
    for (const [id, other] of this.#others) if (++other.silentTicks > MAX_SILENT_TICKS) this.#remove(id)
    if (!this.#hasHeardRollCall) this.#introduce('roll-call')
    this.#hasHeardRollCall = false
  }

  #introduce(type: 'roll-call' | 'answer'): void {
    this.#post({ type, version: this.#replica.version, outbox: this.#replica.saveOutbox(), profile: this.#profile })
  }

  #post(message: Omit<Message, 'from'>): void {
    this.#channel?.postMessage({ ...message, from: this.#replica.id })
  }

  #remove(id: string): void {
    this.#others.delete(id)
    this.#events.onStoreSuspect()
    this.#events.onChange()
  }

  #receive({ from, type, version, delta, outbox, profile }: Message): void {
    if (typeof from !== 'string') return
    if (type === 'goodbye') {
      this.#remove(from)
      return
    }
    if (outbox instanceof Uint8Array) this.#replica.mergeOutbox(outbox)
    if (delta instanceof Uint8Array) this.#apply(delta)
    const latest = isProfile(profile) ? profile : this.#others.get(from)?.profile
    if (latest !== undefined) this.#others.set(from, { profile: latest, silentTicks: 0 })
    this.#events.onChange()
    if (!(version instanceof Uint8Array)) return
    const missed = this.#replica.deltaAfter(version)
    if (missed !== undefined) this.#post({ type: 'update', delta: missed, outbox: this.#replica.saveOutbox() })
    if (type !== 'roll-call') return
    this.#hasHeardRollCall = true
    this.#introduce('answer')
  }

  #apply(delta: Uint8Array): void {
    const isApplied = this.#replica.apply(delta)
    if (!isApplied && !this.#hasAskedForMissed) this.#introduce('answer')
    this.#hasAskedForMissed = !isApplied
    this.#shared = joinSpans([this.#shared, spansOf(delta)])
    this.#replica.announce()
    this.#events.onStoreSuspect()
  }
}

function isProfile(profile: Partial<Profile> | null | undefined): profile is Profile {
  if (typeof profile !== 'object' || profile === null) return false
  const { presence = '', leading } = profile
  if (leading?.caughtUpAt !== undefined) spansOf(leading.caughtUpAt) // throws if it is no version
  return typeof presence === 'string' && (leading === undefined || leading.presence instanceof Map)
}

function isSameProfile({ presence, leading: a }: Profile, other: Profile): boolean {
  const b = other.leading
  const isSameRemotePresence = a?.presence === b?.presence || (a?.presence.size === 0 && b?.presence.size === 0)
  return presence === other.presence && a?.state === b?.state && a?.error?.message === b?.error?.message && isSameRemotePresence
}
