import { LoroDoc, VersionVector } from 'loro-crdt'

import { characters, COMMON, type Command, type Pick, pickCommand } from './commands.js'

export default class Loro {
  readonly #doc = new LoroDoc()
  readonly #text = this.#doc.getText('text')
  readonly #list = this.#doc.getMovableList('list')
  readonly #map = this.#doc.getMap('map')
  readonly #tree = this.#doc.getTree('tree')

  constructor(readonly replica: number) {
    this.#doc.setPeerId(replica + 1)
  }

  static load([replica, bytes]: [number, Uint8Array]): Loro {
    const loaded = new Loro(replica)
    loaded.applyDelta(bytes)
    return loaded
  }

  save(): [number, Uint8Array] {
    return [this.replica, this.#doc.export({ mode: 'snapshot' })]
  }

  /** In the order of their ids. */
  #nodes(): ReturnType<ReturnType<LoroDoc['getTree']>['getNodes']> {
    return this.#tree.getNodes().sort((a, b) => a.id.localeCompare(b.id))
  }

  command(pick: Pick): Command {
    const sizes = { text: this.#text.length, list: this.#list.length, tree: this.#nodes().length }
    return pickCommand(pick, [...COMMON, 'move', 'count', 'plant', 'reparent', 'reparent'], sizes)
  }

  edit(_now: number, command: Command): void {
    if (command[0] === 'type') this.#text.insert(command[1], command[2])
    else if (command[0] === 'erase') this.#text.delete(command[1], command[2])
    else if (command[0] === 'mark' && command[4])
      this.#text.mark({ start: command[1], end: command[2] }, command[3], true)
    else if (command[0] === 'mark') this.#text.unmark({ start: command[1], end: command[2] }, command[3])
    else if (command[0] === 'insert') this.#list.insert(command[1], command[2])
    else if (command[0] === 'remove') this.#list.delete(command[1], 1)
    else if (command[0] === 'move') this.#list.move(command[1], command[2])
    else if (command[0] === 'put') this.#map.set(command[1], command[2])
    else if (command[0] === 'delete') this.#map.delete(command[1])
    else if (command[0] === 'count') this.#doc.getCounter('count').increment(command[1])
    else if (command[0] === 'plant') this.#tree.createNode()
    else this.#reparent(command[1], command[2])
    this.#doc.commit()
  }

  #reparent(nodeIndex: number, parentIndex: number): void {
    const nodes = this.#nodes()
    const [node, parent] = [nodes[nodeIndex], nodes[parentIndex]]
    // Loro throws if a local move would make a cycle.
    for (let above = parent; above !== undefined; above = above.parent()) if (above.id === node?.id) return
    node?.move(parent)
  }

  merge(other: Loro): void {
    this.applyDelta(other.save()[1])
  }

  view(): unknown {
    const runs = this.#text.toDelta().map(({ insert = '', attributes }) => ({ text: insert, attributes }))
    const tree = this.#nodes().map((node) => [node.id, node.parent()?.id, node.index()])
    return [
      characters(runs),
      this.#list.toJSON(),
      this.#map.toJSON(),
      this.#doc.getCounter('count').value,
      tree,
    ]
  }

  version(): Uint8Array {
    return this.#doc.oplogVersion().encode()
  }

  deltaSince(version: Uint8Array): Uint8Array {
    return this.#doc.export({ mode: 'update', from: VersionVector.decode(version) })
  }

  applyDelta(delta: Uint8Array): void {
    this.#doc.import(delta)
  }
}
