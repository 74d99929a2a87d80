// Judges the daemons and links of a network: the words and colours that the graph and the tables share.
import { duration, plural, sentence } from './format.js'

/** @import { Daemon, Link, Member, Network } from './api.js' */
/** @typedef {{ style: 'good' | 'late' | 'bad' | 'muted', label: string }} Health */

/** A busy link always has edits in flight. It counts as behind once the oldest has waited this long. */
const LATE_MS = 1000

/**
 * @param {Link} link
 * @returns {Health}
 */
export function linkHealth(link) {
  if (link.state === 'unknown') return { style: 'muted', label: 'unknown' }
  if (link.state === 'down') return { style: 'bad', label: 'down' }
  if (link.lag_ms >= LATE_MS) return { style: 'late', label: `${duration(link.lag_ms)} lag` }
  return { style: 'good', label: 'in sync' }
}

/**
 * @param {Daemon} daemon
 * @returns {Health}
 */
export function daemonHealth({ reachable, report }) {
  if (!reachable) return { style: 'bad', label: 'unreachable' }
  if (!report) return { style: 'muted', label: 'no report' }
  if (report.problem) return { style: 'bad', label: 'unhealthy' }
  if (report.standby) return { style: 'muted', label: 'standby' }
  return { style: 'good', label: report.read_only ? 'healthy, read-only' : 'healthy' }
}

/**
 * @param {Member} member
 * @returns {Health}
 */
export function memberHealth({ state }) {
  if (state === 'connected') return { style: 'good', label: state }
  return { style: state === 'missing' ? 'bad' : 'muted', label: state }
}

/**
 * A few words to go under a daemon's name.
 * @param {Daemon} daemon
 */
export function daemonDetail(daemon) {
  const { style, label } = daemonHealth(daemon)
  return style === 'good' && daemon.report ? plural(daemon.report.clients, 'client') : label
}

/**
 * What needs an operator's attention, as sentences.
 * @param {Network} network
 * @param {(id: string) => string} nameOf
 */
export function problems({ daemons, links, members = [], mesh_problems = [] }, nameOf) {
  const ofDaemons = daemons.flatMap(({ name, reachable, report }) => {
    if (!reachable) return `${name} is unreachable${report ? `; its last report is ${duration(report.age_ms)} old` : ''}.`
    return report?.problem ? `${name}: ${sentence(report.problem)}` : []
  })
  const ofLinks = links.filter(link => link.state === 'down').map(({ from, to, error }) =>
    `The link between ${nameOf(from)} and ${nameOf(to)} is down${error ? `: ${error}` : ''}.`)
  // A missing member that the graph shows has been named as unreachable already.
  const ofMembers = members
    .filter(({ state, replica }) => state === 'missing' && !daemons.some(daemon => daemon.id === replica))
    .map(({ name }) => `${name} is missing.`)
  return [...ofDaemons, ...ofMembers, ...ofLinks, ...mesh_problems.map(problem => `The mesh may not heal: ${problem}.`)]
}
