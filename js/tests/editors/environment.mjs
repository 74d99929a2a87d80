// Gives editors a DOM and a clock that stands still. Import it before any editor library, because they inspect the DOM as they load.
import { JSDOM } from 'jsdom'

const { window } = new JSDOM('<!doctype html>', { pretendToBeVisual: true })

Object.defineProperty(globalThis, 'navigator', { value: window.navigator, configurable: true })
for (const name of Object.getOwnPropertyNames(window)) {
  if (!name.startsWith('_') && !(name in globalThis)) Object.defineProperty(globalThis, name, { get: () => window[name], configurable: true })
}

// jsdom has no layout, so there is nothing to measure or to scroll.
window.Range.prototype.getClientRects = () => []
window.Range.prototype.getBoundingClientRect = () => new window.DOMRect()
window.scrollBy = () => {}
globalThis.ClipboardEvent ??= class extends window.Event {}

// The time decides which edits form one undo step and which of two concurrent writes wins, so only the tests may advance it.
const START = Date.UTC(2030, 0, 1)
let now = START
Date.now = () => now

export function resetClock() {
  now = START
}

/** Advances the clock. By default, it advances far enough for the next edit to be an undo step of its own. */
export function pause(ms = 1000) {
  now += ms
}
