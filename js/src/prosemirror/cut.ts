// Keeps a cut from destroying the unknown content that the clipboard cannot carry.

import type { Node } from 'prosemirror-model'

import { unknownAttrs } from './codec.js'
import { parseNode, type Line } from './format.js'
import type { Block, Rendering } from './rendering.js'
import type { Row } from './rows.js'
import { isStandIn } from './stand-ins.js'

/** What a block has in common with its pasted copy. Editors give that a new id. */
function keyOf(node: Node): string {
  const attrs = Object.entries(node.attrs).filter(([name]) => !node.isTextblock && name !== 'id')
  return JSON.stringify([node.type.name, node.textContent, attrs.map(([, value]) => String(value))])
}

/** For each of these rows, the JSON of its block and of its ancestors, innermost first. */
function chainsOf(
  lines: readonly Line[],
  rows: ReadonlySet<number | undefined>,
): Map<number | undefined, string[]> {
  const chains = new Map<number | undefined, string[]>()
  const ancestors: string[] = []
  for (const [row, { continues, opens, block }] of lines.entries()) {
    ancestors.splice(continues, Infinity, ...opens)
    if (rows.has(row)) chains.set(row, [...ancestors, block].reverse())
  }
  return chains
}

/** Keeps the unknown attributes of the blocks that a user has cut, until that user pastes them. No placeholder can hold those. */
export class CutBlocks {
  readonly #chains = new Map<string, string[][]>()

  /** Must be told of each edit: the rows that have come from nowhere, and the blocks that have gone. */
  note(added: readonly Row[], removed: readonly Block[], { decoder, lines }: Rendering): void {
    if (!decoder.hasHiddenAttrs) return
    // Equal blocks that one edit removes and adds stay as they are stored.
    const removedKeys = new Set(removed.map(({ node }) => keyOf(node)))
    const addedKeys = new Set(added.map(({ node }) => keyOf(node)))
    // An empty line by itself comes from Enter or goes with Backspace.
    const hasContent = ({ node }: Row | Block) => !node.isTextblock || node.childCount > 0
    if (added.some(hasContent)) {
      for (const row of added.filter(({ node }) => !removedKeys.has(keyOf(node)))) this.#restore(row)
    }
    const cut = removed.filter(({ node }) => !addedKeys.has(keyOf(node)))
    if (cut.some(hasContent)) this.#remember(cut, lines)
  }

  #remember(blocks: readonly Block[], lines: readonly Line[]): void {
    const chains = chainsOf(lines, new Set(blocks.map(({ row }) => row)))
    const latest = new Map<string, string[][]>()
    for (const { node, row } of blocks) {
      const equal = latest.get(keyOf(node)) ?? []
      equal.push(chains.get(row) ?? [])
      latest.set(keyOf(node), equal)
    }
    // The user may delete other blocks before pasting.
    for (const [key, equal] of latest) this.#chains.set(key, equal)
  }

  #restore(row: Row): void {
    const chain = this.#chains.get(keyOf(row.node))?.shift() ?? []
    for (const [level, node] of [...row.opens, row.node].reverse().entries()) {
      const stored = parseNode(chain[level])
      if (stored?.type !== node.type.name) continue
      row.hidden ??= new Map()
      row.hidden.set(node, unknownAttrs(stored, node.type) ?? {})
    }
  }
}

/** Whether a range has a node or mark for which the schema has no placeholder. The clipboard would not get it. */
export function hasHiddenContent(rendering: Rendering, from: number, to: number): boolean {
  const { blocks, lines, decoder } = rendering
  const [start, end] = [rendering.offsetAt(from), rendering.offsetAt(to)]
  for (const { node, position, offset, row } of blocks.slice(
    Math.max(0, rendering.countBefore(from) - 1),
    rendering.countBefore(to),
  )) {
    const line = lines[row ?? -1]
    if (line === undefined) continue
    const isUnknown =
      isStandIn(node) || (parseNode(line.block) !== undefined && decoder.block(line.block) === undefined)
    if (position >= from && (isUnknown || line.isInHidden)) return true
    let at = offset
    for (const { text, attributes } of line.spans) {
      if (at < end && at + text.length > start && decoder.hides(attributes)) return true
      at += text.length
    }
  }
  return false
}
