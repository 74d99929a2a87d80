// What the workloads need from a library: replicas of a document with one text, one list and one map.

export type Item = number | string
export type Field = Item | Record<string, string>

export interface Editor {
  /** Deletes `length` characters at `index`, and inserts `text` there. */
  splice(index: number, length: number, text: string): void
  insertItems(index: number, items: Item[]): void
  put(key: string, value: Field): void
}

export type Edits = (editor: Editor) => void

export interface Replica {
  /** Makes the edits in one transaction. */
  edit(edits: Edits): void
  /** Like `edit`, and returns the update that takes these edits to another replica. */
  send(edits: Edits): Uint8Array
  /** Applies updates that have arrived together. */
  receive(updates: Uint8Array[]): void
  save(): Uint8Array
  read(container: Container): unknown
}

export type Container = 'text' | 'list' | 'map'

export interface Library {
  create(): Replica
  load(bytes: Uint8Array): Replica
}
