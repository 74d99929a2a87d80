// The plain data that goes into a document and comes out of it.

/** A value that is written as a whole. An integer that a number cannot hold exactly is a bigint. */
export type Scalar = null | boolean | number | bigint | string | Uint8Array

export type Value = Scalar | Value[] | { [key: string]: Value }

/** What can be written. Like JSON, a document leaves out the properties that are undefined. */
export type Input = Scalar | readonly Input[] | { readonly [key: string]: Input | undefined }

/** `Input` for data that an interface describes. An interface has no index signature, so it is checked field by field. */
export type Storable<Data> = Data extends Input | undefined
  ? Data
  : Data extends symbol | ((...parameters: never[]) => unknown)
    ? never
    : { [Key in keyof Data]: Storable<Data[Key]> }

/** How many events a document has from each replica. It can be stored and sent as JSON. */
export type Version = Readonly<Record<string, number>>

/** A position in a text or list that keeps its place while others edit. It can be stored and sent as JSON. */
export type Cursor = string

export type Unsubscribe = () => void

/** At which edges of a mark typed text gets the mark too. */
export type Expand = 'none' | 'before' | 'after' | 'both'

export type Attributes = Record<string, Scalar>

/** A run of text with equal attributes. */
export interface Span {
  text: string
  attributes: Attributes
}

/**
 * Says which parts of a value become containers other than maps and lists. Each pattern is a JSON pointer that starts at the
 * value, in which `*` stands for one key or index, and `**` for any number of them.
 */
export interface Shape {
  /** Turns on moves and the trash, and turns off the guessing of templates and resets, like `schema.declared`. */
  declared?: boolean
  /** Map entries whose content counts once if several users create them alike. */
  template?: readonly string[]
  /** Counters for which writing 0 is a reset. */
  resettable?: readonly string[]
  text?: readonly string[]
  counter?: readonly string[]
  flag?: readonly string[]
  set?: readonly string[]
  /** Maps and lists that any change replaces as a whole. */
  atomic?: readonly string[]
  /** Records that `reconcile` moves if they appear in another such place. The first write with this rule enables moves. */
  movable?: readonly string[]
  /** For each pattern of a list, the field that identifies its elements. By default it is `id`. */
  key?: Readonly<Record<string, string>>
  /** For each pattern of an object, the field that names its variant. Another variant replaces the object. */
  tag?: Readonly<Record<string, string>>
}

/** One step from a state of a document to the next. `path` is a JSON pointer, as it is after the patches before this one. */
export type Patch = { path: string } & (
  | { type: 'put'; value: Value | undefined }
  | { type: 'insert'; index: number; text: string }
  | { type: 'delete'; index: number; length: number }
  | { type: 'mark'; from: number; to: number; key: string; value: Scalar | undefined }
  | { type: 'splice'; index: number; removed: number; inserted: Value[] }
  | { type: 'createNode'; node: string; parent: string | null; index: number; data: Value }
  | { type: 'moveNode'; node: string; parent: string | null; index: number }
  | { type: 'removeNode'; node: string }
)

/** One of the concurrent writes in a conflict. */
export interface Candidate {
  value: Scalar
  author: string
  /** Milliseconds since 1970, if the write has a timestamp. */
  time?: number
}

export interface Conflict {
  path: string
  rule:
    | 'lastWriterWins'
    | 'cycle'
    | 'editWins'
    | 'removalWins'
    | 'otherType'
    | 'resetTwice'
    | 'initialContent'
    | 'sameId'
    | 'otherVariant'
    | 'startedTwice'
    | 'otherInitialContent'
  winner: Candidate
  losers: Candidate[]
  /** The range, if the conflict is between marks. */
  mark?: { key: string; from: number; to: number }
  /** The id of the list element, tree node or entry of the trash, if the conflict is about one. */
  item?: string
}

/** A map, list or text that has moved to another list or key. Both JSON pointers refer to the document after the change. */
export interface Move {
  /** The list or the key that it has left; undefined if that list or map is gone. */
  from: string | undefined
  to: string
}

/** What a transaction, an undo or a merge has changed. */
export interface Change {
  source: 'local' | 'undo' | 'remote'
  /** The origin that a local transaction was given, or else the empty string. */
  origin: string
  authors: string[]
  patches: Patch[]
  /** The moves, if there are any. The patches remove each value at its old place, and insert it at its new one. */
  moves?: Move[]
  /** The conflicts that this change has caused. */
  conflicts: Conflict[]
}

/** What each user of a document shows to the others for as long as they are there. It is never stored. */
export interface Presence<State extends object = PresenceState> {
  /** The id under which the others see this tab. */
  readonly id: string
  get(): Partial<State>
  /** Sets some fields of this tab's state, which must be JSON. A field that is undefined is removed. */
  update<Fields extends object>(
    fields: Fields & { [Key in keyof Fields]: Key extends keyof State ? State[Key] | undefined : never },
  ): void
  /** The states of the others by their ids. They come from other programs, so check them before you rely on their types. */
  peers(): ReadonlyMap<string, Partial<State>>
  /** Calls the listener with `peers()`, at once and after each change. */
  subscribe(listener: (peers: ReadonlyMap<string, Partial<State>>) => void): Unsubscribe
}

/** The fields that the editor bindings use. An app can add its own. */
export interface PresenceState {
  user?: { name?: string; color?: string }
  selection?: { anchor: Cursor; head: Cursor }
  [field: string]: unknown
}
