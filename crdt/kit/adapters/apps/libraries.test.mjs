// Confirms the faults that docs/fuzzing/known-bugs.md lists for current releases, without the kit. If an upgrade makes one of
// these tests fail, the library has mended that fault, and the page must drop it.
import assert from 'node:assert/strict'
import { test } from 'node:test'

import * as Loro from 'loro-crdt'
import * as Y from 'yjs'

/** @param {number} peer */
function loroDoc(peer) {
  const doc = new Loro.LoroDoc()
  doc.setPeerId(peer)
  return doc
}

test('Yjs: undoing the winner of two concurrent writes deletes the key', () => {
  const [ada, bob] = [new Y.Doc(), new Y.Doc()]
  ada.clientID = 1
  bob.clientID = 2
  ada.getMap('card').set('column', 'todo')
  Y.applyUpdate(bob, Y.encodeStateAsUpdate(ada), 'remote')
  const history = new Y.UndoManager(bob.getMap('card'))
  ada.getMap('card').set('column', 'doing')
  bob.getMap('card').set('column', 'done')
  Y.applyUpdate(bob, Y.encodeStateAsUpdate(ada), 'remote')
  history.undo()
  assert.deepEqual(bob.getMap('card').toJSON(), {})
})

test('Loro: an undo and its redo swap two concurrent siblings', () => {
  const [ada, bob] = [loroDoc(1), loroDoc(2)]
  const history = new Loro.UndoManager(ada, { mergeInterval: 0 })
  for (const [name, doc] of Object.entries({ ada, bob })) {
    doc.getTree('tree').createNode().data.set('name', name)
    doc.commit()
  }
  ada.import(bob.export({ mode: 'update' }))
  const names = () => ada.getTree('tree').roots().map((node) => node.data.get('name'))
  assert.deepEqual(names(), ['ada', 'bob'])
  history.undo()
  history.redo()
  assert.deepEqual(names(), ['bob', 'ada'])
})
