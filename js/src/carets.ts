// Carets and selections in presence, for all editors. A peer's state comes from another program, so each field is checked.

import { UNWRITTEN } from './handles/cursors.js'
import type { TextHandle } from './handles/text.js'
import type { Presence } from './types.js'

/** A peer's selection. `anchor` and `head` are positions in the text, and `color` is safe to put in a style. */
export interface RemoteSelection {
  id: string
  name: string
  color: string
  anchor: number
  head: number
}

/** A text, or a view of one that counts its positions in another way. */
type Positions = Pick<TextHandle, 'location' | 'engine' | 'cursor' | 'position'>

const DEFAULT_NAME = 'Anonymous'
const DEFAULT_COLORS = [
  '#c2255c',
  '#9c36b5',
  '#6741d9',
  '#1971c2',
  '#0c8599',
  '#2b8a3e',
  '#d9480f',
  '#e03131',
]
/** The first 100 characters. */
const NAME = /^.{0,100}/su
/** A hex colour, a keyword, or a colour function of plain numbers. None of them can end a declaration or load a URL. */
const COLOR =
  /^(?:#(?:[\da-f]{3,4}|[\da-f]{6}|[\da-f]{8})|[a-z]{3,20}|(?:rgba?|hsla?|hwb|(?:ok)?l(?:ab|ch))\([\w .,%/+-]{1,100}\))$/i

/** For each peer, the last selection that had a place in its text. */
const lastLocated = new WeakMap<Presence, Map<string, Record<string, unknown>>>()

function fieldsOf(value: unknown): Record<string, unknown> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}

function nameOf(name: unknown): string {
  const shown = typeof name === 'string' ? NAME.exec(name.trim())?.[0] : undefined
  return shown === undefined || shown === '' ? DEFAULT_NAME : shown
}

/** A peer without a valid colour gets one by its id, so that everyone sees it in the same one. */
function colorOf(color: unknown, id: string): string {
  const given = typeof color === 'string' ? color.trim() : ''
  if (COLOR.test(given) && (typeof CSS === 'undefined' || CSS.supports('color', given))) return given
  const sum = Array.from(id).reduce((total, character) => total + character.charCodeAt(0), 0)
  return DEFAULT_COLORS[sum % DEFAULT_COLORS.length] ?? 'gray'
}

function locate(
  text: Positions,
  selection: Record<string, unknown>,
): { anchor: number; head: number } | undefined {
  if (typeof selection.anchor !== 'string' || typeof selection.head !== 'string') return undefined
  const hasOtherName = selection.text !== undefined && selection.text !== text.location
  // Handles from before and after a move have different names for one text. Then the cursors tell which text is meant.
  if (hasOtherName && (selection.anchor === UNWRITTEN || !text.engine.raw.hasMoves())) return undefined
  const [anchor, head] = [text.position(selection.anchor), text.position(selection.head)]
  return anchor === undefined || head === undefined ? undefined : { anchor, head }
}

/**
 * The selections that the peers have in this text. A selection often arrives before the edits that it refers to. Until they
 * follow, the peer's previous one stands in for it, so that the caret of someone who types does not flicker.
 */
export function remoteSelections(text: Positions, presence: Presence): RemoteSelection[] {
  const peers = presence.peers()
  const previous = new Map([...(lastLocated.get(presence) ?? [])].filter(([id]) => peers.has(id)))
  lastLocated.set(presence, previous)
  return [...peers].flatMap(([id, state]) => {
    const [selection, user] = [fieldsOf(fieldsOf(state).selection), fieldsOf(fieldsOf(state).user)]
    const last = previous.get(id) ?? {}
    let range = locate(text, selection)
    if (range !== undefined) previous.set(id, selection)
    else if (selection.text !== undefined && selection.text === last.text) range = locate(text, last)
    return range === undefined
      ? []
      : [{ id, name: nameOf(user.name), color: colorOf(user.color, id), ...range }]
  })
}

/** Shows this user's selection to the peers. A range does not grow when others type at its edges. */
export function publishSelection(text: Positions, presence: Presence, anchor: number, head: number): void {
  const cursor = (index: number, other: number) => text.cursor(index, index < other ? 'next' : 'previous')
  // The cursor of an unwritten text fits every text, so the selection also names the one that it is in.
  const selection = { text: text.location, anchor: cursor(anchor, head), head: cursor(head, anchor) }
  const shown = fieldsOf(presence.get().selection)
  if (Object.entries(selection).some(([field, value]) => shown[field] !== value))
    presence.update({ selection })
}

/** Takes this user's selection away from the peers, unless it has moved on to another text. */
export function withdrawSelection(text: Positions, presence: Presence): void {
  if (fieldsOf(presence.get().selection).text === text.location) presence.update({ selection: undefined })
}

/** The inline style of the range that a peer has selected. */
export function selectionStyle({ color }: Pick<RemoteSelection, 'color'>): string {
  return `background-color: color-mix(in srgb, ${color} 25%, transparent)`
}

/** A caret with a label, which takes no space in its line. It needs no style sheet. */
export function caretElement(
  { name, color }: Pick<RemoteSelection, 'name' | 'color'>,
  owner = document,
): HTMLElement {
  const label = owner.createElement('span')
  label.className = 'crdt-caret-label'
  label.textContent = name
  // The second `color` chooses black or white by the lightness of the background, in browsers that can.
  label.style.cssText = `position: absolute; bottom: 100%; left: -1px; z-index: 1; max-width: 12em; padding: 0 3px; overflow: hidden;
    border-radius: 3px 3px 3px 0; font: 600 10px/1.3 system-ui, sans-serif; white-space: nowrap; text-overflow: ellipsis; text-indent: 0;
    background-color: ${color}; color: white; color: lch(from ${color} calc((65 - l) * 1000) 0 0)`

  const caret = owner.createElement('span')
  caret.className = 'crdt-caret'
  caret.setAttribute('aria-hidden', 'true')
  caret.style.cssText = `position: relative; margin: 0 -1px; border-left: 2px solid ${color}; pointer-events: none; user-select: none`
  // The word joiner gives the caret the height of the line, and keeps the line from breaking at it.
  caret.append('\u2060', label)
  return caret
}
