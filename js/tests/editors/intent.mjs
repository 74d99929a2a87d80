// Follows the edits of all users, and judges whether a document respects what they meant. Every character must be typed only once.
//
// It knows nothing of the stored form. It recognizes a block by its characters and by its id from UniqueID, and keeps groups of
// blocks that somebody has joined or split. Where it cannot tell which block or cell a user meant, it allows anything.
import assert from 'node:assert/strict'
import { ancestorAt, isCell, nodesOf } from './documents.mjs'

/** The group of the characters that may be anywhere. */
const ANYWHERE = Symbol('anywhere')
/** Stands for the cell of a character that is in no table. */
const NO_CELL = Symbol('no cell')

class Groups {
  #parents = new Map()

  find(key) {
    while (this.#parents.has(key)) key = this.#parents.get(key)
    return key
  }

  unite(keys) {
    const [root, ...others] = new Set(keys.map(key => this.find(key)))
    for (const other of others) this.#parents.set(other, root)
  }

  /** One character of each group that occurs in a text. */
  representatives(text) {
    const byGroup = new Map([...text].map(character => [this.find(character), character]))
    byGroup.delete(this.find(ANYWHERE))
    return [...byGroup.values()]
  }
}

const isTextblock = node => node.isTextblock
const idOf = node => (/^id-\d+$/.test(node.attrs.id) ? node.attrs.id : undefined)
const cellKey = cell => (cell === undefined ? NO_CELL : (idOf(cell.node) ?? ANYWHERE))

function blockKeys(node) {
  const keys = [...charactersOf(node), idOf(node)].filter(Boolean)
  return keys.length > 0 ? keys : [ANYWHERE]
}

function charactersOf(node) {
  // Commands add and remove the line breaks of code blocks, and nobody types one. A code block shows an inline node as U+FFFC.
  return nodesOf(node, child => child.isText).flatMap(({ node }) => [...node.text.replace(/[\s\ufffc]/g, '')])
}

function counts(doc) {
  const all = new Map()
  for (const character of charactersOf(doc)) all.set(character, (all.get(character) ?? 0) + 1)
  return all
}

/** The characters that occur more often in the first document than in the second. */
function surplus(first, second) {
  const others = counts(second)
  return [...counts(first)].filter(([character, count]) => count > (others.get(character) ?? 0)).map(([character]) => character)
}

/** The text blocks, each with the cell around it. */
const blocksOf = doc => nodesOf(doc, isTextblock).map(({ node, pos }) => ({ node, pos, cell: ancestorAt(doc, pos, isCell) }))

export class Intent {
  #blocks = new Groups()
  #cells = new Groups()
  /** For each character: who has typed it, who has removed it, and who has brought it back with undo or redo. */
  #characters = new Map()

  constructor(doc) {
    for (const { node } of blocksOf(doc)) this.#blocks.unite(blockKeys(node))
    this.#addCharacters(undefined, doc)
  }

  #addCharacters(typist, doc) {
    for (const { node, cell } of blocksOf(doc)) {
      for (const character of charactersOf(node).filter(character => !this.#characters.has(character))) {
        this.#characters.set(character, { typist, removers: new Set(), restorers: new Set() })
        // UniqueID may have given the cell another id meanwhile, and the typist has seen the text that is in it.
        this.#cells.unite([cellKey(cell), ...(cell === undefined ? [character] : charactersOf(node))])
      }
    }
  }

  /** Records an edit other than undo and redo. The mapping leads from one document to the other. */
  edited(user, before, after, mapping) {
    const [oldBlocks, newBlocks] = [blocksOf(before), blocksOf(after)]
    const cellsByKey = new Map(newBlocks.flatMap(({ node, cell }) => blockKeys(node).map(key => [key, cell])))
    const oldKeys = new Set(oldBlocks.flatMap(({ node }) => blockKeys(node)))
    const [gone, continued] = [[], new Set()]

    // UniqueID may give a cell another id.
    for (const cell of nodesOf(before, isCell)) {
      const { pos, deletedAcross } = mapping.mapResult(cell.pos + 1, -1)
      const { parent } = after.resolve(pos)
      if (!deletedAcross && isCell(parent) && idOf(parent) !== idOf(cell.node)) this.#cells.unite([cellKey(cell), cellKey({ node: parent })])
    }

    for (const { node, pos, cell } of oldBlocks) {
      const keys = blockKeys(node)
      // The two ends of a block lead to both halves after a split, and to the whole after a join.
      const ends = [mapping.map(pos + 1, -1), mapping.map(pos + node.nodeSize - 1, 1)]
      const successors = ends.map(end => after.resolve(end).parent).filter(isTextblock)
      for (const successor of successors) continued.add(successor)
      this.#blocks.unite([...keys, ...successors.flatMap(blockKeys)])

      const kept = keys.filter(key => key !== ANYWHERE && cellsByKey.has(key))
      if (kept.length === 0) gone.push(node)
      for (const key of kept) this.#moved(cellKey(cell), cellKey(cellsByKey.get(key)))
    }

    // ProseMirror puts an empty block in the place of one that the schema requires, and to the user that is the same block.
    const added = newBlocks.map(({ node }) => node).filter(node => !continued.has(node) && !blockKeys(node).some(key => key !== ANYWHERE && oldKeys.has(key)))
    if (gone.length > 0 && added.length > 0) this.#blocks.unite([...gone, ...added].flatMap(blockKeys))

    for (const { node } of newBlocks) this.#blocks.unite(blockKeys(node))
    this.#addCharacters(user, after)
    for (const character of surplus(before, after)) this.#characters.get(character).removers.add(user)
  }

