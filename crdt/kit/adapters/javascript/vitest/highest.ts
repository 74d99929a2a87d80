import { higher } from '@/rules'
import type { Pick } from '../crdt-fuzz.mjs'

/** Compilation removes these lines, so only a source map leads to the lines below. */
interface Register {
  view(): number
}

export class Highest implements Register {
  private value = 0

  command(pick: Pick): number {
    return pick.below(9)
  }

  edit(_now: number, value: number): void {
    this.value = higher(this.value, value)
  }

  merge(other: Highest): void {
    this.edit(0, other.value)
  }

  view(): number {
    return this.value
  }
}
