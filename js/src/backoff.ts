const FIRST_MS = 250
const LONGEST_MS = 30_000

/** Pauses that double after each failure. They vary, so that the clients of a restarted daemon do not return together. */
export class Backoff {
  readonly #longestMs: number
  #limitMs = FIRST_MS

  constructor(longestMs = LONGEST_MS) {
    this.#longestMs = longestMs
  }

  next(): number {
    const pause = this.#limitMs * (0.5 + Math.random() / 2)
    this.#limitMs = Math.min(this.#limitMs * 2, this.#longestMs)
    return pause
  }

  reset(): void {
    this.#limitMs = FIRST_MS
  }
}
