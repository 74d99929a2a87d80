// Draws the daemons and links of a network.
import { byId, find, keyedList, setAttributes, setText, svg } from './dom.js'
import { shorten } from './format.js'
import { daemonDetail, daemonHealth, linkHealth } from './health.js'
import { layout } from './layout.js'

/** @import { Daemon, Link, Network } from './api.js' */
/** @import { View } from './dom.js' */
/** @import { Point } from './layout.js' */

/** The room that the labels of the outermost daemons need, in pixels. */
const MARGIN = { side: 56, top: 64, bottom: 64 }
/** The area that each daemon gets at least, in square pixels. */
const AREA = 9000
/** With more daemons than this, they are drawn smaller, and only some have labels. */
const CROWDED = 16

/**
 * Returns the function that draws a network and marks one daemon as selected.
 * @param {(id: string) => void} onSelect
 * @returns {(network: Network, selected: string) => void}
 */
export function graph(onSelect) {
  const picture = find('graph', SVGSVGElement)
  const showLinks = keyedList(find('graph-links', SVGGElement), link => `${link.from} ${link.to}`, linkView)
  const showDaemons = keyedList(find('graph-daemons', SVGGElement), daemon => daemon.id, daemonView)
  /** @type {Map<string, Point>} */
  let places = new Map()
  /** @type {Set<string>} The daemons whose links mostly lead down, and whose labels are therefore above them. */
  let labelledAbove = new Set()
  let [placedFor, ownId, selectedId, radius] = ['', '', '', 0]

  /** @param {string} id */
  const placeOf = id => places.get(id) ?? { x: 0, y: 0 }

  /**
   * Lays the graph out again if its shape or its room has changed. A link that is down keeps its place.
   * @param {Network} network
   * @param {number} width
   */
  function place({ daemons, links }, width) {
    const numbers = new Map(daemons.map((daemon, n) => [daemon.id, n]))
    /** @type {[number, number][]} */
    const edges = links.map(link => [numbers.get(link.from) ?? 0, numbers.get(link.to) ?? 0])
    const shape = JSON.stringify([width, [...numbers.keys()], edges])
    if (shape === placedFor) return
    const height = Math.round(Math.max(width < 480 && daemons.length < 3 ? 240 : 384, daemons.length * AREA / width))
    const points = layout(daemons.length, edges, width - 2 * MARGIN.side, height - MARGIN.top - MARGIN.bottom)
    places = new Map(points.map(({ x, y }, n) => [daemons[n].id, { x: x + MARGIN.side, y: y + MARGIN.top }]))
    const descents = points.map(() => 0)
    for (const [a, b] of edges) {
      const [dx, dy] = [points[b].x - points[a].x, points[b].y - points[a].y]
      const steepness = (dy / (Math.hypot(dx, dy) || 1)) ** 3
      descents[a] += steepness
      descents[b] -= steepness
    }
    labelledAbove = new Set(daemons.filter((_, n) => descents[n] > 0.1).map(daemon => daemon.id))
    placedFor = shape
    radius = daemons.length > CROWDED ? 9 : 16
    picture.classList.toggle('crowded', daemons.length > CROWDED)
    setAttributes(picture, { viewBox: `0 0 ${width} ${height}` })
  }

  /** @returns {View<Link>} */
  function linkView() {
    const [line, text] = [svg('line'), svg('text')]
    const element = svg('g', {}, line, text)
    return {
      element,
      update(link) {
        const [from, to, { style, label }] = [placeOf(link.from), placeOf(link.to), linkHealth(link)]
        setAttributes(element, { class: style })
        setAttributes(line, { x1: from.x, y1: from.y, x2: to.x, y2: to.y })
        setAttributes(text, { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 + 4 })
        setText(text, style === 'good' ? '' : label)
      },
    }
  }

  /** @returns {View<Daemon>} */
  function daemonView() {
    const [halo, disc, core] = ['halo', 'disc', 'core'].map(part => svg('circle', { class: part }))
    const [name, detail] = ['name', 'detail'].map(part => svg('text', { class: part }))
    const tooltip = svg('title')
    const element = svg('g', {}, tooltip, halo, disc, core, name, detail)
    return {
      element,
      update(daemon) {
        const { x, y } = placeOf(daemon.id)
        const flags = { own: daemon.id === ownId, selected: daemon.id === selectedId, unreachable: !daemon.reachable }
        const classes = [daemonHealth(daemon).style, ...Object.entries(flags).flatMap(([flag, isSet]) => (isSet ? flag : []))]
        setAttributes(element, { class: classes.join(' '), transform: `translate(${x} ${y})` })
        setAttributes(halo, { r: radius + 5 })
        setAttributes(disc, { r: radius })
        setAttributes(core, { r: radius / 3 })
        const isAbove = labelledAbove.has(daemon.id)
        setAttributes(name, { y: isAbove ? -radius - 12 : radius + 21 })
        setAttributes(detail, { y: isAbove ? -radius - 28 : radius + 36 })
        setText(name, shorten(daemon.name, 15))
        setText(detail, daemonDetail(daemon))
        setText(tooltip, `${daemon.name}\n${daemon.address}`)
        element.onclick = () => onSelect(daemon.id)
      },
    }
  }

  return (network, selected) => {
    const width = byId('graph-frame').clientWidth
    if (width === 0) return // Another view is shown.
    ownId = network.id
    selectedId = selected
    place(network, width)
    showLinks(network.links)
    showDaemons(network.daemons)
  }
}
