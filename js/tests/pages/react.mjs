// The page of the React tests.
import { Doc, init, open, schema, UndoManager } from '@sync-daemon/crdt'
import * as hooks from '@sync-daemon/crdt/react'
import { createElement, memo, StrictMode, useLayoutEffect } from 'react'
import { flushSync } from 'react-dom'
import { createRoot, hydrateRoot } from 'react-dom/client'
import { Notes } from './react-notes.mjs'

const main = document.querySelector('main')
const strict = (component, props) => createElement(StrictMode, null, createElement(component, props))
let root

Object.assign(globalThis, {
  ...hooks, Doc, Notes, UndoManager, createElement, flushSync, memo, openDoc: open, s: schema, useLayoutEffect,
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
