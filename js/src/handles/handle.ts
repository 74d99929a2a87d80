import { checkFunction, checkString } from '../check.js'
import type { Engine } from '../engine.js'
import { copyOf } from '../equal.js'
import { Expected } from '../generated/bindings.js'
import { isWithin } from '../snapshot/position.js'
import { Snapshot, type Reader, type Source } from '../snapshot/snapshot.js'
import type { Change, Unsubscribe } from '../types.js'

/** Where the ids of list elements and tree nodes begin in an address. `js/wasm/src/address.rs` describes addresses. */
const FIRST_ID = /\/~[#@]/

/** The generation of a record, or the anchor of a container, in an address. */
const IDENTITY = /~=\d+|~:[a-p]+/g

/** The node number of a handle that has not edited yet. */
export const NO_NODE = 0

class NodeCell {
  #node = NO_NODE

  get(): number {
    return this.#node
  }

  set(node: number): void {
    this.#node = node
  }
}

/** The part of an address that leads to a key. */
export function segment(key: string): string {
  return `/${checkString(key, 'key').replaceAll('~', '~0').replaceAll('/', '~1')}`
}

// No handle may have a `#` member, which throws when the app calls the handle through a proxy.

/**
 * Refers to a container in a document. It holds no data and needs no cleanup. It follows the record, list element or tree
 * node that it was made through, wherever that moves. After that was removed, it reads as empty, and an edit throws.
 */
export abstract class Handle<Content> {
  /** @internal */
  readonly engine: Engine
  /** @internal */
  readonly address: string
  /**
   * A plain field would fail in a frozen handle, and a private one behind a proxy.
   * @internal
   */
  readonly nodeCell = new NodeCell()

  /** @internal */
  constructor(engine: Engine, address: string) {
    this.engine = engine
    this.address = address
  }

  /**
   * The number of the container's node, which the last edit has returned. `js/wasm/src/handle.rs` describes its use.
   * @internal
   */
  get node(): number {
    return this.nodeCell.get()
  }

  /** @internal */
  set node(node: number) {
    this.nodeCell.set(node)
  }

  /** The JSON pointer that patches have for this container now; undefined if its record, element or node was removed. */
  get path(): string | undefined {
    return this.engine.raw.pointer(this.address)
  }

  /**
   * The address in the form that all handles of this container share, on every replica, unless it has moved between their making.
   * @internal
   */
  get location(): string {
    return this.address.replace(IDENTITY, '')
  }

  /**
   * Whether the container may be in another list or under another key than its address says.
   * @internal
   */
  get mayHaveMoved(): boolean {
    return this.address.includes('~:') && this.engine.raw.hasMoves()
  }

  /** A copy of the content as plain data. */
  abstract toJSON(): Content

  /** Calls the listener with the content, at once and after each change of it. */
  subscribe(listener: (content: Content) => void): Unsubscribe {
    checkFunction(listener, 'listener')
    const snapshot = new Snapshot<Content>(this)
    // The listener gets a copy, because it may change what it gets.
    const report = (): void => {
      listener(copyOf(snapshot.get()))
    }
    const unsubscribe = snapshot.follow(report)
    try {
      report()
    } catch (error) {
      unsubscribe()
      throw error
    }
    return unsubscribe
  }

  /** @internal */
  get source(): Source {
    return { load: () => this.toJSON() }
  }

  /**
   * The source of a map, list or tree, which patches can update.
   * @internal
   */
  protected patchedSource(expected: Expected, reader: Reader, empty: unknown): Source {
    return {
      load: () => this.read(expected),
      reader: { read: (stored, readPart) => reader.read(stored ?? empty, readPart), entry: reader.entry },
    }
  }

  /**
   * Indices can shift within a change, so this compares only the part of the address that has none.
   * @internal
   */
  mayBeAffectedBy(change: Change): boolean {
    if (this.mayHaveMoved) return true
    const [fixed = ''] = this.location.split(FIRST_ID)
    return change.patches.some(({ path }) => isWithin(path, fixed) || isWithin(fixed, path))
  }

  /** @internal */
  protected read(expected = Expected.Any, rest = ''): unknown {
    return this.engine.raw.get(this.address + rest, expected)
  }
}
