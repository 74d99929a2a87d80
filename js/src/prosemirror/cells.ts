// Lays out the changed blocks of two documents as characters of the stored text, and pairs those that stay.

import type { Node } from 'prosemirror-model'
import type { Transaction } from 'prosemirror-state'

import { characterOf, describeNode } from './codec.js'
import { edgePairs, refine, uniquePairs, type Pair } from './diff.js'
import { MARKER, type StoredBlock, type StoredNode } from './format.js'
import type { Line } from './mirror.js'
import { isLeafBlock, lastIndexWhere, type Block, type Rendering } from './rendering.js'

export type StepMap = Transaction['mapping']['maps'][number]

/** A character of text, an inline node, or the marker of a block. */
export interface Cell {
  character: string
  /** The text node, the inline node or the block. */
  node: Node
  position: number
  /** Only a marker has a description. */
  description?: StoredBlock
  /** Where it is in the stored text, and how many code units it takes there. */
  offset: number
  width: number
  /** The line that a stored marker starts. */
  line?: Line | undefined
}

export interface Comparison {
  before: Cell[]
  after: Cell[]
  pairs: Pair[]
}

/** A range of the old document that no step has replaced, and how far it has moved. */
interface Kept {
  from: number
  to: number
  shift: number
}

const LONE_SURROGATE = /\p{Surrogate}/gu
const WORD_ROUNDS = 3

/** Appends the cells of the blocks that start in a range. `isFirst` says that the parent, which is not the document, starts with them. */
function collect(cells: Cell[], parent: Node, start: number, range: Pair, parents: StoredNode[], isFirst: boolean): void {
  const [from, to] = range
  parent.nodesBetween(Math.max(0, from - start), Math.min(parent.content.size, to - start), (node, offset, _parent, index) => {
    const position = start + offset
    const inherited = index === 0 ? parents : parents.map((stored) => ({ ...stored, start: undefined }))
    if (!isLeafBlock(node)) {
      // Without `start`, lists that two users make next to each other become one.
      const isStart = index === 0 ? isFirst : parent.child(index - 1).sameMarkup(node)
      collect(cells, node, position + 1, range, [...inherited, { ...describeNode(node), start: isStart || undefined }], true)
    } else if (position >= from) {
      cells.push({ character: MARKER, node, position, description: { leaf: describeNode(node), parents: inherited }, offset: 0, width: 1 })
      node.forEach((child, childOffset) => {
        let at = position + 1 + childOffset
        for (const character of child.text?.replace(LONE_SURROGATE, '\ufffd') ?? characterOf(child)) {
          cells.push({ character, node: child, position: at, offset: 0, width: character.length })
          at += character.length
        }
      })
    }
    return false
  })
}

function cellsOf(doc: Node, from: number, to: number): Cell[] {
  const cells: Cell[] = []
  collect(cells, doc, 0, [from, to], [], false)
  return cells
}

function keptBy(maps: readonly StepMap[], size: number): Kept[] {
  let kept: Kept[] = [{ from: 0, to: size, shift: 0 }]
  for (const map of maps) {
    const untouched: Kept[] = []
    let [from, shift] = [0, 0]
    map.forEach((oldStart, oldEnd, _newStart, newEnd) => {
      untouched.push({ from, to: oldStart, shift })
      from = oldEnd
      shift = newEnd - oldEnd
    })
    untouched.push({ from, to: Infinity, shift })
    const overlap = (a: Kept, b: Kept) => ({ from: Math.max(a.from, b.from - a.shift), to: Math.min(a.to, b.to - a.shift), shift: a.shift + b.shift })
    kept = kept.flatMap((range) => untouched.map((part) => overlap(range, part))).filter((range) => range.from < range.to)
  }
  return kept
}

function isSame(a: Cell, b: Cell): boolean {
  return a.character === b.character && (a.description === undefined) === (b.description === undefined)
}

/** The steps say which of several equal characters was typed or deleted, which no comparison can. */
function pairBySteps(before: readonly Cell[], after: readonly Cell[], kept: readonly Kept[]): Pair[] {
  const pairs: Pair[] = []
  let [range, newIndex] = [0, 0]
  for (const [oldIndex, cell] of before.entries()) {
    while ((kept[range]?.to ?? Infinity) <= cell.position) range++
    const { from = Infinity, shift = 0 } = kept[range] ?? {}
    if (cell.position < from) continue
    while ((after[newIndex]?.position ?? Infinity) < cell.position + shift) newIndex++
    const moved = after[newIndex]
    if (moved?.position === cell.position + shift && isSame(cell, moved)) pairs.push([oldIndex, newIndex])
  }
  return pairs
}

