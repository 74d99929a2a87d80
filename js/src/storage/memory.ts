import { newReplicaId } from '../replica-id.js'
import type { Unsubscribe } from '../types.js'
import { Blocked, type Change, type Key, type OldCopy, type Store, type Write } from './store.js'

/** What is stored under one key, and below it. */
interface Folder {
  value: Uint8Array | string | undefined
  readonly children: Map<string, Folder>
}

const newFolder = (): Folder => ({ value: undefined, children: new Map() })

/** A store that lasts for as long as the object does. */
export class VolatileStore implements Store {
  readonly location = `memory ${newReplicaId()}`
  readonly #root = newFolder()

  keys(parent: Key): Promise<Key[]> {
    const withBytes = [...valuesBelow(this.#find(parent), parent)].filter(
      ([, value]) => typeof value !== 'string',
    )
    return Promise.resolve(withBytes.map(([key]) => key))
  }

  texts(parent: Key): Promise<string[]> {
    const values = Array.from(valuesBelow(this.#find(parent), parent), ([, value]) => value)
    return Promise.resolve(values.filter((value) => typeof value === 'string'))
  }

  read(parent: Key, isKnown: (part: string) => boolean): Promise<Map<string, Uint8Array | undefined>> {
    const children = [...(this.#find(parent)?.children ?? [])].sort(([a], [b]) => (a < b ? -1 : 1))
    const found = new Map<string, Uint8Array | undefined>()
    for (const [part, { value }] of children) {
      if (typeof value === 'object') found.set(part, isKnown(part) ? undefined : value.slice())
    }
    return Promise.resolve(found)
  }

  bytes(key: Key): Promise<Uint8Array | undefined> {
    const value = this.#find(key)?.value
    return Promise.resolve(typeof value === 'object' ? value.slice() : undefined)
  }

  write({ changes, probes = [], unless }: Write): Promise<boolean[]> {
    const exists = (key: Key) => this.#find(key)?.value !== undefined
    if (unless !== undefined && exists(unless)) return Promise.reject(new Blocked())
    const found = probes.map(exists)
    for (const change of changes) apply(this.#root, change.key, change)
    return Promise.resolve(found)
  }

  onCleared(): Unsubscribe {
    return () => undefined
  }

  oldCopies(): Promise<Map<string, OldCopy>> {
    return Promise.resolve(new Map<string, OldCopy>())
  }

  oldCopyId(name: string): string {
    return name
  }

  #find(key: Key): Folder | undefined {
    return key.reduce<Folder | undefined>((folder, part) => folder?.children.get(part), this.#root)
  }
}

function* valuesBelow(folder: Folder | undefined, parent: Key): Generator<[Key, Uint8Array | string]> {
  for (const [part, child] of folder?.children ?? []) {
    const key = [...parent, part]
    if (child.value !== undefined) yield [key, child.value]
    yield* valuesBelow(child, key)
  }
}

/** Makes a change at a path below the folder, and drops the folders that it leaves empty. */
function apply(folder: Folder, [part, ...rest]: Key, change: Change): void {
  const { value, isTree } = change
  if (part === undefined) {
    if (isTree) folder.children.clear()
    // The writer may reuse its buffer.
    else folder.value = typeof value === 'object' ? new Uint8Array(value) : value
    return
  }
  const child = folder.children.get(part) ?? newFolder()
  apply(child, rest, change)
  if (child.value === undefined && child.children.size === 0) folder.children.delete(part)
  else folder.children.set(part, child)
}
