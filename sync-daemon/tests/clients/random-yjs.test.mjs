// Random Yjs transactions on a ring of daemons that restart. Every state that a client sees must consist of whole transactions.
//
// Each writer has a section that only it edits, and records every state that the section has had. Any other state is a torn
// transaction. All writers also add and remove pairs in two shared arrays, so their transactions depend on each other's.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import * as Y from 'yjs'
import { ring } from './support/daemon.mjs'
import { outage, play, Random } from './support/random.mjs'
import { until } from './support/wait.mjs'
import { hocuspocus, sameState, synced, watch, watchReader, yWebsocket } from './support/yjs.mjs'

const ROOM = 'random'
const ROUNDS = Number(process.env.ROUNDS ?? 4)
const LARGE = 1_100_000
const WORDS = ['red', 'fox', 'ran']

const section = (doc, name) => ({
  title: doc.getText(`${name}.title`),
  body: doc.getText(`${name}.body`),
  cards: doc.getArray(`${name}.cards`),
})

function digest(doc, name) {
  const { title, body, cards } = section(doc, name)
  return createHash('sha1').update(JSON.stringify([title.toDelta(), cards.toJSON()])).update(body.toString()).digest('hex')
}

/** Says what is torn in a state, if anything is. */
function findTear(doc, writers) {
  const torn = writers.find(writer => !writer.had(doc))
  if (torn) return `saw a state of the section of ${torn.name} that ${torn.name} never had`
  const [left, right] = ['left', 'right'].map(side => `${doc.getArray(side).toArray().sort()}`)
  if (left !== right) return `saw half of a pair: ${left} and ${right}`
}

class Writer {
  client
  #random
  #states = new Set()
  #undo

  constructor(name, random) {
    this.name = name
    this.#random = random
    this.#states.add(digest(new Y.Doc(), name))
  }

