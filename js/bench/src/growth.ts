// Prints how many times as much each workload costs this package at ten times the size. The argument is the trace for B4.

import { resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'

import { readTrace } from './inputs.js'
import { library } from './libraries/crdt.js'
import { measureRecords, RECORD_LIBRARIES, RECORD_ROWS } from './records.js'
import { cpuTime, Stopwatch } from './stopwatch.js'
import { format, header, row } from './table.js'
import { syntheticWorkloads, traceWorkloads, type Workload } from './workloads.js'

const MAX_ROUNDS = 9
const BUDGET_MS = 10_000

/** A large run must finish, however long it takes. */
class UnlimitedStopwatch extends Stopwatch {
  override mapWithin<Input, Output>(
    _: number,
    inputs: readonly Input[],
    work: (input: Input) => Output,
  ): Output[] {
    return inputs.map(work)
  }
}

function workloadsAt(scale: number, trace: string | undefined): Workload[] {
  const workloads = [
    ...syntheticWorkloads(6000 * scale).filter(({ id }) => ['B1.1', 'B1.8', 'B1.11', 'B2.3'].includes(id)),
    // The number of writers grows with the square root of the number of edits.
    ...syntheticWorkloads(6000 * scale * scale).filter(({ id }) => id === 'B3.1'),
  ]
  if (trace === undefined) return workloads
  // Each repetition types the paper again, before the copies that are there.
  const repeated = () => {
    const { splices, endContent } = readTrace(resolve(process.env.INIT_CWD ?? '.', trace))
    return {
      splices: Array.from({ length: scale }, () => splices).flat(),
      endContent: endContent.repeat(scale),
    }
  }
  return [...workloads, ...traceWorkloads(repeated)]
}

function print(title: string, usual: number, large: number): void {
  console.log(row([title, format(usual), format(large), format(large / usual)]))
}

/** The speed of a machine drifts, so the two sizes take turns, equally often. */
async function compare(usual: Workload, large: Workload): Promise<void> {
  const sizes = [usual, large].map((workload) => ({
    run: workload.prepare(),
    watch: new UnlimitedStopwatch(),
  }))
  const deadline = cpuTime() + BUDGET_MS
  for (let round = 0; round < MAX_ROUNDS && cpuTime() < deadline; round++) {
    // Finalizers free the documents in WebAssembly, and need a turn of the event loop.
    await setImmediate()
    for (const { run, watch } of sizes) run(library, watch)
  }
  for (const [phase, title] of [
    ['run', usual.title],
    ['load', 'Load and read'],
  ] as const) {
    const [short, long] = sizes.map(({ watch }) => watch.result(phase))
    if (short !== undefined && long !== undefined) print(`${usual.id} ${title}, ms`, short.ms, long.ms)
  }
}

console.log(header(['', 'Usual size', 'Ten times that', 'Ratio']))
// The records of Yjs show how much of the growth comes from the engine and from React.
for (const name of RECORD_LIBRARIES) {
  const usual = measureRecords(name, 10_000)
  const large = measureRecords(name, 100_000)
  for (const [key, title] of RECORD_ROWS) print(`Records in ${name}: ${title}`, usual[key], large[key])
}
const largeWorkloads = workloadsAt(10, process.argv[2])
for (const usual of workloadsAt(1, process.argv[2])) {
  const large = largeWorkloads.shift()
  if (large !== undefined) await compare(usual, large)
}
