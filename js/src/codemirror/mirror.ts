// CodeMirror counts each line break as one character, but a text may hold CRLF or a lone CR. The mirror translates between the two.

import { ChangeSet, Text } from '@codemirror/state'

export interface Edit {
  from: number
  to: number
  insert: string
}

/** A string as an editor shows it. */
export function normalize(content: string): string {
  return content.replace(/\r\n?/g, '\n')
}

/** Makes changes in which a CR is an ordinary character. */
export function changesOf(edits: Edit | readonly Edit[], length: number): ChangeSet {
  return ChangeSet.of(edits, length, '\n')
}

function charAt(content: Text, index: number): string {
  return index < 0 || index >= content.length ? '' : content.sliceString(index, index + 1)
}

function splitsCharacter(content: Text, index: number): boolean {
  return /[\udc00-\udfff]/.test(charAt(content, index))
}

/** Counts the elements at the start of an array that pass a test, by binary search. */
function countWhile(sorted: readonly number[], test: (element: number, index: number) => boolean): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (test(sorted[middle] ?? 0, middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** A copy of a text. An index counts its code units, and a position counts those that an editor shows. */
export class Mirror {
  #content = Text.empty
  /** The index of the CR in each CRLF. An editor shows only the LF. */
  #hidden: number[] = []

  constructor(content: string) {
    this.apply(changesOf({ from: 0, to: 0, insert: content }, 0))
  }

  get length(): number {
    return this.#content.length
  }

  get shownLength(): number {
    return this.length - this.#hidden.length
  }

  toString(): string {
    return this.#content.toString()
  }

  positionOf(index: number): number {
    return index - this.#hiddenBefore(index)
  }

  /** The result is never between a CR and its LF. */
  indexOf(position: number): number {
    return position + countWhile(this.#hidden, (hidden, earlier) => hidden - earlier < position)
  }

  /** Applies changes of the text, and returns them as an editor shows them. */
  apply(changes: ChangeSet): ChangeSet {
    const [before, after] = [this.#content, changes.apply(this.#content)]
    const shown: Edit[] = []
    const hidden: number[] = []
    let [gapStart, shift] = [0, 0]
    const keepHiddenUpTo = (gapEnd: number) => {
      for (const index of this.#hidden.slice(this.#hiddenBefore(gapStart), this.#hiddenBefore(gapEnd)))
        hidden.push(index + shift)
    }
    changes.iterChangedRanges((fromA, toA, fromB, toB) => {
      // The change includes the CR before it, if that gains or loses its LF.
      const extra = Number(
        charAt(before, fromA - 1) === '\r' &&
          (charAt(before, fromA) === '\n') !== (charAt(after, fromB) === '\n'),
      )
      const [inserted, next] = [after.sliceString(fromB - extra, toB), charAt(after, toB)]
      const insert = normalize(next === '\n' && inserted.endsWith('\r') ? inserted.slice(0, -1) : inserted)
      shown.push({ from: this.positionOf(fromA - extra), to: this.positionOf(toA), insert })
      keepHiddenUpTo(fromA - extra)
      for (const { index } of (inserted + next).matchAll(/\r\n/g)) hidden.push(fromB - extra + index)
      gapStart = toA
      shift = toB - toA
    })
    keepHiddenUpTo(before.length)
    const result = changesOf(shown, this.shownLength)
    this.#content = after
    this.#hidden = hidden
    return result
  }

  /**
   * Translates an editor's changes to edits of the text. A text cannot hold half of a character, and an editor must not hold a CR,
   * so the editor has to apply `corrections` after its changes.
   */
  translate(changes: ChangeSet): { edits: Edit[]; corrections: ChangeSet } {
    const content = this.#content
    const lineBreak = this.#hidden.length > 0 && this.#hidden.length === content.lines - 1 ? '\r\n' : '\n'
    const edits: Edit[] = []
    const corrections: Edit[] = []
    changes.iterChanges((fromA, toA, fromB, toB, inserted) => {
      const [start, end] = [this.indexOf(fromA), this.indexOf(toA)]
      const head = splitsCharacter(content, start) ? charAt(content, start - 1) : ''
      const tail = splitsCharacter(content, end) ? charAt(content, end) : ''
      const given = head + inserted.toString() + tail
      const valid = normalize(given).replace(/\p{Surrogate}/gu, '\ufffd')
      if (valid !== given)
        corrections.push({ from: fromB - head.length, to: toB + tail.length, insert: valid })

      const [from, to, insert] = [start - head.length, end + tail.length, valid.replaceAll('\n', lineBreak)]
      // A lone CR would merge with an LF that comes to follow it, so it gets an LF of its own.
      const wouldMerge = charAt(content, from - 1) === '\r' && (insert + charAt(content, to)).startsWith('\n')
      edits.push({ from, to, insert: wouldMerge ? `\n${insert}` : insert })
    })
    return { edits, corrections: changesOf(corrections, changes.newLength) }
  }

  #hiddenBefore(index: number): number {
    return countWhile(this.#hidden, (hidden) => hidden < index)
  }
}
