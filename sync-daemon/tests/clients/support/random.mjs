// Seeded random choices, and schedules of edits and faults made from them.
import { createHash, randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

export class Random {
  #seed
  #draws = 0

  /** Prints the seed, which by default comes from the environment variable SEED or is picked at random. */
  constructor(t, seed = process.env.SEED ?? randomInt(2 ** 32)) {
    this.#seed = seed
    t.diagnostic(`to repeat this schedule: SEED=${this.#seed}`)
  }

  /** A generator whose draws do not affect those of this one. */
  fork() {
    return new Random({ diagnostic() {} }, this.text(16))
  }

  bytes(length) {
    return createHash('shake128', { outputLength: length }).update(`${this.#seed}/${this.#draws++}`).digest()
  }

  /** An integer from 0 to `bound - 1`. */
  below(bound) {
    return this.bytes(6).readUIntBE(0, 6) % bound
  }

  oneIn(count) {
    return this.below(count) === 0
  }

  pick(choices) {
    return choices[this.below(choices.length)]
  }

  /** ASCII text that does not compress well. */
  text(length) {
    return this.bytes(length).toString('base64').slice(0, length)
  }

  shuffled(items) {
    const rest = [...items]
    return items.map(() => rest.splice(this.below(rest.length), 1)[0])
  }
}

/**
 * Runs each action of `deck`, a list of [count, action], that many times in random order, so every seed covers every action.
 * An action that begins a fault returns a function that ends it, which is called some steps later.
 */
export async function play(random, deck) {
  const steps = random.shuffled(deck.flatMap(([count, action]) => Array(count).fill(action)))
  for (let step = 0; step < steps.length; step++) {
    const recover = await steps[step]()
    if (typeof recover === 'function') steps.splice(step + 2 + random.below(12), 0, recover)
    await sleep(random.pick([0, 0, 5, 20, 60])) // both bursts, and pauses in which edits travel one at a time
  }
}

/** An action for `play` that stops a running daemon with this signal, and starts it again later. */
export const outage = (random, daemons, signal) => async () => {
  const daemon = random.pick(daemons.filter(({ port }) => port !== undefined))
  await daemon.stop(signal)
  return () => daemon.start()
}
