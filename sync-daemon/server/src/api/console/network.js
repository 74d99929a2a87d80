// The Network view: totals, problems, the graph, the charts, and the tables of daemons and links.
import { explain, getJson } from './api.js'
import { chart } from './chart.js'
import { byId, html, keyedList, setText, showText, table } from './dom.js'
import { bytes, compact, compareNames, count, duration, plural } from './format.js'
import { graph } from './graph.js'
import { daemonHealth, linkHealth, memberHealth, problems } from './health.js'
import { HISTORY_MS, Rates } from './rates.js'

/** @import { Daemon, Link, Member, Network, Report } from './api.js' */
/** @import { Column } from './dom.js' */
/** @import { Sample } from './rates.js' */

/** The charts show the shortest of these periods that has room for all samples. */
const PERIODS_MS = [60_000, 120_000, 300_000, HISTORY_MS]

const rates = new Rates()
/** @type {Network | undefined} */
let network
let selectedId = ''

/** @param {string} id */
const nameOf = id => network?.daemons.find(daemon => daemon.id === id)?.name ?? id

/** @param {(report: Report) => string} text */
const reported = text => (/** @type {Daemon} */ daemon) => (daemon.report ? text(daemon.report) : '')

/** @param {Report} report */
const documents = report => `${count(report.documents)}${report.in_fleet ? ' in use' : ''}`

/** @param {string} id */
function select(id) {
  selectedId = id
  draw()
  byId('charts').scrollIntoView({ block: 'nearest' })
}

const drawGraph = graph(select)

/** @type {ReturnType<typeof chart<Sample>>[]} */
const charts = [
  chart(byId('charts'), 'Events received', n => `${compact(n)}/s`, [{ name: '', value: sample => sample.events }]),
  chart(byId('charts'), 'Traffic', n => `${bytes(n)}/s`, [
    { name: 'in', value: sample => sample.received },
    { name: 'out', value: sample => sample.sent },
  ]),
  chart(byId('charts'), 'Longest lag', n => `${compact(n)} s`, [{ name: '', value: sample => sample.lag / 1000 }]),
]

const showProblems = keyedList(byId('problems'), (/** @type {string} */ text) => text, () => {
  const element = html('li')
  return { element, update: text => setText(element, text) }
})

const showDaemons = table(byId('daemons'), daemon => daemon.id, /** @type {Column<Daemon>[]} */ ([
  { title: 'Name', text: daemon => daemon.name || '(no name)', action: daemon => select(daemon.id) },
  { title: 'State', text: daemon => daemonHealth(daemon).label, style: daemon => `state ${daemonHealth(daemon).style}` },
  { title: 'Documents', layout: 'number', text: reported(documents) },
  { title: 'Clients', layout: 'number', text: reported(report => count(report.clients)) },
  { title: 'Uptime', layout: 'number', text: uptime },
  { title: 'Reported', layout: 'number', text: reported(({ age_ms }) => (age_ms < 3000 ? 'now' : `${duration(age_ms)} ago`)) },
  { title: 'Version', text: reported(report => report.version) },
  { title: 'Address', layout: 'wide', text: daemon => daemon.address },
]))

const showMembers = table(byId('members'), member => `${member.id} ${member.replica}`, /** @type {Column<Member>[]} */ ([
  { title: 'Member', text: member => member.name || '(no name)' },
  { title: 'State', text: member => memberHealth(member).label, style: member => `state ${memberHealth(member).style}` },
  { title: 'Last seen', layout: 'number', text: lastSeen },
  { title: 'Release', text: member => member.release || 'unknown' },
  { title: 'Id', text: member => member.id },
  { title: 'Address', layout: 'wide', text: member => member.address },
]))

const showLinks = table(byId('links'), link => `${link.from} ${link.to}`, /** @type {Column<Link>[]} */ ([
  { title: 'Link', text: link => `${nameOf(link.from)} → ${nameOf(link.to)}` },
  { title: 'State', text: link => linkHealth(link).label, style: link => `state ${linkHealth(link).style}` },
  { title: 'Lag', layout: 'number', text: lag },
  { title: 'Unconfirmed', text: unconfirmed },
  { title: 'Last error', layout: 'wide', text: link => link.error ?? '' },
]))

