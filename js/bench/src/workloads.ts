// The workloads B1 to B4 that https://github.com/dmonad/crdt-benchmarks describes, and a merge of two branches of the trace.

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'

import { mergedLength, Random, textAfter, type, type Splice, type Trace, type Typist } from './inputs.js'
import type { Container, Editor, Edits, Field, Item, Library, Replica } from './library.js'
import { repeat, type Stopwatch } from './stopwatch.js'

/** Runs a workload once, and throws if the result is wrong. */
export type Run = (library: Library, watch: Stopwatch) => void

export interface Workload {
  id: string
  title: string
  /** Makes the input. */
  prepare(): Run
}

const B1_LIMIT_MS = 2000
const B4_LIMIT_MS = 8000

/** Turns the strings of Automerge, which are objects, into plain ones. */
function plain(content: unknown): unknown {
  return JSON.parse(JSON.stringify(content))
}

function replay(splices: readonly Splice[]): Edits {
  return (editor) => {
    for (const [index, length, text] of splices) editor.splice(index, length, text)
  }
}

/** Loading includes reading, because some libraries decode nothing before that. */
function saveAndLoad(library: Library, watch: Stopwatch, replica: Replica, container: Container): void {
  const expected = plain(replica.read(container))
  const bytes = watch.time('save', () => replica.save())
  repeat(8, 250, () => {
    assert.deepEqual(plain(watch.time('load', () => library.load(bytes).read(container))), expected)
  })
}

/** B1: one replica sends an update after each edit, and another applies them one by one. */
function oneWriter(container: Container, edits: Edits[], expected: unknown): Run {
  return (library, watch) => {
    const [writer, reader] = [library.create(), library.create()]
    const contents = watch.time('run', () => {
      watch.mapWithin(B1_LIMIT_MS, edits, (edit) => {
        reader.receive([writer.send(edit)])
      })
      return [writer.read(container), reader.read(container)]
    })
    assert.deepEqual(plain(contents), [expected, expected])
    saveAndLoad(library, watch, writer, container)
  }
}

function writeText(splices: Splice[]): Run {
  const edits = splices.map((splice) => replay([splice]))
  return oneWriter('text', edits, textAfter(splices))
}

function writeList(
  count: number,
  itemsEach: number,
  position: (random: Random, length: number) => number,
): Run {
  const random = new Random(1)
  const expected: Item[] = []
  const edits = Array.from({ length: count }, (): Edits => {
    const index = position(random, expected.length)
    const items = Array.from({ length: itemsEach }, () => random.integer(0, 0x7fff_0000))
    expected.splice(index, 0, ...items)
    return (editor) => {
      editor.insertItems(index, items)
    }
  })
  return oneWriter('list', edits, expected)
}

/** B2 and the merge of the trace: two replicas edit the same text in one transaction each, and exchange their updates. */
function twoWriters(base: Splice[], branches: [Splice[], Splice[]], timed: 'edits and merge' | 'merge'): Run {
  const baseLength = base.reduce((sum, [, length, text]) => sum + text.length - length, 0)
  const expectedLength = mergedLength(baseLength, branches)
  return (library, watch) => {
    const [left, right] = [library.create(), library.create()]
    right.receive([left.send(replay(base))])
    const edit = () => [left.send(replay(branches[0])), right.send(replay(branches[1]))] as const
    const ready = timed === 'merge' ? edit() : undefined
    const [leftText, rightText] = watch.time('run', () => {
      const [fromLeft, fromRight] = ready ?? edit()
      left.receive([fromRight])
      right.receive([fromLeft])
      return [left.read('text'), right.read('text')]
    })
    assert.equal(leftText, rightText)
    assert.equal(String(leftText).length, expectedLength)
    if (timed !== 'merge') saveAndLoad(library, watch, left, 'text')
  }
}

function typeConcurrently(typist: Typist, count: number): Run {
  const base = new Random(1).word(100)
  return twoWriters(
    [[0, 0, base]],
    [type(typist, count, 2, base.length), type(typist, count, 3, base.length)],
    'edits and merge',
  )
}

/** B3: many replicas make one edit each. The time is that of one replica to apply all updates. */
function manyWriters<Value>(
  container: Container,
  values: Value[],
  edit: (editor: Editor, value: Value) => void,
  check: (content: unknown) => void,
): Run {
  const updatesOf = new Map<Library, Uint8Array[]>()
  return (library, watch) => {
    const send = (value: Value) =>
      library.create().send((editor) => {
        edit(editor, value)
      })
    const updates = updatesOf.get(library) ?? values.map(send)
    updatesOf.set(library, updates)
    const reader = library.create()
    const content = watch.time('run', () => {
      reader.receive(updates)
      return reader.read(container)
    })
    check(plain(content))
    saveAndLoad(library, watch, reader, container)
  }
}

