import * as Automerge from '@automerge/automerge'

import { characters, COMMON, type Command, type Pick, pickCommand } from './commands.js'

type Content = { text: string; list: number[]; map: Record<string, number>; count: Automerge.Counter }

/** All replicas must start from the same change that creates the containers. */
const EMPTY = Automerge.save(
  Automerge.change(Automerge.init<Content>('00'), { time: 0 }, (draft) => {
    Object.assign(draft, { text: '', list: [], map: {}, count: new Automerge.Counter() })
  }),
)

function apply(draft: Content, command: Command): void {
  if (command[0] === 'type') Automerge.splice(draft, ['text'], command[1], 0, command[2])
  else if (command[0] === 'erase') Automerge.splice(draft, ['text'], command[1], command[2])
  else if (command[0] === 'insert') draft.list.splice(command[1], 0, command[2])
  else if (command[0] === 'remove') draft.list.splice(command[1], 1)
  else if (command[0] === 'put') draft.map[command[1]] = command[2]
  else if (command[0] === 'delete' && command[1] in draft.map) Reflect.deleteProperty(draft.map, command[1])
  else if (command[0] === 'count') draft.count.increment(command[1])
  else if (command[0] === 'mark') {
    const range = {
      start: command[1],
      end: command[2],
      expand: command[3] === 'bold' ? 'after' : 'none',
    } as const
    if (command[4]) Automerge.mark(draft, ['text'], range, command[3], true)
    else Automerge.unmark(draft, ['text'], range, command[3])
  }
}

export default class AutomergeDoc {
  #doc: Automerge.Doc<Content>

  constructor(
    readonly replica: number,
    bytes = EMPTY,
  ) {
    this.#doc = Automerge.load(bytes, { actor: (replica + 1).toString(16).padStart(4, '0') })
  }

  static load([replica, bytes]: [number, Uint8Array]): AutomergeDoc {
    return new AutomergeDoc(replica, bytes)
  }

  save(): [number, Uint8Array] {
    return [this.replica, Automerge.save(this.#doc)]
  }

  command(pick: Pick): Command {
    return pickCommand(pick, [...COMMON, 'count'], {
      text: this.#doc.text.length,
      list: this.#doc.list.length,
      tree: 0,
    })
  }

  edit(now: number, command: Command): void {
    this.#doc = Automerge.change(this.#doc, { time: Math.floor(now / 1000) }, (draft) => {
      apply(draft, command)
    })
  }

  merge(other: AutomergeDoc): void {
    this.#doc = Automerge.merge(this.#doc, other.#doc)
  }

  view(): unknown {
    const runs = Automerge.spans(this.#doc, ['text']).flatMap((span) =>
      span.type === 'text' ? [{ text: span.value, attributes: span.marks }] : [],
    )
    return [characters(runs), this.#doc.list, this.#doc.map, this.#doc.count.value]
  }

  /** The hashes of all changes. */
  version(): string[] {
    return Automerge.topoHistoryTraversal(this.#doc)
  }

  deltaSince(version: string[]): Uint8Array[] {
    return Automerge.getAllChanges(this.#doc).filter(
      (change) => !version.includes(Automerge.decodeChange(change).hash),
    )
  }

  applyDelta(changes: Uint8Array[]): void {
    this.#doc = Automerge.applyChanges(this.#doc, changes)[0]
  }
}
