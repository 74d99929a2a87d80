// Turns the counters in successive reports of each daemon into rates, and keeps those of the last minutes.
// An idle daemon reports only every 30 seconds, so its rates hold until its next report.

/** @import { Network, Report } from './api.js' */
/** @typedef {{ time: number, events: number, received: number, sent: number, lag: number }} Sample */

export const HISTORY_MS = 10 * 60_000
/** Reports that are closer together than this would give erratic rates. */
const MIN_INTERVAL_MS = 500
/** A report that is older than this says nothing about the present. */
const STALE_MS = 75_000
const IDLE = { events: 0, received: 0, sent: 0 }

export class Rates {
  /** @type {Map<string, { last: Report, rates: typeof IDLE, samples: Sample[] }>} */
  #daemons = new Map()

  /**
   * @param {Network} network
   * @param {number} now
   */
  record({ daemons, links }, now) {
    const ids = new Set(daemons.map(daemon => daemon.id))
    for (const id of this.#daemons.keys()) if (!ids.has(id)) this.#daemons.delete(id)
    for (const { id, reachable, report } of daemons) {
      if (!reachable || !report || report.age_ms > STALE_MS) continue
      const known = this.#daemons.get(id)
      if (!known) {
        this.#daemons.set(id, { last: report, rates: IDLE, samples: [] })
        continue
      }
      if (report.uptime_ms - known.last.uptime_ms >= MIN_INTERVAL_MS) {
        known.rates = ratesBetween(known.last, report)
        known.last = report
      }
      const lag = Math.max(0, ...links.filter(link => link.from === id || link.to === id).map(link => link.lag_ms))
      known.samples.push({ time: now, ...known.rates, lag })
      while (now - known.samples[0].time > HISTORY_MS) known.samples.shift()
    }
  }

  /** @param {string} id */
  of(id) {
    return this.#daemons.get(id)?.samples ?? []
  }
}

/**
 * A daemon has a new id after each start, so the counters of one id never go back.
 * @param {Report} earlier
 * @param {Report} later
 */
function ratesBetween(earlier, later) {
  /** @param {'events_in' | 'bytes_in' | 'bytes_out'} counter */
  const rate = counter => Math.max(0, later[counter] - earlier[counter]) * 1000 / (later.uptime_ms - earlier.uptime_ms)
  return { events: rate('events_in'), received: rate('bytes_in'), sent: rate('bytes_out') }
}
