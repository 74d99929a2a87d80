// Runs the chosen workloads with the chosen libraries, and prints a Markdown table.

import { accessSync } from 'node:fs'
import { resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { parseArgs } from 'node:util'

import { readTrace } from './inputs.js'
import type { Library } from './library.js'
import { printRecords, RECORD_LIBRARIES } from './records.js'
import { cpuTime, OverLimit, repeat, Stopwatch } from './stopwatch.js'
import { comparison, header, row } from './table.js'
import { syntheticWorkloads, traceWorkloads, type Run, type Workload } from './workloads.js'

const LIBRARIES = ['crdt', 'yjs', 'loro', 'automerge']
const EDITS = 6000
const WARM_UP_EDITS = 200
const MAX_RUNS = 9

const USAGE = `Usage: npm start -- [--trace FILE] [--only B1,B2.3,records] [--libraries ${LIBRARIES.join(',')}]

  --trace      automerge-paper.json.gz of https://github.com/josephg/editing-traces; without it, B4 is left out
  --only       the workloads or groups of workloads to run; by default, all
  --libraries  the libraries to run; the ratio compares the first with the best of the others`

function list(names: string): string[] {
  return names.toLowerCase().match(/[^\s,]+/g) ?? []
}

function chooseWorkloads(only: string | undefined, trace: string | undefined): Workload[] {
  const all = syntheticWorkloads(EDITS)
  if (trace !== undefined) {
    // npm runs a script in the package's folder, and INIT_CWD is the folder in which the user ran npm.
    const path = resolve(process.env.INIT_CWD ?? '.', trace)
    accessSync(path)
    all.push(...traceWorkloads(() => readTrace(path)))
  }
  if (only === undefined) return all
  return list(only).flatMap((name) => {
    if (name === 'records') return []
    const found = all.filter(({ id }) => `${id.toLowerCase()}.`.startsWith(`${name}.`))
    if (found.length === 0)
      throw new Error(
        name.startsWith('b4') && trace === undefined ? 'B4 needs --trace' : `there is no workload ${name}`,
      )
    return found
  })
}

function readArguments(): { workloads: Workload[]; names: string[]; hasRecords: boolean } {
  try {
    const { values } = parseArgs({
      options: {
        trace: { type: 'string' },
        only: { type: 'string' },
        libraries: { type: 'string' },
        help: { type: 'boolean' },
      },
    })
    if (values.help) {
      console.log(USAGE)
      process.exit(0)
    }
    const names = values.libraries === undefined ? LIBRARIES : list(values.libraries)
    for (const name of names) if (!LIBRARIES.includes(name)) throw new Error(`there is no library ${name}`)
    const hasRecords = values.only === undefined || list(values.only).includes('records')
    return { workloads: chooseWorkloads(values.only, values.trace), names, hasRecords }
  } catch (error) {
    console.error(`${String(error)}\n\n${USAGE}`)
    process.exit(2)
  }
}

async function measure(run: Run, library: Library, budgetMs: number): Promise<Stopwatch> {
  // Finalizers free the documents in WebAssembly, and need a turn of the event loop. Forcing a garbage collection would be unfair,
  // because V8 then discards much of the optimized code of Yjs.
  await setImmediate()
  const watch = new Stopwatch()
  try {
    repeat(MAX_RUNS, budgetMs, () => {
      run(library, watch)
    })
  } catch (error) {
    if (!(error instanceof OverLimit)) throw error
  }
  return watch
}

async function printTimes(workloads: Workload[], names: string[]): Promise<void> {
  const libraries: Library[] = []
  for (const name of names)
    libraries.push(((await import(`./libraries/${name}.js`)) as { library: Library }).library)

  // A small run of each kind of edit, so that the first rows do not pay for starting the libraries.
  for (const workload of syntheticWorkloads(WARM_UP_EDITS)) {
    const run = workload.prepare()
    for (const library of libraries) run(library, new Stopwatch())
  }

  console.log(header(['Processor time, ms', ...names, 'Ratio']))
  for (const workload of workloads) {
    const run = workload.prepare()
    const isTrace = workload.id.startsWith('B4')
    const watches: Stopwatch[] = []
    for (const library of libraries) watches.push(await measure(run, library, isTrace ? 2500 : 1000))
    const rows = [
      ['run', workload.title],
      ...(isTrace ? [['save', 'Save'] as const] : []),
      ['load', 'Load and read'],
    ] as const
    for (const [phase, title] of rows) {
      const timings = watches.map((watch) => watch.result(phase))
      if (timings.some(Boolean)) console.log(row([`${workload.id} ${title}`, ...comparison(timings)]))
    }
  }
}

const { workloads, names, hasRecords } = readArguments()
if (hasRecords) printRecords(names.filter((name) => RECORD_LIBRARIES.includes(name)))
if (hasRecords && workloads.length > 0) console.log()
if (workloads.length > 0) await printTimes(workloads, names)
console.log(
  `\nNode ${process.version}, ${(cpuTime() / 1000).toFixed(0)} s of processor time apart from the records`,
)
