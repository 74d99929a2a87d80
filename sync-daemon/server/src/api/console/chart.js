// A small chart of one or two quantities over time.
import { html, setAttributes, setText, svg } from './dom.js'

/** Samples that are further apart than this are not joined, because the daemon was away in between. */
const GAP_MS = 15_000

/**
 * Adds a chart to `parent`, and returns the function that draws it for the `period` up to `now`.
 * @template {{ time: number }} T
 * @param {HTMLElement} parent
 * @param {string} title
 * @param {(value: number) => string} format
 * @param {{ name: string, value: (sample: T) => number }[]} series
 * @returns {(samples: T[], now: number, period: number) => void}
 */
export function chart(parent, title, format, series) {
  const lines = series.map((line, n) => ({
    ...line,
    legend: html('span', `series-${n}`),
    area: svg('path', { class: `area series-${n}` }),
    curve: svg('path', { class: `curve series-${n}` }),
  }))
  const scale = html('span')
  const paths = lines.flatMap(line => [line.area, line.curve])
  const picture = svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, ...paths)
  const caption = html('figcaption', '', html('span', '', title), ...lines.map(line => line.legend))
  parent.append(html('figure', '', caption, html('div', 'plot', picture, scale)))

  return (all, now, period) => {
    const samples = all.filter(sample => now - sample.time <= period)
    const top = 2 ** Math.ceil(Math.log2(1.1 * Math.max(1, ...lines.flatMap(line => samples.map(line.value)))))
    const latest = samples.at(-1)
    /** @param {T} sample */
    const x = sample => (100 - 100 * (now - sample.time) / period).toFixed(2)
    setText(scale, format(top))
    for (const { name, value, legend, area, curve } of lines) {
      setText(legend, `${latest && now - latest.time < GAP_MS ? format(value(latest)) : '–'} ${name}`)
      /** @param {T[]} run */
      const points = run => run.map(sample => `${x(sample)},${(100 - 100 * value(sample) / top).toFixed(2)}`).join(' ')
      setAttributes(curve, { d: runs(samples).map(run => `M${points(run)}`).join('') })
      setAttributes(area, { d: runs(samples).map(run => `M${points(run)}V100H${x(run[0])}Z`).join('') })
    }
  }
}

/**
 * Splits samples at their gaps.
 * @template {{ time: number }} T
 * @param {T[]} samples
 */
function runs(samples) {
  /** @type {T[][]} */
  const found = []
  samples.forEach((sample, n) => {
    if (n === 0 || sample.time - samples[n - 1].time > GAP_MS) found.push([])
    found.at(-1)?.push(sample)
  })
  return found
}
