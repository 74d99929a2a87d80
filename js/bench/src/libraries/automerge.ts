import assert from 'node:assert/strict'

import * as Automerge from '@automerge/automerge'

import type { Editor, Field, Library, Replica } from '../library.js'

type Content = { text: string; list: unknown[]; map: Record<string, unknown> }

/** All replicas must start from the same change that creates the containers. */
const EMPTY = Automerge.save(Automerge.from<Content>({ text: '', list: [], map: {} }))

/** A plain string would become a collaborative text, which costs more than the strings of the other libraries. */
function stored(value: Field): unknown {
  if (typeof value === 'object')
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, stored(field)]))
  return typeof value === 'string' ? new Automerge.ImmutableString(value) : value
}

function editorOf(draft: Content): Editor {
  return {
    splice(index, length, inserted) {
      Automerge.splice(draft, ['text'], index, length, inserted)
    },
    insertItems(index, items) {
      Automerge.insertAt(draft.list, index, ...items.map(stored))
    },
    put(key, value) {
      draft.map[key] = stored(value)
    },
  }
}

function load(bytes: Uint8Array): Replica {
  let doc = Automerge.load<Content>(bytes)
  return {
    edit(edits) {
      doc = Automerge.change(doc, (draft) => {
        edits(editorOf(draft))
      })
    },
    send(edits) {
      this.edit(edits)
      return Automerge.getLastLocalChange(doc) ?? assert.fail('Automerge has made no change')
    },
    receive(updates) {
      doc = Automerge.applyChanges(doc, updates)[0]
    },
    save: () => Automerge.save(doc),
    read: (container) => doc[container],
  }
}

export const library: Library = { create: () => load(EMPTY), load }
