// The ProseMirror binding: `@sync-daemon/crdt/prosemirror`.

import { Plugin, type Command, type EditorState, type Transaction } from 'prosemirror-state'
import { DecorationSet, type EditorView } from 'prosemirror-view'

import { checkIndex, checkOptions, checkPresence, wrongType } from './check.js'
import type { Neighbour } from './handles/cursors.js'
import type { TextHandle } from './handles/text.js'
import { Binding, bindingOf, pluginKey, type PluginState, type Shown } from './prosemirror/binding.js'
import { checkText } from './prosemirror/content.js'
import { EditLog } from './prosemirror/edits.js'
import type { UniqueIds } from './prosemirror/ids.js'
import { unknownBlocks } from './prosemirror/stand-ins.js'
import { checkStorable, storableSlice } from './prosemirror/storable.js'
import { SurrogateKeys } from './surrogates.js'
import type { Cursor, Presence } from './types.js'

export { getContent, initializeContent, setContent, type Content } from './prosemirror/content.js'
export { withPlaceholders } from './prosemirror/placeholders.js'

export interface CollaborationOptions {
  /** With it, the editor shows the carets of peers, and they see this user's. */
  presence?: Presence | undefined
}

/** Inserts text as ProseMirror does for a key, so that input rules see it. */
function typeText(view: EditorView, text: string): void {
  const { from, to } = view.state.selection
  const insert = () => view.state.tr.insertText(text).scrollIntoView()
  const isHandled = view.someProp('handleTextInput', (handle) => handle(view, from, to, text, insert))
  if (isHandled !== true) view.dispatch(insert())
}

/** A cursor for a position in an editor, such as an end of a comment. It can be stored, and follows its neighbour through all edits and moves. */
export function cursorAt(state: EditorState, position: number, neighbour: Neighbour = 'next'): Cursor {
  const binding = bindingOf(state)
  if (binding === undefined)
    throw new TypeError('cursorAt needs the state of a mounted editor that has the collaboration plugins')
  if (!['previous', 'next'].includes(neighbour))
    throw wrongType('neighbour', '"previous" or "next"', neighbour)
  return binding.cursorAt(state.doc, state.doc.resolve(checkIndex(position, 'position')).pos, neighbour)
}

/** The position of a cursor in an editor; undefined if it belongs to another text or to edits that have not arrived, or if the editor is not mounted. */
export function positionOf(state: EditorState, cursor: Cursor): number | undefined {
  return bindingOf(state)?.positionOf(state.doc, cursor)
}

/** Whether a transaction shows a change of the text or of the peers' carets, and is not an edit in this editor. */
export function isFromCollaboration(tr: Transaction): boolean {
  return tr.getMeta(pluginKey) !== undefined
}

function historyCommand(command: 'undo' | 'redo'): Command {
  return (state, dispatch, view) => {
    const binding = view === undefined ? bindingOf(state) : pluginKey.getState(state)?.bindings.get(view)
    if (binding === undefined) return false
    return dispatch === undefined ? binding.can(command) : binding.run(command)
  }
}

/** Reverts the last edit that was made in this editor, and leaves those of others. */
export const undo = historyCommand('undo')

/** Makes the last edit again that `undo` has reverted. */
export const redo = historyCommand('redo')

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
export function collaboration(text: TextHandle, options?: CollaborationOptions): Plugin[]
/** @internal */
export function collaboration(
  text: TextHandle,
  options: CollaborationOptions,
  // eslint-disable-next-line @typescript-eslint/unified-signatures -- the declarations leave this signature out
  ids: UniqueIds | undefined,
): Plugin[]
export function collaboration(
  text: TextHandle,
  options: CollaborationOptions = {},
  ids?: UniqueIds,
): Plugin[] {
  checkText(text)
  const presence = checkPresence(checkOptions(options, ['presence']).presence)
  const bindings = new Map<EditorView, Binding>()
  const edits = new EditLog()

  const refuseHiddenContent = (view: EditorView, event: Event): boolean => {
    if (bindings.get(view)?.selectsHiddenContent !== true) return false
    event.preventDefault()
    console.warn(
      'The selection cannot be cut or dragged, because it has content that the schema of this editor does not know.',
    )
    return true
  }

  const surrogates = new SurrogateKeys()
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
      if (!tr.docChanged || isFromCollaboration(tr) || bindings.size === 0) return true
      if (
        pluginKey.getState(state)?.isPassive === true &&
        ![...bindings.keys()].some((view) => view.state === state)
      )
        return false
      checkStorable(tr.doc, tr.before)
      return true
    },

    view(view) {
      const binding = bindings.get(view) ?? new Binding(view, text, { presence, ids }, edits)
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
            if (!binding.isAttached && bindings.get(view) === binding && bindings.delete(view))
              binding.destroy()
          })
        },
      }
    },

    props: {
      decorations: (state) => pluginKey.getState(state)?.carets,
      editable: () => text.path !== undefined,
      transformPasted: storableSlice,
      handleKeyDown(view, event) {
        const isMisdirected =
          ['Backspace', 'Delete', 'Enter'].includes(event.key) && bindings.get(view)?.isDisplaced === true
        return isMisdirected || runFor(event, commandForKey(event), view)
      },
      handleKeyPress: (view, event) => surrogates.handle(event, typeText.bind(undefined, view)),
      // Dragged blocks are moved, but dragged text is deleted and inserted again.
      handleDrop: (view, event, _slice, isMove) =>
        isMove && view.state.selection.$from.parent.inlineContent && refuseHiddenContent(view, event),
      handleDOMEvents: {
        beforeinput: (view, event) =>
          runFor(event, { historyUndo: undo, historyRedo: redo }[event.inputType], view),
        cut: refuseHiddenContent,
        focus(view) {
          bindings.get(view)?.sync()
        },
      },
    },
  })
  return [plugin, unknownBlocks()]
}
