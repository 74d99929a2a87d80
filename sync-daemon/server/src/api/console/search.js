// The list of documents: a search by name, one page at a time.
import { explain, getJson } from './api.js'
import { byId, find, html, keyedList, setText } from './dom.js'
import { bytes, count, plural, shorten } from './format.js'

/** @import { DocInfo } from './api.js' */
/** @typedef {{ docs: DocInfo[], next: string | null }} DocPage */

const PAGE = 50
/** How long the search waits for the next keystroke. */
const TYPING_MS = 150

const [field, mode, results] = [find('search-text', HTMLInputElement), find('search-mode', HTMLSelectElement), byId('results')]
const [previousButton, nextButton] = [byId('previous-page'), byId('next-page')]

/** For each page up to the one that is shown, the name after which it starts. */
let starts = ['']
/** @type {DocPage} */
let page = { docs: [], next: null }
/** Whether the page is complete, and took so many requests that it is not refreshed. */
let isSettled = false
let openName = ''
let typing = 0

const showDocs = keyedList(results, (/** @type {DocInfo} */ doc) => doc.name, () => {
  const [name, detail] = [html('bdi'), html('span', 'muted')]
  const link = html('a', '', name, detail)
  return {
    element: html('li', '', link),
    update(doc) {
      link.href = `#/documents/${encodeURIComponent(doc.name)}`
      link.ariaCurrent = doc.name === openName ? 'true' : null
      link.classList.toggle('deleted', doc.kind === 'deleted')
      setText(name, doc.name)
      name.title = name.textContent ?? ''
      setText(detail, doc.bytes === null || doc.kind === 'deleted' ? doc.kind : `${doc.kind} · ${bytes(doc.bytes)}`)
    },
  }
})

/** @param {string} state */
function draw(state) {
  showDocs(page.docs)
  setText(byId('results-state'), state)
  // A button that is really disabled would lose the keyboard's focus.
  previousButton.ariaDisabled = String(starts.length === 1)
  nextButton.ariaDisabled = String(page.next === null)
}

function summary() {
  const before = (starts.length - 1) * PAGE
  if (page.docs.length === 0) return field.value || before > 0 ? 'No document matches.' : 'There are no documents.'
  if (before === 0 && page.next === null) return plural(page.docs.length, 'document')
  return `${count(before + 1)} to ${count(before + page.docs.length)}`
}

/**
 * Reads the current page. The daemon looks at a limited number of names for each request, so a search for a rare text
 * takes many, and shows its results as they come.
 * @param {AbortSignal} signal
 */
export async function refreshList(signal) {
  if (isSettled) return
  /** @type {DocInfo[]} */
  const docs = []
  const search = { [mode.value]: field.value.trim() }
  try {
    for (let after = starts.at(-1) ?? '', requests = 1; ; requests++) {
      const query = String(new URLSearchParams({ ...search, after, limit: String(PAGE - docs.length) }))
      /** @type {DocPage} */
      const found = await getJson(`v1/docs?${query}`, signal)
      docs.push(...found.docs)
      if (found.next === null || docs.length >= PAGE) {
        page = { docs, next: found.next }
        isSettled = requests > 1
        return draw(summary())
      }
      after = found.next
      page = { docs, next: null }
      draw(`Searching… now at ${shorten(after, 30)}`)
    }
  } catch (error) {
    const refusal = explain(error)
    page = { docs: [], next: null }
    draw(refusal)
  }
}

/**
 * Marks a document as the open one. Closing it returns the focus to its place in the list.
 * @param {string} name
 */
export function markOpen(name) {
  const previous = results.querySelector('[aria-current]')
  openName = name
  showDocs(page.docs)
  if (name === '' && previous instanceof HTMLElement) previous.focus()
}

/** @param {string[]} pages */
function goTo(pages) {
  starts = pages
  page = { ...page, next: null }
  isSettled = false
  results.scrollTop = 0
  dispatchEvent(new Event('refresh'))
}

byId('search').addEventListener('input', () => {
  clearTimeout(typing)
  typing = setTimeout(() => goTo(['']), TYPING_MS)
})
byId('search').addEventListener('submit', event => {
  event.preventDefault()
  goTo([''])
})
previousButton.addEventListener('click', () => starts.length > 1 && goTo(starts.slice(0, -1)))
nextButton.addEventListener('click', () => page.next !== null && goTo([...starts, page.next]))

byId('document-list').addEventListener('keydown', event => {
  const stops = [field, ...results.querySelectorAll('a')]
  const at = stops.findIndex(stop => stop === event.target)
  if (at < 0 || (event.key !== 'ArrowDown' && event.key !== 'ArrowUp')) return
  event.preventDefault()
  stops[at + (event.key === 'ArrowDown' ? 1 : -1)]?.focus()
})
addEventListener('keydown', event => {
  if (event.key !== '/' || event.target instanceof HTMLInputElement || field.offsetParent === null) return
  event.preventDefault()
  field.focus()
})
