// One open document: its size, its live value, its versions, its attachments and its writers.
import { Refused, explain, getJson, getText } from './api.js'
import { byId, html, keyedList, setText, showText, table } from './dom.js'
import { bytes, count } from './format.js'
import { parse, valueTree } from './value.js'
import { hideVersions, openVersions, refreshVersions } from './versions.js'

/** @import { DocInfo } from './api.js' */
/** @import { Column } from './dom.js' */
/** @typedef {{ replica: string, subject: string | null, role: string | null, events: number }} Author */
/** @typedef {{ subject: string | null, role: string | null, replicas: string[], events: number }} Writer */
/** @typedef {{ hash: string, type: string, size: number, stored: number }} Attachment */

/** A larger value is loaded only on request, and not again at each change. */
const LIVE_BYTES = 2 << 20
const MAX_WRITERS = 100

/** @type {Record<string, string | undefined>} */
const ROLES = { owner: 'wrote them', sender: 'delivered them', caller: 'asked the daemon' }

/**
 * What is known of the open document.
 * @typedef {object} Open
 * @property {string} name
 * @property {string} [digest] The version whose value and writers were last asked for.
 * @property {Blob} [json] The value that is shown.
 * @property {boolean} [isLarge]
 * @property {boolean} [loadAnyway]
 */

/** @type {Open} */
let open = { name: '' }

const showValue = valueTree(byId('value'))

const showFacts = keyedList(byId('document-facts'), (/** @type {string[]} */ [term]) => term, () => {
  const [term, value] = [html('dt'), html('dd')]
  return {
    element: html('div', '', term, value),
    update(fact) {
      setText(term, fact[0])
      setText(value, fact[1])
    },
  }
})

/** @param {Author | Writer} writer */
const writerKey = ({ subject, role }) => JSON.stringify([subject, role])

const showWriters = table(byId('writers'), writerKey, /** @type {Column<Writer>[]} */ ([
  { title: 'User', text: writer => writer.subject ?? 'unknown', style: writer => (writer.subject === null ? 'muted' : '') },
  { title: 'Events', layout: 'number', text: writer => count(writer.events) },
  { title: 'Role', text: writer => ROLES[writer.role ?? ''] ?? writer.role ?? '' },
  { title: 'Replicas', layout: 'wide', text: ({ replicas }) => (replicas.length === 1 ? replicas[0] : count(replicas.length)) },
]))

const showAttachments = table(byId('attachments'), file => file.hash, /** @type {Column<Attachment>[]} */ ([
  { title: 'Hash', text: file => file.hash },
  { title: 'Type', text: file => file.type },
  { title: 'Size', layout: 'number', text: ({ size, stored }) => (stored === size ? bytes(size) : `${bytes(stored)} of ${bytes(size)}`) },
]))

/**
 * Opens a document, or none for an empty name.
 * @param {string} name
 */
export function openDocument(name) {
  if (name === open.name) return
  open = { name }
  openVersions(name)
  byId('documents').classList.toggle('open', name !== '')
  byId('document').hidden = name === ''
  byId('no-document').hidden = name !== ''
  setText(byId('document-name'), name)
  showFacts([])
  showNothing('Loading…')
  // On a narrow screen the document has replaced the list, which had the focus.
  if (name !== '' && byId('document-list').offsetParent === null) byId('document-name').focus()
}

/** @param {string} reason */
function showNothing(reason) {
  open.json = undefined
  showValue(undefined)
  hideVersions()
  byId('attachments-section').hidden = true
  showText(byId('value-note'), reason)
  byId('load-value').hidden = byId('download').hidden = byId('writers-section').hidden = true
}

/** @param {DocInfo} info */
function describe(info) {
  showFacts([
    ['Kind', info.kind],
    ['On disk', info.bytes === null ? 'no' : bytes(info.bytes)],
    ['As JSON', open.json ? bytes(open.json.size) : '–'],
    ['Events', count(info.events)],
    ['Digest', info.digest],
  ])
}

