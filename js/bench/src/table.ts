// Formats results as rows of Markdown tables.

import type { Timing } from './stopwatch.js'

export function row(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`
}

/** The first column is text, and the others are numbers. */
export function header(cells: readonly string[]): string {
  return `${row(cells)}\n|---|${'---:|'.repeat(cells.length - 1)}`
}

export function format(value: number): string {
  return value.toLocaleString(
    'en-US',
    value < 100 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 },
  )
}

/** A cell for each library, with the best in bold, and then the time of the first divided by that of the best other one. */
export function comparison(timings: readonly (Timing | undefined)[]): string[] {
  const best = (some: typeof timings) =>
    Math.min(...some.map((timing) => (timing?.isStopped === false ? timing.ms : Infinity)))
  const cells = timings.map((timing) => {
    if (timing === undefined) return '–'
    if (timing.isStopped) return `> ${format(timing.ms)}`
    return timing.ms === best(timings) ? `**${format(timing.ms)}**` : format(timing.ms)
  })
  const ratio = best(timings.slice(0, 1)) / best(timings.slice(1))
  return [...cells, ratio > 0 && Number.isFinite(ratio) ? format(ratio) : '–']
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[sorted.length >> 1] ?? NaN
}
