// Calls that are right in Yjs, or nearly right here, fail with an error that names the cause.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, UndoManager } from '@sync-daemon/crdt'
import * as codemirror from '@sync-daemon/crdt/codemirror'
import * as prosemirror from '@sync-daemon/crdt/prosemirror'
import { usePeers, useStatus } from '@sync-daemon/crdt/react'

test('an undo manager refuses a scope and options that it would ignore', () => {
  const doc = new Doc()
  assert.throws(() => new UndoManager(doc.text('body')), /cannot be limited to one container/)
  assert.throws(() => new UndoManager(doc, { trackedOrigins: new Set(['me']) }), /no option "trackedOrigins".*origins/)
})

test('a list refuses several values in one call', () => {
  const doc = new Doc()
  assert.throws(() => doc.list('todo').push('a', 'b'), /make a call for each/)
  assert.deepEqual(doc.toJSON(), {})
})

test('bindings and hooks refuse something else in place of a presence or a document', () => {
  const doc = new Doc()
  for (const { collaboration } of [codemirror, prosemirror]) {
    assert.throws(() => collaboration(doc.text('body'), doc), /options must be an object such as \{ presence \}/)
    assert.throws(() => collaboration(doc.text('body'), { presence: doc }), /presence must be/)
  }
  assert.throws(() => usePeers(doc), /presence must be/)
  assert.throws(() => useStatus(Promise.resolve(doc)), /doc must be an open document/)
})