function putConcurrently(values: Field[]): Run {
  const put = (editor: Editor, value: Field) => {
    editor.put('key', value)
  }
  return manyWriters('map', values, put, (content) => {
    const { key: winner } = content as { key: Field }
    assert.ok(values.some((value) => isDeepStrictEqual(value, winner)))
  })
}

function insertConcurrently(values: string[]): Run {
  const insert = (editor: Editor, value: string) => {
    editor.insertItems(0, [value])
  }
  return manyWriters('list', values, insert, (content) => {
    assert.deepEqual((content as string[]).toSorted(), values.toSorted())
  })
}

const append: Typist = (random, length) => [length, 0, random.word(1)]
const prepend: Typist = (random) => [0, 0, random.word(1)]
const characters: Typist = (random, length) => [random.integer(0, length), 0, random.word(1)]
const words: Typist = (random, length) => [random.integer(0, length), 0, random.word(2, 10)]
const wordsAndDeletions: Typist = (random, length) => {
  const index = random.integer(0, length)
  const isInsertion = index === length || random.integer(0, 1) === 0
  return isInsertion
    ? [index, 0, random.word(2, 10)]
    : [index, random.integer(1, Math.min(9, length - index)), '']
}

function workload(id: string, title: string, prepare: () => Run): Workload {
  return { id, title, prepare }
}

/** B1 to B3, for a number of edits. */
export function syntheticWorkloads(n: number): Workload[] {
  const paste: Typist = (random) => [0, 0, random.word(n)]
  const writers = Array.from({ length: 20 * Math.floor(Math.sqrt(n)) }, (_, index) => index)
  const names = writers.map(String)
  return [
    workload('B1.1', 'Append N characters', () => writeText(type(append, n, 1))),
    workload('B1.2', 'Insert a string of length N', () => writeText(type(paste, 1, 1))),
    workload('B1.3', 'Prepend N characters', () => writeText(type(prepend, n, 1))),
    workload('B1.4', 'Insert N characters at random', () => writeText(type(characters, n, 1))),
    workload('B1.5', 'Insert N words at random', () => writeText(type(words, n, 1))),
    workload('B1.6', 'Insert a string, then delete it', () => writeText([...type(paste, 1, 1), [0, n, '']])),
    workload('B1.7', 'Insert and delete at random', () => writeText(type(wordsAndDeletions, n, 1))),
    workload('B1.8', 'Append N numbers', () => writeList(n, 1, (_, length) => length)),
    workload('B1.9', 'Insert an array of N numbers', () => writeList(1, n, () => 0)),
    workload('B1.10', 'Prepend N numbers', () => writeList(n, 1, () => 0)),
    workload('B1.11', 'Insert N numbers at random', () =>
      writeList(n, 1, (random, length) => random.integer(0, length)),
    ),
    workload('B2.1', 'Both insert a string of length N', () => typeConcurrently(paste, 1)),
    workload('B2.2', 'Both insert N characters at random', () => typeConcurrently(characters, n)),
    workload('B2.3', 'Both insert N words at random', () => typeConcurrently(words, n)),
    workload('B2.4', 'Both insert and delete at random', () => typeConcurrently(wordsAndDeletions, n)),
    workload('B3.1', 'All set a key to a number', () => putConcurrently(writers)),
    workload('B3.2', 'All set a key to an object', () =>
      putConcurrently(names.map((name) => ({ name, address: 'here' }))),
    ),
    workload('B3.3', 'All set a key to a long string', () =>
      putConcurrently(names.map((name) => name.repeat(names.length))),
    ),
    workload('B3.4', 'All insert into a list', () => insertConcurrently(names)),
  ]
}

/** B4. `read` is called only for the workloads that run, so that the trace is not in memory during the others. */
export function traceWorkloads(read: () => Trace): Workload[] {
  return [
    workload('B4.1', 'Replay the trace in one transaction', () => {
      const { splices, endContent } = read()
      return (library, watch) => {
        const replica = library.create()
        const text = watch.time('run', () => {
          replica.edit(replay(splices))
          return replica.read('text')
        })
        assert.equal(text, endContent)
        saveAndLoad(library, watch, replica, 'text')
      }
    }),
    workload('B4.2', 'Replay it with an update for each edit', () => {
      const { splices, endContent } = read()
      return (library, watch) => {
        const replica = library.create()
        const text = watch.time('run', () => {
          watch.mapWithin(B4_LIMIT_MS, splices, (splice) => replica.send(replay([splice])).length)
          return replica.read('text')
        })
        assert.equal(text, endContent)
      }
    }),
    workload('B4.3', 'Merge two branches of half the trace', () => {
      const { splices } = read()
      const branch = splices.splice(splices.length >> 1)
      return twoWriters(splices, [branch, branch], 'merge')
    }),
  ]
}
