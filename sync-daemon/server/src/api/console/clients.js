// The Clients view: the apps that are connected to this daemon.
import { explain, getJson } from './api.js'
import { byId, find, setText, showText, table } from './dom.js'
import { bytes, count } from './format.js'

/** @import { Client } from './api.js' */
/** @import { Column } from './dom.js' */
/** @typedef {{ total: number, next: number | null, clients: Client[] }} ClientPage */

const PAGE = 1000
/** The most rows that the table shows. The filter finds the other clients. */
const MAX_ROWS = 200
const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })

const filter = find('client-filter', HTMLInputElement)

const showClients = table(byId('client-table'), client => String(client.id), /** @type {Column<Client>[]} */ ([
  { title: 'User', text: client => client.subject ?? 'anonymous', style: client => (client.subject === null ? 'muted' : '') },
  { title: 'App', text: client => client.name ?? '' },
  { title: 'Protocol', text: client => client.protocol },
  { title: 'Received', layout: 'number', text: client => bytes(client.bytes_in) },
  { title: 'Sent', layout: 'number', text: client => bytes(client.bytes_out) },
  { title: 'Address', layout: 'wide', text: client => client.address },
  { title: 'Connected', layout: 'wide', text: client => TIME.format(client.since_ms) },
]))

/**
 * Reads pages until the table is full.
 * @param {string} wanted
 * @param {AbortSignal} signal
 */
async function findClients(wanted, signal) {
  /** @param {Client} client */
  const matches = client => [client.subject, client.name, client.protocol, client.address].join(' ').toLowerCase().includes(wanted)
  const found = []
  for (let after = ''; ;) {
    /** @type {ClientPage} */
    const { total, next, clients } = await getJson(`v1/clients?limit=${wanted ? PAGE : MAX_ROWS}${after}`, signal)
    found.push(...clients.filter(matches))
    if (next === null || found.length >= MAX_ROWS) return { total, found: found.slice(0, MAX_ROWS) }
    after = `&after=${next}`
  }
}

/** @param {AbortSignal} signal */
export async function refreshClients(signal) {
  let refusal = ''
  try {
    const { total, found } = await findClients(filter.value.trim().toLowerCase(), signal)
    setText(byId('clients-shown'), found.length < total ? `${count(found.length)} of ${count(total)}` : count(total))
    showClients(found, total === 0 ? 'No client is connected to this daemon.' : 'No client matches the filter.')
  } catch (error) {
    refusal = explain(error)
  }
  showText(byId('clients-error'), refusal)
  byId('clients-content').hidden = refusal !== ''
}

filter.addEventListener('input', () => dispatchEvent(new Event('refresh')))
