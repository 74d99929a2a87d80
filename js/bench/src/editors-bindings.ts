// What the editor workloads need from a library, and its implementations for the npm package and Yjs.

import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

import type { AnyExtension } from '@tiptap/core'
import { Collaboration as YjsCollaboration } from '@tiptap/extension-collaboration'

import { Doc } from '../../dist/node.js'
import { Collaboration } from '../../dist/tiptap.js'

// Tiptap comes from the npm package's folder, so that it shares ProseMirror with the binding. Yjs must be the copy that Tiptap loads.
const yjsManifest = createRequire(new URL('../../package.json', import.meta.url)).resolve('yjs/package.json')
const Y = (await import(new URL('dist/yjs.mjs', pathToFileURL(yjsManifest)).href)) as typeof import('yjs')

export interface Replica {
  extension: AnyExtension
  save(): Uint8Array
  /** Runs one edit, and returns its update. */
  record(edit: () => void): Uint8Array
  apply(update: Uint8Array): void
}

/** Makes a replica that is empty, or has a saved document. */
export type Binding = (saved?: Uint8Array) => Replica

function crdt(saved?: Uint8Array): Replica {
  const doc = saved === undefined ? new Doc() : Doc.load(saved)
  return {
    extension: Collaboration.configure({ text: doc.text('body') }),
    save: () => doc.save(),
    record(edit) {
      const { version } = doc
      edit()
      return doc.deltaSince(version)
    },
    apply(update) {
      doc.apply(update)
    },
  }
}

function yjs(saved?: Uint8Array): Replica {
  const doc = new Y.Doc()
  if (saved !== undefined) Y.applyUpdate(doc, saved)
  return {
    extension: YjsCollaboration.configure({ document: doc }),
    save: () => Y.encodeStateAsUpdate(doc),
    record(edit) {
      const updates: Uint8Array[] = []
      const listener = doc.on('update', (update) => updates.push(update))
      edit()
      doc.off('update', listener)
      return Y.mergeUpdates(updates)
    },
    apply(update) {
      Y.applyUpdate(doc, update, 'remote')
    },
  }
}

export const BINDINGS: Record<string, Binding> = { crdt, yjs }