  #moved(fromCell, toCell) {
    if (this.#cells.find(fromCell) !== this.#cells.find(toCell)) this.#cells.unite([ANYWHERE, fromCell, toCell].filter(key => key !== NO_CELL))
  }

  /** Records that a user moves a block from one position to another. */
  moving(doc, from, to) {
    this.#moved(...[from, to].map(position => cellKey(ancestorAt(doc, position, isCell))))
  }

  /** Records that a user deletes a range, which may join the blocks in it. */
  joining(doc, from, to) {
    const blocks = blocksOf(doc).filter(({ node, pos }) => pos < to && pos + node.nodeSize > from)
    this.#blocks.unite(blocks.flatMap(({ node }) => blockKeys(node)))
    const [first, last] = [from, to].map(position => ancestorAt(doc, position, isCell))
    if (first?.pos !== last?.pos) this.#cells.unite([ANYWHERE, ...blocks.filter(({ cell }) => cell).map(({ cell }) => cellKey(cell))])
  }

  /** Records that these cells are about to be merged, or have come from a split. */
  regrouped(cells) {
    this.#cells.unite([ANYWHERE, ...cells.map(node => cellKey({ node }))])
    const empty = cells.flatMap(cell => nodesOf(cell, node => node.isTextblock && node.content.size === 0))
    this.#blocks.unite([ANYWHERE, ...empty.flatMap(({ node }) => blockKeys(node))])
  }

  /** Records an undo or a redo, which may remove only what the user has typed or has removed before. */
  reverted(user, before, after) {
    for (const character of surplus(before, after)) {
      const { typist, removers } = this.#characters.get(character)
      assert.ok(typist === user || removers.has(user), `Undo or redo has removed "${character}", which is not this user's.`)
      removers.add(user)
    }
    for (const character of surplus(after, before)) this.#characters.get(character)?.restorers.add(user)
  }

  /** Checks that remote edits have removed only what somebody has seen and removed. */
  received(before, after) {
    for (const character of surplus(before, after)) {
      assert.ok(this.#characters.get(character).removers.size > 0, `"${character}" is lost, although nobody has deleted it.`)
    }
  }

  /** Checks that no character is doubled or in the wrong place. */
  check(doc) {
    for (const [character, count] of counts(doc)) {
      assert.ok(this.#characters.has(character), `Nobody has typed "${character}".`)
      // Users who undo concurrent deletions of a character may each restore a copy.
      assert.ok(count === 1 || this.#characters.get(character).restorers.size > 1, `"${character}" occurs ${count} times.`)
    }

    const cells = new Map()
    for (const { node, cell } of blocksOf(doc)) {
      const [first, second] = this.#blocks.representatives(charactersOf(node))
      assert.ok(second === undefined, `"${first}" and "${second}" share a block, although nobody has joined their blocks.`)
      if (cell !== undefined) cells.set(cell.node, [...(cells.get(cell.node) ?? []), ...charactersOf(node)])
    }

    for (const [{ attrs }, characters] of cells) {
      // A merged cell may also cover a cell that was concurrently added or moved into its range.
      if (attrs.colspan > 1 || attrs.rowspan > 1) this.#cells.unite([ANYWHERE, ...characters])
      const [first, second] = this.#cells.representatives(characters)
      assert.ok(second === undefined, `"${first}" and "${second}" share a cell, although they were not typed in the same one.`)
    }
  }

  /** Checks a document that has the edits of all users. */
  checkComplete(doc) {
    const present = counts(doc)
    for (const [character, { removers, restorers }] of this.#characters) {
      if (removers.size === 0) assert.ok(present.has(character), `"${character}" is lost, although nobody has deleted it.`)
      else if (restorers.size === 0) assert.ok(!present.has(character), `"${character}" is back, although nobody has undone its deletion.`)
    }
  }
}
