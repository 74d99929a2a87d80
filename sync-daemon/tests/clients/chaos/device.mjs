// A user's device: a client with its own clock and its own line. It tells the audit what the client reports as saved.
import { setTimeout as sleep } from 'node:timers/promises'
import { defer } from '../support/cleanup.mjs'
import { edits } from './audit.mjs'
import { CLIENTS } from './clients.mjs'
import { Clock } from './clock.mjs'
import { Line } from './line.mjs'

/** An edit of this size stays off a fleet's bus. */
const LARGE = 200_000
/** How many edits a user makes in one step at most, so that a slow machine does not get more load. */
const EDITS_PER_STEP = 4

export class Device {
  name
  kind
  doc
  clock
  line
  entrance
  /** The last refusal that the client has reported since it moved or signed in. */
  refusal
  #world
  #client
  /** The ids of all edits of this device. */
  #made = []
  /** The edits that have been neither confirmed nor interrupted by a move, each with the disk to which it was sent. */
  #unconfirmed = []
  #queue = Promise.resolve()
  #typing
  #editsLeft = EDITS_PER_STEP

  /** `isNew` says that no other device has the document. */
  static async start(t, world, { name, kind, doc, entrance, isNew = false }) {
    const [device, folder] = [new Device(), world.settings.newFolder(name)]
    Object.assign(device, { name, kind, doc, entrance, clock: new Clock(name, folder), line: await Line.start(t, entrance) })
    device.#world = world
    const onRefusal = reason => { device.refusal = reason }
    const onFault = fault => world.fail(new Error(`${name}: ${fault}`))
    device.#client = device.clock.run(() => new CLIENTS[kind].Client({ line: device.line, doc, folder, clock: device.clock, isNew, onRefusal, onFault }))
    defer(t, () => device.leave())
    await device.signIn(name)
    return device
  }

  /** Whether a Yjs provider has synced. */
  get isSynced() {
    return this.#client.isSynced
  }

  signIn(user) {
    return this.#use(async client => {
      await client.disconnect()
      this.refusal = undefined
      await client.connect(this.#world.settings.tokenOf(user))
    })
  }

  moveTo(entrance) {
    return this.#use(() => {
      this.entrance = entrance
      this.refusal = undefined
      this.#unconfirmed = []
      this.line.redirect(entrance)
    })
  }

  /** Makes one edit, and returns its id. */
  edit(memo) {
    return this.#use(async client => {
      const id = this.#world.audit.newId(this.name)
      if (client.confirmsOnlyLastEdit) [this.#made, this.#unconfirmed] = [[], []]
      this.#made.push(id)
      this.#unconfirmed.push({ id, disk: this.entrance.store.disk })
      await client.edit(id, memo)
      return id
    })
  }

  /** Asks the client whether its edits are saved, and records that they are. */
  isSaved() {
    return this.#use(async client => {
      if (!await client.isSaved()) return false
      for (const { id, disk } of this.#unconfirmed.splice(0)) this.#world.audit.confirm(this.doc, [id], disk)
      return true
    })
  }

  /**
   * Makes a last edit, and leaves for good at the moment when the client says that all is saved, so that it cannot send
   * anything again. Returns false, and stays, if that takes too long.
   */
  async leaveWhenSaved(patienceMs) {
    await this.stopTyping()
    await this.edit('goodbye')
    for (const end = Date.now() + patienceMs; !await this.isSaved(); await sleep(5)) {
      if (Date.now() > end) return false
    }
    this.#world.audit.confirm(this.doc, this.#made, this.entrance.store.disk)
    await this.leave()
    return true
  }

  async leave() {
    await this.stopTyping()
    await this.#use(client => client.disconnect())
  }

  /** The client's copy of the document, if it keeps one. */
  read() {
    return this.#use(client => client.read())
  }

  startTyping(random) {
    const typing = this.#typing = { isOn: true }
    typing.done = (async () => {
      while (typing.isOn) {
        const isEditing = this.#editsLeft-- > 0
        if (isEditing) await this.edit(random.text(random.oneIn(150) ? LARGE : 8))
        await sleep(random.below(500))
        if (this.#unconfirmed.length > 0) await this.isSaved()
        if (isEditing) edits(await this.read())
      }
    })().catch(error => this.#world.fail(error))
  }

  beginStep() {
    this.#editsLeft = EDITS_PER_STEP
  }

  async stopTyping() {
    if (this.#typing) this.#typing.isOn = false
    await this.#typing?.done
  }

  /** Runs one action at a time, under the device's clock. */
  #use(action) {
    const result = this.#queue.then(() => this.clock.run(() => action(this.#client)))
    this.#queue = result.catch(() => {})
    return result
  }
}
