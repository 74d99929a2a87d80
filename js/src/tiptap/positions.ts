// Lets the positions that Tiptap tracks follow their text where the steps of a remote change replace it, as those of a move do.

import type { Editor, MappablePosition } from '@tiptap/core'
import type { Node } from 'prosemirror-model'

import { bindingOf, pluginKey } from '../prosemirror/binding.js'
import type { Cursor } from '../types.js'

export function trackPositions(editor: Editor): void {
  // Early versions of Tiptap 3 do not track positions.
  const { utils } = editor as Partial<Editor>
  if (utils === undefined) return
  const { createMappablePosition, getUpdatedPosition } = utils
  const cursors = new WeakMap<MappablePosition, Cursor | undefined>()

  const cursorAt = (doc: Node, position: number) => {
    const isInText = position >= 0 && position <= doc.content.size && doc.resolve(position).parent.isTextblock
    return isInText ? bindingOf(editor.state)?.cursorAt(doc, position, 'next') : undefined
  }

  utils.createMappablePosition = (position) => {
    const tracked = createMappablePosition(position)
    cursors.set(tracked, cursorAt(editor.state.doc, position))
    return tracked
  }

  utils.getUpdatedPosition = (tracked, tr) => {
    let result = getUpdatedPosition(tracked, tr)
    const cursor = cursors.get(tracked)
    const isRemote = tr.getMeta(pluginKey) !== undefined
    const isReplaced = result.mapResult?.deletedBefore === true || result.mapResult?.deletedAfter === true
    if (isRemote && isReplaced && cursor !== undefined) {
      const position = bindingOf(editor.state)?.positionOf(tr.doc, cursor) ?? result.position.position
      if (position !== result.position.position)
        result = { position: createMappablePosition(position), mapResult: null }
    }
    // While a plugin applies a user's edit, the text does not have it yet.
    const isWritten = isRemote || tr.doc === editor.state.doc
    cursors.set(result.position, isWritten ? cursorAt(tr.doc, result.position.position) : cursor)
    return result
  }
}
