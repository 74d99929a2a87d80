import { checkFunction, checkString } from '../check.js'
import type { Engine } from '../engine.js'
import { copyOf } from '../equal.js'
import { Expected } from '../generated/bindings.js'
import { Locator } from '../locator.js'
import { isWithin } from '../snapshot/position.js'
import { Snapshot, type Reader, type Source } from '../snapshot/snapshot.js'
import type { Change, Unsubscribe } from '../types.js'

/** Where the ids of list elements and tree nodes begin in an address. `js/wasm/src/address.rs` describes addresses. */
const FIRST_ID = /\/~[#@]/

/** The generation of a record, or the anchor of a container, in an address. */
const IDENTITY = /~=\d+|~:[a-p]+/g

/** The part of an address that leads to a key. */
export function segment(key: string): string {
  return `/${checkString(key, 'key').replaceAll('~', '~0').replaceAll('/', '~1')}`
}

/** The locator of whatever is under a key of a map. */
export function below(map: Handle<unknown>, key: string): Locator {
  return new Locator(map.address + segment(key))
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
  /** @internal */
  readonly locator: Locator

  /** @internal */
  constructor(engine: Engine, address: string) {
    this.engine = engine
    this.address = address
    this.locator = new Locator(address)
  }

  /**
   * The number of the container's node, which tests reset to compare both ways of finding the container.
   * @internal
   */
  get node(): number {
    return this.locator.node
  }

  /** @internal */
  set node(node: number) {
    this.locator.node = node
  }

  /** The JSON pointer that patches have for this container now; undefined if its record, element or node was removed. */
  get path(): string | undefined {
    return this.engine.raw.pointer(this.locator)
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

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'Handle'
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
  protected read(expected = Expected.Any): unknown {
    return this.engine.raw.get(this.locator, expected)
  }
}
