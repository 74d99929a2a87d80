// The ProseMirror binding: `@sync-daemon/crdt/prosemirror`.

import { Plugin, type Command, type Transaction } from 'prosemirror-state'
import { DecorationSet, type EditorView } from 'prosemirror-view'

import { checkOptions, checkPresence, wrongType } from './check.js'
import { TextHandle } from './handles/text.js'
import { Binding, pluginKey, type PluginState, type Shown } from './prosemirror/binding.js'
import { EditLog } from './prosemirror/edits.js'
import type { Presence } from './types.js'

export interface CollaborationOptions {
  /** With it, the editor shows the carets of peers, and they see this user's. */
  presence?: Presence | undefined
}

/** Whether a transaction shows a change of the text or of the peers' carets, and is not an edit in this editor. */
export function isFromCollaboration(tr: Transaction): boolean {
  return tr.getMeta(pluginKey) !== undefined
}

function historyCommand(command: 'undo' | 'redo'): Command {
  return (state, dispatch, view) => {
    const bindings = pluginKey.getState(state)?.bindings
    const binding = view === undefined ? [...(bindings?.values() ?? [])].at(-1) : bindings?.get(view)
    if (binding === undefined) return false
    return dispatch === undefined ? binding.can(command) : binding.run(command)
  }
}

/** Reverts the last edit that was made in this editor, and leaves those of others. */
export const undo: Command = historyCommand('undo')

/** Makes the last edit again that `undo` has reverted. */
export const redo: Command = historyCommand('redo')

function commandForKey(event: KeyboardEvent): Command | undefined {
  const isApple = /Mac|iPhone|iPad/.test(navigator.userAgent)
  if (event.altKey || event.metaKey !== isApple || event.ctrlKey === isApple) return undefined
  // In a layout without Latin letters, the place of the key counts.
  const letter = (/^[ -~]$/.test(event.key) ? event.key : event.code.replace('Key', '')).toLowerCase()
  if (letter === 'z') return event.shiftKey ? redo : undo
  return letter === 'y' && !event.shiftKey ? redo : undefined
}

/** Returns true even if there is nothing to undo, so that the browser does not use its own history. */
function runFor(event: Event, command: Command | undefined, view: EditorView): boolean {
  if (command === undefined) return false
  event.preventDefault()
  if (view.editable) command(view.state, view.dispatch, view)
  return true
}

/**
 * The plugins that bind an editor to a text: they show it in place of the editor's own document, write each edit to it, draw the
 * carets of peers, and handle the keys for undo and redo. Use them instead of `prosemirror-history`.
 */
export function collaboration(text: TextHandle, options: CollaborationOptions = {}): Plugin[] {
  if (!(text instanceof TextHandle)) throw wrongType('text', 'a text of a document, such as doc.text("body")', text)
  const presence = checkPresence(checkOptions(options, ['presence']).presence)
  const bindings = new Map<EditorView, Binding>()
  const edits = new EditLog()

  const plugin = new Plugin<PluginState>({
    key: pluginKey,
    state: {
      init: () => ({ bindings, carets: DecorationSet.empty, isPassive: false }),
      apply(tr, { carets, isPassive }) {
        const shown = tr.getMeta(pluginKey) as Shown | undefined
        if (shown === undefined) edits.record(tr)
        if (tr.getMeta('appendedTransaction') === undefined) isPassive = shown !== undefined || !tr.docChanged
        return { bindings, carets: shown?.carets ?? carets.map(tr.mapping, tr.doc), isPassive }
      },
    },

    // Other plugins may append edits only to an edit by this user. Otherwise each replica would write the same repair, and merely
    // looking at a document would change it. An appended transaction is one that applies to a state which no view has yet.
    filterTransaction(tr, state) {
      if (!tr.docChanged || pluginKey.getState(state)?.isPassive !== true) return true
      return bindings.size === 0 || [...bindings.keys()].some((view) => view.state === state)
    },

    view(view) {
      const binding = bindings.get(view) ?? new Binding(view, text, presence, edits)
      bindings.set(view, binding)
      binding.attach()
      return {
        update() {
          binding.sync()
        },
        destroy() {
          binding.detach()
          // ProseMirror destroys and creates the views of all plugins when one is added, and the undo steps must outlast that.
          queueMicrotask(() => {
            if (!binding.isAttached && bindings.get(view) === binding && bindings.delete(view)) binding.destroy()
          })
        },
      }
    },

    props: {
      decorations: (state) => pluginKey.getState(state)?.carets,
      editable: () => text.path !== undefined,
      handleKeyDown: (view, event) => runFor(event, commandForKey(event), view),
      handleDOMEvents: {
        beforeinput: (view, event) => runFor(event, { historyUndo: undo, historyRedo: redo }[event.inputType], view),
        focus(view) {
          bindings.get(view)?.sync()
        },
      },
    },
  })
  return [plugin]
}
