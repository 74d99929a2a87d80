// The versions of the open document: listing, saving, viewing, comparing and restoring them.
import { Refused, explain, getJson, getText, post } from './api.js'
import { changeItems } from './changes.js'
import { byId, find, html, keyedList, setText, showText, table } from './dom.js'
import { bytes, count, plural } from './format.js'
import { parse, valueTree } from './value.js'

/** @import { Column } from './dom.js' */
/** @import { Operation } from './changes.js' */
/** @typedef {{ id: string, name: string | null, reason: string, created_ms: number, subject: string | null }} Version */

/** How many versions are listed at first, and at most. Each click doubles the number. */
const LISTED = 20
const MAX_LISTED = 1000
const MAX_CHANGES = 200
const MAX_BYTES = 32 << 20

/** @type {Record<string, string | undefined>} */
const REASONS = { periodic: 'Periodic', before_restore: 'Before a restore' }
const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })

const nameField = find('version-name', HTMLInputElement)
const compareTo = find('compare-to', HTMLSelectElement)
const dialog = find('confirm-restore', HTMLDialogElement)

/** The document's name, encoded for a URL. */
let doc = ''
let limit = LISTED
/** Ends the requests of the panel that shows a version or a comparison. */
let panel = new AbortController()

/** @param {Version} version */
const nameOf = version => version.name ?? REASONS[version.reason] ?? version.reason

/** @param {Version} version */
const titleOf = version => `${nameOf(version)} (${TIME.format(version.created_ms)})`

const showValue = valueTree(byId('version-value'))

const showVersions = table(byId('versions'), version => version.id, /** @type {Column<Version>[]} */ ([
  { title: 'Version', text: nameOf, style: version => (version.name === null ? 'muted' : '') },
  { title: 'Saved', text: version => TIME.format(version.created_ms) },
  { title: 'By', text: version => version.subject ?? '–' },
  { title: '', text: () => 'View', action: view },
  { title: '', text: () => 'Compare', action: version => compare(version, '') },
  { title: '', text: () => 'Restore', action: confirmRestore },
]))

const showChoices = keyedList(compareTo, (/** @type {string[]} */ [id]) => id, () => {
  const element = html('option')
  return {
    element,
    update([id, title]) {
      element.value = id
      setText(element, title)
    },
  }
})

/** @param {string} name */
export function openVersions(name) {
  doc = encodeURIComponent(name)
  limit = LISTED
  nameField.value = ''
  report('')
}

export function hideVersions() {
  byId('versions-section').hidden = true
  closePanel()
  dialog.close()
}

/** @param {AbortSignal} signal */
export async function refreshVersions(signal) {
  try {
    /** @type {{ versions: Version[], next: string | null }} */
    const { versions, next } = await getJson(`v1/versions/${doc}?limit=${limit}`, signal)
    showVersions(versions, 'This daemon has no versions of this document.')
    showChoices([['', 'the present state'], ...versions.map(version => [version.id, titleOf(version)])])
    byId('older-versions').hidden = next === null || limit === MAX_LISTED
    byId('save-version').hidden = false
  } catch (error) {
    showVersions([], explain(error))
    byId('older-versions').hidden = byId('save-version').hidden = true
  }
  byId('versions-section').hidden = false
}

function closePanel() {
  panel.abort()
  byId('version-panel').hidden = true
}

/**
 * Opens the panel, and shows the note that `fill` returns, or its error.
 * @param {string} title
 * @param {(signal: AbortSignal) => Promise<string>} fill
 */
async function openPanel(title, fill) {
  panel.abort()
  panel = new AbortController()
  const { signal } = panel
  setText(byId('version-title'), title)
  showText(byId('version-note'), 'Loading…')
  showValue(undefined)
  byId('version-changes').replaceChildren()
  byId('version-panel').hidden = false
  if (document.activeElement !== compareTo) byId('version-title').focus()
  const note = await fill(signal).catch(error => (error instanceof Refused ? error.message : 'The daemon does not answer.'))
  if (!signal.aborted) showText(byId('version-note'), note)
}

/**
 * Fetches JSON in the view that includes formatting.
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function getRich(path, signal) {
  const text = await getText(`${path}&view=rich`, signal, MAX_BYTES)
  if (text === undefined) throw new Refused(413, `this is larger than ${bytes(MAX_BYTES)}; use sync-daemon versions`)
  return parse(text)
}

/** @param {Version} version */
function view(version) {
  byId('compare-with').hidden = true
  openPanel(titleOf(version), async signal => {
    showValue(await getRich(`v1/version/${doc}?id=${version.id}`, signal))
    return ''
  })
}

/**
 * @param {Version} from
 * @param {string} to The id of a version, or nothing for the present state.
 */
function compare(from, to) {
  byId('compare-with').hidden = false
  compareTo.value = to
  compareTo.onchange = () => compare(from, compareTo.value)
  openPanel(`Changes from ${titleOf(from)}`, async signal => {
    const paths = [`v1/version/${doc}?id=${from.id}`, `v1/diff/${doc}?from=${from.id}${to && `&to=${to}`}`]
    const [before, patch] = await Promise.all(paths.map(path => getRich(path, signal)))
    const operations = /** @type {Operation[]} */ (patch)
    byId('version-changes').replaceChildren(...changeItems(before, operations.slice(0, MAX_CHANGES)))
    if (operations.length > MAX_CHANGES) return `These are the first ${count(MAX_CHANGES)} of ${plural(operations.length, 'change')}.`
    return operations.length === 0 ? 'There are no changes.' : ''
  })
}

/** @param {Version} version */
function confirmRestore(version) {
  setText(byId('restore-question'), `Restore ${titleOf(version)}?`)
  byId('restore').onclick = () => {
    dialog.close()
    closePanel()
    write('Restoring…', async () => {
      /** @type {{ outcome: string }} */
      const { outcome } = await post(`v1/restore/${doc}?id=${version.id}`)
      if (outcome === 'unchanged') return 'The document already has the content of this version.'
      return `Restored ${titleOf(version)}.${outcome === 'durable' ? '' : ' The change is not on disk yet.'}`
    })
  }
  dialog.showModal()
}

/**
 * Sends a write, and reports the message that `send` returns, or its error.
 * @param {string} progress
 * @param {() => Promise<string>} send
 */
async function write(progress, send) {
  const written = doc
  report(progress, 'muted')
  const [text, style] = await send().then(message => [message, 'good'], error => [
    error instanceof Refused ? error.message : 'The daemon has not answered. Check whether it has made the change.', 'bad',
  ])
  if (doc !== written) return
  report(text, style)
  dispatchEvent(new Event('refresh'))
}

/**
 * @param {string} text
 * @param {string} [style]
 */
function report(text, style = '') {
  setText(byId('versions-result'), text)
  byId('versions-result').className = style
}

byId('save-version').addEventListener('submit', event => {
  event.preventDefault()
  write('Saving…', async () => {
    /** @type {Version} */
    const version = await post(`v1/versions/${doc}`, { name: nameField.value.trim() })
    nameField.value = ''
    return `Saved ${nameOf(version)}.`
  })
})
byId('older-versions').addEventListener('click', () => {
  limit = Math.min(2 * limit, MAX_LISTED)
  dispatchEvent(new Event('refresh'))
})
byId('close-version').addEventListener('click', closePanel)
byId('cancel-restore').addEventListener('click', () => dialog.close())