/** @param {Member} member */
function lastSeen({ state, last_seen_ms }) {
  if (state === 'connected') return 'now'
  return last_seen_ms === 0 ? 'never' : `${duration(Math.max(0, Date.now() - last_seen_ms))} ago`
}

/**
 * A daemon that is reachable has kept running since its last report.
 * @param {Daemon} daemon
 */
function uptime({ reachable, report }) {
  if (!report) return ''
  return duration(report.uptime_ms + (reachable ? report.age_ms : 0))
}

/**
 * Whether a link has figures. One that is not up has them only if a reachable daemon is waiting to use it.
 * @param {Link} link
 */
const isMeasured = link => link.state === 'up' || link.from_behind + link.to_behind > 0

/** @param {Link} link */
function lag(link) {
  if (!isMeasured(link)) return ''
  return link.lag_ms < 1000 ? `${link.lag_ms} ms` : duration(link.lag_ms)
}

/** @param {Link} link */
function unconfirmed(link) {
  if (!isMeasured(link)) return ''
  const ends = [{ id: link.from, events: link.from_behind }, { id: link.to, events: link.to_behind }]
  return ends.filter(end => end.events > 0).map(end => `${plural(end.events, 'event')} by ${nameOf(end.id)}`).join(', ') || 'none'
}

/**
 * @param {string} id
 * @param {number} working
 * @param {number} all
 */
function showShare(id, working, all) {
  setText(byId(id), `${count(working)} of ${count(all)}`)
  byId(id).className = working < all ? 'bad' : ''
}

function draw() {
  if (!network) return
  const { id, daemons, links, members = [] } = network
  const selected = daemons.some(daemon => daemon.id === selectedId) ? selectedId : id
  const reachable = daemons.filter(daemon => daemon.reachable)
  showShare('daemon-count', reachable.length, daemons.length)
  showShare('link-count', links.filter(link => link.state === 'up').length, links.length)
  setText(byId('client-count'), count(reachable.reduce((sum, daemon) => sum + (daemon.report?.clients ?? 0), 0)))
  const own = daemons.find(daemon => daemon.id === id)?.report
  setText(byId('document-count'), own ? documents(own) : '0')
  byId('fleet-note').hidden = !own?.in_fleet
  showProblems(problems(network, nameOf))
  drawGraph(network, selected)
  drawCharts(selected)
  showDaemons(daemons)
  showMembers(members)
  byId('members-section').hidden = members.length === 0
  showLinks(links, 'This daemon has no peers. Start another one with --peer to link them.')
}

/** @param {string} id */
function drawCharts(id) {
  const [samples, now] = [rates.of(id), performance.now()]
  const period = PERIODS_MS.find(period => now - (samples.at(0)?.time ?? now) <= period) ?? HISTORY_MS
  setText(byId('selected-name'), nameOf(id))
  setText(byId('chart-period'), period === 60_000 ? 'last minute' : `last ${duration(period)}`)
  for (const drawChart of charts) drawChart(samples, now, period)
}

/** @param {Network} network */
function sortByName({ daemons, links, members }) {
  members?.sort((a, b) => compareNames(a.name, b.name))
  daemons.sort((a, b) => compareNames(a.name, b.name))
  const ranks = new Map(daemons.map((daemon, rank) => [daemon.id, rank]))
  /** @param {string} id */
  const rankOf = id => ranks.get(id) ?? 0
  links.sort((a, b) => rankOf(a.from) - rankOf(b.from) || rankOf(a.to) - rankOf(b.to))
}

/** @param {AbortSignal} signal */
export async function refreshNetwork(signal) {
  let refusal = ''
  try {
    network = /** @type {Network} */ (await getJson('v1/network', signal))
    sortByName(network)
    rates.record(network, performance.now())
    setText(byId('daemon-name'), nameOf(network.id))
    document.title = `${byId('daemon-name').textContent} · sync-daemon`
  } catch (error) {
    refusal = explain(error)
  }
  showText(byId('network-error'), refusal)
  byId('network-content').hidden = refusal !== ''
  draw()
}

// Drawing changes the height of the frame, which an observer must not do itself.
new ResizeObserver(() => requestAnimationFrame(draw)).observe(byId('graph-frame'))
