// Everything in one run: the deployment, the devices, the audit, and the story of what has happened.
import { until } from '../support/wait.mjs'
import { Audit, Disk, edits } from './audit.mjs'
import { CLIENTS, DOCUMENTS } from './clients.mjs'
import { Deployment } from './deployment.mjs'
import { Device } from './device.mjs'
import { Settings } from './settings.mjs'

/** Gives a read the time to wait for the disk. */
export const DURABLE = '?durable=true&wait=1'

export class World {
  audit = new Audit()
  settings
  deployment
  /** The devices that edit the shared documents. */
  devices = []
  /** The name of the shared document of each kind. */
  shared = Object.fromEntries(Object.entries(DOCUMENTS).map(([kind, name]) => [kind, name('shared')]))
  #t
  #story = []
  #started = Date.now()
  #errors = []
  #names = 0

  constructor(t, random) {
    this.#t = t
    this.settings = new Settings(t, random)
  }

  async start(form, random) {
    this.tell(`${form} starts with ${this.settings}`)
    this.deployment = await Deployment.start(this.#t, form, this.settings)
    for (const kind of [...Object.keys(CLIENTS), 'automerge']) await this.addDevice(kind, random)
    await until('every daemon has the shared documents', async () => {
      const reads = this.deployment.entrances.flatMap(entrance => Object.values(this.shared).map(doc => this.deployment.read(entrance, doc)))
      return (await Promise.all(reads)).every(content => edits(content).length > 0)
    }, 200)
  }

  tell(event) {
    this.#story.push(`${((Date.now() - this.#started) / 1000).toFixed(1).padStart(6)} s  ${event}`)
  }

  get story() {
    return this.#story.join('\n')
  }

  /** Records a failure that was found in the background. */
  fail(error) {
    this.#errors.push(error)
  }

  throwFailure() {
    if (this.#errors.length > 0) throw this.#errors[0]
  }

  newName(prefix) {
    return `${prefix}${++this.#names}`
  }

  /** Adds a device that keeps editing a shared document. */
  async addDevice(kind, random) {
    const [name, entrance] = [this.newName(kind), random.pick(this.deployment.entrances)]
    const doc = this.shared[random.pick(CLIENTS[kind].documents)]
    const device = await Device.start(this.#t, this, { name, kind, doc, entrance })
    this.tell(`${name} opens ${doc} at ${entrance.name}`)
    device.startTyping(random.fork())
    this.devices.push(device)
  }

  /** Starts a device with a document of its own. */
  startVisitor(kind, random) {
    const [name, entrance] = [this.newName(kind), random.pick(this.deployment.entrances)]
    const doc = DOCUMENTS[random.pick(CLIENTS[kind].documents)](name)
    return Device.start(this.#t, this, { name, kind, doc, entrance, isNew: true })
  }

  /** Returns pairs of a document and the edits and files that a store has on disk now. They are incomplete if its daemons do not answer. */
  async survey(store) {
    const entrances = this.deployment.entrances.filter(entrance => entrance.store === store)
    return Promise.all(this.audit.documents.map(async doc => {
      const files = this.audit.requiredFiles(doc, store.disk)
      const contents = await Promise.all(entrances.map(entrance => this.deployment.read(entrance, doc, DURABLE)))
      return [doc, [...contents.flatMap(edits), ...files]]
    }))
  }

  /** Records that a store has lost everything but what an earlier survey has found. The other stores must keep what they have. */
  async recordLoss(store, kept) {
    store.disk.isLost = true
    store.disk = new Disk()
    await Promise.all(this.deployment.stores.map(async each => {
      for (const [doc, ids] of each === store ? kept : await this.survey(each)) this.audit.confirm(doc, ids, each.disk)
    }))
  }
}
