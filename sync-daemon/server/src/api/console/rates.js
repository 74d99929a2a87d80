// Turns the counters in successive reports of each daemon into rates, and keeps those of the last minutes.

/** @import { Network, Report } from './api.js' */
/** @typedef {{ time: number, events: number, received: number, sent: number, lag: number }} Sample */

export const HISTORY_MS = 10 * 60_000
/** Reports that are closer together than this would give erratic rates. */
const MIN_INTERVAL_MS = 500

export class Rates {
  /** @type {Map<string, { last: Report, samples: Sample[] }>} */
  #daemons = new Map()

  /**
   * @param {Network} network
   * @param {number} now
   */
  record({ daemons, links }, now) {
    const ids = new Set(daemons.map(daemon => daemon.id))
    for (const id of this.#daemons.keys()) if (!ids.has(id)) this.#daemons.delete(id)
    for (const { id, report } of daemons) {
      if (!report) continue
      // A daemon has a new id after each start, so the counters of one id never go back.
      const { last, samples } = this.#daemons.get(id) ?? { last: report, samples: [] }
      const interval = report.uptime_ms - last.uptime_ms
      if (last !== report && interval < MIN_INTERVAL_MS) continue
      /** @param {'events_in' | 'bytes_in' | 'bytes_out'} counter */
      const rate = counter => Math.max(0, report[counter] - last[counter]) * 1000 / interval
      const lag = Math.max(0, ...links.filter(link => link.from === id || link.to === id).map(link => link.lag_ms))
      if (interval > 0) {
        samples.push({ time: now - report.age_ms, events: rate('events_in'), received: rate('bytes_in'), sent: rate('bytes_out'), lag })
      }
      this.#daemons.set(id, { last: report, samples: samples.filter(sample => now - sample.time <= HISTORY_MS) })
    }
  }

  /** @param {string} id */
  of(id) {
    return this.#daemons.get(id)?.samples ?? []
  }
}
