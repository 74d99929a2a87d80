// The Devices view: the paired devices, and pairing and unpairing them.
import { Refused, explain, getJson, post, remove } from './api.js'
import { byId, find, setText, showText, table } from './dom.js'

/** @import { Column } from './dom.js' */
/**
 * @typedef {object} Device
 * @property {string} id
 * @property {string} name
 * @property {string[]} read
 * @property {string[]} write
 * @property {string[]} mirrored
 * @property {boolean} connected
 * @property {string[]} addresses
 * @property {string | null} error
 */

const SHOWN_ID = 12

const confirmation = find('confirm-unpair', HTMLDialogElement)
const grantField = find('ticket-grant', HTMLInputElement)
const ticketField = find('join-ticket', HTMLInputElement)

/** @param {Device} device */
const describeGrant = ({ read, write, mirrored }) => [
  ...write.map(name => (mirrored.includes(name) ? `${name} (read only here)` : name)),
  ...read.map(name => `${name} (read only)`),
].join(', ')

const showDevices = table(byId('device-table'), device => device.id, /** @type {Column<Device>[]} */ ([
  { title: 'Device', text: device => device.name },
  { title: 'Id', layout: 'wide', text: device => device.id.slice(0, SHOWN_ID) },
  { title: 'Documents', text: describeGrant },
  { title: 'Addresses', layout: 'wide', text: device => device.addresses.join(', ') },
  {
    title: 'State',
    text: device => (device.connected ? 'connected' : device.error ?? 'connecting'),
    style: device => `state ${device.connected ? 'good' : 'bad'}`,
  },
  { title: '', text: () => 'Unpair', action: askToUnpair },
]))

/** @param {AbortSignal} signal */
export async function refreshDevices(signal) {
  let refusal = ''
  try {
    /** @type {{ id: string | null, devices: Device[] }} */
    const { id, devices } = await getJson('v1/devices', signal)
    setText(byId('device-id'), id === null ? '' : `This device: ${id.slice(0, SHOWN_ID)}`)
    showDevices(devices, 'This daemon is not paired with any device.')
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
  byId('unpair').onclick = () => {
    confirmation.close()
    act(async () => {
      await remove(`v1/devices?device=${id}`)
      return `Unpaired ${name}.`
    })
  }
  confirmation.showModal()
}

byId('cancel-unpair').addEventListener('click', () => confirmation.close())
byId('make-ticket').addEventListener('submit', event => {
  event.preventDefault()
  const write = grantField.value.split(',').map(name => name.trim()).filter(name => name !== '')
  act(async () => {
    /** @type {{ ticket: string }} */
    const { ticket } = await post('v1/tickets', { write })
    showText(byId('ticket'), ticket)
    return `Join with this ticket on the other device within ten minutes. It works once, and lets that device read and write ${write.join(', ')}.`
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