/** Pairs all text if only the markers differ. */
function pairText(before: readonly Cell[], after: readonly Cell[]): Pair[] {
  const textOf = (cells: readonly Cell[]) => [...cells.entries()].filter(([, cell]) => cell.description === undefined)
  const [oldText, newText] = [textOf(before), textOf(after)]
  if (oldText.length !== newText.length || oldText.some(([, cell], index) => cell.character !== newText[index]?.[1].character)) return []
  return oldText.map(([oldIndex], index) => [oldIndex, newText[index]?.[0] ?? 0])
}

/** Pairs the first characters of words that occur once on each side. `edgePairs` continues from them. */
function pairWords(before: readonly Cell[], after: readonly Cell[]): Pair[] {
  const wordsOf = (cells: readonly Cell[]) => {
    const [starts, words]: [number[], string[]] = [[], []]
    for (const [index, { character }] of cells.entries()) {
      if (character.trim() === '') continue
      const isStart = (cells[index - 1]?.character.trim() ?? '') === ''
      if (isStart) starts.push(index)
      words.push(isStart ? character : (words.pop() ?? '') + character)
    }
    return { starts, words }
  }
  const [a, b] = [wordsOf(before), wordsOf(after)]
  return uniquePairs(a.words, b.words).map(([oldIndex, newIndex]) => [a.starts[oldIndex] ?? 0, b.starts[newIndex] ?? 0])
}

/** A step may replace much more than it changes, as when an app sets the whole content. */
function pairByContent(before: readonly Cell[], after: readonly Cell[], known: Pair[]): Pair[] {
  const pairEdges = (a: Cell[], b: Cell[]) => edgePairs(a, b, isSame)
  let pairs = refine(before, after, refine(before, after, known, pairText), pairEdges)
  for (let round = 0; round < WORD_ROUNDS && pairs.length < Math.min(before.length, after.length); round++) {
    pairs = refine(before, after, refine(before, after, pairs, pairWords), pairEdges)
  }
  return pairs
}

/** Gives the cells of rendered blocks their places in the text. */
function locate(cells: readonly Cell[], blocks: readonly Block[]): void {
  let [index, offset] = [0, 0]
  for (const cell of cells) {
    if (cell.description !== undefined) {
      const block = blocks[index++] as Block
      cell.line = block.line
      cell.width = Number(block.line !== undefined)
      offset = block.offset - cell.width
    }
    cell.offset = offset
    offset += cell.width
  }
}

/** Compares the rendered document with another, to which steps with these maps may have led. Returns undefined if they are equal. */
export function compare(rendering: Rendering, doc: Node, maps?: readonly StepMap[]): Comparison | undefined {
  const { doc: { content }, blocks } = rendering
  let start = content.findDiffStart(doc.content)
  if (start === null) return undefined
  const growth = doc.content.size - content.size
  let end = content.findDiffEnd(doc.content)?.a ?? content.size
  const kept = maps === undefined ? [] : keptBy(maps, content.size)
  if (maps !== undefined) {
    const [head, tail] = [kept[0], kept.at(-1)]
    start = Math.min(start, head?.from === 0 && head.shift === 0 ? head.to : 0)
    end = Math.max(end, tail?.to === content.size && tail.shift === growth ? tail.from : content.size)
  }
  const [lower, upper] = [start, Math.max(end, start, start - growth)]

  // The block after the change is included, because its description depends on the one before it.
  const first = lastIndexWhere(blocks, (block) => block.position < lower)
  const last = lastIndexWhere(blocks, (block) => block.position <= upper) + 1
  const from = first === 0 ? 0 : (blocks[first] as Block).position
  const following = blocks[last]
  const to = following === undefined ? content.size : following.position + following.node.nodeSize
  const [before, after] = [cellsOf(rendering.doc, from, to), cellsOf(doc, from, to + growth)]
  locate(before, blocks.slice(first, last + 1))
  return { before, after, pairs: pairByContent(before, after, pairBySteps(before, after, kept)) }
}
