// A user's device: a client with its own clock and its own line. It tells the audit what the client reports as saved.
import { setTimeout as sleep } from 'node:timers/promises'
import { defer } from '../support/cleanup.mjs'
import { edits, hashOf } from './audit.mjs'
import { CLIENTS } from './clients.mjs'
import { Clock } from './clock.mjs'
import { Line } from './line.mjs'

/** An edit of this size stays off a fleet's bus. */
const LARGE = 200_000
/** A file of this size has two pieces. */
const LARGE_FILE = 1_100_000
/** How many edits a user makes in one step at most, so that a slow machine does not get more load. */
const EDITS_PER_STEP = 4

export class Device {
  name
  kind
  doc
  clock
  line
  entrance
  /** Whose copy is open. It is undefined if all users of the device share one. */
  account
  /** The last refusal that the client has reported since it moved or signed in. */
  refusal
  #world
  #client
  /** All edits of this device, each with its document and its account. */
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

  get documents() {
    return [this.doc, ...this.#client.ownDocuments ?? []]
  }

  get hasAttachments() {
    return this.#client.hasAttachments === true
  }

  /** The users who have made edits in copies of their own. */
  get accounts() {
    return [...new Set(this.#made.flatMap(({ account }) => account ?? []))]
  }

  signIn(user) {
    return this.#use(async client => {
      await client.disconnect()
      this.refusal = undefined
      if (client.keepsUsersApart) this.account = user
      await client.connect(this.#world.settings.tokenOf(user), user)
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

  /** Makes one edit, and returns its id. `place` is an index into `documents`, which depend on who is signed in by then. */
  edit(memo, { place = 0, file } = {}) {
    return this.#use(async client => {
      const edit = { id: this.#world.audit.newId(this.name), doc: this.documents[place], account: this.account }
      if (client.confirmsOnlyLastEdit) [this.#made, this.#unconfirmed] = [[], []]
      this.#made.push(edit)
      this.#unconfirmed.push({ ...edit, files: file ? [{ hash: hashOf(file), size: file.length }] : [], disk: this.entrance.store.disk })
      await client.edit(edit.id, memo, { doc: edit.doc, file })
      return edit.id
    })
  }

  /** Asks the client whether the edits of the open account are saved, and records that they are. */
  isSaved() {
    return this.#use(async client => {
      if (!await client.isSaved()) return false
      for (const { id, doc, files, disk } of this.#ofAccount(this.#unconfirmed)) this.#world.audit.confirm(doc, [id, ...files], disk)
      this.#unconfirmed = this.#unconfirmed.filter(({ account }) => account !== this.account)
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
    for (const { id, doc } of this.#ofAccount(this.#made)) this.#world.audit.confirm(doc, [id], this.entrance.store.disk)
    await this.leave()
    return true
  }

  async leave() {
    await this.stopTyping()
    await this.#use(client => client.disconnect())
  }

  /** The client's copy of a document, if it keeps one. */
  read(doc = this.doc) {
    return this.#use(client => client.read(doc))
  }

  download(doc, file) {
    return this.#use(client => client.download(doc, file))
  }

  startTyping(random) {
    const typing = this.#typing = { isOn: true }
    typing.done = (async () => {
      while (typing.isOn) {
        const isEditing = this.#editsLeft-- > 0
        if (isEditing) await this.#editAtRandom(random)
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

  #editAtRandom(random) {
    const file = this.hasAttachments && random.oneIn(4) ? random.text(random.oneIn(8) ? LARGE_FILE : 100) : undefined
    return this.edit(random.text(random.oneIn(150) ? LARGE : 8), { place: random.below(this.documents.length), file })
  }

  #ofAccount(edits) {
    return edits.filter(({ account }) => account === this.account)
  }

  /** Runs one action at a time, under the device's clock. */
  #use(action) {
    const result = this.#queue.then(() => this.clock.run(() => action(this.#client)))
    this.#queue = result.catch(() => {})
    return result
  }
}
