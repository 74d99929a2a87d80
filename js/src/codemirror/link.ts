// Keeps the content of an editor and a text equal.
//
// Neither side can take a change at every moment: the editor not during an update or a composition, and the text not while
// the editor has yet to hear of its latest changes. The link therefore holds the changes that each side lacks. Applied to their
// sides, both lead to the same content. Usually each is passed on before the call that caused it returns.

import { ChangeSet, type Text } from '@codemirror/state'

import type { TextHandle } from '../handles/text.js'
import type { Change } from '../types.js'
import { changesOf, Mirror, normalize } from './mirror.js'
import { changesBetween, changesFromPatches } from './patches.js'

export class Link {
  readonly #text: TextHandle
  readonly #mirror: Mirror
  /** The path that the text had when the mirror last caught up with it. */
  #path: string | undefined
  /** Whether the mirror has stopped following patches, and must read the text again. */
  #isStale: boolean
  /** The origin of the write that is in progress. */
  #writing: string | undefined
  /** The editor's changes that the text lacks. */
  #unwritten: ChangeSet
  /** The text's changes that the editor lacks. */
  #unshown: ChangeSet

  /** If the editor starts with other content than the text, the text wins. */
  constructor(text: TextHandle, shown: Text) {
    const content = text.toString()
    const insert = normalize(content)
    this.#text = text
    this.#mirror = new Mirror(content)
    this.#path = text.path
    this.#isStale = !text.engine.isSettled
    this.#unwritten = ChangeSet.empty(insert.length)
    this.#unshown = changesOf(
      shown.toString() === insert ? [] : { from: 0, to: shown.length, insert },
      shown.length,
    )
  }

  get unshown(): ChangeSet {
    return this.#unshown
  }

  /** Whether the link has caught up with the text and has nothing to write. Only then can positions be translated. */
  get isWritten(): boolean {
    return this.#unwritten.empty && !this.#isStale
  }

  /** The index in the text for a position in the editor. */
  indexOf(position: number): number {
    return this.#mirror.indexOf(this.#unshown.mapPos(position))
  }

  /** The position in the editor for an index in the text. */
  positionOf(index: number): number {
    return this.#unshown.invertedDesc.mapPos(this.#mirror.positionOf(index))
  }

  /** Where both sides insert at one position, the editor's text comes first, which keeps a composition in one piece. */
  editorChanged(changes: ChangeSet): void {
    this.#unwritten = this.#unwritten.compose(changes.map(this.#unshown, true))
    this.#unshown = this.#unshown.map(changes)
  }

  documentChanged(change: Change): void {
    if (this.#isStale || change.origin === this.#writing || !this.#text.mayBeAffectedBy(change)) return
    const changes =
      this.#path === undefined
        ? undefined
        : changesFromPatches(change.patches, this.#path, this.#mirror.length)
    if (changes === undefined) this.#isStale = true
    else this.#textChanged(changes)
  }

  /** Passes the changes that the editor lacks to `dispatch`. If `hasArrived` says that they did not get there, they stay. */
  show(dispatch: (changes: ChangeSet) => void, hasArrived: () => boolean): void {
    const changes = this.#unshown
    this.#unshown = ChangeSet.empty(changes.newLength)
    try {
      dispatch(changes)
    } finally {
      if (!hasArrived()) this.#unshown = changes.compose(this.#unshown)
    }
  }

  /** Reads the text again if the patches were not enough to follow it. The document must be settled. */
  catchUp(): void {
    if (!this.#isStale && this.#text.length === this.#mirror.length) return
    this.#textChanged(changesBetween(this.#mirror.toString(), this.#text.toString()))
    this.#path = this.#text.path
    this.#isStale = false
  }

  /**
   * Writes the editor's changes under an origin that nothing else uses. If the text refuses them, they are taken out of the editor
   * again. The link must have caught up.
   */
  write(origin: string, onRefused: (error: unknown) => void): void {
    const { edits, corrections } = this.#mirror.translate(this.#unwritten)
    this.#mirror.apply(changesOf(edits, this.#mirror.length))
    this.#unwritten = ChangeSet.empty(this.#mirror.shownLength)
    this.#unshown = this.#unshown.compose(corrections)
    this.#writing = origin
    try {
      this.#text.engine.transact(() => {
        for (const { from, to, insert } of edits.reverse()) this.#text.splice(from, to - from, insert)
      }, origin)
    } catch (error) {
      this.#isStale = true
      onRefused(error)
    } finally {
      this.#writing = undefined
    }
  }

  #textChanged(changes: ChangeSet): void {
    if (changes.empty) return
    const shown = this.#mirror.apply(changes)
    this.#unshown = this.#unshown.compose(shown.map(this.#unwritten))
    this.#unwritten = this.#unwritten.map(shown, true)
  }
}
