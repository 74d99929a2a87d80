// The page of the React tests.
import { Doc, init, open } from '@sync-daemon/crdt'
import * as hooks from '@sync-daemon/crdt/react'
import { createElement, StrictMode, useLayoutEffect } from 'react'
import { flushSync } from 'react-dom'
import { createRoot, hydrateRoot } from 'react-dom/client'
import { Notes } from './react-notes.mjs'

const main = document.querySelector('main')
const strict = (component, props) => createElement(StrictMode, null, createElement(component, props))
let root

Object.assign(globalThis, {
  ...hooks, Doc, Notes, flushSync, openDoc: open, useLayoutEffect,
  render(component, props) {
    root ??= createRoot(main)
    flushSync(() => root.render(strict(component, props)))
    return main.textContent
  },
  hydrate(html, component, props) {
    main.innerHTML = html
    root = hydrateRoot(main, strict(component, props))
  },
  ready: init(),
})
