// The Devices view: the paired devices, what is shared with them, and tickets.
import { Refused, explain, getJson, post, remove } from './api.js'
import { byId, find, setText, showText, table } from './dom.js'
import { compareNames, count, duration } from './format.js'

/** @import { Column } from './dom.js' */
/**
 * @typedef {object} Device
 * @property {string} id
 * @property {string} name
 * @property {string[]} read
 * @property {string[]} write
 * @property {string[]} mirrored
 * @property {boolean} connected
 * @property {string[]} offered
 * @property {string[]} unaccepted
 * @property {string | null} address
 * @property {string | null} replica
 * @property {number} behind
 * @property {number | null} last_seen_ms
 * @property {string | null} paired_by
 * @property {string | null} warning
 * @property {string | null} error
 */
/** @typedef {{ id: string, read: string[], write: string[], expires_ms: number, made_by: string | null }} Ticket */

const SHOWN_ID = 12

const confirmation = find('confirm-unpair', HTMLDialogElement)
const hereOnly = find('unpair-here-only', HTMLInputElement)
const sharing = find('sharing', HTMLDialogElement)
const shareField = find('share-patterns', HTMLInputElement)
const grantField = find('ticket-grant', HTMLInputElement)
const ticketField = find('join-ticket', HTMLInputElement)

/** @param {HTMLInputElement} field */
const patternsIn = field => field.value.split(',').map(name => name.trim()).filter(name => name !== '')

/** @param {{ read: string[], write: string[], mirrored?: string[] }} grant */
const describeGrant = ({ read, write, mirrored = [] }) => [
  ...write.map(name => (mirrored.includes(name) ? `${name} (read only here)` : name)),
  ...read.map(name => `${name} (read only)`),
].join(', ')

/** @param {Device} device */
function describeSharing(device) {
  const parts = [describeGrant(device) || 'nothing']
  if (device.offered.length > 0) parts.push(`it offers ${device.offered.join(', ')}`)
  if (device.unaccepted.length > 0) parts.push(`it has not accepted ${device.unaccepted.join(', ')}`)
  return parts.join('; ')
}

/** @param {Device} device */
function describeState(device) {
  const parts = [device.connected ? 'connected' : device.error ?? 'connecting']
  if (device.last_seen_ms !== null) parts.unshift(`last seen ${duration(Math.max(0, Date.now() - device.last_seen_ms))} ago`)
  if (device.warning !== null) parts.push(device.warning)
  return parts.join('; ')
}

const showDevices = table(byId('device-table'), device => device.id, /** @type {Column<Device>[]} */ ([
  { title: 'Device', text: device => device.name },
  { title: 'Id', text: device => device.id.slice(0, SHOWN_ID) },
  { title: 'Paired by', text: device => device.paired_by ?? '' },
  { title: 'Behind', layout: 'number', text: device => (device.replica === null ? 'unknown' : count(device.behind)) },
  { title: 'Documents', layout: 'wide', text: describeSharing },
  { title: 'Address', layout: 'wide', text: device => device.address ?? '' },
  {
    title: 'State',
    layout: 'wide',
    text: describeState,
    style: device => `state ${device.connected && device.warning === null ? 'good' : 'bad'}`,
  },
  { title: '', text: () => 'Share', action: askToShare },
  { title: '', text: () => 'Unpair', action: askToUnpair },
]))

const showTickets = table(byId('ticket-table'), ticket => ticket.id, /** @type {Column<Ticket>[]} */ ([
  { title: 'Ticket', text: ticket => ticket.id },
  { title: 'Documents', layout: 'wide', text: describeGrant },
  { title: 'Made by', text: ticket => ticket.made_by ?? '' },
  { title: 'Expires in', text: ticket => duration(Math.max(0, ticket.expires_ms - Date.now())) },
  { title: '', text: () => 'Cancel', action: cancelTicket },
]))

/** @param {AbortSignal} signal */
export async function refreshDevices(signal) {
  let refusal = ''
  try {
    /** @type {{ id: string | null, devices: Device[] }} */
    const { id, devices } = await getJson('v1/devices', signal)
    setText(byId('device-id'), id === null ? '' : `This device: ${id.slice(0, SHOWN_ID)}`)
    devices.sort((a, b) => compareNames(a.name, b.name))
    showDevices(devices, 'This daemon is not paired with any device.')
    /** @type {{ tickets: Ticket[] }} */
    const { tickets } = await getJson('v1/tickets', signal)
    showTickets(tickets)
    byId('open-tickets').hidden = tickets.length === 0
  } catch (error) {
    refusal = explain(error)
  }
  showText(byId('devices-error'), refusal)
  byId('devices-content').hidden = refusal !== ''
}

/**
 * Runs an action, and shows its result or its error.
 * @param {() => Promise<string>} action
 */
async function act(action) {
  const result = byId('devices-result')
  showText(byId('ticket'), '')
  result.className = 'muted'
  showText(result, 'Working…')
  try {
    showText(result, await action())
    result.className = ''
  } catch (error) {
    showText(result, error instanceof Refused ? error.message : 'The daemon has not answered. The list shows whether anything has changed.')
    result.className = 'bad'
  }
  dispatchEvent(new Event('refresh'))
}

/** @param {Device} device */
function askToUnpair({ id, name }) {
  setText(byId('unpair-question'), `Unpair ${name}?`)
  hereOnly.checked = false
  byId('unpair').onclick = () => {
    confirmation.close()
    act(async () => {
      await remove(`v1/devices?device=${id}&here_only=${hereOnly.checked}`)
      return `Unpaired ${name}.`
    })
  }
  confirmation.showModal()
}

/** @param {Device} device */
function askToShare({ id, name, offered }) {
  setText(byId('sharing-title'), `Share with ${name}`)
  shareField.value = ''
  shareField.placeholder = offered.join(', ') || 'photos/*'
  byId('share').onsubmit = event => {
    event.preventDefault()
    sharing.close()
    const change = { [find('share-right', HTMLSelectElement).value]: patternsIn(shareField) }
    act(async () => {
      /** @type {{ device: Device }} */
      const { device } = await post(`v1/devices?device=${id}`, change, 'PATCH')
      return `Shared with ${name}: ${describeSharing(device)}.`
    })
  }
  sharing.showModal()
}

/** @param {Ticket} ticket */
function cancelTicket({ id }) {
  act(async () => {
    await remove(`v1/tickets?id=${id}`)
    return 'The ticket is cancelled.'
  })
}

byId('cancel-share').addEventListener('click', () => sharing.close())
byId('cancel-unpair').addEventListener('click', () => confirmation.close())
byId('make-ticket').addEventListener('submit', event => {
  event.preventDefault()
  const patterns = patternsIn(grantField)
  const right = find('ticket-right', HTMLSelectElement).value
  const verb = right === 'write' ? 'read and write' : 'read'
  act(async () => {
    /** @type {{ ticket: string }} */
    const { ticket } = await post('v1/tickets', { [right]: patterns })
    showText(byId('ticket'), ticket)
    return `Join with this ticket on the other device within ten minutes. It works once, and lets that device ${verb} ${patterns.join(', ')}.`
  })
})
byId('join').addEventListener('submit', event => {
  event.preventDefault()
  act(async () => {
    /** @type {{ device: Device }} */
    const { device } = await post('v1/devices', { ticket: ticketField.value })
    ticketField.value = ''
    return `Paired with ${device.name}, which may read and write ${describeGrant(device)} here.`
  })
})