  get #section() {
    return section(this.client.doc, this.name)
  }

  had(doc) {
    return this.#states.has(digest(doc, this.name))
  }

  /** Loads the app, as a page does: a new client id, and the document as local storage kept it. */
  load(connect) {
    const doc = new Y.Doc()
    doc.clientID = this.#random.below(2 ** 32)
    if (this.client) Y.applyUpdate(doc, Y.encodeStateAsUpdate(this.client.doc))
    this.client?.close()
    doc.on('afterTransaction', ({ local }) => local && this.#states.add(digest(doc, this.name)))
    this.client = connect(doc)
    const { title } = this.#section
    if (title.length === 0) title.insert(0, WORDS.join(' '))
    this.#undo = new Y.UndoManager(Object.values(this.#section), { captureTimeout: 0 })
  }

  /** Replaces a part of the body and a card, in one transaction. */
  replace(length) {
    const [random, { body, cards }] = [this.#random, this.#section]
    this.client.doc.transact(() => {
      const at = random.below(Math.min(body.length, 20) + 1)
      body.delete(at, body.length > LARGE / 2 ? body.length - at : Math.min(body.length - at, 4))
      body.insert(at, random.text(length))
      if (cards.length > 2) cards.delete(random.below(cards.length))
      cards.push([new Y.Map([['label', new Y.Text(random.text(4))]])])
    })
  }

  /** A transaction without insertions, which no state vector records. */
  erase() {
    const { body, cards } = this.#section
    this.client.doc.transact(() => {
      body.delete(0, Math.min(body.length, 2))
      cards.delete(0, Math.min(cards.length, 1))
    })
  }

  /** Gives a whole word a new colour. That leaves no redundant marks, which Yjs would remove in readers with any server. */
  format() {
    this.#section.title.format(4 * this.#random.below(WORDS.length), 3, { color: this.#random.text(8) })
  }

  undo() {
    this.#undo.undo()
  }

  redo() {
    this.#undo.undo()
    this.#undo.redo()
  }

  /** Adds a pair, or removes anybody's pair, or does both. */
  trade() {
    const [random, { doc }] = [this.#random, this.client]
    const sides = [doc.getArray('left'), doc.getArray('right')]
    const [added, removed, kind] = [random.text(6), random.pick(sides[0].toArray()), random.below(4)]
    doc.transact(() => sides.forEach(side => {
      if (kind > 1 && side.toArray().includes(removed)) side.delete(side.toArray().indexOf(removed))
      if (kind < 3) side.insert(random.below(side.length + 1), [added])
    }))
  }
}

/** Disconnects a client, and returns the function that reconnects it. */
function goOffline(client, clients) {
  client.provider.disconnect()
  return async () => {
    if (!clients().includes(client)) return
    // Hocuspocus ignores `connect` until its socket has closed. An overlapping offline period may have reconnected it already.
    const socket = client.provider.configuration?.websocketProvider
    if (socket) await until('the socket has closed', () => socket.shouldConnect || socket.status !== 'connected')
    client.provider.connect()
  }
}

test('Yjs clients on a ring with restarts see only whole transactions, and converge', async t => {
  const random = new Random(t)
  const daemons = await ring(t, random.shuffled([0, 2, 10, 25]))
  const writers = ['ann', 'bob', 'cy'].map(name => new Writer(name, random))
  const [readers, logs] = [[], []]
  const clients = () => [...readers, ...writers.map(({ client }) => client)]
  const faults = () => logs.flatMap(({ who, log }) => [...new Set(log)].map(fault => `${who} ${fault}`))
  let statesSeen = 0
  const inspect = doc => {
    statesSeen++
    return findTear(doc, writers)
  }

  const addReader = (connect, daemon) => {
    const reader = connect(t, daemon, ROOM)
    logs.push({ who: `reader ${readers.length} (${connect.name})`, log: watchReader(reader, inspect) })
    readers.push(reader)
  }
  const load = (writer, connect) => {
    writer.load(doc => connect(t, random.pick(daemons), ROOM, { doc }))
    logs.push({ who: `${writer.name} (${connect.name})`, log: watch(writer.client, inspect) })
  }
  const providers = [yWebsocket, hocuspocus]
  daemons.forEach((daemon, index) => addReader(providers[index % 2], daemon))
  writers.forEach((writer, index) => load(writer, providers[index % 2]))
  await Promise.all(clients().map(synced))

  for (let round = 0; round < ROUNDS; round++) {
    await play(random, [
      [20, () => random.pick(writers).replace(1 + random.below(8))],
      [1, () => random.pick(writers).replace(LARGE)],
      [6, () => random.pick(writers).erase()],
      [10, () => random.pick(writers).format()],
      [8, () => random.pick(writers).undo()],
      [2, () => random.pick(writers).redo()],
      [16, () => random.pick(writers).trade()],
      [2, () => load(random.pick(writers), random.pick(providers))],
      [2, () => goOffline(random.pick(writers).client, clients)],
      [1, () => goOffline(random.pick(readers), clients)],
      [1, () => addReader(random.pick(providers), random.pick(daemons))],
      [1, outage(random, daemons, round % 2 ? 'SIGTERM' : 'SIGKILL')],
    ])
    const converged = () => clients().every(({ doc }) => sameState(doc, readers[0].doc))
    await until(`all clients converge after round ${round}`, () => faults().length > 0 || converged())
    assert.deepEqual(faults(), [])
  }

  for (const { name, client } of writers) {
    for (const { doc } of readers) assert.equal(digest(doc, name), digest(client.doc, name), `the section of ${name}`)
  }
  const pairs = `${readers[0].doc.getArray('left').toArray()}`
  for (const daemon of daemons) {
    await until('every daemon shows the same pairs', async () => `${(await daemon.read(`yjs/${ROOM}`))?.left}` === pairs)
  }
  t.diagnostic(`checked ${statesSeen} states`)
})
