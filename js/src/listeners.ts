import { checkFunction } from './check.js'
import type { Unsubscribe } from './types.js'

/** Callbacks of the app. One that throws does not keep the others from being called. */
export class Listeners<Event> {
  readonly #all = new Set<{ listener: (event: Event) => void }>()

  get size(): number {
    return this.#all.size
  }

  add(listener: (event: Event) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    const entry = { listener }
    this.#all.add(entry)
    return () => {
      this.#all.delete(entry)
    }
  }

  emit(event: Event): void {
    for (const entry of [...this.#all]) {
      try {
        if (this.#all.has(entry)) entry.listener(event)
      } catch (error) {
        // It becomes an uncaught error, like one in the handler of a DOM event.
        queueMicrotask(() => {
          throw error
        })
      }
    }
  }
}
