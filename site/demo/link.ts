import type { Doc } from '@sync-daemon/crdt'

/** Stands in for the network between two replicas. Only bytes pass, and nothing passes while it is cut. */
export class Link {
  readonly left: Doc
  readonly right: Doc
  #isUp = true

  constructor(left: Doc, right: Doc) {
    this.left = left
    this.right = right
    for (const doc of [left, right]) {
      doc.onChange(({ source }) => {
        if (source === 'remote') return
        queueMicrotask(() => {
          this.#exchange()
        })
      })
    }
  }

  setUp(isUp: boolean): void {
    this.#isUp = isUp
    this.#exchange()
  }

  #exchange(): void {
    if (!this.#isUp) return
    this.left.apply(this.right.deltaSince(this.left.version))
    this.right.apply(this.left.deltaSince(this.right.version))
  }
}
