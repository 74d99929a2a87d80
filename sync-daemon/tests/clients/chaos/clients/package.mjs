// The npm package of this project, which `npm run build` in js/ makes.
import { ownDocuments, ownPrefix } from '../audit.mjs'

const { open, openWorkspace } = await import(process.env.CRDT_PACKAGE ?? '../../../../../js/dist/node.js')

const DOWNLOAD_PATIENCE_MS = 4000

/** The line keeps its address when the device moves. Without a token, the app has to say whose data it opens. */
const syncOptions = ({ line, folder }, token, user) => ({ server: line.url, directory: folder, token, user: token ? undefined : user })

const reportRefusals = (source, { onRefusal }) => source.onStatus(({ error }) => error?.code === 'edits-refused' && onRefusal(error.message))

function write(doc, id, memo) {
  doc.transact(() => {
    doc.map('debits').put(id, 1)
    doc.map('notes').put('memo', memo)
    doc.map('credits').put(id, 1)
  })
}

/** Keeps one document open. */
export class PackageClient {
  keepsUsersApart = true
  #options
  #doc

  constructor(options) {
    this.#options = options
  }

  async connect(token, user) {
    this.#doc = await open({ name: this.#options.doc, ...syncOptions(this.#options, token, user) })
    reportRefusals(this.#doc, this.#options)
  }

  async disconnect() {
    await this.#doc?.close()
    this.#doc = undefined
  }

  edit(id, memo) {
    write(this.#doc, id, memo)
  }

  isSaved() {
    return this.#doc.status.state === 'synced'
  }

  read() {
    return this.#doc.toJSON()
  }
}

/**
 * Has a workspace for the device's document, and one for the user's own documents. It opens a document only for an edit or a download,
 * and reads rows instead, so everything else has to happen in the background.
 */
export class WorkspaceClient {
  keepsUsersApart = true
  hasAttachments = true
  #options
  #user
  #workspaces = []

  constructor(options) {
    this.#options = options
  }

  get ownDocuments() {
    return ownDocuments(this.#user)
  }

  async connect(token, user) {
    const options = { index: { version: 1, row: doc => doc.toJSON() }, ...syncOptions(this.#options, token, user) }
    this.#user = user
    for (const prefix of [this.#options.doc, ownPrefix(user)]) this.#workspaces.push(await openWorkspace({ prefix, ...options }))
    for (const workspace of this.#workspaces) reportRefusals(workspace, this.#options)
    const foreign = this.#workspaces[0].unsent().find(({ name }) => !this.#workspaceOf(name))
    if (foreign) this.#options.onFault(`${user} is shown the unsent changes of ${foreign.name}`)
  }

  async disconnect() {
    await Promise.all(this.#workspaces.splice(0).map(workspace => workspace.close()))
  }

  edit(id, memo, { doc: name, file }) {
    return this.#withOpen(name, async doc => {
      if (file) await doc.attach(new Blob([file], { type: 'text/plain' }))
      write(doc, id, memo)
    })
  }

  isSaved() {
    return this.#workspaces.every(({ status }) => status.state === 'synced')
  }

  async read(name) {
    const workspace = this.#workspaceOf(name)
    await workspace.whenIndexed()
    return workspace.query({ where: (_, other) => other === name }).get().rows[0] ?? {}
  }

  download(name, { hash, size }) {
    const signal = AbortSignal.timeout(DOWNLOAD_PATIENCE_MS)
    return this.#withOpen(name, async doc => (await doc.attachment({ hash, size, type: 'text/plain' }, { signal })).text())
  }

  #workspaceOf(name) {
    return this.#workspaces.find(({ prefix }) => name.startsWith(prefix))
  }

  async #withOpen(name, use) {
    const doc = await this.#workspaceOf(name).open(name)
    try {
      return await use(doc)
    } finally {
      await doc.close()
    }
  }
}
