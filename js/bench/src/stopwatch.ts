/** The processor time of the process in milliseconds. It includes the threads that compile and collect garbage. */
export function cpuTime(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Thrown to stop a measurement that takes too long. */
export class OverLimit extends Error {}

export type Phase = 'run' | 'save' | 'load'

export interface Timing {
  ms: number
  /** The measurement was stopped, so the whole work takes longer than `ms`. */
  isStopped: boolean
}

/** Collects the times of one library on one workload. */
export class Stopwatch {
  readonly #fastest = new Map<Phase, number>()
  #stoppedAt: number | undefined

  time<Result>(phase: Phase, work: () => Result): Result {
    const start = cpuTime()
    const result = work()
    const ms = cpuTime() - start
    this.#fastest.set(phase, Math.min(ms, this.#fastest.get(phase) ?? Infinity))
    return result
  }

  /** Like `Array.map`, but it throws `OverLimit` once it has taken `limitMs`. */
  mapWithin<Input, Output>(
    limitMs: number,
    inputs: readonly Input[],
    work: (input: Input) => Output,
  ): Output[] {
    const deadline = cpuTime() + limitMs
    return inputs.map((input, index) => {
      if (index % 256 === 255 && cpuTime() > deadline) {
        this.#stoppedAt = limitMs
        throw new OverLimit()
      }
      return work(input)
    })
  }

  /** The fastest run, which has paid least for compilation and for the garbage of other runs. */
  result(phase: Phase): Timing | undefined {
    const ms = this.#fastest.get(phase)
    if (ms !== undefined) return { ms, isStopped: false }
    return phase === 'run' && this.#stoppedAt !== undefined
      ? { ms: this.#stoppedAt, isStopped: true }
      : undefined
  }
}

/** Runs the work once, and again while the budget and the number of runs allow. */
export function repeat(runs: number, budgetMs: number, work: () => void): void {
  const deadline = cpuTime() + budgetMs
  do work()
  while (--runs > 0 && cpuTime() < deadline)
}
