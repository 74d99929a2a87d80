// Runs the records workload with the library and the count that the arguments name, and prints its figures as JSON. It needs `--expose-gc`.

import assert from 'node:assert/strict'

import { parseHTML } from 'linkedom'
import { createElement, memo } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'

import { cpuTime } from '../stopwatch.js'
import type { Collection, Issue, Issues } from './collection.js'

const COUNT = Number(process.argv[3] ?? 10_000)
const RUNS = 7
const EDITS = 40

export type Figures = Record<'create' | 'read' | 'memory' | 'render', number>

function issuesOf(count: number): Issues {
  const issue = (n: number): Issue => ({
    title: `Issue ${String(n)}`,
    body: `What is wrong in issue ${String(n)}, and how to see it.`,
    done: n % 3 === 0,
    rank: n,
    votes: (n % 5) + 1,
    labels: ['bug', `team-${String(n % 7)}`],
  })
  return Object.fromEntries(Array.from({ length: count }, (_, n) => [`issue-${String(n)}`, issue(n)]))
}

function time(work: () => void): number {
  const start = cpuTime()
  work()
  return cpuTime() - start
}

function fastest(work: () => void): number {
  return Math.min(...Array.from({ length: RUNS }, () => time(work)))
}

/** The live objects of JavaScript, and all memory that WebAssembly has ever taken. */
function megabytes(): number {
  assert.ok(gc, 'run node with --expose-gc')
  // The second collection frees the buffers that the first has found.
  gc()
  gc()
  const { heapUsed, external } = process.memoryUsage()
  return (heapUsed + external) / 1e6
}

/** The median time from an edit of one title until React has rendered a list with a memoized row for each issue. */
function render(collection: Collection): number {
  const { window, document } = parseHTML('<html><body><ul></ul></body></html>')
  Object.assign(globalThis, { window })
  const list = document.querySelector('ul') ?? assert.fail('the page has no list')
  let renders = 0
  const Row = memo(({ issue }: { issue: Issue }) => {
    renders++
    return createElement('li', null, issue.title)
  })
  const List = () =>
    Object.entries(collection.useIssues()).map(([key, issue]) => createElement(Row, { key, issue }))
  flushSync(() => {
    createRoot(list).render(createElement(List))
  })
  const times = Array.from({ length: EDITS }, (_, n) =>
    time(() => {
      flushSync(() => {
        collection.setTitle(`issue-${String(n * 97)}`, 'Changed')
      })
    }),
  )
  assert.equal(renders, COUNT + EDITS)
  assert.equal(Array.from(list.children).filter((item) => item.textContent === 'Changed').length, EDITS)
  return times.sort((a, b) => a - b)[EDITS / 2] ?? NaN
}

const { create } = (await import(`./${process.argv[2] ?? ''}.js`)) as { create: () => Collection }
const issues = issuesOf(COUNT)
create().add(issuesOf(100))

const before = megabytes()
const collection = create()
collection.add(issues)
const memory = megabytes() - before
assert.deepEqual(collection.read(), issues)

const figures: Figures = {
  memory,
  create: fastest(() => {
    create().add(issues)
  }),
  read: fastest(() => collection.read()),
  render: render(collection),
}
console.log(JSON.stringify(figures))
