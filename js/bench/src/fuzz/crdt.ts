import { Doc, type Version } from '../../../dist/node.js'
import { characters, COMMON, type Command, type Pick, pickCommand } from './commands.js'

export default class Crdt {
  readonly #doc: Doc

  constructor(
    readonly replica: number,
    bytes?: Uint8Array,
  ) {
    const id = `00000000-0000-4000-8000-${String(replica).padStart(12, '0')}`
    this.#doc = bytes ? Doc.load(bytes, { id }) : new Doc({ id })
  }

  static load([replica, bytes]: [number, Uint8Array]): Crdt {
    return new Crdt(replica, bytes)
  }

  save(): [number, Uint8Array] {
    return [this.replica, this.#doc.save()]
  }

  #nodes(parent: string | null = null): string[] {
    return this.#doc
      .tree('tree')
      .children(parent)
      .flatMap((node) => [node, ...this.#nodes(node)])
  }

  command(pick: Pick): Command {
    const sizes = {
      text: this.#doc.text('text').length,
      list: this.#doc.list('list').length,
      tree: this.#nodes().length,
    }
    return pickCommand(pick, [...COMMON, 'move', 'count', 'plant', 'reparent', 'reparent'], sizes)
  }

  edit(now: number, command: Command): void {
    Date.now = () => now // the package reads the clock itself
    const [text, list, map, tree] = [
      this.#doc.text('text'),
      this.#doc.list('list'),
      this.#doc.map('map'),
      this.#doc.tree('tree'),
    ]
    if (command[0] === 'type') text.insert(command[1], command[2])
    else if (command[0] === 'erase') text.delete(command[1], command[2])
    else if (command[0] === 'mark' && command[4])
      text.mark(command[1], command[2], command[3], true, command[3] === 'bold' ? 'after' : 'none')
    else if (command[0] === 'mark') text.unmark(command[1], command[2], command[3])
    else if (command[0] === 'insert') list.insert(command[1], command[2])
    else if (command[0] === 'remove') list.delete(command[1])
    else if (command[0] === 'move') list.move(command[1], command[2])
    else if (command[0] === 'put') map.put(command[1], command[2])
    else if (command[0] === 'delete') map.delete(command[1])
    else if (command[0] === 'count') this.#doc.counter('count').add(command[1])
    else if (command[0] === 'plant') tree.create()
    else this.#reparent(command[1], command[2])
  }

  #reparent(nodeIndex: number, parentIndex: number): void {
    const nodes = this.#nodes()
    const [node = '', parent = ''] = [nodes[nodeIndex], nodes[parentIndex]]
    // The package throws if a local move would make a cycle.
    if (node !== parent && !this.#nodes(node).includes(parent)) this.#doc.tree('tree').move(node, parent)
  }

  merge(other: Crdt): void {
    this.#doc.merge(other.#doc)
  }

  view(): unknown {
    return [characters(this.#doc.text('text').spans()), this.#doc.toJSON()]
  }

  version(): Version {
    return this.#doc.version
  }

  deltaSince(version: Version): Uint8Array {
    return this.#doc.deltaSince(version)
  }

  applyDelta(delta: Uint8Array): void {
    this.#doc.apply(delta)
  }
}