/**
 * Asks for the document's digest, which is cheap, and for its content only if that has changed.
 * @param {AbortSignal} signal
 */
export async function refreshDocument(signal) {
  if (open.name === '') return
  if (/^\.\.?$/.test(open.name)) return showNothing('A browser cannot ask for this name. Use sync-daemon get.')
  const path = encodeURIComponent(open.name)
  try {
    /** @type {DocInfo} */
    const info = await getJson(`v1/docs/${path}`, signal)
    describe(info)
    if (info.kind === 'deleted') {
      showNothing('This document was deleted.')
    } else if (info.digest !== open.digest) {
      await Promise.all([loadValue(path, signal), loadWriters(path, signal)])
      open.digest = info.digest
      describe(info)
    }
    if (info.kind !== 'deleted' && info.kind !== 'typed') await refreshVersions(signal)
    if (info.kind !== 'deleted') await loadAttachments(path, signal)
  } catch (error) {
    showNothing(explain(error))
    showFacts([])
    open.digest = undefined
  }
}

/**
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function loadValue(path, signal) {
  let text
  try {
    if (open.loadAnyway || !open.isLarge) text = await getText(`v1/doc/${path}?view=rich`, signal, open.loadAnyway ? Infinity : LIVE_BYTES)
  } catch (error) {
    // Only an app can decode this type, but the size and the writers are known.
    if (error instanceof Refused && error.status === 406) return showText(byId('value-note'), error.message)
    throw error
  }
  if (text !== undefined) {
    open.json = new Blob([text], { type: 'application/json' })
    showValue(parse(text))
  }
  open.isLarge = text === undefined || (open.json?.size ?? 0) > LIVE_BYTES
  open.loadAnyway = false
  const note = open.json ? 'The document has changed since this value was loaded.' : `The value is larger than ${bytes(LIVE_BYTES)}.`
  showText(byId('value-note'), text === undefined ? note : '')
  byId('load-value').hidden = text !== undefined
  byId('download').hidden = !open.json
}

/**
 * Attachments do not change the digest of their document, so they are asked for each time.
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function loadAttachments(path, signal) {
  try {
    /** @type {{ attachments: Attachment[] }} */
    const { attachments } = await getJson(`v1/attachments/${path}`, signal)
    showAttachments(attachments)
    byId('attachments-section').hidden = attachments.length === 0
  } catch (error) {
    showAttachments([], explain(error))
    byId('attachments-section').hidden = false
  }
}

/**
 * Shows the writers by user, because an app takes a new replica id each time that it starts.
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function loadWriters(path, signal) {
  /** @type {{ authors: Author[], total: number }} */
  const { authors, total } = await getJson(`v1/authors/${path}`, signal)
  /** @type {Map<string, Writer>} */
  const writers = new Map()
  for (const author of authors) {
    const writer = writers.get(writerKey(author)) ?? { subject: author.subject, role: author.role, replicas: [], events: 0 }
    writer.replicas.push(author.replica)
    writer.events += author.events
    writers.set(writerKey(author), writer)
  }
  showWriters([...writers.values()].sort((a, b) => b.events - a.events).slice(0, MAX_WRITERS))
  const isPartial = authors.length < total || writers.size > MAX_WRITERS
  showText(byId('writers-note'), isPartial ? `These are only some of the writers, who used ${count(total)} replica ids.` : '')
  byId('writers-section').hidden = false
}

byId('load-value').addEventListener('click', () => {
  open = { ...open, digest: undefined, loadAnyway: true }
  showText(byId('value-note'), 'Loading…')
  dispatchEvent(new Event('refresh'))
})

byId('download').addEventListener('click', () => {
  if (!open.json) return
  const link = Object.assign(html('a'), { href: URL.createObjectURL(open.json), download: `${open.name}.json` })
  link.click()
  URL.revokeObjectURL(link.href)
})
