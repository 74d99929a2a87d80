// The page of the CodeMirror tests.
import * as commands from '@codemirror/commands'
import { Compartment, EditorState, Transaction } from '@codemirror/state'
import { EditorView, keymap, ViewPlugin } from '@codemirror/view'
import { Doc, init, open } from '@sync-daemon/crdt'
import { collaboration, redo, undo } from '@sync-daemon/crdt/codemirror'

/** An editor that has a history of its own, as `basicSetup` gives it. */
function mount(text, { doc, presence, extensions = [] } = {}) {
  const setup = [commands.history(), keymap.of([...commands.defaultKeymap, ...commands.historyKeymap])]
  const failOnError = EditorView.exceptionSink.of(error => globalThis.onEditorError(error))
  return new EditorView({ doc, parent: document.querySelector('main'), extensions: [setup, failOnError, extensions, text ? collaboration(text, { presence }) : []] })
}

Object.assign(globalThis, {
  Compartment, Doc, EditorState, EditorView, Transaction, ViewPlugin, collaboration, commands, mount, openDoc: open, redo, undo,
  onEditorError: error => reportError(error),
  shown: view => view.state.doc.toString(),
  tick: () => new Promise(resolve => setTimeout(resolve)),
  ready: init(),
})
