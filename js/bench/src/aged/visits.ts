// The edits of a board and a text over time. Each visit has a new writer.

import { Random, type Splice } from '../inputs.js'

const CARDS = 100
const TEXT_LENGTH = 20_000

/** Yjs cannot move an element, so it finds a card by its key and sorts by its rank. The others use the index. */
export type Edit =
  | { kind: 'add'; index: number; key: string; rank: number; title: string; notes: string }
  | { kind: 'move'; index: number; key: string; rank: number; to: number }
  | { kind: 'assign'; index: number; key: string; owner: string }
  | { kind: 'reword'; index: number; key: string; splice: Splice }
  | { kind: 'delete'; index: number; key: string; isDeclared: boolean }
  | { kind: 'type'; splice: Splice }

export interface Life {
  visits: Edit[][]
  /** The edit that is measured. */
  next: Edit
}

const random = new Random(1)
const vocabulary = Array.from({ length: 1000 }, () => random.word(2, 7))

function words(count: number): string {
  return Array.from({ length: count }, () => vocabulary[random.integer(0, 999)]).join(' ') + ' '
}

/** Replaces up to `most` characters by two words, and updates the length. */
function reword(text: { length: number }, at: number, most: number): Splice {
  const deleted = Math.min(random.integer(0, most), text.length - at)
  const inserted = words(2)
  text.length += inserted.length - deleted
  return [at, deleted, inserted]
}

class Board {
  readonly #cards: { key: string; rank: number; length: number }[] = []

  add(key: string): Edit {
    const notes = words(12)
    return { kind: 'add', ...this.#place(key, notes.length), key, title: words(4), notes }
  }

  move(): Edit {
    const { index, card } = this.#pick()
    this.#cards.splice(index, 1)
    const { index: to, rank } = this.#place(card.key, card.length)
    return { kind: 'move', index, key: card.key, rank, to }
  }

  assign(): Edit {
    const { index, card } = this.#pick()
    return { kind: 'assign', index, key: card.key, owner: words(1) }
  }

  reword(): Edit {
    const { index, card } = this.#pick()
    return {
      kind: 'reword',
      index,
      key: card.key,
      splice: reword(card, random.integer(0, card.length - 1), 16),
    }
  }

  delete(isDeclared: boolean): Edit {
    const { index, card } = this.#pick()
    this.#cards.splice(index, 1)
    return { kind: 'delete', index, key: card.key, isDeclared }
  }

  #pick() {
    const index = random.integer(0, CARDS - 1)
    const card = this.#cards[index]
    if (card === undefined) throw new Error('the board is not full')
    return { index, card }
  }

  #place(key: string, length: number) {
    let rank = random.integer(0, 2 ** 20)
    while (this.#cards.some((card) => card.rank === rank)) rank++
    const index = this.#cards.filter((card) => card.rank < rank).length
    this.#cards.splice(index, 0, { key, rank, length })
    return { index, rank }
  }
}

/** On a declared board, deleted cards go to the trash, which only our package has. */
export function agedBoard(writers: number, isDeclared: boolean): Life {
  const board = new Board()
  const visits = [Array.from({ length: CARDS }, (_, key) => board.add(String(key)))]
  for (let writer = 0; writer < writers; writer++) {
    const edits = [board.delete(isDeclared), board.add(String(CARDS + writer))]
    for (let count = 0; count < 6; count++) edits.push(board.move(), board.assign(), board.reword())
    visits.push(edits)
  }
  return { visits, next: board.move() }
}

export function agedText(writers: number): Life {
  const type = (splice: Splice): Edit => ({ kind: 'type', splice })
  const draft = words(Math.floor(TEXT_LENGTH / 6))
  const text = { length: draft.length }
  const visits = [[type([0, 0, draft])]]
  for (let writer = 0; writer < writers; writer++) {
    const passage = random.integer(0, text.length - 1000)
    const most = text.length > TEXT_LENGTH ? 30 : 14
    visits.push(Array.from({ length: 20 }, () => type(reword(text, passage + random.integer(0, 399), most))))
  }
  return { visits, next: type([Math.floor(text.length / 2), 0, 'x']) }
}
