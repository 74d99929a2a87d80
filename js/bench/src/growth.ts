// Prints how many times as much each workload costs this package at ten times the size. The argument is the trace for B4.

import { resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'

import { readTrace } from './inputs.js'
import { library } from './libraries/crdt.js'
import { measureRecords, RECORD_ROWS } from './records.js'
import { repeat, Stopwatch } from './stopwatch.js'
import { format, header, row } from './table.js'
import { syntheticWorkloads, traceWorkloads, type Workload } from './workloads.js'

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

async function measureAt(scale: number): Promise<Map<string, number>> {
  const records = measureRecords('crdt', 10_000 * scale)
  const figures = new Map(RECORD_ROWS.map(([key, title]) => [`Records: ${title}`, records[key]]))
  for (const workload of workloadsAt(scale, process.argv[2])) {
    // Finalizers free the documents in WebAssembly, and need a turn of the event loop.
    await setImmediate()
    const run = workload.prepare()
    const watch = new UnlimitedStopwatch()
    repeat(9, 3000, () => {
      run(library, watch)
    })
    for (const phase of ['run', 'load'] as const) {
      const timing = watch.result(phase)
      const title = phase === 'run' ? workload.title : 'Load and read'
      if (timing !== undefined) figures.set(`${workload.id} ${title}, ms`, timing.ms)
    }
  }
  return figures
}

const usual = await measureAt(1)
const large = await measureAt(10)
console.log(header(['', 'Usual size', 'Ten times that', 'Ratio']))
for (const [title, small] of usual) {
  const big = large.get(title) ?? NaN
  console.log(row([title, format(small), format(big), format(big / small)]))
}
