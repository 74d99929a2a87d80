// Decides when edits pass between an element and its text.

import type { TextHandle } from '../handles/text.js'
import { SurrogateKeys } from '../surrogates.js'
import { coalesce } from '../tasks.js'
import type { Change, Unsubscribe } from '../types.js'
import { Alignment } from './alignment.js'
import { directionOfKey, History, type Direction } from './history.js'
import { applySplice, spliceBetween, splicesBetween, splicesOf, type Splice } from './splices.js'

export type Field = HTMLTextAreaElement | HTMLInputElement

/** Two bindings of one element would each write every keystroke. */
const bound = new WeakSet<Field>()

/** Keeps an element and a text equal. `bindInput` makes one. */
export class InputBinding {
  readonly #element: Field
  readonly #text: TextHandle
  readonly #onError: (error: unknown) => void
  readonly #history: History
  /** An `<input>` would drop line breaks, and so join words. */
  readonly #lineBreak: string
  readonly #subscriptions: Unsubscribe[] = []
  readonly #syncSoon = coalesce(this.#sync.bind(this))
  #alignment: Alignment
  /** The edits that patches have reported since the alignment last caught up with the text. */
  #reported: Splice[] = []
  #composition: 'none' | 'started' | 'written' = 'none'
  #state: 'bound' | 'closed' | 'destroyed' = 'bound'
  #hasSetReadOnly = false
  /** What the element showed before others emptied it, for example by deleting its record. They may undo that. */
  #beforeEmpty: { value: string; start: number; end: number } | undefined

  /** @internal */
  constructor(element: Field, text: TextHandle, onError: (error: unknown) => void) {
    if (bound.has(element)) throw new Error('the element is bound already; destroy that binding first')
    this.#element = element
    this.#text = text
    this.#onError = onError
    this.#history = new History(text)
    this.#lineBreak = element.type === 'textarea' ? '\n' : ' '
    this.#alignment = new Alignment(text.toString(), this.#lineBreak)
    bound.add(element)
    element.value = this.#alignment.value

    if (text.engine.isClosed) this.#handleClose()
    else this.#subscribe()
  }

  /**
   * Vue puts no proxy around an object that has a tag. Private members would be out of a proxy's reach.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return 'InputBinding'
  }

  /** Reverts the last edit that was made in this element, and leaves those of others. Returns whether there was one. */
  undo(): boolean {
    return this.#step('undo')
  }

  /** Restores the last edit that `undo` has reverted. Returns whether there was one. */
  redo(): boolean {
    return this.#step('redo')
  }

