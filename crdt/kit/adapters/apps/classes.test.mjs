// Calls the base classes as the kit does, without the kit.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'

import * as Automerge from '@automerge/automerge'
import * as Loro from 'loro-crdt'
import * as Y from 'yjs'

import * as crdt from '../../../../js/dist/node.js'
import { App, automergeApp, BrokenInvariant, docApp, loroApp, yjsApp } from './crdt-fuzz-apps.mjs'

const FIRST = { oneOf: (items) => items[0] }
const LAST = { oneOf: (items) => items.at(-1) }

const LIBRARIES = {
  Yjs: { Base: yjsApp(Y), push: (doc, list, item) => doc.getArray(list).push([item]) },
  Automerge: { Base: automergeApp(Automerge), push: (doc, list, item) => doc[list].push(item) },
  Loro: { Base: loroApp(Loro), push: (doc, list, item) => doc.getList(list).push(item) },
  Doc: { Base: docApp(crdt), push: (doc, list, item) => doc.list(list).push(item) },
}

for (const [library, { Base, push }] of Object.entries(LIBRARIES)) {
  class Log extends Base {
    static initial = { items: ['first'], notes: [], nested: { list: [{ n: 1 }] }, title: 'log' }
    static actions = { add: [], stamp: [] }

    add() {
      push(this.doc, 'items', this.newId())
    }

    stamp() {
      push(this.doc, 'items', Date.now())
    }
  }

  class RepairedLog extends Log {
    static options = { repairs: true }

    onReceive() {
      push(this.doc, 'notes', this.view().items.length)
    }
  }

  describe(library, () => {
    test('replicas share the initial content', () => {
      const [ada, bob] = [new Log(0), new Log(1)]
      assert.deepEqual(ada.view(), Log.initial)
      ada.edit(1, ['add'])
      bob.edit(1, ['add'])
      ada.applyDelta(bob.deltaSince(ada.version()))
      bob.mergeState(ada.exportState())
      assert.deepEqual(ada.view().items.toSorted(), ['0-1', '1-1', 'first'])
      assert.deepEqual(bob.view(), ada.view())
    })

    test('the same calls give the same bytes, with the simulated clock', () => {
      const { now } = Date
      const twins = [new Log(0), new Log(0)]
      for (const twin of twins) twin.edit(5000, ['stamp'])
      assert.deepEqual(twins[0].view().items, ['first', 5000])
      assert.deepEqual(twins[0].exportState(), twins[1].exportState())
      assert.equal(Date.now, now)
    })

    test('a restart keeps the content, and repeats no id', () => {
      const before = new Log(3)
      before.edit(1, ['add'])
      const saved = before.save()
      before.disposeReplica()
      const after = Log.load(saved)
      after.edit(2, ['add'])
      assert.deepEqual(after.view().items, ['first', '3-1', '3-2'])
    })

    test('the hook runs only for an update that changes something, and its edits reach others', () => {
      const [ada, bob] = [new Log(0), new RepairedLog(1)]
      ada.edit(1, ['add'])
      bob.mergeState(ada.exportState())
      bob.mergeState(ada.exportState())
      ada.applyDelta(bob.deltaSince(ada.version()))
      assert.deepEqual(ada.view().notes, [2])
    })

    if (library === 'Automerge') return

    test('undo reverts one action, and neither a repair nor the initial content', () => {
      class Undoable extends RepairedLog {
        static undo = true
      }
      const [ada, bob] = [new Log(0), new Undoable(1)]
      // The clock goes back, which must not join the two steps.
      bob.edit(9000, ['add'])
      bob.edit(1000, ['add'])
      ada.edit(1, ['add'])
      bob.mergeState(ada.exportState())
      bob.edit(1000, ['undo'])
      assert.deepEqual(bob.view().items.toSorted(), ['0-1', '1-1', 'first'])
      bob.edit(1000, ['undo'])
      bob.edit(1000, ['undo'])
      assert.deepEqual(bob.view(), { ...Log.initial, items: ['first', '0-1'], notes: [4] })
    })
  })
}

/** A small app, with other static fields and methods. */
function appWith(statics, methods = {}, Base = yjsApp(Y)) {
  class Notes extends Base {
    static initial = { notes: [] }
    static actions = { add: [['a']] }

    add() {}
  }
  Object.assign(Notes.prototype, methods)
  return Object.assign(Notes, statics)
}

test('the choices for an argument follow from the view and the earlier arguments', () => {
  const Notes = appWith({ initial: { notes: ['x', 'y'] }, actions: { add: [Object.keys, (view, list) => view[list]] } })
  assert.deepEqual(new Notes(0).command(LAST), ['add', 'notes', 'y'])
})

test('an action without choices is skipped', () => {
  const Notes = appWith({ actions: { add: [({ notes }) => notes] } }, { add: () => assert.fail('it has run') })
  const app = new Notes(0)
  assert.deepEqual(app.command(FIRST), ['(skip)', 'add'])
  app.edit(0, app.command(FIRST))
})

