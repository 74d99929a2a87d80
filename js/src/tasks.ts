// Timers and loops for asynchronous work.

import { crashError } from './crash.js'

export type Timer = ReturnType<typeof setTimeout>

/** Lets Node exit although this timer or channel is active. Browsers have no such method. */
export function unref<Resource>(resource: Resource): Resource {
  const { unref: method } = resource as { unref?: () => void }
  method?.call(resource)
  return resource
}

/** Resolves after the time, or as soon as the signal has aborted. It does not keep Node running. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', wake)
      resolve()
    }
    const timer = unref(setTimeout(wake, signal.aborted ? 0 : ms))
    signal.addEventListener('abort', wake)
  })
}

/** Returns a function that makes `work` run once in a microtask, however often it is called until then. */
export function coalesce(work: () => void): () => void {
  let isScheduled = false
  return () => {
    if (isScheduled) return
    isScheduled = true
    queueMicrotask(() => {
      isScheduled = false
      // After a crash it would throw where nobody can catch it, and every status has the error already.
      if (crashError() === undefined) work()
    })
  }
}

/** Works on all items, on at most `width` at a time. */
export async function forEach<Item>(
  items: Iterable<Item>,
  width: number,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const queue = [...items].reverse()
  const drain = async () => {
    for (let item; (item = queue.pop()) !== undefined;) await work(item)
  }
  await Promise.all(Array.from({ length: Math.min(width, queue.length) }, drain))
}

/** Runs the work for each name in the order of the calls, and that for different names side by side. */
export class Queues {
  /** For each name, the end of its last work. It never rejects. */
  readonly #ends = new Map<string, Promise<void>>()

  get isIdle(): boolean {
    return this.#ends.size === 0
  }

  run<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const result = this.#ends.get(name)?.then(work) ?? work()
    const finish = () => {
      if (this.#ends.get(name) === end) this.#ends.delete(name)
    }
    const end = result.then(finish, finish)
    this.#ends.set(name, end)
    return result
  }

  /** Resolves when the work so far has ended, in success or not. */
  async settle(): Promise<void> {
    await Promise.all(this.#ends.values())
  }
}
