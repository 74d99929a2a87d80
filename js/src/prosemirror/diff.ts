// Finds what two sequences have in common.

/** An index in the old sequence and one in the new sequence. */
export type Pair = readonly [number, number]

function uniqueIndices(keys: readonly string[]): Map<string, number | undefined> {
  const indices = new Map<string, number | undefined>()
  for (const [index, key] of keys.entries()) indices.set(key, indices.has(key) ? undefined : index)
  return indices
}

/** The longest ascending run of keys that occur once in each sequence, as in a patience diff. */
export function uniquePairs(before: readonly string[], after: readonly string[]): Pair[] {
  interface Link {
    pair: Pair
    previous: Link | undefined
  }
  const oldIndices = uniqueIndices(before)
  const piles: Link[] = []
  for (const [key, newIndex] of uniqueIndices(after)) {
    const oldIndex = oldIndices.get(key)
    if (oldIndex === undefined || newIndex === undefined) continue
    let [low, high] = [0, piles.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((piles[middle] as Link).pair[0] < oldIndex) low = middle + 1
      else high = middle
    }
    piles[low] = { pair: [oldIndex, newIndex], previous: piles[low - 1] }
  }
  const pairs: Pair[] = []
  for (let link = piles.at(-1); link !== undefined; link = link.previous) pairs.push(link.pair)
  return pairs.reverse()
}

/** The common prefix and suffix. */
export function edgePairs<Item>(
  before: readonly Item[],
  after: readonly Item[],
  isSame: (a: Item, b: Item) => boolean,
): Pair[] {
  const shorter = Math.min(before.length, after.length)
  const pairs: Pair[] = []
  let [start, end] = [0, 0]
  for (; start < shorter && isSame(before[start] as Item, after[start] as Item); start++)
    pairs.push([start, start])
  while (start + end < shorter && isSame(before.at(-1 - end) as Item, after.at(-1 - end) as Item)) end++
  for (; end > 0; end--) pairs.push([before.length - end, after.length - end])
  return pairs
}

/** Adds the pairs that `match` finds in each gap between the given ones. */
export function refine<Item>(
  before: readonly Item[],
  after: readonly Item[],
  pairs: readonly Pair[],
  match: (a: Item[], b: Item[]) => Pair[],
): Pair[] {
  const refined: Pair[] = []
  let [oldStart, newStart] = [0, 0]
  for (const pair of [...pairs, [before.length, after.length] as const]) {
    if (oldStart < pair[0] && newStart < pair[1]) {
      for (const [a, b] of match(before.slice(oldStart, pair[0]), after.slice(newStart, pair[1])))
        refined.push([oldStart + a, newStart + b])
    }
    refined.push(pair)
    oldStart = pair[0] + 1
    newStart = pair[1] + 1
  }
  refined.pop()
  return refined
}