test('the stack of a broken invariant starts in the app', () => {
  const app = new (appWith({}))(0)
  const startsHere = (error) => error instanceof BrokenInvariant && error.stack.split('\n')[1].includes('classes.test.mjs')
  assert.throws(() => app.expect(false, 'a rule'), startsHere)
})

test('the new ids of restored tree nodes do not break the law of redo', () => {
  const loroTree = { initial: (doc) => doc.getTree('tree'), undo: true }
  const LoroTree = appWith(loroTree, { add() { this.doc.getTree('tree').createNode().createNode() } }, loroApp(Loro))
  const DocTree = appWith({ undo: true }, { add() { this.doc.tree('tree').create() } }, docApp(crdt))
  for (const app of [new LoroTree(0), new DocTree(0)]) {
    app.edit(1, ['add'])
    app.edit(2, ['undo and redo'])
    assert.equal(app.view().tree.length, 1)
  }
})

test('a Doc is declared, and takes a shape, a schema or a function', () => {
  const { schema: s } = crdt
  const initial = { cards: [{ id: 1, notes: 'a' }] }
  const schema = s.declared(s.object({ cards: s.list(s.object({ id: s.number(), notes: s.text() })) }))
  const shape = { text: ['/cards/*/notes'] }
  function add() {
    this.doc.list('cards').map(0).text('notes').insert(1, 'b')
    this.doc.list('cards').delete(0)
  }
  for (const statics of [{ initial, shape }, { initial, shape: schema }, { initial: (doc) => doc.reconcile(initial, shape) }]) {
    const app = new (appWith(statics, { add }, docApp(crdt)))(0)
    app.edit(1, ['add'])
    assert.deepEqual(app.doc.trash.list().map(({ value }) => value), [{ id: 1, notes: 'ab' }])
  }
})

test('the view of a Doc has the defaults of its schema', () => {
  const { schema: s } = crdt
  const shape = s.declared(s.object({ rooms: s.list(s.object({ id: s.number(), seats: s.number(2) })) }))
  const app = new (appWith({ initial: { rooms: [{ id: 1 }] }, shape }, {}, docApp(crdt)))(0)
  assert.deepEqual(app.view(), { rooms: [{ id: 1, seats: 2 }] })
})

describe('a mistake gets a clear error', () => {
  const Notes = appWith({})
  const mistakes = [
    [/needs the result of import \* as Y/, () => yjsApp(Y.Doc)],
    [/needs the result of import \* as crdt/, () => docApp(Y)],
    [/extend the result of yjsApp/, () => class extends App {}],
    [/must call super\(replica\)/, () => class extends Notes { constructor() { super() } }],
    [/must list its actions/, () => appWith({ actions: ['add'] })],
    [/lists the action drop, but has no such method/, () => appWith({ actions: { drop: [] } })],
    [/the kit uses the name edit/, () => appWith({ actions: { edit: [] } }, { edit() {} })],
    [/the kit uses the name merge/, () => appWith({ actions: { merge: [] } }, { merge() {} })],
    [/needs a list of values or a function for each argument/, () => appWith({ actions: { add: ['a', 'b'] } })],
    [/has no choices for argument 2/, () => appWith({}, { add: (list, item) => [list, item] })],
    [/argument 1 of add must return a list, not undefined/, () => appWith({ actions: { add: [(view) => view.missing] } })],
    [/add must not be async/, () => appWith({}, { async add() {} })],
    [/undo must be static/, () => class extends Notes { undo = true }],
    [/must not have a field doc/, () => class extends Notes { doc = new Y.Doc() }],
    [/initial must be static/, () => appWith({}, { initial() {} })],
    [/initial must be a plain object/, () => appWith({ initial: [] })],
    [/initial.count is a root/, () => appWith({ initial: { count: 0 } })],
    [/invariant gets no arguments/, () => appWith({}, { invariant: (view) => view })],
    [/repairs: true/, () => appWith({}, { onReceive() {} })],
    [/call it onReceive/, () => appWith({}, { onRecieve() {} })],
    [/expect needs the result of a condition/, () => appWith({}, { add() { this.expect('a rule', false) } })],
    [/only docApp takes a shape/, () => appWith({ shape: {} })],
    [/Automerge has no undo/, () => appWith({ undo: true }, {}, automergeApp(Automerge))],
    [/uses the root tags/, () => appWith({}, { add() { this.doc.getArray('tags').push([1]) } })],
    [/uses the root labels/, () => appWith({}, { add() { this.doc.getList('labels').push(1) } }, loroApp(Loro))],
    [/notes is no MovableList/, () => appWith({}, { add() { this.doc.getMovableList('notes').push(1) } }, loroApp(Loro))],
  ]
  for (const [message, define] of mistakes) {
    test(message.source, () => {
      function use() {
        const app = new (define())(0)
        app.edit(0, app.command(FIRST))
      }
      assert.throws(use, { name: 'AppMistake', message })
    })
  }
})
