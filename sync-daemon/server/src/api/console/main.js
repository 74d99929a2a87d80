// The console's entry point: signing in, choosing the view, and refreshing it once a second.
import { Refused, Unreachable, hasToken, setToken } from './api.js'
import { refreshClients } from './clients.js'
import { refreshDevices } from './devices.js'
import { openDocument, refreshDocument } from './document.js'
import { byId, find, setText, showText } from './dom.js'
import { refreshNetwork } from './network.js'
import { markOpen, refreshList } from './search.js'

const REFRESH_MS = 1000
const HIDDEN_REFRESH_MS = 10_000

/**
 * What each view refreshes, besides the network, whose charts need samples all the time.
 * @type {Record<string, ((signal: AbortSignal) => Promise<void>)[]>}
 */
const VIEWS = { network: [], clients: [refreshClients], devices: [refreshDevices], documents: [refreshList, refreshDocument] }

const tokenField = find('token', HTMLInputElement)
let view = 'network'
let polling = new AbortController()
/** @type {Date | undefined} */
let lastAnswer

/** Follows the URL's fragment: `#/VIEW`, `#/documents/NAME`, or an access token, which is removed from the URL. */
function route() {
  if (/^#[^/]/.test(location.hash)) {
    setToken(decode(location.hash.slice(1)))
    history.replaceState(null, '', location.pathname + location.search)
    // What the previous token has loaded must not stay on the page.
    if (lastAnswer) return location.reload()
  }
  const [, name = '', ...rest] = location.hash.split('/')
  view = Object.hasOwn(VIEWS, name) ? name : 'network'
  for (const tab of byId('tabs').querySelectorAll('a')) tab.ariaCurrent = tab.hash === `#/${view}` ? 'page' : null
  if (lastAnswer) showView(view)
  const doc = view === 'documents' ? decode(rest.join('/')) : ''
  openDocument(doc)
  markOpen(doc)
  poll()
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** @param {string} shown A view, or `sign-in`. */
function showView(shown) {
  for (const id of [...Object.keys(VIEWS), 'sign-in']) byId(id).hidden = id !== shown
  byId('tabs').hidden = shown === 'sign-in'
  byId('sign-out').hidden = shown === 'sign-in' || !hasToken()
}

/**
 * @param {string} label
 * @param {string} style
 * @param {string} [warning]
 */
function showConnection(label, style, warning = '') {
  setText(byId('connection'), label)
  byId('connection').className = `state ${style}`
  showText(byId('offline'), warning)
}

/** Refreshes the page now and from now on, until the daemon asks for a token. */
async function poll() {
  polling.abort()
  polling = new AbortController()
  const { signal } = polling
  while (!signal.aborted) {
    const pause = new Promise(resolve => setTimeout(resolve, document.hidden ? HIDDEN_REFRESH_MS : REFRESH_MS))
    try {
      await Promise.all([refreshNetwork, ...VIEWS[view]].map(refresh => refresh(signal)))
      signal.throwIfAborted()
      lastAnswer = new Date()
      showView(view)
      showConnection('Live', 'good')
    } catch (error) {
      if (signal.aborted) return
      if (error instanceof Refused && error.status === 401) return askForToken(error.message)
      const cause = error instanceof Unreachable ? 'The daemon does not answer.' : `The page cannot be refreshed (${error}).`
      const shown = lastAnswer ? ` This is what it said at ${lastAnswer.toLocaleTimeString()}.` : ''
      showConnection('Offline', 'bad', `${cause}${shown} Trying again…`)
    }
    await pause
  }
}

/** @param {string} reason */
function askForToken(reason) {
  polling.abort()
  showText(byId('sign-in-error'), hasToken() ? reason : '')
  setToken('')
  showView('sign-in')
  showConnection('', '')
  tokenField.focus()
}

byId('sign-in').addEventListener('submit', event => {
  event.preventDefault()
  setToken(tokenField.value)
  tokenField.value = ''
  if (lastAnswer) location.reload()
  else poll()
})
byId('sign-out').addEventListener('click', () => {
  setToken('')
  location.reload()
})
document.addEventListener('visibilitychange', () => {
  if (!document.hidden && byId('sign-in').hidden) poll()
})
addEventListener('hashchange', route)
// The search asks for this when the user has changed it.
addEventListener('refresh', poll)
route()
