// The view plugin that draws the selections of peers, and publishes that of the user.

import { RangeSet, StateEffect, type Range } from '@codemirror/state'
import {
  Decoration,
  WidgetType,
  type DecorationSet,
  type EditorView,
  type PluginValue,
  type ViewUpdate,
} from '@codemirror/view'

import {
  caretElement,
  publishSelection,
  remoteSelections,
  selectionStyle,
  withdrawSelection,
  type RemoteSelection,
} from '../carets.js'
import { isEqual } from '../equal.js'
import type { TextHandle } from '../handles/text.js'
import type { Presence, Unsubscribe } from '../types.js'
import type { Link } from './link.js'
import type { Sync } from './sync.js'

const redraw = StateEffect.define<DecorationSet>()

class Caret extends WidgetType {
  readonly #peer: RemoteSelection

  constructor(peer: RemoteSelection) {
    super()
    this.#peer = peer
  }

  override eq(other: Caret): boolean {
    return this.#peer.name === other.#peer.name && this.#peer.color === other.#peer.color
  }

  toDOM(view: EditorView): HTMLElement {
    return caretElement(this.#peer, view.dom.ownerDocument)
  }
}

function decorate(peer: RemoteSelection, link: Link): Range<Decoration>[] {
  const [anchor, head] = [link.positionOf(peer.anchor), link.positionOf(peer.head)]
  const caret = Decoration.widget({ widget: new Caret(peer), side: 1 }).range(head)
  if (anchor === head) return [caret]
  const mark = Decoration.mark({ class: 'crdt-selection', attributes: { style: selectionStyle(peer) } })
  return [caret, mark.range(Math.min(anchor, head), Math.max(anchor, head))]
}

export class Carets implements PluginValue {
  readonly #view: EditorView
  readonly #text: TextHandle
  readonly #presence: Presence
  readonly #sync: Sync
  readonly #subscriptions: Unsubscribe[]
  #decorations = Decoration.none
  /** The selection that this editor published last. Another editor of the same text may have replaced it since. */
  #published: unknown
  #isScheduled = false
  #isDestroyed = false

  constructor(view: EditorView, text: TextHandle, presence: Presence, sync: Sync) {
    this.#view = view
    this.#text = text
    this.#presence = presence
    this.#sync = sync
    const schedule = this.#schedule.bind(this)
    // A peer's selection can arrive before the edits that it refers to.
    this.#subscriptions = [presence.subscribe(schedule), text.engine.onUpdate(schedule)]
  }

  get decorations(): DecorationSet {
    return this.#decorations
  }

  update(update: ViewUpdate): void {
    for (const { changes, effects } of update.transactions) {
      this.#decorations = this.#decorations.map(changes)
      for (const effect of effects) if (effect.is(redraw)) this.#decorations = effect.value
    }
    if (update.docChanged || update.selectionSet || update.focusChanged) this.#schedule()
  }

  destroy(): void {
    this.#isDestroyed = true
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    if (isEqual(this.#presence.get().selection, this.#published))
      withdrawSelection(this.#text, this.#presence)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      this.#sync.flush()
      if (this.#isDestroyed) return
      this.#draw()
      if (this.#view.hasFocus) this.#publish()
    })
  }

  #draw(): void {
    const ranges = remoteSelections(this.#text, this.#presence).flatMap((peer) =>
      decorate(peer, this.#sync.link),
    )
    const decorations = Decoration.set(ranges, true)
    if (!RangeSet.eq([decorations], [this.#decorations]))
      this.#view.dispatch({ effects: redraw.of(decorations), filter: false })
  }

  #publish(): void {
    const { anchor, head } = this.#view.state.selection.main
    const { link } = this.#sync
    publishSelection(this.#text, this.#presence, link.indexOf(anchor), link.indexOf(head))
    this.#published = this.#presence.get().selection
  }
}
