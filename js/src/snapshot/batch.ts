import type { Change, Patch } from '../types.js'

/** Up to this many patches, each snapshot looks at all of them. */
const FEW = 200

/** The pointers of the containers around a path, from the outermost. */
function ancestorsOf(path: string): string[] {
  const ancestors = []
  for (let end = path.indexOf('/'); end >= 0; end = path.indexOf('/', end + 1))
    ancestors.push(path.slice(0, end))
  return ancestors
}

/** The changes that all snapshots of a document get together. Many snapshots and many patches do not cost their product. */
export class Batch {
  readonly changes: readonly Change[]
  #patches: Patch[] | undefined
  #index: { paths: Set<string>; within: Map<string, Patch[]> } | undefined

  constructor(changes: readonly Change[]) {
    this.changes = changes
  }

  /** Patches that include all that concern the container at this pointer; undefined if reading it again is faster than those. */
  patchesFor(pointer: string): readonly Patch[] | undefined {
    const all = (this.#patches ??= this.changes
      .flatMap(({ patches }) => patches)
      .filter(({ type }) => type !== 'mark'))
    if (all.length <= FEW) return all
    const { paths, within } = (this.#index ??= indexOf(all))
    const own = within.get(pointer) ?? []
    return own.length > FEW || ancestorsOf(pointer).some((ancestor) => paths.has(ancestor)) ? undefined : own
  }
}

function indexOf(patches: Patch[]): { paths: Set<string>; within: Map<string, Patch[]> } {
  const within = new Map<string, Patch[]>()
  for (const patch of patches) {
    for (const pointer of [...ancestorsOf(patch.path), patch.path]) {
      const own = within.get(pointer)
      if (own === undefined) within.set(pointer, [patch])
      else own.push(patch)
    }
  }
  return { paths: new Set(patches.map(({ path }) => path)), within }
}
