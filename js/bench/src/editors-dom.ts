// Gives editors a DOM. Import it before any editor library, because they inspect the DOM as they load.

import { JSDOM } from 'jsdom'

const { window } = new JSDOM('<!doctype html>', { pretendToBeVisual: true })

Object.defineProperty(globalThis, 'navigator', { value: window.navigator, configurable: true })
for (const name of Object.getOwnPropertyNames(window)) {
  if (!name.startsWith('_') && !(name in globalThis))
    Object.defineProperty(globalThis, name, { get: (): unknown => window[name], configurable: true })
}

// jsdom has no layout, so there is nothing to measure or to scroll.
Object.assign(window.Range.prototype, {
  getClientRects: () => [],
  getBoundingClientRect: () => new DOMRect(),
})
window.scrollBy = () => undefined
