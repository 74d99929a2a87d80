// The Tiptap extension: `@sync-daemon/crdt/tiptap`.

import { Extension, type Command, type Editor } from '@tiptap/core'
import type { Command as ProseMirrorCommand } from 'prosemirror-state'

import { checkPresence } from './check.js'
import type { TextHandle } from './handles/text.js'
import { collaboration, redo, undo } from './prosemirror.js'
import type { UniqueIds } from './prosemirror/ids.js'
import { UnknownContent } from './tiptap/placeholders.js'
import { trackPositions } from './tiptap/positions.js'
import type { Presence } from './types.js'

export {
  cursorAt,
  getContent,
  initializeContent,
  isFromCollaboration,
  positionOf,
  setContent,
  type Content,
} from './prosemirror.js'
export { UnknownContent }

export interface CollaborationOptions {
  /** The text that holds the editor's content, such as `doc.text('body')`. It is required. */
  text: TextHandle | undefined
  /** With it, the editor shows the carets of peers, and they see this user's. */
  presence: Presence | undefined
}

declare module '@tiptap/core' {
  interface Commands<ReturnType> {
    crdtCollaboration: {
      /** Reverts the last edit that was made in this editor, and leaves those of others. */
      undo: () => ReturnType
      /** Makes the last edit again that `undo` has reverted. */
      redo: () => ReturnType
    }
  }
}

function historyCommand(command: ProseMirrorCommand): () => Command {
  return () =>
    ({ editor, tr, dispatch }) => {
      if (dispatch === undefined) return command(editor.state)
      // The binding dispatches the change itself, and Tiptap's transaction would no longer fit the document.
      tr.setMeta('preventDispatch', true)
      return command(editor.state, editor.view.dispatch, editor.view)
    }
}

/** The ids that the extension `UniqueID` gives. */
function uniqueIds({ extensionManager, schema }: Editor): UniqueIds | undefined {
  const options = extensionManager.extensions.find(({ name }) => name === 'uniqueID')?.options as
    { attributeName?: string; types?: string[] | 'all' } | undefined
  if (options?.types === undefined) return undefined
  return {
    attribute: options.attributeName ?? 'id',
    types: options.types === 'all' ? Object.keys(schema.nodes) : options.types,
  }
}

/** Binds an editor to a text, with the carets of peers and undo of only this user's edits. It takes the place of `UndoRedo`. */
export const Collaboration = Extension.create<CollaborationOptions>({
  name: 'collaboration',
  // Of commands with one name, that with the lowest priority wins; of key handlers, that with the highest.
  priority: 1,

  addOptions: () => ({ text: undefined, presence: undefined }),

  addCommands: () => ({ undo: historyCommand(undo), redo: historyCommand(redo) }),

  onBeforeCreate() {
    trackPositions(this.editor)
  },

  addExtensions() {
    const { text, presence } = this.options
    if (text === undefined) {
      throw new TypeError(
        'Collaboration needs a text, such as doc.text("body"); in React, mount the editor after the document has opened',
      )
    }
    checkPresence(presence)
    return [
      UnknownContent,
      Extension.create({
        name: 'collaborationPlugins',
        priority: 1000,
        addProseMirrorPlugins() {
          return collaboration(text, { presence }, uniqueIds(this.editor))
        },
      }),
    ]
  },
})
