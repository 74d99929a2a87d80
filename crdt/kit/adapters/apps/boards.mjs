// Apps for the tests, beside those of the manual's page.
import * as Automerge from '@automerge/automerge'
import * as Loro from 'loro-crdt'
import * as Y from 'yjs'

import * as crdt from '../../../../js/dist/node.js'
import { automergeApp, docApp, loroApp, yjsApp } from './crdt-fuzz-apps.mjs'

const CARDS = ['a', 'b']
const COLUMNS = ['todo', 'doing', 'done']

/** Each card names its column, and so cannot be in two. @param {any} Base @param {(doc: any, card: string, to: string) => void} write */
function boardWithFields(Base, write) {
  return class Board extends Base {
    static initial = { cards: { a: { column: 'todo' }, b: { column: 'todo' } } }
    static actions = { move: [CARDS, COLUMNS] }

    /** @param {string} card @param {string} to */
    move(card, to) {
      write(this.doc, card, to)
    }

    view() {
      const { cards } = super.view()
      return COLUMNS.map((column) => CARDS.filter((card) => cards[card].column === column))
    }

    invariant() {
      this.expect(this.view().flat().length === CARDS.length, 'each card is in one column')
    }
  }
}

/** It is wrong only because of its undo, which deletes a key that another user has set at the same time. */
export class YjsBoardWithUndo extends boardWithFields(yjsApp(Y), (doc, card, to) => doc.getMap('cards').get(card).set('column', to)) {
  static undo = true
}

export class AutomergeBoard extends boardWithFields(automergeApp(Automerge), (doc, card, to) => (doc.cards[card].column = to)) {}

export class LoroBoard extends boardWithFields(loroApp(Loro), (doc, card, to) => doc.getMap('cards').get(card).set('column', to)) {
  static undo = true
}

export class DocBoard extends boardWithFields(docApp(crdt), (doc, card, to) => doc.map('cards').map(card).put('column', to)) {
  static undo = true
}

/** It moves a card by deleting and inserting it. */
export class WrongDocBoard extends docApp(crdt) {
  static initial = { todo: CARDS, doing: [], done: [] }
  static actions = { move: [COLUMNS, (/** @type {any} */ board, /** @type {string} */ from) => board[from], COLUMNS] }

  /** @param {string} from @param {string} card @param {string} to */
  move(from, card, to) {
    this.doc.list(from).delete(this.view()[from].indexOf(card))
    this.doc.list(to).push(card)
  }

  invariant() {
    const cards = Object.values(this.view()).flatMap((column) => [...new Set(column)])
    this.expect(new Set(cards).size === cards.length, 'no card is in two columns')
  }
}

/** @param {typeof Y} library */
function yjsList(library) {
  return class List extends yjsApp(library) {
    static undo = true
    static initial = { items: [] }
    static actions = { add: [], drop: [(/** @type {{ items: string[] }} */ { items }) => items.keys()] }

    add() {
      this.doc.getArray('items').push([this.newId()])
    }

    /** @param {number} index */
    drop(index) {
      this.doc.getArray('items').delete(index)
    }
  }
}

/** A planted fault: a redo forgets its step if there is another one to undo. */
class ForgetfulUndoManager extends Y.UndoManager {
  redo() {
    return this.canUndo() ? (this.redoStack.pop() ?? null) : super.redo()
  }
}

export class YjsList extends yjsList(Y) {}

export class ForgetfulYjsList extends yjsList({ ...Y, UndoManager: ForgetfulUndoManager }) {}

/** Loro cannot restore the order of nodes that two users have added at the same place. */
export class LoroOutline extends loroApp(Loro) {
  static undo = true
  static actions = { add: [] }

  /** @param {Loro.LoroDoc} doc */
  static initial(doc) {
    doc.getTree('outline')
  }

  add() {
    this.doc.getTree('outline').createNode().data.set('title', this.newId())
  }
}

/** It files a card under "inbox" once its column is gone. */
export class RepairingBoard extends yjsApp(Y) {
  static options = { repairs: true }
  static initial = { columns: { todo: true }, cards: { a: 'todo', b: 'todo' } }
  static actions = { move: [CARDS, (/** @type {any} */ board) => Object.keys(board.columns)], toggle: [COLUMNS] }

  /** @param {string} card @param {string} to */
  move(card, to) {
    this.doc.getMap('cards').set(card, to)
  }

  /** @param {string} column */
  toggle(column) {
    const columns = this.doc.getMap('columns')
    if (columns.has(column)) columns.delete(column)
    else columns.set(column, true)
    this.onReceive()
  }

  onReceive() {
    for (const card of this.strayCards()) this.move(card, 'inbox')
  }

  strayCards() {
    const { columns, cards } = this.view()
    return CARDS.filter((card) => cards[card] !== 'inbox' && !columns[cards[card]])
  }

  invariant() {
    this.expect(this.strayCards().length === 0, 'each card has a column')
  }
}
