// A seeded source of random choices, and random edits of every container.

export class Random {
  #state

  constructor(seed) {
    this.#state = Math.imul(seed, 0x9e3779b1) | 1
  }

  /** An integer from 0 up to, but not including, the limit. */
  below(limit) {
    this.#state ^= this.#state << 13
    this.#state ^= this.#state >>> 17
    this.#state ^= this.#state << 5
    return Math.floor(((this.#state >>> 0) / 2 ** 32) * limit)
  }

  pick(choices) {
    return choices[this.below(choices.length)]
  }
}

export const idOf = number => `00000000-0000-4000-8000-${String(number).padStart(12, '0')}`

const SCALARS = [null, true, 7, -0.5, 'tea', '👋', 2n ** 60n, new Uint8Array([1, 2])]

function editText(random, text) {
  const from = random.below(text.length + 1)
  const to = from + random.below(Math.min(text.length - from, 4) + 1)
  random.pick([
    () => text.insert(from, random.pick(['a', 'bc ', '👩‍🚀', 'é\n'])),
    () => text.insert(from, 'x😀', { italic: true }),
    () => text.splice(from, to - from, random.pick(['', '🎉'])),
    () => text.mark(from, to, 'bold', random.pick([true, 'heavy']), random.pick(['none', 'after', 'both'])),
    () => text.unmark(from, to, 'bold'),
  ])()
}

function editList(random, list, depth) {
  const [index, end] = [random.below(list.length), random.below(list.length + 1)]
  const isMap = Object.getPrototypeOf(list.get(index) ?? 0) === Object.prototype
  random.pick([
    () => list.insert(end, random.pick(SCALARS)),
    () => list.insert(end, { note: 'new', votes: 1 }, { text: ['/note'], counter: ['/votes'] }),
    () => editMap(random, list.insertMap(end), depth + 1),
    () => list.length > 0 && list.move(index, random.below(list.length)),
    () => list.length > 0 && list.delete(index),
    () => list.length > 0 && list.put(index, random.pick([...SCALARS, { a: 1 }])),
    () => isMap && editMap(random, list.map(index), depth + 1),
  ])()
}

function editTree(random, tree, depth) {
  const rows = tree.toJSON()
  const [node, other] = [random.pick(rows)?.id, random.pick(rows)?.id]
  const isBelow = id => id !== null && (id === node || isBelow(tree.parent(id)))
  if (node === undefined) return tree.create()
  random.pick([
    () => tree.create(random.pick([null, node]), 0),
    () => tree.create(node),
    () => tree.move(node, isBelow(other) ? null : other, 0),
    () => tree.delete(node),
    () => editMap(random, tree.data(node), depth + 1),
  ])()
}

/** Makes one valid edit somewhere in a map. */
export function editMap(random, map, depth = 0) {
  const nested = [
    () => editMap(random, map.map('a/b~'), depth + 1),
    () => editList(random, map.list('items'), depth),
    () => editList(random, map.list('items'), depth),
    () => editTree(random, map.tree('outline'), depth),
  ]
  random.pick([
    ...(depth < 2 ? [...nested, ...nested] : []),
    () => editText(random, map.text('note')),
    () => editText(random, map.text('note')),
    () => map.put(random.pick(['title', '__proto__']), random.pick([...SCALARS, { x: [1, {}] }, []])),
    () => map.counter('votes').add(random.below(5) - 2),
    () => map[random.pick(['delete', 'remove'])](random.pick(['title', 'votes', 'note', 'a/b~', 'tags', 'items'])),
    () => map.set('tags')[random.pick(['add', 'delete'])](random.below(3)),
    () => map.removeWinsSet('banned')[random.pick(['add', 'delete'])](random.below(3)),
    () => random.pick([map.flag('done'), map.disableWinsFlag('consent')]).set(random.pick([true, false])),
    () => random.pick([map.max('best'), map.min('first')]).set(random.below(100)),
    () => map.log('events').append(random.pick(SCALARS)),
    () => map.multiValue('colour').set(random.pick(SCALARS)),
  ])()
}
