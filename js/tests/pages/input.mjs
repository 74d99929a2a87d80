// The page of input.test.mjs.
import { Doc, init, open, UndoManager } from '@sync-daemon/crdt'
import { bindInput } from '@sync-daemon/crdt/input'
import { useInput } from '@sync-daemon/crdt/react'
import { createElement, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'

const main = document.querySelector('main')
let root

function Form({ text }) {
  const ref = useInput(text, { onError: error => globalThis.errors.push(error.message) })
  const onChange = ({ target }) => globalThis.changes.push(target.value)
  return createElement('form', { action() {} }, createElement('textarea', { ref, onChange }), createElement('button', null, 'Send'))
}

Object.assign(globalThis, {
  Doc,
  UndoManager,
  bindInput,
  openDoc: open,
  errors: [],
  changes: [],
  ready: init(),

  /** Binds a new, focused element to a text. */
  bind(text, tag = 'textarea') {
    const field = document.createElement(tag)
    main.replaceChildren(field)
    const binding = bindInput(field, text, { onError: error => globalThis.errors.push(error.message) })
    field.focus()
    Object.assign(globalThis, { text, field, binding })
  },

  /** Another replica edits the text `body`, and its edit arrives. */
  remote(edit) {
    const other = globalThis.doc.fork()
    edit(other.text('body'), other)
    globalThis.doc.merge(other)
  },

  /** The value, with `|` for a caret or with brackets around a selection. */
  shown() {
    const { value, selectionStart: start, selectionEnd: end } = globalThis.field
    return value.slice(0, start) + (start === end ? '|' : `[${value.slice(start, end)}]`) + value.slice(end)
  },

  render(text) {
    root ??= createRoot(main)
    flushSync(() => root.render(createElement(StrictMode, null, createElement(Form, { text }))))
    globalThis.field = main.querySelector('textarea')
  },
})