  /** Ends the binding. The element keeps its value. */
  destroy(): void {
    if (this.#state === 'destroyed') return
    this.#state = 'destroyed'
    this.#unsubscribe()
    if (this.#hasSetReadOnly) this.#element.readOnly = false
    bound.delete(this.#element)
  }

  #subscribe(): void {
    const element: HTMLElement = this.#element
    const { engine } = this.#text
    this.#subscriptions.push(engine.onChange(this.#handleChange.bind(this)))
    this.#subscriptions.push(engine.onClose(this.#handleClose.bind(this)))
    // The listener does not hear of the rest of a transaction that is open now.
    if (!engine.isSettled) this.#syncSoon()

    this.#listen(element, 'input', (event) => {
      this.#write((event as Partial<InputEvent>).inputType ?? '')
      this.#show()
    })
    this.#listen(element, 'keydown', (event) => {
      if (!event.isComposing) this.#stepInstead(event, directionOfKey(event))
    })
    const surrogates = new SurrogateKeys()
    const insert = (character: string) => {
      // Unlike `setRangeText`, this command respects `readOnly` and `maxLength`, and sends an `input` event.
      // eslint-disable-next-line @typescript-eslint/no-deprecated
      element.ownerDocument.execCommand('insertText', false, character)
    }
    this.#listen(element, 'keypress', (event) => {
      surrogates.handle(event, insert)
    })
    this.#listen(element, 'beforeinput', (event) => {
      if (event.inputType === 'historyUndo') this.#stepInstead(event, 'undo')
      if (event.inputType === 'historyRedo') this.#stepInstead(event, 'redo')
    })
    this.#listen(element, 'compositionstart', () => {
      this.#composition = 'started'
    })
    for (const type of ['compositionend', 'blur'] as const) {
      this.#listen(element, type, () => {
        this.#write('insertCompositionText')
        this.#composition = 'none'
        this.#show()
      })
    }
    // React resets a form after each action. That must not delete the text for everyone.
    this.#listen(
      element.isConnected ? element.getRootNode() : element.ownerDocument,
      'reset',
      ({ target }) => {
        if (target === this.#element.form) this.#element.defaultValue = this.#element.value
      },
    )
  }

  /** It listens in the capture phase, so that the app's own listeners find the edit in the text. */
  #listen<Type extends keyof HTMLElementEventMap>(
    target: EventTarget,
    type: Type,
    listener: (event: HTMLElementEventMap[Type]) => void,
  ): void {
    target.addEventListener(type, listener as EventListener, true)
    this.#subscriptions.push(() => {
      target.removeEventListener(type, listener as EventListener, true)
    })
  }

  #unsubscribe(): void {
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe()
    // The document may be in a transaction now.
    queueMicrotask(this.#history.destroy.bind(this.#history))
  }

  #handleChange(change: Change): void {
    const isOwn = change.source === 'local' && change.origin === this.#history.origin
    if (isOwn || !this.#text.mayBeAffectedBy(change)) return
    for (const splice of splicesOf(change.patches, this.#text.path)) this.#reported.push(splice)
    this.#syncSoon()
  }

  /** Edits of a closed document would be neither stored nor synced. */
  #handleClose(): void {
    this.#composition = 'none'
    // A logout empties the document before it closes it.
    this.#show()
    this.#state = 'closed'
    this.#unsubscribe()
    this.#hasSetReadOnly = !this.#element.readOnly
    this.#element.readOnly = true
  }

  /** The value may have an edit whose `input` event has yet to reach the element, so it is written first. */
  #sync(): void {
    this.#write('')
    this.#show()
  }

  /** Brings the alignment up to date with the text, and returns the edits that it has lacked. */
  #catchUp(): Splice[] {
    const known = this.#alignment.content
    const content = this.#text.toString()
    let splices = this.#reported
    this.#reported = []
    // Patches do not tell what has happened to a text that was replaced, or whose list element has moved.
    if (splices.reduce(applySplice, known) !== content) splices = splicesBetween(known, content)
    for (const splice of splices) this.#alignment.textChanged(splice)
    return splices
  }

  /** Passes the user's edit to the text. If that refuses it, the next `#catchUp` finds the difference, and `#show` reverts it. */
  #write(inputType: string): void {
    const { value, selectionEnd } = this.#element
    if (this.#state !== 'bound' || value === this.#alignment.value) return
    this.#catchUp()
    const edits = this.#alignment.valueChanged(spliceBetween(this.#alignment.value, value, selectionEnd ?? 0))
    try {
      this.#history.beginWrite(inputType, this.#composition === 'written')
      if (this.#composition === 'started') this.#composition = 'written'
      this.#text.engine.transact(() => {
        for (const { from, to, insert } of edits) this.#text.splice(from, to - from, insert)
      }, this.#history.origin)
    } catch (error) {
      this.#onError(error)
    }
  }

  /** Passes the text to the element. The selection stays with its characters, unless `caret` gives an index for it. */
  #show(caret?: number): void {
    // A browser abandons a composition when the value is set.
    if (this.#state !== 'bound' || this.#composition !== 'none') return
    this.#catchUp()
    const element = this.#element
    const old = this.#alignment
    const next = new Alignment(old.content, this.#lineBreak)
    this.#alignment = next
    const restored = this.#beforeEmpty?.value === next.value ? this.#beforeEmpty : undefined
    if (next.value !== '') this.#beforeEmpty = undefined
    if (next.value === element.value) return

    // What others insert at the edge of a selection stays outside it, and what they insert at a caret comes after that.
    const { selectionStart, selectionEnd, selectionDirection, scrollTop, scrollLeft } = element
    const end = caret ?? old.indexAfterPrevious(selectionEnd ?? 0)
    const start = caret ?? Math.min(end, old.indexOfNext(selectionStart ?? 0))
    if (next.value === '')
      this.#beforeEmpty ??= { value: element.value, start: selectionStart ?? 0, end: selectionEnd ?? 0 }
    const { from, to, insert } = spliceBetween(element.value, next.value)
    element.setRangeText(insert, from, to)
    // React watches this property, and would not call `onChange` for a keystroke that restores the last value that it saw.
    element.value = next.value
    const direction = selectionDirection ?? undefined
    if (restored === undefined || caret !== undefined)
      element.setSelectionRange(next.positionOf(start), next.positionOf(end), direction)
    else element.setSelectionRange(restored.start, restored.end, direction)
    element.scrollTop = scrollTop
    element.scrollLeft = scrollLeft
    if (caret === undefined) this.#keepScrollAfterFrame(scrollTop)
  }

  /** Firefox scrolls to a selection that a script has set, and does so just before it renders the next frame. */
  #keepScrollAfterFrame(scrollTop: number): void {
    const element = this.#element
    const { selectionEnd } = element
    element.ownerDocument.defaultView?.requestAnimationFrame(() => {
      // A user who is scrolling does not get that far in one frame, and one who has moved the caret wants to see it.
      const hasJumped = Math.abs(element.scrollTop - scrollTop) > element.clientHeight / 2
      if (hasJumped && element.selectionEnd === selectionEnd) element.scrollTop = scrollTop
    })
  }

  /** Even if there is no step, the browser must not undo in the element. */
  #stepInstead(event: Event, direction: Direction | undefined): void {
    if (direction === undefined) return
    event.preventDefault()
    this.#step(direction)
  }

  #step(direction: Direction): boolean {
    if (this.#state !== 'bound' || this.#composition !== 'none' || this.#element.readOnly) return false
    this.#sync()
    if (!this.#history.step(direction)) return false
    const last = this.#catchUp().at(-1)
    this.#show(last && last.from + last.insert.length)
    return true
  }
}
