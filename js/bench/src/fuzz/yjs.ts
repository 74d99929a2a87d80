import * as Y from 'yjs'

import { characters, COMMON, type Command, type Pick, pickCommand } from './commands.js'

export default class Yjs {
  readonly #doc = new Y.Doc()
  readonly #text = this.#doc.getText('text')
  readonly #list = this.#doc.getArray<number>('list')
  readonly #map = this.#doc.getMap<number>('map')

  constructor(readonly replica: number) {}

  static load([replica, bytes]: [number, Uint8Array]): Yjs {
    const loaded = new Yjs(replica)
    loaded.applyDelta(bytes)
    return loaded
  }

  save(): [number, Uint8Array] {
    return [this.replica, Y.encodeStateAsUpdate(this.#doc)]
  }

  command(pick: Pick): Command {
    return pickCommand(pick, COMMON, { text: this.#text.length, list: this.#list.length, tree: 0 })
  }

  edit(_now: number, command: Command): void {
    // Yjs would choose another id if it received its own edits, as it does in `load`.
    this.#doc.clientID = this.replica + 1
    if (command[0] === 'type') this.#text.insert(command[1], command[2])
    else if (command[0] === 'erase') this.#text.delete(command[1], command[2])
    else if (command[0] === 'mark')
      this.#text.format(command[1], command[2] - command[1], { [command[3]]: command[4] || null })
    else if (command[0] === 'insert') this.#list.insert(command[1], [command[2]])
    else if (command[0] === 'remove') this.#list.delete(command[1])
    else if (command[0] === 'put') this.#map.set(command[1], command[2])
    else if (command[0] === 'delete') this.#map.delete(command[1])
  }

  merge(other: Yjs): void {
    this.applyDelta(other.save()[1])
  }

  view(): unknown {
    const runs = this.#text.toDelta() as { insert: string; attributes?: object }[]
    return [
      characters(runs.map(({ insert, attributes }) => ({ text: insert, attributes }))),
      this.#list.toJSON(),
      this.#map.toJSON(),
    ]
  }

  version(): Uint8Array {
    return Y.encodeStateVector(this.#doc)
  }

  deltaSince(version: Uint8Array): Uint8Array {
    return Y.encodeStateAsUpdate(this.#doc, version)
  }

  applyDelta(delta: Uint8Array): void {
    Y.applyUpdate(this.#doc, delta)
  }
}
