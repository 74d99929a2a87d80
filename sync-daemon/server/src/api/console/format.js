// Numbers, sizes, durations and names as people read them.

const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })

/** Orders names so that `shop-10` comes after `shop-9`. */
export const compareNames = new Intl.Collator('en', { numeric: true }).compare

/** @param {number} n */
export const count = n => WHOLE.format(n)

/** @param {number} n */
export const compact = n => COMPACT.format(n)

/**
 * @param {number} n
 * @param {string} noun
 */
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`

/** @param {number} n */
export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1)
  return `${Number((n / 1024 ** power).toFixed(power === 0 ? 0 : 1))} ${units[power]}`
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.floor(ms / 1000)
  if (seconds < 120) return `${seconds} s`
  if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`
  if (seconds < 2 * 86400) return `${Math.floor(seconds / 3600)} h`
  return `${Math.floor(seconds / 86400)} days`
}

/**
 * Cuts a text to at most `length` characters.
 * @param {string} text
 * @param {number} length
 */
export function shorten(text, length) {
  const characters = [...text]
  return characters.length > length ? `${characters.slice(0, length - 1).join('')}…` : text
}

/**
 * Turns one of the daemon's messages into a sentence.
 * @param {string} message
 */
export const sentence = message => `${message.charAt(0).toUpperCase()}${message.slice(1).replace(/\.$/, '')}.`
