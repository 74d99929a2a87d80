// Random automerge changes on a ring of daemons that restart. Every state that a client sees must consist of whole changes.
//
// Each change books an amount twice in the book of its writer and replaces a receipt, and it names the latest change of another
// writer that it has seen.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectRepo, openDocument, sameHeads } from './support/automerge.mjs'
import { ring } from './support/daemon.mjs'
import { outage, play, Random } from './support/random.mjs'
import { until } from './support/wait.mjs'

const NAMES = ['ann', 'bob']
const ROUNDS = Number(process.env.ROUNDS ?? 2)
const LARGE = 1_100_000

function transfer(handle, name, random, receiptBytes) {
  handle.change(doc => {
    const [book, amount, other] = [doc[name], 1 + random.below(100), random.pick(NAMES)]
    book.cash -= amount
    book.receipt = new Uint8Array(random.bytes(receiptBytes))
    book.receiptBytes = receiptBytes
    book.saw = { name: other, entries: doc[other].entries.length }
    book.entries.push(amount)
  })
}

/** Says what is torn in one writer's book, if anything is. */
function findTear(doc, name) {
  const { cash, entries, receipt, receiptBytes, saw } = doc[name]
  if (entries.reduce((sum, amount) => sum + amount, cash) !== 0) return `the book of ${name} does not balance`
  if (receipt.length !== receiptBytes) return `the receipt of ${name} belongs to another change`
  if (doc[saw.name].entries.length < saw.entries) return `a change of ${name} arrived before one that it depends on`
}

test('automerge-repo clients on a ring with restarts see only whole changes, and converge', async t => {
  const random = new Random(t)
  const daemons = await ring(t, random.shuffled([0, 5, 25]))
  const { repo } = await connectRepo(t, daemons[0])
  const emptyBook = name => ({ cash: 0, entries: [], receipt: new Uint8Array(), receiptBytes: 0, saw: { name, entries: 0 } })
  const first = repo.create(Object.fromEntries(NAMES.map(name => [name, emptyBook(name)])))
  const writers = [first, await openDocument(t, daemons[1], first.url)]
  const readers = await Promise.all(daemons.map(daemon => openDocument(t, daemon, first.url)))
  const faults = new Set()
  const inspect = ({ doc }) => NAMES.map(name => findTear(doc, name)).filter(Boolean).forEach(fault => faults.add(fault))
  for (const handle of [...writers, ...readers]) handle.on('change', inspect)

  let changes = 0
  const change = receiptBytes => () => {
    const index = random.below(writers.length)
    transfer(writers[index], NAMES[index], random, receiptBytes)
    changes++
  }
  for (let round = 0; round < ROUNDS; round++) {
    await play(random, [[30, change(16)], [1, change(LARGE)], [1, outage(random, daemons, round % 2 ? 'SIGTERM' : 'SIGKILL')]])
    await until(`all clients converge after round ${round}`, () => [...writers, ...readers].every(handle => sameHeads(handle, first)))
    assert.deepEqual([...faults], [])
  }

  const newcomer = (await openDocument(t, random.pick(daemons), first.url)).on('change', inspect)
  inspect({ doc: newcomer.doc() })
  await until('a newcomer has every change', () => sameHeads(newcomer, first))
  assert.deepEqual([...faults], [])
  assert.equal(NAMES.reduce((sum, name) => sum + newcomer.doc()[name].entries.length, 0), changes)
})
