// Places the nodes of a graph so that their distances on the screen match their distances in links (stress majorization).
// The same graph always gets the same layout.

/** @typedef {{ x: number, y: number }} Point */

/** Limits the work for large graphs, in pairs of nodes. */
const MAX_STEPS = 20_000_000

/**
 * Returns a position for each node, within a box of this size.
 * @param {number} nodes
 * @param {[number, number][]} edges
 * @param {number} width
 * @param {number} height
 * @returns {Point[]}
 */
export function layout(nodes, edges, width, height) {
  const distances = hops(nodes, edges)
  const weights = weigh(distances)
  const starts = Array.from({ length: nodes <= 40 ? 6 : 1 }, (_, attempt) => relax(spiral(nodes, attempt), distances, weights))
  const best = starts.reduce((a, b) => (stress(b, distances, weights) < stress(a, distances, weights) - 1e-3 ? b : a))
  return fit(align(best, width >= height), width, height)
}

/**
 * The number of links between any two nodes. Unconnected nodes are a little further apart than all others.
 * @param {number} nodes
 * @param {[number, number][]} edges
 */
function hops(nodes, edges) {
  const neighbours = Array.from({ length: nodes }, () => /** @type {number[]} */ ([]))
  for (const [a, b] of edges) {
    neighbours[a].push(b)
    neighbours[b].push(a)
  }
  let longest = 0
  const rows = neighbours.map((_, start) => {
    const found = new Map([[start, 0]])
    for (const [node, distance] of found) {
      longest = Math.max(longest, distance)
      for (const next of neighbours[node]) if (!found.has(next)) found.set(next, distance + 1)
    }
    return found
  })
  return rows.map(found => neighbours.map((_, node) => found.get(node) ?? longest + 1))
}

/**
 * How much the distance of any two nodes matters. Each site pulls its hubs to the same spot, so the weight that keeps
 * them apart must grow with their links.
 * @param {number[][]} distances
 */
function weigh(distances) {
  const links = distances.map(row => Math.max(1, row.filter(distance => distance === 1).length))
  return distances.map((row, i) => row.map((distance, j) => Math.min(links[i], links[j]) / distance ** 2))
}

/**
 * Starting positions, which differ for each attempt.
 * @param {number} nodes
 * @param {number} attempt
 */
function spiral(nodes, attempt) {
  return Array.from({ length: nodes }, (_, n) => {
    const [angle, radius] = [n * (2.4 + attempt * 0.9), Math.sqrt(n + 1)]
    return { x: radius * Math.cos(angle), y: radius * Math.sin(angle) }
  })
}

/**
 * Moves each node, in turn, to the weighted mean of where the other nodes want it.
 * @param {Point[]} points
 * @param {number[][]} distances
 * @param {number[][]} weights
 */
function relax(points, distances, weights) {
  const rounds = points.length < 2 ? 0 : Math.min(300, MAX_STEPS / points.length ** 2)
  for (let round = 0; round < rounds; round++) {
    points.forEach((point, i) => {
      let [x, y, total] = [0, 0, 0]
      points.forEach((other, j) => {
        if (i === j) return
        const [dx, dy, weight] = [point.x - other.x, point.y - other.y, weights[i][j]]
        const stretch = distances[i][j] / (Math.sqrt(dx * dx + dy * dy) || 1)
        x += weight * (other.x + dx * stretch)
        y += weight * (other.y + dy * stretch)
        total += weight
      })
      point.x = x / total
      point.y = y / total
    })
  }
  return points
}

/**
 * @param {Point[]} points
 * @param {number[][]} distances
 * @param {number[][]} weights
 */
function stress(points, distances, weights) {
  let sum = 0
  points.forEach((a, i) => points.slice(0, i).forEach((b, j) => {
    sum += weights[i][j] * (Math.hypot(a.x - b.x, a.y - b.y) - distances[i][j]) ** 2
  }))
  return sum
}

/**
 * Rotates the points so that the two that are furthest apart lie along the longer side of the box.
 * @param {Point[]} points
 * @param {boolean} isWide
 */
function align(points, isWide) {
  let [angle, longest] = [0, 0]
  for (const a of points) {
    for (const b of points) {
      const distance = Math.hypot(b.x - a.x, b.y - a.y)
      if (distance > longest * 1.01) [angle, longest] = [Math.atan2(b.y - a.y, b.x - a.x), distance]
    }
  }
  const turn = (isWide ? 0 : Math.PI / 2) - angle
  const [cos, sin] = [Math.cos(turn), Math.sin(turn)]
  return points.map(({ x, y }) => ({ x: x * cos - y * sin, y: x * sin + y * cos }))
}

/**
 * Centres the points in the box, and stretches them to fill it. A nearly straight line stays straight.
 * @param {Point[]} points
 * @param {number} width
 * @param {number} height
 */
function fit(points, width, height) {
  /** @type {(values: number[], size: number) => number[]} */
  const scale = (values, size) => {
    const [least, most] = [Math.min(...values), Math.max(...values)]
    return values.map(value => size / 2 + (value - (least + most) / 2) * size / Math.max(most - least, 1))
  }
  const ys = scale(points.map(point => point.y), height)
  return scale(points.map(point => point.x), width).map((x, n) => ({ x, y: ys[n] }))
}
