// The npm package of this project, which `npm run build` in js/ makes.
const { open } = await import(process.env.CRDT_PACKAGE ?? '../../../../../js/dist/node.js')

export class PackageClient {
  #options
  #doc

  constructor(options) {
    this.#options = options
  }

  async connect(token) {
    const { doc, line, folder, onRefusal } = this.#options
    this.#doc = await open({ name: doc, server: line.url, directory: folder, token })
    this.#doc.onStatus(({ error }) => error?.code === 'edits-refused' && onRefusal(error.message))
  }

  async disconnect() {
    await this.#doc?.close()
    this.#doc = undefined
  }

  edit(id, memo) {
    this.#doc.transact(() => {
      this.#doc.map('debits').put(id, 1)
      this.#doc.map('notes').put('memo', memo)
      this.#doc.map('credits').put(id, 1)
    })
  }

  isSaved() {
    return this.#doc.status.state === 'synced'
  }

  read() {
    return this.#doc.toJSON()
  }
}
