// What follows a panic or another trap in a WebAssembly module. A trap can leave any document half changed, so no module
// is used after it. Every call throws its error, every status shows it, and nothing more is stored or sent.

import { Listeners } from './listeners.js'
import { SyncError, type StatusError } from './status.js'
import type { Unsubscribe } from './types.js'

type Export = (...values: unknown[]) => unknown

const listeners = new Listeners<undefined>()
let panic: string | undefined
let crash: StatusError | undefined

/** The hook in `js/wasm/src/panic.rs` calls this just before the trap. */
export function notePanic(message: string): void {
  panic = message.replaceAll('\n', ' ')
}

/** The error of the trap, once there has been one. */
export function crashError(): StatusError | undefined {
  return crash
}

export function throwIfCrashed(): void {
  if (crash !== undefined) throw new SyncError(crash)
}

export function onCrash(listener: () => void): Unsubscribe {
  return listeners.add(listener)
}

/** The build passes the exports of each module through this function. */
export function guard(exports: WebAssembly.Exports): Record<string, unknown> {
  const entries = Object.entries(exports).map(([name, value]): [string, unknown] => {
    return [name, typeof value === 'function' ? guardCall(value as Export, name.endsWith('_free')) : value]
  })
  return Object.fromEntries(entries)
}

function guardCall(call: Export, isCleanup: boolean): Export {
  return (...values) => {
    if (crash !== undefined) {
      // The garbage collector frees objects too, and nobody could catch an error there.
      if (isCleanup) return undefined
      throw new SyncError(crash)
    }
    try {
      return call(...values)
    } catch (error) {
      throw error instanceof WebAssembly.RuntimeError ? stopAfter(error) : error
    }
  }
}

function stopAfter(trap: Error): Error {
  // A module that cannot grow its memory traps without a panic.
  const cause = panic ?? `trapped (${trap.message}), perhaps because it has run out of memory`
  crash = {
    code: 'crashed',
    message: `the WebAssembly module has ${cause}; what was stored is intact, so reload the page or restart the program`,
  }
  // The callers between the app and the module have to unwind first.
  queueMicrotask(() => {
    listeners.emit(undefined)
  })
  // Tools know a trap by its class.
  return Object.assign(new WebAssembly.RuntimeError(crash.message), { code: crash.code, cause: trap })
}
