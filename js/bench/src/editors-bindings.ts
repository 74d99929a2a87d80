// What the editor workloads need from a library, and its implementations for the npm package and Yjs.

import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

import type { AnyExtension } from '@tiptap/core'
import { Collaboration as YjsCollaboration } from '@tiptap/extension-collaboration'
import type { Schema } from '@tiptap/pm/model'
import { yXmlFragmentToProseMirrorRootNode } from '@tiptap/y-tiptap'

import { Doc } from '../../dist/node.js'
import { Collaboration, getContent } from '../../dist/tiptap.js'

// Tiptap comes from the npm package's folder, so that it shares ProseMirror with the binding. Yjs must be the copy that Tiptap loads.
const yjsManifest = createRequire(new URL('../../package.json', import.meta.url)).resolve('yjs/package.json')
const Y = (await import(new URL('dist/yjs.mjs', pathToFileURL(yjsManifest)).href)) as typeof import('yjs')

export interface Replica {
  extension: AnyExtension
  save(): Uint8Array
  /** The JSON of the content, without an editor. */
  read(schema: Schema): unknown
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
    read: (schema) => getContent(doc.text('body'), schema),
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
  // 15 of 16 random ids take five bytes. The others would make the size of the updates vary between runs.
  doc.clientID = (doc.clientID | (1 << 28)) >>> 0
  if (saved !== undefined) Y.applyUpdate(doc, saved)
  return {
    extension: YjsCollaboration.configure({ document: doc }),
    save: () => Y.encodeStateAsUpdate(doc),
    read: (schema): unknown =>
      yXmlFragmentToProseMirrorRootNode(doc.getXmlFragment('default'), schema).toJSON(),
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
